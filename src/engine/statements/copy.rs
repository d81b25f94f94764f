//! COPY ... TO.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, Result};
use swath_output::commit::IfExists;
use swath_sql::ast::Query;
use swath_sql::ast::inspect::passes_columns_on;
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::statement::copy::CopyTo;
use swath_sql::statement::table_names::location_name;
use swath_sql::types::assignment::TargetColumn;

use super::find_table::has_rows;
use super::inherited_record::Inheritance;
use super::untyped_columns::untyped_entries;
use crate::planner::destination::Destination;
use crate::planner::needs::Planning;
use crate::planner::{Bound, Planned, Planner, Request};
use crate::results::answer::AnswerKind;
use crate::runtime::read_set::ReadSet;
use crate::runtime::sampling::{fail_unless_confirmed, prepare_delivery};
use crate::runtime::shared::blocking;
use crate::table::files::copy_constraints::{open_existing, stage_checked};
use crate::write::options::OptionValue;
use crate::write::writer::StagedWrite;
use crate::write::{Target, WrittenQuery};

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
    target.configure_delta(planner.catalog.time_zone(), None);
    let keeps_record = keeps_record.transpose()?;
    PlannedWrite::copy(planner, &copy.query, (target, Destination::Export), keeps_record, request)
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
    /// `plan_rows` gets the target, and the columns of a table with declarations.
    pub(super) async fn new(
        planner: &mut Planner<'_>,
        (query, request): (&Query, Request<'_>),
        (target, destination): (Target, Destination),
        plan_rows: impl AsyncFn(
            &Planner<'_>,
            &Bound<'_>,
            (&Target, &[TargetColumn]),
        ) -> Planning<(Arc<dyn ExecutionPlan>, SchemaRef)>,
    ) -> Result<Self> {
        let existing = open_existing(planner, &target).await?;
        let columns = existing.as_ref().map_or(&[][..], |table| &table.columns);
        planner.inherited.read_set = Some(ReadSet::default());
        let (plan, schema) = planner
            .plan_for(destination, &query.clone().into(), request, async |planner, bound| {
                plan_rows(planner, bound, (&target, columns)).await
            })
            .await?;
        Ok(PlannedWrite { target, schema, plan, existing })
    }

    /// The same for a query that may copy a table with a load record.
    pub(super) async fn copy(
        planner: &mut Planner<'_>,
        query: &Query,
        (target, destination): (Target, Destination),
        keeps_record: Option<bool>,
        request: Request<'_>,
    ) -> Result<Self> {
        if keeps_record == Some(true) {
            planner.executor.files.select_all();
        }
        let inherits = target.can_inherit_record() && keeps_record != Some(false);
        let plan = async |planner: &mut Planner<'_>| {
            let target = (target, destination);
            PlannedWrite::new(
                planner,
                (query, request),
                target,
                async |planner, bound, (target, defaults)| {
                    target.plan_rows(planner, bound, defaults).await
                },
            )
            .await
        };
        let (mut write, inputs) = if inherits {
            Inheritance::find(planner, plan).await?
        } else {
            (plan(planner).await?, Inheritance::default())
        };
        if passes_columns_on(query) {
            write.target.take_schema_of(planner.inherited.read_set.as_ref());
        }
        write.inherit_record(planner, inputs, keeps_record).await?;
        write.target.record_untyped_columns(untyped_entries(planner));
        Ok(write)
    }

    /// `keeps_record` is the option KEEP_LOAD_RECORD.
    async fn inherit_record(
        &mut self,
        planner: &Planner<'_>,
        mut inputs: Inheritance,
        keeps_record: Option<bool>,
    ) -> Result<()> {
        let (target, reads) = (&mut self.target, planner.inherited.read_set.clone());
        let storage = planner.executor.storage.clone();
        let rewrites_target = || {
            target.if_exists() == IfExists::Overwrite
                && reads.as_ref().is_some_and(|it| it.includes(target.path(), &storage))
        };
        match keeps_record {
            Some(true) => inputs.keep_first(planner)?,
            Some(false) if rewrites_target() => {
                return Err(Error::sql(
                    "a table that is overwritten from itself keeps its load record",
                )
                .hint("to load all files again, use the option FORCE of COPY INTO"));
            }
            _ => {}
        }
        let Some(inputs) = inputs.for_rows(Some(&self.plan)) else { return Ok(()) };
        let rewrites = rewrites_target();
        let keeps_own = rewrites || target.if_exists().keeps_existing_files();
        let base = keeps_own.then(|| target.load_record()).transpose()?;
        let name = location_name(target.path().to_string_lossy());
        let existing = (rewrites || target.keeps_rows()).then_some(has_rows(planner, &name));
        if let Some(load) = inputs.into_load(planner, (existing, TableKind::Files), base).await? {
            target.set_load(load);
        }
        Ok(())
    }

    pub(super) async fn stage(self, planner: &Planner<'_>) -> Result<StagedWrite> {
        let PlannedWrite { mut target, schema, plan, existing } = self;
        target.query = Some(WrittenQuery { plan: Arc::clone(&plan), is_checked: false });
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
