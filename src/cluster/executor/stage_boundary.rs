//! Adapters between the operators of a task and Ballista's shuffle readers and writer.
//!
//! Both adapters are leaves. Ballista's engine rebuilds every operator above a reader that it
//! finds, which can disconnect shared state such as dynamic filters. Its writer also derives
//! partition numbers from the operators below it, which must stay those of the scheduler's plan.

use std::fmt;
use std::sync::Arc;

use ballista_core::error::BallistaError;
use ballista_core::execution_plans::{ShuffleReaderExec, stats_for_partitions};
use ballista_core::serde::scheduler::PartitionLocation;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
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
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::traverse::Traverse;
use tokio::sync::watch;

use super::compact::{compact_strings, detach_buffers};
use crate::client::fetch::fetch_partition;
use crate::network::tls::Key;

type Plan = Arc<dyn ExecutionPlan>;

/// How a task reads the outputs of earlier stages.
pub(crate) struct ShuffleInputs<'a> {
    pub(crate) work_dir: &'a str,
    pub(crate) key: &'a Key,
    /// Ballista's reader holds a remote block in full, so larger ones are streamed instead.
    pub(crate) buffered_max_bytes: u64,
}

impl ShuffleInputs<'_> {
    /// Wraps the shuffle readers in the plan of a task.
    pub(crate) fn wrap_readers(&self, plan: Plan) -> Result<Plan> {
        plan.transform_up(|node| {
            let Some(reader) = node.downcast_ref::<ShuffleReaderExec>() else {
                return Ok(Transformed::no(node));
            };
            let side = Side::Input(Box::new(self.divide(reader)));
            // The stage that wrote the rows has finished, so streaming operators gain nothing.
            let properties = node.properties().as_ref().clone();
            let properties = Arc::new(properties.with_emission_type(EmissionType::Final));
            Ok(Transformed::yes(Arc::new(StageBoundaryExec { side, properties }) as Plan))
        })
        .data()
    }

    fn divide(&self, reader: &ShuffleReaderExec) -> Input {
        let is_streamed = |block: &mut PartitionLocation| {
            block.partition_stats.num_bytes().is_some_and(|len| len > self.buffered_max_bytes)
                && !block.path(self.work_dir).is_ok_and(|path| path.exists())
        };
        let mut reader = reader.with_work_dir(self.work_dir.to_string());
        let partitions = reader.partition.iter_mut();
        let streamed = partitions.map(|it| it.extract_if(.., is_streamed).collect()).collect();
        Input { reader, streamed, key: self.key.clone() }
    }
}

#[derive(Debug)]
struct Input {
    reader: ShuffleReaderExec,
    /// For each partition, the blocks that were taken from `reader`.
    streamed: Vec<Vec<PartitionLocation>>,
    key: Key,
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
    Input(Box<Input>),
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
        let files = input.reader.partition.iter().chain(&input.streamed).flatten();
        let files = files.map(|file| file.partition_stats);
        Ok(Arc::new(stats_for_partitions(self.schema().fields().len(), files).to_inexact()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        match &self.side {
            Side::Input(input) => input_stream(input, partition, context),
            Side::Output { plan, canceled } => {
                Ok(output_stream(plan.execute(partition, context)?, canceled.clone()))
            }
        }
    }
}

fn input_stream(
    Input { reader, streamed, key }: &Input,
    partition: usize,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream> {
    let position = if reader.broadcast { 0 } else { partition };
    let Some(files) = reader.partition.get(position) else {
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
    let mut batches = batches.fuse().boxed();
    if !streamed[position].is_empty() {
        let (key, schema) = (key.clone(), reader.schema());
        let blocks = stream::iter(streamed[position].clone());
        let blocks = blocks.map(move |block| stream_block(block, &key, Arc::clone(&schema)));
        batches = batches.chain(blocks.try_flatten()).boxed();
    }
    Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(reader.schema(), batches))))
}

/// A failure has the form for which Ballista computes the block again.
fn stream_block(
    block: PartitionLocation,
    key: &Key,
    schema: SchemaRef,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let (executor, id) = (block.executor_meta.id.clone(), block.partition_id.clone());
    let location = block.try_into().map_err(BallistaError::into_datafusion)?;
    let batches = fetch_partition(location, key.endpoint_override()).map(move |batch| {
        let batch = batch.map_err(|error| {
            let cause = error.to_string();
            BallistaError::FetchFailed(executor.clone(), id.stage_id, id.partition_id, cause)
                .into_datafusion()
        })?;
        detach_buffers(&batch, Arc::clone(&schema))
    });
    Ok(batches.boxed())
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
