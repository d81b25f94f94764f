//! The inputs of a scan: the columns of a file, the partition keys and the virtual columns.
//!
//! Each struct field that an expression reads becomes an input of its own, so that it is filtered
//! and decoded like a flat column, and its struct is never built.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::datasource::table_schema::TableSchema;
use datafusion::physical_expr::expressions::{CastExpr, Column};
use swath_common::traverse::Traverse;
use swath_formats::parquet::Footer;
use swath_formats::parquet::decode::{ColumnShape, FlatColumn, Usage};

use crate::Expr;
use crate::expr::field_usage::field_access;

/// Where the values of a column come from.
#[derive(Debug)]
pub(super) enum Input {
    File(ColumnShape),
    /// The partition value at this index.
    Constant(usize),
    RowNumber,
}

enum Origin {
    /// The index of a column of the file, followed by those of struct fields.
    File(Vec<usize>),
    Constant(usize),
    RowNumber,
}

/// The inputs that expressions can refer to.
pub(super) struct Inputs<'a> {
    footer: &'a Footer,
    /// The leaves of each column of the file.
    leaves: Vec<Range<usize>>,
    all: Vec<(FieldRef, Origin)>,
    /// The positions in `all` of struct fields, by their paths.
    extracted: HashMap<Vec<usize>, usize>,
}

impl<'a> Inputs<'a> {
    pub(super) fn new(footer: &'a Footer, table: &TableSchema) -> Self {
        let constants = table.table_partition_cols().iter().enumerate();
        let added: Vec<(FieldRef, Origin)> = constants
            .map(|(idx, field)| (Arc::clone(field), Origin::Constant(idx)))
            .chain(table.virtual_columns().iter().map(|it| (Arc::clone(it), Origin::RowNumber)))
            .collect();
        let descriptor = footer.metadata.file_metadata().schema_descr();
        let mut leaves: Vec<Range<usize>> =
            vec![Range::default(); footer.layout.schema.fields().len()];
        for leaf in 0..descriptor.num_columns() {
            if let Some(range) = leaves.get_mut(descriptor.get_column_root_idx(leaf)) {
                *range = leaf - (range.end - range.start)..leaf + 1;
            }
        }
        let mut all = Vec::new();
        for (idx, field) in footer.layout.schema.fields().iter().enumerate() {
            // A partition key hides a column of the same name.
            if added.iter().any(|(other, _)| other.name() == field.name()) {
                continue;
            }
            let mut field = field.as_ref().clone().with_nullable(true);
            if let Some(flat) =
                FlatColumn::new(&footer.metadata, leaves[idx].start, field.data_type())
            {
                field = field.with_data_type(flat.data_type().clone());
            }
            all.push((Arc::new(field), Origin::File(vec![idx])));
        }
        all.extend(added);
        Inputs { footer, leaves, all, extracted: HashMap::new() }
    }

    pub(super) fn schema(&self) -> SchemaRef {
        let fields: Vec<FieldRef> = self.all.iter().map(|(field, _)| Arc::clone(field)).collect();
        Arc::new(Schema::new(fields))
    }

    /// Replaces the struct fields in an expression by further inputs.
    pub(super) fn extract_fields(&mut self, expr: Expr) -> Result<Expr> {
        expr.transform_down(|expr| {
            let found = self.resolve(&expr).filter(|(_, path)| path.len() > 1);
            let Some((field, path)) = found else { return Ok(Transformed::no(expr)) };
            // No column of a file should have the same name.
            let name = format!("{}\0{path:?}", field.name());
            let idx = *self.extracted.entry(path.clone()).or_insert(self.all.len());
            if idx == self.all.len() {
                let field = field.as_ref().clone().with_name(&name).with_nullable(true);
                self.all.push((Arc::new(field), Origin::File(path)));
            }
            Ok(Transformed::yes(Arc::new(Column::new(&name, idx)) as Expr))
        })
        .data()
    }

    /// The column or struct field of the file that an expression returns, and its path.
    fn resolve(&self, expr: &Expr) -> Option<(FieldRef, Vec<usize>)> {
        if let Some(column) = expr.downcast_ref::<Column>() {
            let (field, Origin::File(path)) = &self.all[column.index()] else { return None };
            return Some((Arc::clone(field), path.clone()));
        }
        if let Some(cast) = expr.downcast_ref::<CastExpr>() {
            return self.resolve(cast.expr()).filter(|(it, _)| it.data_type() == cast.cast_type());
        }
        let (value, names) = field_access(expr)?;
        names.into_iter().try_fold(self.resolve(value)?, |(parent, mut path), name| {
            let DataType::Struct(fields) = parent.data_type() else { return None };
            let (idx, field) = fields.find(name)?;
            path.push(idx);
            Some((Arc::clone(field), path))
        })
    }

    /// The input at an index; `None` if what is used of it cannot be decoded.
    pub(super) fn get(&self, idx: usize, usage: &Usage) -> Option<Input> {
        match &self.all[idx].1 {
            Origin::File(path) => {
                let (column, leaves) =
                    (self.footer.layout.schema.field(path[0]), &self.leaves[path[0]]);
                ColumnShape::new(&self.footer.metadata, column, leaves.clone(), &path[1..], usage)
                    .map(Input::File)
            }
            Origin::Constant(idx) => Some(Input::Constant(*idx)),
            Origin::RowNumber => Some(Input::RowNumber),
        }
    }
}
