//! Adapters between the operators of a task and Ballista's shuffle readers and writer.
//!
//! Both adapters are leaves. Ballista's engine rebuilds every operator above a reader that it
//! finds, which can disconnect shared state such as dynamic filters. Its writer also derives
//! partition numbers from the operators below it, which must stay those of the scheduler's plan.

use std::fmt;
use std::sync::Arc;

use ballista_core::execution_plans::{ShuffleReaderExec, stats_for_partitions};
use datafusion::arrow::error::ArrowError;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result, Statistics, exec_err, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::EmissionType;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, StatisticsArgs,
};
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::traverse::Traverse;
use tokio::sync::watch;

use super::compact::{compact_strings, detach_buffers};

type Plan = Arc<dyn ExecutionPlan>;

/// Wraps the shuffle readers in the plan of a task.
pub(crate) fn wrap_readers(plan: Plan, work_dir: &str) -> Result<Plan> {
    plan.transform_up(|node| {
        let Some(reader) = node.downcast_ref::<ShuffleReaderExec>() else {
            return Ok(Transformed::no(node));
        };
        let side = Side::Input(Box::new(reader.with_work_dir(work_dir.to_string())));
        // The stage that wrote the rows has finished, so nothing is gained by streaming operators.
        let properties = node.properties().as_ref().clone().with_emission_type(EmissionType::Final);
        let properties = Arc::new(properties);
        Ok(Transformed::yes(Arc::new(StageBoundaryExec { side, properties }) as Plan))
    })
    .data()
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
    Input(Box<ShuffleReaderExec>),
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
        let Side::Input(reader) = &self.side else {
            return Ok(Arc::new(Statistics::new_unknown(&self.schema())));
        };
        let files = reader.partition.iter().flatten().map(|file| file.partition_stats);
        Ok(Arc::new(stats_for_partitions(self.schema().fields().len(), files).to_inexact()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        match &self.side {
            Side::Input(reader) => input_stream(reader, partition, context),
            Side::Output { plan, canceled } => {
                Ok(output_stream(plan.execute(partition, context)?, canceled.clone()))
            }
        }
    }
}

fn input_stream(
    reader: &ShuffleReaderExec,
    partition: usize,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream> {
    let Some(files) = reader.partition.get(if reader.broadcast { 0 } else { partition }) else {
        return internal_err!("a shuffle has no partition {partition}");
    };
    let written = stats_for_partitions(0, files.iter().map(|file| file.partition_stats));
    let expected = written.num_rows.get_value().copied();
    let start = (reader.execute(partition, context)?, 0_usize);
    let batches = stream::try_unfold(start, move |(mut batches, rows)| async move {
        match batches.try_next().await? {
            Some(batch) => {
                let rows = rows + batch.num_rows();
                Ok(Some((detach_buffers(&batch, batches.schema())?, (batches, rows))))
            }
            // The reader does not notice a truncated file.
            None if expected.is_some_and(|expected| expected != rows) => {
                let message = "a shuffle partition has the wrong number of rows";
                Err(DataFusionError::from(ArrowError::IpcError(message.into())))
            }
            None => Ok(None),
        }
    });
    let batches = batches.fuse().boxed();
    Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(reader.schema(), batches))))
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
