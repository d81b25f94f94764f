//! INSERT and COPY ... FROM, which stream their rows to the table.

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use futures::StreamExt;
use swath_common::error::Result;
use swath_storage::load_record::Load;

use super::PlannedChange;
use super::result::{ReturnedRows, inserted_count};
use crate::planner::{Planned, Planner};
use crate::statements::find_table::table_has_rows;
use crate::statements::inherited_record::Inheritance;
use crate::table::unique::OldRows;
use crate::table::validator::Validator;
use crate::table::{AppendTarget, Staged, Table};
use crate::write::WrittenQuery;

pub(in crate::statements) async fn run_insert(
    planner: &mut Planner<'_>,
    (table, mut target): (&dyn Table, AppendTarget),
    (mut change, plan): PlannedChange,
    inputs: Inheritance,
) -> Result<Planned> {
    let (kind, mut load) = (target.definition.kind, None);
    if let Some(inputs) = inputs.for_rows(Some(&plan)) {
        let base = Some(target.writer.load_record()?);
        load =
            inputs.into_load(planner, (Some(table_has_rows(planner, table)), kind), base).await?;
    }
    let mut returned = ReturnedRows::take(planner, &mut change, &target.definition);
    let (staged, count) = append(planner, (table, target), plan, load, returned.as_mut()).await?;
    let result = match returned {
        Some(rows) => rows.evaluate(planner).await?,
        None => inserted_count(count, kind)?,
    };
    staged.commit().await.map(|()| result)
}

/// Stages the rows of a plan unless they violate a constraint, and counts them.
pub(crate) async fn append(
    planner: &Planner<'_>,
    (table, mut target): (&dyn Table, AppendTarget),
    plan: Arc<dyn ExecutionPlan>,
    load: Option<Load>,
    mut returned: Option<&mut ReturnedRows>,
) -> Result<(Staged, u64)> {
    let (mut validator, mut count) = (Validator::compile(planner, &target.definition).await?, 0);
    let old = if validator.keys.has_keys() {
        OldRows::All(table.scan(planner).await?)
    } else {
        OldRows::None
    };
    let schema = plan.schema();
    if let Some(target) = target.writer.target() {
        let is_checked = validator.needs_rows() || returned.is_some();
        target.query = Some(WrittenQuery { plan: Arc::clone(&plan), is_checked });
    }
    planner.executor.timer.check()?;
    let rows = planner.executor.execute_lazily(plan, Arc::clone(&schema)).map(|batch| {
        let batch = validator.validate(batch?)?;
        count += batch.num_rows() as u64;
        returned.iter_mut().try_for_each(|rows| rows.push(&batch, &[], |_| "INSERT"))?;
        Ok(batch)
    });
    let staged = target.writer.stage(planner, schema, rows.boxed_local(), load).await?;
    validator.keys.run(planner, old).await?;
    let count = staged.written_count.unwrap_or(count);
    Ok((staged, count))
}
