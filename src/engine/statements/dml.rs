//! UPDATE, DELETE and TRUNCATE of tables in memory. All new rows are computed before any is replaced.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{concat_batches, filter_record_batch, interleave};
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef, UInt64Type};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::{Column, TableReference};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableSource, cast};
use datafusion::sql::parser::Statement as DfStatement;
use tokio::sync::RwLockWriteGuard;

use crate::common::error::{Error, ErrorCode, Result, nearest};
use crate::common::units::unique_names;
use crate::engine::attempt::{Attempt, relabel};
use crate::engine::planner::{Planned, Request};
use crate::engine::session::Session;
use crate::sql::statement::dml::{self, Change};

impl Session {
    pub(super) async fn plan_change(
        &self,
        mut statement: DfStatement,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        let change = dml::as_query(&mut statement)?
            .ok_or_else(|| Error::internal("expected UPDATE, DELETE or TRUNCATE"))?;
        self.check_not_view(&change.table)?;
        let bound = self.bind_statement(statement, request, attempt).await?;
        let rows = self.logical(bound.statement, attempt).await?;
        drop(bound.timer);
        self.apply_change(&change, rows, attempt).await
    }

    pub(super) fn check_not_view(&self, table: &str) -> Result<()> {
        match self.view(&table.to_lowercase()) {
            Some(_) => Err(not_a_table(table)),
            None => Ok(()),
        }
    }

    /// Runs the query that yields the changed rows, then replaces them in the table.
    async fn apply_change(
        &self,
        change: &Change,
        rows: LogicalPlan,
        attempt: &Attempt,
    ) -> Result<Planned> {
        let name = TableReference::parse_str(&change.table);
        let provider = self.shared.context.table_provider(name).await?;
        let Some(table) = provider.downcast_ref::<MemTable>() else {
            return Err(not_a_table(&change.table));
        };
        let schema = table.schema();
        let assigned = change.assigned.as_deref().map(|names| positions(names, &schema));
        let assigned = assigned.transpose()?.unwrap_or_default();
        let rows = typed(rows, &schema, &assigned)?;
        // Rows are counted through one partition. Nothing waits between taking them out and putting them back.
        let mut partitions = locked(table).await;
        let before: Vec<RecordBatch> =
            partitions.iter_mut().flat_map(|batches| std::mem::take(&mut **batches)).collect();
        let Some(first) = partitions.first_mut() else { return Err(not_a_table(&change.table)) };
        **first = before.clone();
        drop(partitions);
        let changes = self.rows_in_order(&rows, attempt).await?;
        let changes = concat_batches(&Arc::new(rows.schema().as_arrow().clone()), &changes)
            .map_err(DataFusionError::from)?;
        let changed_count = changes.num_rows() as u64;
        let mut partitions = locked(table).await;
        // The numbers are those of the rows that were there.
        let now: Vec<&RecordBatch> = partitions.iter().flat_map(|batches| batches.iter()).collect();
        let is_same = |(old, new): (&RecordBatch, &&RecordBatch)| {
            old.columns().iter().zip(new.columns()).all(|(old, new)| Arc::ptr_eq(old, new))
        };
        if now.len() != before.len() || !before.iter().zip(&now).all(is_same) {
            let message = format!("table {} was changed by a concurrent statement", change.table);
            return Err(Error::data(message)
                .with_code(ErrorCode::SerializationFailure)
                .hint("this statement changed nothing; run it again"));
        }
        attempt.stop.gate.pass()?;
        if let Some(first) = partitions.first_mut().filter(|_| changed_count > 0) {
            **first = changed(&before, &changes, change.assigned.as_ref().map(|_| &assigned[..]))?;
        }
        drop(partitions);
        let counts: ArrayRef = Arc::new(UInt64Array::from(vec![changed_count]));
        let batch =
            RecordBatch::try_from_iter([("count", counts)]).map_err(DataFusionError::from)?;
        Ok(Planned::from_batch(batch))
    }
}

/// Whether a table is one of the session's own.
pub(crate) fn is_in_memory(table: &Arc<dyn TableSource>) -> bool {
    source_as_provider(table).is_ok_and(|table| table.downcast_ref::<MemTable>().is_some())
}

