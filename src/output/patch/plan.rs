//! The schema of a patched file, and where each column gets its present values.
//!
//! An assigned column keeps its stored type if that holds the new values exactly. Otherwise it
//! becomes optional or, if that is not enough, takes the type of the table.

use std::sync::Arc;

use datafusion::arrow::array::UInt32Array;
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use parquet::arrow::{ArrowSchemaConverter, PARQUET_FIELD_ID_META_KEY};
use parquet::basic::{LogicalType, Repetition};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::{ColumnDescPtr, SchemaDescriptor, Type, TypePtr};
use swath_common::nested_types::find_counterpart;
use swath_common::row_edits::RowEdits;
use swath_formats::convert::LOCAL_TIMES;
use swath_formats::parquet::original::{Original, map_leaf_types, value_field};
use swath_formats::parquet::viewed;

use super::PatchOptions;
use super::shred::Shredder;
use crate::encode::parquet_logical::LogicalColumns;
use crate::encode::parquet_nodes::{node_id, optional_node, with_ids_of};
use crate::encode::parquet_types::storable_type;

pub(super) struct Plan {
    pub(super) root: TypePtr,
    /// The columns of the original in their order, then the added ones.
    pub(super) columns: Vec<Column>,
    pub(super) may_delete: bool,
}

/// A top-level column of the new file.
#[derive(Clone)]
pub(super) struct Column {
    node: TypePtr,
    pub(super) leaves: Vec<ColumnDescPtr>,
    /// Its [`value_field`], which is nullable wherever the node is optional.
    pub(super) field: FieldRef,
    pub(super) origin: Origin,
    /// Its index in [`RowEdits::columns`].
    pub(super) assignment: Option<usize>,
}

#[derive(Clone, Copy)]
pub(super) enum Origin {
    /// The original has the same physical values.
    Stored {
        first_leaf: usize,
        may_copy: bool,
    },
    /// The original has another type.
    Converted {
        root: usize,
    },
    /// A pandas index that the original has only in its metadata.
    RangeIndex {
        start: i64,
        step: i64,
    },
    Missing,
}

impl Plan {
    /// `is_complete` is true if `edits` are all edits of the file.
    pub(super) fn new(
        original: &Original,
        options: &PatchOptions,
        edits: &[RowEdits],
        is_complete: bool,
    ) -> Result<Self> {
        let may_delete = !is_complete
            || !options.deleted_rows.is_empty()
            || edits.iter().any(|edits| edits.is_deleted.count_set_bits() > 0);
        let mut columns = list_columns(original)?;
        let in_file: Fields = columns.iter().map(|column| Arc::clone(&column.field)).collect();
        let in_table: Fields = options.fields.iter().flatten().cloned().collect();
        for (idx, assigned) in edits.iter().take(1).flat_map(|edits| &edits.columns).enumerate() {
            let Some(field) = &options.fields[assigned.column] else { continue };
            let assigns = |edits: &RowEdits| edits.columns[idx].is_assigned.count_set_bits() > 0;
            if is_complete && !edits.iter().any(assigns) {
                continue;
            }
            let root = match field.metadata().get(PARQUET_FIELD_ID_META_KEY) {
                Some(id) if options.matches_field_ids => {
                    columns.iter().position(|column| column.id() == id.parse().ok())
                }
                _ => find_counterpart(&in_file, field.name(), &in_table),
            };
            let Some(root) = root else {
                let added = field.as_ref().clone().with_nullable(true);
                columns.push(Column::from_field(added, Origin::Missing, Some(idx))?);
                continue;
            };
            let name = columns[root].field.name();
            if let Some(type_name) = original.unsupported_type(name) {
                return Err(ParquetError::NYI(format!("`{name}` has the type {type_name}")));
            }
            let column = Column { assignment: Some(idx), ..columns[root].clone() };
            columns[root] = column.widen_to_fit(root, field, is_complete.then_some(edits))?;
        }
        for field in
            in_table.iter().filter(|it| it.metadata().contains_key(PARQUET_FIELD_ID_META_KEY))
        {
            if let Some(root) = find_counterpart(&in_file, field.name(), &in_table)
                && columns[root].id().is_none()
            {
                columns[root].adopt_ids(field)?;
            }
        }
        let changes = |column: &Column| may_delete || column.assignment.is_some();
        columns.retain(|column| {
            changes(column) || !matches!(column.origin, Origin::RangeIndex { .. })
        });
        for (column, stored) in columns.iter_mut().zip(original.footer.layout.schema.fields()) {
            if changes(column) {
                column.rewrite_categories(stored)?;
            }
        }
        let name = original.footer.metadata.file_metadata().schema().name();
        let nodes = columns.iter().map(|column| Arc::clone(&column.node)).collect();
        let root = Arc::new(Type::group_type_builder(name).with_fields(nodes).build()?);
        Ok(Plan { root, columns, may_delete })
    }
}

fn list_columns(original: &Original) -> Result<Vec<Column>> {
    let nodes = original.footer.metadata.file_metadata().schema().get_fields();
    let fields = original.footer.layout.schema.fields();
    if nodes.len() != fields.len() {
        return Err(ParquetError::NYI("it has a struct without fields".into()));
    }
    let (mut columns, mut first_leaf) = (Vec::new(), 0);
    for (node, field) in nodes.iter().zip(fields) {
        let origin = Origin::Stored { first_leaf, may_copy: true };
        let column = Column::new(Arc::clone(node), field, origin, None)?;
        first_leaf += column.leaves.len();
        columns.push(column);
    }
    if let Some(index) = &original.footer.layout.range_index {
        let field = Field::new(&index.name, DataType::Int64, true);
        let origin = Origin::RangeIndex { start: index.start, step: index.step };
        columns.push(Column::from_field(field, origin, None)?);
    }
    Ok(columns)
}

