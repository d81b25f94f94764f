//! Adapters between the operators of a task and Ballista's shuffle readers and writer.
//!
//! Both adapters are leaves. Ballista's engine rebuilds every operator above a reader that it
//! finds, which can disconnect shared state such as dynamic filters. Its writer also derives
//! partition numbers from the operators below it, which must stay those of the scheduler's plan.

use std::fmt;
use std::sync::Arc;

use ballista_core::execution_plans::stats_for_partitions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, Statistics, exec_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::execution_plan::EmissionType;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, StatisticsArgs,
};
use futures::{StreamExt, stream};
use tokio::sync::watch;

use super::compact::compact_strings;
use super::shuffle_input::ShuffleInput;

type Plan = Arc<dyn ExecutionPlan>;

/// Wraps a shuffle reader.
pub(super) fn wrap_input(input: ShuffleInput) -> Plan {
    // The stage that wrote the rows has finished, so streaming operators gain nothing.
    let properties = input.reader.properties().as_ref().clone();
    let properties = Arc::new(properties.with_emission_type(EmissionType::Final));
    Arc::new(StageBoundaryExec { side: Side::Input(Box::new(input)), properties })
}

/// Wraps the plan of a task as the input of a shuffle writer. It fails once the returned sender is
/// dropped: the writer runs detached, and would otherwise outlive a canceled task.
pub(crate) fn wrap_output(plan: Plan) -> (Plan, watch::Sender<()>) {
    let (sender, canceled) = watch::channel(());
    let properties = Arc::clone(plan.properties());
    (Arc::new(StageBoundaryExec { side: Side::Output { plan, canceled }, properties }), sender)
}

#[derive(Debug)]
enum Side {
    Input(Box<ShuffleInput>),
    Output { plan: Plan, canceled: watch::Receiver<()> },
}

#[derive(Debug)]
struct StageBoundaryExec {
    side: Side,
    properties: Arc<PlanProperties>,
}

impl DisplayAs for StageBoundaryExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for StageBoundaryExec {
    fn name(&self) -> &'static str {
        "StageBoundaryExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Plan>) -> Result<Plan> {
        Ok(self)
    }

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        let Side::Input(input) = &self.side else {
            return Ok(Arc::new(Statistics::new_unknown(&self.schema())));
        };
        let files = input.blocks.iter().flatten().map(|file| file.partition_stats);
        Ok(Arc::new(stats_for_partitions(self.schema().fields().len(), files).to_inexact()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        match &self.side {
            Side::Input(input) => input.execute(partition, context),
            Side::Output { plan, canceled } => {
                Ok(output_stream(plan.execute(partition, context)?, canceled.clone()))
            }
        }
    }
}

fn output_stream(
    batches: SendableRecordBatchStream,
    canceled: watch::Receiver<()>,
) -> SendableRecordBatchStream {
    let schema = batches.schema();
    let batches = stream::unfold((batches, canceled), |(mut batches, mut canceled)| async move {
        tokio::task::yield_now().await;
        let batch = tokio::select! {
            biased;
            _ = canceled.changed() => exec_err!("the task was canceled"),
            batch = batches.next() => batch?.and_then(|batch| compact_strings(&batch)),
        };
        Some((batch, (batches, canceled)))
    });
    Box::pin(RecordBatchStreamAdapter::new(schema, batches.fuse()))
}
