//! The expressions of a scan, adapted to the columns of a file. Files with the same schema share
//! them.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::datasource::physical_plan::FileSource;
use datafusion::physical_expr::simplifier::PhysicalExprSimplifier;
use swath_formats::parquet::Footer;
use swath_formats::parquet::decode::{ColumnShape, FlatColumn, Usage};

use super::SelectiveParquetSource;
use super::inputs::{Input, Inputs};
use crate::expr::accelerate;
use crate::expr::conjunction::{Cost, cost};
use crate::expr::field_usage::FieldUsage;
use crate::{Expr, column_indices, remap_columns};

/// All expressions refer to `inputs`.
#[derive(Debug)]
pub(super) struct Program {
    file_schema: SchemaRef,
    pub(super) inputs: Vec<Input>,
    pub(super) input_schema: SchemaRef,
    pub(super) required: Vec<Expr>,
    /// The cost of each required predicate as written, without the casts that this file needs.
    pub(super) costs: Vec<Cost>,
    pub(super) optional: Vec<Expr>,
    /// The inputs of the projection, which refers to only these, and their schema.
    pub(super) projected: (Vec<usize>, SchemaRef),
    pub(super) projection: Vec<Expr>,
    pub(super) output_schema: SchemaRef,
}

impl Program {
    /// `None` if the scan needs a column that the decoder does not support.
    pub(super) fn new(source: &SelectiveParquetSource, footer: &Footer) -> Result<Option<Self>> {
        let table = source.table_schema();
        let mut inputs = Inputs::new(footer, table);
        let schema = inputs.schema();
        let adapter =
            source.adapter.create(Arc::clone(table.table_schema()), Arc::clone(&schema))?;
        let simplifier = PhysicalExprSimplifier::new(&schema);
        let mut adapt = |exprs: &mut dyn Iterator<Item = &Expr>| -> Result<Vec<Expr>> {
            let adapted = exprs.map(|expr| simplifier.simplify(adapter.rewrite(Arc::clone(expr))?));
            adapted.map(|expr| inputs.extract_fields(expr?)).collect()
        };
        let projection = adapt(&mut source.projection.iter().map(|column| &column.expr));
        let adapted =
            (projection, adapt(&mut source.required.iter()), adapt(&mut source.optional.iter()));
        // DataFusion's source reports why the columns of the file do not fit.
        let (Ok(projection), Ok(required), Ok(optional)) = adapted else { return Ok(None) };
        let used = column_indices(projection.iter().chain(&required).chain(&optional));
        let schema = inputs.schema();
        let mut usage = FieldUsage::new(&schema);
        usage.add_all(required.iter().chain(&optional));
        for (idx, expr) in projection.iter().enumerate() {
            usage.add(expr, source.usage.get(idx).unwrap_or(&Usage::All));
        }
        let inputs = used.iter().map(|idx| inputs.get(*idx, &usage.columns[*idx]));
        let Some(inputs) = inputs.collect() else {
            return Ok(None);
        };
        let remap = |exprs: &[Expr], kept: &[usize]| -> Result<Vec<Expr>> {
            exprs.iter().map(|expr| remap_columns(expr, kept)).collect()
        };
        let (input_schema, projection) =
            (Arc::new(schema.project(&used)?), remap(&projection, &used)?);
        let projected = column_indices(&projection);
        let projected_schema = Arc::new(input_schema.project(&projected)?);
        let projection = remap(&projection, &projected)?;
        let projection = projection.iter().map(|expr| accelerate(expr, &projected_schema));
        let program = Program {
            file_schema: Arc::clone(&footer.layout.schema),
            inputs,
            input_schema,
            required: remap(&required, &used)?,
            costs: source.required.iter().map(|expr| cost(expr, table.table_schema())).collect(),
            optional: remap(&optional, &used)?,
            projection: projection.collect::<Result<_>>()?,
            projected: (projected, projected_schema),
            output_schema: Arc::new(source.projection.project_schema(table.table_schema())?),
        };
        Ok(program.fits(footer).then_some(program))
    }

    /// Whether it can read a file. Files share a schema only if their Parquet types are the same.
    pub(super) fn fits(&self, footer: &Footer) -> bool {
        Arc::ptr_eq(&self.file_schema, &footer.layout.schema)
            && self.leaves().all(|leaf| leaf.has_supported_codecs(&footer.metadata))
    }

    /// The leaf columns that are decoded. Several inputs may have the same one.
    pub(super) fn leaves(&self) -> impl Iterator<Item = &FlatColumn> {
        self.file_columns().flat_map(|(_, column)| &column.leaves)
    }

    /// The inputs that are decoded, with their indices.
    pub(super) fn file_columns(&self) -> impl Iterator<Item = (usize, &ColumnShape)> {
        self.inputs.iter().enumerate().filter_map(|(idx, input)| match input {
            Input::File(column) => Some((idx, column)),
            Input::Constant(_) | Input::RowNumber => None,
        })
    }
}
