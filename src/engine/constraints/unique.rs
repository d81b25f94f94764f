//! PRIMARY KEY and UNIQUE. There is no index: a query that can spill looks for a repeated key.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::datasource::provider_as_source;
use datafusion::error::DataFusionError;
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan, LogicalPlanBuilder, col, lit};

use super::{Declarations, UniqueKey};
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::planner::Planner;
use crate::engine::planner::rebind::Unplanned;

const SHOWN_CHARS_MAX: usize = 60;

/// Fails with the duplicate values if a key is not unique in `rows`. If `changed` has those of the
/// rows that are new, only their key values are looked for.
pub(in crate::engine) async fn check_unique(
    planner: &Planner<'_>,
    table: &str,
    keys: &[UniqueKey],
    rows: Arc<dyn TableProvider>,
    changed: Option<&[RecordBatch]>,
) -> Result<()> {
    if changed.is_some_and(|batches| batches.iter().all(|batch| batch.num_rows() == 0)) {
        return Ok(());
    }
    let _paused = planner.executor.timer.pause();
    let mut own = planner.detached();
    own.executor.cancellation = planner.executor.cancellation.clone();
    for key in keys {
        let query = duplicate_query(&key.columns, &rows, changed)?;
        let plan = own.physical(own.catalog.context().state(), &query).await;
        let plan = plan.map_err(|unplanned| match unplanned {
            Unplanned::Failed(error) => error,
            Unplanned::Needs(_) => Error::internal("a table with a key was sampled"),
        })?;
        let found = own.executor.collect(plan).await?.concat();
        if let Some(batch) = found.iter().find(|batch| batch.num_rows() > 0) {
            let values = format_row(&batch.columns()[..key.columns.len()], 0);
            let key = key.to_sql(&rows.schema());
            return Err(Error::data(format!(
                "duplicate key ({values}) violates {key} of table {table}"
            ))
            .with_code(ErrorCode::UniqueViolation));
        }
    }
    Ok(())
}

/// The query for one key without NULL that several rows have.
fn duplicate_query(
    columns: &[usize],
    rows: &Arc<dyn TableProvider>,
    changed: Option<&[RecordBatch]>,
) -> Result<LogicalPlan, DataFusionError> {
    let keys_of = |plan: &LogicalPlanBuilder| -> Vec<Expr> {
        plan.schema().columns().into_iter().map(Expr::Column).collect()
    };
    let scan = LogicalPlanBuilder::scan("rows", provider_as_source(Arc::clone(rows)), None)?;
    let mut plan = scan.select(columns.iter().copied())?;
    let keys = keys_of(&plan);
    for key in &keys {
        plan = plan.filter(key.clone().is_not_null())?;
    }
    let schema = Arc::new(Declarations::default().with_nullability(plan.schema().as_arrow()));
    // Equality and grouping may disagree on NULL inside a nested value.
    let is_flat = schema.fields().iter().all(|field| !field.data_type().is_nested());
    if let Some(changed) = changed.filter(|_| is_flat) {
        let mut batches = Vec::with_capacity(changed.len());
        for batch in changed {
            let values = columns.iter().zip(schema.fields().iter());
            let values = values.map(|(idx, field)| cast(batch.column(*idx), field.data_type()));
            batches.push(RecordBatch::try_new(
                Arc::clone(&schema),
                values.collect::<Result<_, _>>()?,
            )?);
        }
        let source = provider_as_source(Arc::new(MemTable::try_new(schema, vec![batches])?));
        let wanted = LogicalPlanBuilder::scan("changed", source, None)?;
        let on = keys_of(&wanted).into_iter().zip(keys.clone()).map(|(new, key)| new.eq(key));
        plan = wanted.join_on(plan.build()?, JoinType::RightSemi, on)?;
    }
    plan.aggregate(keys, [count(lit(1_i64)).alias("swath_count")])?
        .filter(col("swath_count").gt(lit(1_i64)))?
        .limit(0, Some(1))?
        .build()
}

/// The values of a row, for a message.
pub(super) fn format_row(columns: &[ArrayRef], row: usize) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let format_value = |column: &ArrayRef| {
        let formatter = ArrayFormatter::try_new(column.as_ref(), &options);
        let text = formatter.and_then(|it| it.value(row).try_to_string()).unwrap_or_default();
        match text.char_indices().nth(SHOWN_CHARS_MAX) {
            Some((end, _)) => format!("{}...", &text[..end]),
            None => text,
        }
    };
    columns.iter().map(format_value).collect::<Vec<_>>().join(", ")
}
