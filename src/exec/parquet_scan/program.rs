//! The expressions of a scan, adapted to the columns of a file. Files with the same schema share them.

use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::datasource::physical_plan::FileSource;
use datafusion::physical_expr::simplifier::PhysicalExprSimplifier;

use super::SelectiveParquetSource;
use crate::exec::expr::accelerate;
use crate::exec::expr::conjunction::{Cost, cost};
use crate::exec::{Expr, column_indices, remap_columns};
use crate::formats::file_source::FilePlan;
use crate::formats::parquet::ParquetLayout;
use crate::formats::parquet::decode::FlatColumn;

/// Where the values of a column come from.
#[derive(Debug)]
pub(super) enum Input {
    File(FlatColumn),
    /// The partition value at this index.
    Constant(usize),
    RowNumber,
}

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
    pub(super) fn new(source: &SelectiveParquetSource, plan: &FilePlan) -> Result<Option<Self>> {
        let Some(layout) = plan.layout.parquet() else { return Ok(None) };
        let table = source.table_schema();
        let (fields, mut inputs) = list_inputs(layout, source);
        let schema = Arc::new(Schema::new(fields));
        let adapter =
            source.adapter.create(Arc::clone(table.table_schema()), Arc::clone(&schema))?;
        let simplifier = PhysicalExprSimplifier::new(&schema);
        let adapt = |exprs: &mut dyn Iterator<Item = &Expr>| -> Result<Vec<Expr>> {
            exprs.map(|expr| simplifier.simplify(adapter.rewrite(Arc::clone(expr))?)).collect()
        };
        let projection = adapt(&mut source.projection.iter().map(|column| &column.expr));
        let adapted =
            (projection, adapt(&mut source.required.iter()), adapt(&mut source.optional.iter()));
        // DataFusion's source reports why the columns of the file do not fit.
        let (Ok(projection), Ok(required), Ok(optional)) = adapted else { return Ok(None) };
        let used = column_indices(projection.iter().chain(&required).chain(&optional));
        let Some(inputs) = used.iter().map(|idx| inputs[*idx].take()).collect() else {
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
            file_schema: Arc::clone(&layout.schema),
            inputs,
            input_schema,
            required: remap(&required, &used)?,
            costs: source.required.iter().map(|expr| cost(expr, table.table_schema())).collect(),
            optional: remap(&optional, &used)?,
            projection: projection.collect::<Result<_>>()?,
            projected: (projected, projected_schema),
            output_schema: Arc::new(source.projection.project_schema(table.table_schema())?),
        };
        Ok(program.fits(layout).then_some(program))
    }

    /// Whether it can read a file. Files share a schema only if their Parquet types are the same.
    pub(super) fn fits(&self, layout: &ParquetLayout) -> bool {
        Arc::ptr_eq(&self.file_schema, &layout.schema)
            && self.file_columns().all(|(_, column)| column.has_supported_codecs(&layout.metadata))
    }

    /// The inputs that are decoded, with their indices.
    pub(super) fn file_columns(&self) -> impl Iterator<Item = (usize, &FlatColumn)> {
        self.inputs.iter().enumerate().filter_map(|(idx, input)| match input {
            Input::File(column) => Some((idx, column)),
            Input::Constant(_) | Input::RowNumber => None,
        })
    }
}

/// The columns of the file, the partition keys and the virtual columns; `None` for one that cannot
/// be decoded.
fn list_inputs(
    layout: &ParquetLayout,
    source: &SelectiveParquetSource,
) -> (Vec<FieldRef>, Vec<Option<Input>>) {
    let table = source.table_schema();
    let constants = table.table_partition_cols().iter().enumerate();
    let added: Vec<(FieldRef, Option<Input>)> = constants
        .map(|(idx, field)| (Arc::clone(field), Some(Input::Constant(idx))))
        .chain(
            table.virtual_columns().iter().map(|field| (Arc::clone(field), Some(Input::RowNumber))),
        )
        .collect();
    let descriptor = layout.metadata.file_metadata().schema_descr();
    let mut leaves = vec![None; layout.schema.fields().len()];
    for leaf in 0..descriptor.num_columns() {
        leaves
            .get_mut(descriptor.get_column_root_idx(leaf))
            .into_iter()
            .for_each(|slot| *slot = Some(leaf));
    }
    // A partition key hides a column of the same name.
    let is_hidden = |field: &FieldRef| added.iter().any(|(other, _)| other.name() == field.name());
    let stored = layout.schema.fields().iter().zip(leaves).filter(|(field, _)| !is_hidden(field));
    let stored: Vec<_> = stored
        .map(|(field, leaf)| {
            match leaf.and_then(|leaf| FlatColumn::new(&layout.metadata, leaf, field.data_type())) {
                Some(column) => {
                    let field = field.as_ref().clone().with_data_type(column.data_type());
                    (Arc::new(field.with_nullable(true)), Some(Input::File(column)))
                }
                None => (Arc::clone(field), None),
            }
        })
        .collect();
    stored.into_iter().chain(added).unzip()
}
