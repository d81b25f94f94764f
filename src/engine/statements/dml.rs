//! What the statements that write to tables share.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, TableSource};

use crate::common::error::{Error, ErrorCode, Result, nearest};
use crate::common::units::unique_names;
use crate::engine::forward::relabel;
use crate::engine::names::relation_key;
use crate::engine::planner::Planned;
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::zoned_table::ZonedTable;

pub(super) fn check_not_view(catalog: &SessionCatalog, table: &str) -> Result<()> {
    let key = relation_key(&TableReference::parse_str(table));
    if catalog.is_view(&key) { Err(not_a_table(table)) } else { Ok(()) }
}

/// The result of a statement that changed this many rows.
pub(in crate::engine) fn row_count(count: u64) -> Result<Planned> {
    let counts: ArrayRef = Arc::new(UInt64Array::from(vec![count]));
    let batch = RecordBatch::try_from_iter([("count", counts)]).map_err(DataFusionError::from)?;
    Ok(Planned::from_batch(batch))
}

pub(in crate::engine) fn check_not_null(field: &Field, column: &ArrayRef) -> Result<()> {
    if field.is_nullable() || column.logical_null_count() == 0 {
        return Ok(());
    }
    Err(Error::data(format!("NULL in column `{}` violates its NOT NULL constraint", field.name()))
        .with_code(ErrorCode::NotNullViolation)
        .hint("to replace NULL by another value: coalesce(x, 0)"))
}

/// Whether a table is one of the session's own.
pub(crate) fn is_in_memory(table: &Arc<dyn TableSource>) -> bool {
    source_as_provider(table).is_ok_and(|table| as_mem_table(&table).is_some())
}

pub(in crate::engine) fn as_mem_table(table: &Arc<dyn TableProvider>) -> Option<&MemTable> {
    ZonedTable::stored(table).downcast_ref()
}

/// A scan of these partitions, with the unique names and nullable columns that a table needs.
pub(crate) fn scan_of(schema: &Schema, partitions: &[Vec<RecordBatch>]) -> Result<LogicalPlan> {
    let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
    let fields = schema.fields().iter().zip(names);
    let fields =
        fields.map(|(field, name)| field.as_ref().clone().with_name(name).with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let relabelled =
        |batches: &Vec<_>| batches.iter().map(|batch| relabel(batch, &schema)).collect();
    let mut partitions: Vec<_> = partitions.iter().map(relabelled).collect::<Result<_>>()?;
    partitions.resize(partitions.len().max(1), Vec::new());
    let table = provider_as_source(Arc::new(MemTable::try_new(schema, partitions)?));
    Ok(LogicalPlanBuilder::scan("rows", table, None)?.build()?)
}

/// The error for a change of something else than a table in memory.
pub(crate) fn not_a_table(name: &str) -> Error {
    Error::sql(format!("cannot modify {name}: it is not a table created by CREATE TABLE"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("to write changed rows to a file: COPY (SELECT ...) TO 'file'")
}

/// The indices of the columns that a statement assigns.
pub(super) fn positions(names: &[String], schema: &SchemaRef) -> Result<Vec<usize>> {
    let fields = || schema.fields().iter().map(|field| field.name().as_str());
    let position = |name: &String| {
        let exact = fields().position(|field| field == name);
        exact.or_else(|| fields().position(|field| field.eq_ignore_ascii_case(name))).ok_or_else(
            || {
                let error = Error::undefined_column(name);
                match nearest(name, fields()) {
                    Some(nearest) => error.hint(format!("did you mean {nearest}?")),
                    None => error,
                }
            },
        )
    };
    let positions: Vec<usize> = names.iter().map(position).collect::<Result<_>>()?;
    match (1..positions.len()).find(|&idx| positions[..idx].contains(&positions[idx])) {
        Some(twice) => {
            Err(Error::sql(format!("column `{}` is assigned more than once", names[twice]))
                .hint("remove one of the assignments"))
        }
        None => Ok(positions),
    }
}

/// Converts columns to the representation that a table has, and checks its NOT NULL constraints.
pub(in crate::engine) fn conform(columns: &[ArrayRef], schema: &SchemaRef) -> Result<RecordBatch> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    let columns = schema.fields().iter().zip(columns).map(|(field, column)| {
        check_not_null(field, column)?;
        Ok(match column.data_type() == field.data_type() {
            true => Arc::clone(column),
            false => cast_with_options(column, field.data_type(), &options)?,
        })
    });
    Ok(RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_>>()?)?)
}
