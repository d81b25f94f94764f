//! COPY ... TO.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use swath_common::error::Result;
use swath_sql::ast::Query;
use swath_sql::ast::inspect::passes_columns_on;
use swath_sql::statement::copy::CopyTo;

use super::copied_record::CopiedRecord;
use crate::planner::{Planned, Planner, Request};
use crate::results::answer::AnswerKind;
use crate::runtime::read_set::ReadSet;
use crate::runtime::sampling::{fail_unless_confirmed, prepare_delivery};
use crate::runtime::shared::blocking;
use crate::table::definition::Definition;
use crate::table::files::copy_constraints::{open_existing, stage_checked};
use crate::write::Target;
use crate::write::options::OptionValue;
use crate::write::writer::StagedWrite;

pub(super) async fn run_copy(
    planner: &mut Planner<'_>,
    copy: &CopyTo,
    request: Request<'_>,
) -> Result<Planned> {
    let mut options = copy.options.clone();
    let written = options.values.extract_if(.., |(name, _)| name == "keep_load_record").last();
    let keeps_record =
        written.map(|(name, value)| OptionValue { name: &name, value: &value }.flag());
    #[cfg_attr(not(feature = "delta"), expect(unused_mut))]
    let mut target = Target::from_copy(&copy.target, &options, &planner.executor.storage)?;
    #[cfg(feature = "delta")]
    target.configure_delta(planner.catalog.time_zone(), false);
    let keeps_record = keeps_record.transpose()?;
    PlannedWrite::copy(planner, &copy.query, target, keeps_record, request)
        .await?
        .run(planner)
        .await
}

/// The rows of a query, on their way to files.
pub(super) struct PlannedWrite {
    pub(super) target: Target,
    pub(super) schema: SchemaRef,
    plan: Arc<dyn ExecutionPlan>,
    /// The table that they are added to, if it has constraints or defaults.
    existing: Option<Definition>,
}

impl PlannedWrite {
    pub(super) async fn new(
        planner: &mut Planner<'_>,
        query: &Query,
        target: Target,
        request: Request<'_>,
    ) -> Result<Self> {
        let existing = open_existing(planner, &target).await?;
        let columns = existing.as_ref().map_or(&[][..], |table| &table.columns);
        planner.inherited.read_set = Some(ReadSet::default());
        let (plan, schema) = planner
            .plan_with(&query.clone().into(), request, async |planner, bound| {
                target.plan_rows(planner, bound, columns).await
            })
            .await?;
        Ok(PlannedWrite { target, schema, plan, existing })
    }

    /// The same for a query that may copy a table with a load record.
    pub(super) async fn copy(
        planner: &mut Planner<'_>,
        query: &Query,
        target: Target,
        keeps_record: Option<bool>,
        request: Request<'_>,
    ) -> Result<Self> {
        let record = CopiedRecord::find(planner, query, &target, keeps_record)?;
        let mut write = PlannedWrite::new(planner, query, target, request).await?;
        if passes_columns_on(query) {
            write.target.take_schema_of(planner.inherited.read_set.as_ref());
        }
        // A copy of only the columns is a new table, into which all files are to be loaded.
        if let Some(record) = record.filter(|it| it.is_kept() || !write.plan.is::<EmptyExec>()) {
            write.target.set_load(record.into_load(planner)?);
        }
        Ok(write)
    }

    pub(super) async fn stage(self, planner: &Planner<'_>) -> Result<StagedWrite> {
        let PlannedWrite { target, schema, plan, existing } = self;
        planner.executor.timer.check()?;
        let deliver = target.is_pipe().then(|| prepare_delivery(&plan, &planner.executor));
        let rows = planner.executor.execute_lazily(plan, Arc::clone(&schema));
        let rows = match deliver {
            Some(deliver) => deliver(rows),
            None => fail_unless_confirmed(rows, planner.executor.files.clone()),
        };
        stage_checked(planner, target, existing.as_ref(), schema, rows).await
    }

    pub(super) async fn run(self, planner: &Planner<'_>) -> Result<Planned> {
        // Rows on stdout are the result, so no count follows them.
        let kind = if self.target.is_stdout() { AnswerKind::Done } else { AnswerKind::Rows };
        let staged = self.stage(planner).await?;
        let result = blocking(move || staged.commit()).await?;
        Ok(Planned { kind, is_written: true, ..Planned::from_batch(result) })
    }
}
