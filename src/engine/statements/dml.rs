//! Changes of tables in memory: new rows are all computed before they take the place of any.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{concat_batches, filter_record_batch, interleave};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::{Column, TableReference};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableSource, cast};
use tokio::sync::RwLockWriteGuard;

use crate::common::error::{Error, Result, nearest};
use crate::common::units::unique_names;
use crate::engine::answer::AnswerKind;
use crate::engine::attempt::{Attempt, relabel};
use crate::engine::planner::Planned;
use crate::engine::session::Session;
use crate::sql::statement::dml::{Altered, Change};

impl Session {
    /// Runs the query of a change, and gives the table its new rows once all of them are there.
    pub(crate) async fn change(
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
            let message = format!("{} was changed by another statement meanwhile", change.table);
            return Err(Error::data(message).hint("nothing of this one was done: run it again"));
        }
        attempt.stop.gate.pass()?;
        if let Some(first) = partitions.first_mut().filter(|_| changed_count > 0) {
            **first = changed(&before, &changes, change.assigned.as_ref().map(|_| &assigned[..]))?;
        }
        drop(partitions);
        let counts: ArrayRef = Arc::new(UInt64Array::from(vec![changed_count]));
        let batch =
            RecordBatch::try_from_iter([("count", counts)]).map_err(DataFusionError::from)?;
        let (schema, ready) = (batch.schema(), vec![batch]);
        Ok(Planned { kind: AnswerKind::Rows, schema, plan: None, ready, target: None })
    }

    /// Gives a table another name, which nothing may have yet.
    pub(crate) async fn rename(&self, old: &str, new: &str) -> Result<()> {
        let context = &self.shared.context;
        let name = TableReference::parse_str(new);
        if self.view(&new.to_lowercase()).is_some() || context.table_exist(name.clone())? {
            return Err(Error::sql(format!("{new} is there already"))
                .hint(format!("choose another name, or DROP TABLE {new} first")));
        }
        let table = match self.view(&old.to_lowercase()) {
            Some(_) => None,
            None => context.deregister_table(TableReference::parse_str(old))?,
        };
        context.register_table(name, table.ok_or_else(|| not_a_table(old))?)?;
        Ok(())
    }

    /// Checks that a table can be made anew without what it says of rows to come.
    pub(crate) async fn check_altered(&self, altered: &Altered) -> Result<()> {
        let name = &altered.table;
        let found = self.shared.context.table_provider(TableReference::parse_str(name)).await;
        let provider = found.map_err(|_| not_a_table(name))?;
        let schema = provider.schema();
        let has_rule = |field: &Arc<Field>| {
            !field.is_nullable() || provider.get_column_default(field.name()).is_some()
        };
        if schema.fields().iter().any(has_rule) {
            let message = "ALTER TABLE of a table with NOT NULL or DEFAULT is not supported yet";
            return Err(Error::sql(message)
                .hint(format!("CREATE TABLE new (...); INSERT INTO new SELECT ... FROM {name}")));
        }
        let has = |wanted: &String| {
            schema.fields().iter().any(|field| field.name().eq_ignore_ascii_case(wanted))
        };
        if let Some(column) = altered.column.as_ref().filter(|column| has(column)) {
            return Err(Error::sql(format!("{name} has a column named {column} already"))
                .hint(format!("choose another name, or ALTER TABLE {name} DROP COLUMN {column}")));
        }
        Ok(())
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
    Error::sql(format!("{name} cannot be changed: it is no table made by CREATE TABLE"))
        .hint("COPY (SELECT ...) TO 'file' writes changed rows into files")
}

/// Where the columns stand that get new values.
fn positions(names: &[String], schema: &SchemaRef) -> Result<Vec<usize>> {
    let fields = || schema.fields().iter().map(|field| field.name().as_str());
    let position = |name: &String| {
        fields().position(|field| field.eq_ignore_ascii_case(name)).ok_or_else(|| {
            let error = Error::sql(format!("no column named {name}"));
            match nearest(name, fields()) {
                Some(nearest) => error.hint(format!("did you mean {nearest}?")),
                None => error,
            }
        })
    };
    let positions: Vec<usize> = names.iter().map(position).collect::<Result<_>>()?;
    match (1..positions.len()).find(|&idx| positions[..idx].contains(&positions[idx])) {
        Some(twice) => {
            Err(Error::sql(format!("{} is set twice", names[twice]))
                .hint("SET names each column once"))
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
            let message = format!("row {number} would get several values");
            let hint = "take one of them: SET x = (SELECT max(...) ...)";
            return Err(Error::data(message).hint(hint).into());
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
                let message = format!("`{}` is NOT NULL, and would be NULL", field.name());
                let hint = "coalesce(x, 0) gives another value where x is NULL";
                return Err(Error::data(message).hint(hint).into());
            }
            columns[*position] = column;
        }
        after.push(RecordBatch::try_new(batch.schema(), columns)?);
    }
    Ok(after)
}