/// A plan that gives these partitions, with columns as a table has them: those of a join are `id` and `id_1`, and that
/// they have no NULL is no rule for rows to come.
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

/// All rows of a table, which nothing else reads or changes meanwhile.
async fn locked(table: &MemTable) -> Vec<RwLockWriteGuard<'_, Vec<RecordBatch>>> {
    let mut partitions = Vec::with_capacity(table.batches.len());
    for partition in &table.batches {
        partitions.push(partition.write().await);
    }
    partitions
}

/// The error for a change of something else than a table in memory.
pub(crate) fn not_a_table(name: &str) -> Error {
    Error::sql(format!("cannot modify {name}: it is not a table created by CREATE TABLE"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("to write changed rows to a file: COPY (SELECT ...) TO 'file'")
}

/// Where the columns stand that get new values.
fn positions(names: &[String], schema: &SchemaRef) -> Result<Vec<usize>> {
    let fields = || schema.fields().iter().map(|field| field.name().as_str());
    let position = |name: &String| {
        fields().position(|field| field.eq_ignore_ascii_case(name)).ok_or_else(|| {
            let error = Error::undefined_column(name);
            match nearest(name, fields()) {
                Some(nearest) => error.hint(format!("did you mean {nearest}?")),
                None => error,
            }
        })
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

/// Casts the new values to the types of their columns, as INSERT does.
fn typed(rows: LogicalPlan, schema: &SchemaRef, positions: &[usize]) -> Result<LogicalPlan> {
    let types = positions.iter().map(|position| schema.field(*position).data_type());
    let types = std::iter::once(&DataType::UInt64).chain(types);
    let columns: Vec<Expr> = rows
        .schema()
        .iter()
        .zip(types)
        .map(|((qualifier, field), wanted)| {
            let column = Expr::Column(Column::from((qualifier, field)));
            cast(column, wanted.clone()).alias(field.name())
        })
        .collect();
    Ok(LogicalPlanBuilder::from(rows).project(columns)?.build()?)
}

/// The rows of the table after the change: its first column has their numbers from 1, the others new values.
fn changed(
    before: &[RecordBatch],
    changes: &RecordBatch,
    assigned: Option<&[usize]>,
) -> Result<Vec<RecordBatch>, DataFusionError> {
    let row_count = before.iter().map(RecordBatch::num_rows).sum();
    // Where the new values of each row stand.
    let mut places = vec![None; row_count];
    for (place, number) in
        changes.column(0).as_primitive::<UInt64Type>().values().iter().enumerate()
    {
        // It meets the condition with several rows of UPDATE .. FROM.
        if places[*number as usize - 1].replace(place).is_some() {
            let message = format!("row {number} matches more than one row with different values");
            let hint = "choose one value with a subquery: SET x = (SELECT max(...) ...)";
            return Err(Error::data(message)
                .with_code(ErrorCode::CardinalityViolation)
                .hint(hint)
                .into());
        }
    }
    let mut places = &places[..];
    let mut after = Vec::with_capacity(before.len());
    for batch in before {
        let (own, rest) = places.split_at(batch.num_rows());
        places = rest;
        let Some(assigned) = assigned else {
            let stays: BooleanArray = own.iter().map(|place| Some(place.is_none())).collect();
            after.push(filter_record_batch(batch, &stays)?);
            continue;
        };
        let sources: Vec<(usize, usize)> = own
            .iter()
            .enumerate()
            .map(|(row, place)| place.map_or((0, row), |place| (1, place)))
            .collect();
        let mut columns = batch.columns().to_vec();
        for (value, position) in assigned.iter().enumerate() {
            let arrays = [batch.column(*position).as_ref(), changes.column(value + 1).as_ref()];
            let column = interleave(&arrays, &sources)?;
            let schema = batch.schema();
            let field = schema.field(*position);
            if !field.is_nullable() && column.null_count() > 0 {
                let message =
                    format!("NULL in column `{}` violates its NOT NULL constraint", field.name());
                let hint = "to replace NULL by another value: coalesce(x, 0)";
                return Err(Error::data(message)
                    .with_code(ErrorCode::NotNullViolation)
                    .hint(hint)
                    .into());
            }
            columns[*position] = column;
        }
        after.push(RecordBatch::try_new(batch.schema(), columns)?);
    }
    Ok(after)
}