impl Column {
    fn new(
        node: TypePtr,
        field: &FieldRef,
        origin: Origin,
        assignment: Option<usize>,
    ) -> Result<Self> {
        let root = Type::group_type_builder("schema").with_fields(vec![Arc::clone(&node)]);
        let leaves = SchemaDescriptor::new(Arc::new(root.build()?)).columns().to_vec();
        Ok(Column { node, leaves, field: value_field(field), origin, assignment })
    }

    fn from_field(mut field: Field, origin: Origin, assignment: Option<usize>) -> Result<Self> {
        let logical = LogicalColumns::take(std::slice::from_mut(&mut field), None);
        let data_type = storable_type(field.data_type());
        let field = value_field(&Arc::new(field.with_data_type(data_type)));
        let schema = ArrowSchemaConverter::new().convert(&Schema::new(vec![Arc::clone(&field)]))?;
        let schema = logical.annotate(&schema)?;
        Column::new(Arc::clone(&schema.root_schema().get_fields()[0]), &field, origin, assignment)
    }

    fn id(&self) -> Option<i32> {
        node_id(&self.node)
    }

    pub(super) fn is_uuid(&self) -> bool {
        self.node.get_basic_info().logical_type_ref() == Some(&LogicalType::Uuid)
    }

    /// The values that edits assign to this column.
    pub(super) fn shred_edits(&self, edits: &[RowEdits]) -> Result<Shredder<'_>> {
        let mut shredder = Shredder::new(self);
        for edits in edits.iter().filter_map(|edits| Some(&edits.columns[self.assignment?])) {
            let rows: Vec<u32> = edits.is_assigned.set_indices().map(|row| row as u32).collect();
            shredder.push(&take(&edits.values, &UInt32Array::from(rows), None)?)?;
        }
        Ok(shredder)
    }

    /// Changes the column as little as it takes to hold the values of `edits` or, if those are not
    /// known, any value of the table's type.
    fn widen_to_fit(
        mut self,
        root: usize,
        in_table: &FieldRef,
        edits: Option<&[RowEdits]>,
    ) -> Result<Self> {
        let [own, wanted] = [&self.field, &value_field(in_table)].map(|field| {
            map_leaf_types(field, |leaf| match leaf {
                DataType::Timestamp(unit, _) => DataType::Timestamp(*unit, None),
                DataType::Float16 => DataType::Float16,
                other => viewed(other),
            })
        });
        // Another type would not help such a column, so a value that does not fit is an error.
        let has_type = self.is_uuid() || own.data_type().equals_datatype(wanted.data_type());
        // Local times beside the instants of other files become instants.
        let is_local = in_table.metadata().contains_key(LOCAL_TIMES);
        let fits = |column: &Column| {
            if is_local {
                return false;
            }
            (has_type && (column.field.is_nullable() || !in_table.is_nullable()))
                || edits.is_some_and(|edits| column.shred_edits(edits).is_ok())
        };
        if fits(&self) {
            return Ok(self);
        }
        if in_table.is_nullable()
            && self.node.get_basic_info().repetition() == Repetition::REQUIRED
            && let Origin::Stored { first_leaf, .. } = self.origin
        {
            let field = Arc::new(self.field.as_ref().clone().with_nullable(true));
            let origin = Origin::Stored { first_leaf, may_copy: false };
            self = Column::new(optional_node(&self.node)?, &field, origin, self.assignment)?;
            if fits(&self) {
                return Ok(self);
            }
        }
        let mut metadata = in_table.metadata().clone();
        metadata
            .extend(self.id().map(|id| (PARQUET_FIELD_ID_META_KEY.to_string(), id.to_string())));
        let is_nullable = self.field.is_nullable() || in_table.is_nullable();
        let field = Field::new(self.field.name(), in_table.data_type().clone(), is_nullable);
        let origin = match self.origin {
            Origin::Stored { .. } => Origin::Converted { root },
            other => other,
        };
        Column::from_field(field.with_metadata(metadata), origin, self.assignment)
    }

    /// Gives a column that was written before the table had column mapping the IDs of its fields.
    fn adopt_ids(&mut self, in_table: &FieldRef) -> Result<()> {
        let Origin::Stored { first_leaf, .. } = self.origin else { return Ok(()) };
        let mapped = Column::from_field(in_table.as_ref().clone(), Origin::Missing, None)?;
        let origin = Origin::Stored { first_leaf, may_copy: false };
        *self = Column::new(
            with_ids_of(&self.node, &mapped.node)?,
            &self.field,
            origin,
            self.assignment,
        )?;
        Ok(())
    }

    /// Arrow writers put all categories into the dictionary of every row group, so a removed value
    /// would survive in a copied chunk. Only that dictionary has the order of the categories,
    /// except for an enum of Polars, whose metadata lists the allowed values.
    fn rewrite_categories(&mut self, stored: &FieldRef) -> Result<()> {
        for field in Schema::new(vec![Arc::clone(stored)]).flattened_fields() {
            let Some(is_ordered) = field.dict_is_ordered() else { continue };
            let is_enum = field.metadata().keys().any(|key| key.starts_with("_PL_ENUM"));
            let is_refused = if is_enum { self.assignment.is_some() } else { is_ordered };
            if is_refused {
                let reason = format!("the ordered categories of `{}` would change", stored.name());
                return Err(ParquetError::NYI(reason));
            }
            if let Origin::Stored { may_copy, .. } = &mut self.origin {
                *may_copy = false;
            }
        }
        Ok(())
    }
}
