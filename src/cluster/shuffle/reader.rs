//! Shuffle reader: streams the files of a partition from the local disk and from other executors.
//!
//! Every failure is reported as Ballista's `FetchFailed`, on which the scheduler computes the file
//! again. Each remote file has its own connection, so an unread one cannot block another.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ballista_core::client::BallistaClient;
use ballista_core::error::BallistaError;
use ballista_core::execution_plans::{ShuffleReaderExec, stats_for_partitions};
use ballista_core::extension::SessionConfigExt;
use ballista_core::serde::scheduler::PartitionLocation;
use datafusion::arrow::array::{
    Array, ArrayRef, MutableArrayData, RecordBatch, RecordBatchOptions, make_array,
};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::EmissionType;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, StatisticsArgs,
};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::cluster::MESSAGE_LEN_MAX;
use crate::common::string_view;

type Plan = Arc<dyn ExecutionPlan>;
type Batches = BoxStream<'static, Result<RecordBatch>>;

const OPEN_FILES_MAX: usize = 4;
const FETCH_RETRIES: usize = 3;
const FETCH_RETRY_PAUSE: Duration = Duration::from_secs(3);

/// Replaces Ballista's shuffle readers in the plan of a task.
pub(in crate::cluster) fn use_streaming_readers(plan: Plan, work_dir: &str) -> Result<Plan> {
    plan.transform_up(|node| {
        let Some(reader) = node.downcast_ref::<ShuffleReaderExec>() else {
            return Ok(Transformed::no(node));
        };
        // The stage that wrote the rows has finished, so nothing is gained by streaming operators.
        let properties = node.properties().as_ref().clone().with_emission_type(EmissionType::Final);
        Ok(Transformed::yes(Arc::new(ShuffleScanExec {
            partitions: reader.partition.clone(),
            work_dir: work_dir.into(),
            properties: Arc::new(properties),
        }) as Plan))
    })
    .data()
}

/// Copies a batch out of the block that it was decoded from. Otherwise an operator that keeps a
/// column would keep the whole block, and account for it once for each buffer.
pub(in crate::cluster) fn detach_buffers(
    batch: &RecordBatch,
    schema: SchemaRef,
) -> Result<RecordBatch> {
    let detach = |column: &ArrayRef| -> Result<ArrayRef> {
        let data = column.to_data();
        let mut copy = MutableArrayData::new(vec![&data], false, data.len());
        copy.try_extend(0, 0, data.len())?;
        Ok(string_view::compact(&make_array(copy.freeze()), 1.5))
    };
    let columns = batch.columns().iter().map(detach).collect::<Result<_>>()?;
    let options = RecordBatchOptions::new()
        .with_row_count(Some(batch.num_rows()))
        .with_match_field_names(false);
    Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
}

#[derive(Debug)]
struct ShuffleScanExec {
    partitions: Vec<Vec<PartitionLocation>>,
    work_dir: Arc<str>,
    properties: Arc<PlanProperties>,
}

impl DisplayAs for ShuffleScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for ShuffleScanExec {
    fn name(&self) -> &'static str {
        "ShuffleScanExec"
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
        let files = self.partitions.iter().flatten().map(|file| file.partition_stats);
        Ok(Arc::new(stats_for_partitions(self.schema().fields().len(), files).to_inexact()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let Some(files) = self.partitions.get(partition).cloned() else {
            return internal_err!("a shuffle has no partition {partition}");
        };
        let (work_dir, schema) = (Arc::clone(&self.work_dir), self.schema());
        let output = self.schema();
        let batches = stream::iter(files)
            .map(move |file| {
                read_file(file, Arc::clone(&schema), Arc::clone(&work_dir), Arc::clone(&context))
            })
            .buffered(OPEN_FILES_MAX)
            .try_flatten()
            .map(move |batch| detach_buffers(&batch?, Arc::clone(&output)));
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches.boxed()))))
    }
}

async fn read_file(
    file: PartitionLocation,
    schema: SchemaRef,
    work_dir: Arc<str>,
    context: Arc<TaskContext>,
) -> Result<Batches> {
    // Opening goes on while an earlier file is read, or its request could time out.
    let opening = SpawnedTask::spawn(open_with_retries(file.clone(), schema, work_dir, context));
    let opened = opening.await.map_err(|error| fetch_failed(&file, &error))?;
    let batches = opened.map_err(|error| fetch_failed(&file, &error))?;
    let expected = stats_for_partitions(0, std::iter::once(file.partition_stats)).num_rows;
    let expected = expected.get_value().copied();
    let checked =
        stream::try_unfold((batches, file, 0_usize), move |(mut batches, file, rows)| async move {
            match batches.try_next().await {
                Ok(Some(batch)) => {
                    let rows = rows + batch.num_rows();
                    Ok(Some((batch, (batches, file, rows))))
                }
                // The decoder does not notice a truncated file.
                Ok(None) if expected.is_some_and(|expected| expected != rows) => {
                    Err(fetch_failed(&file, &"a shuffle file has the wrong number of rows"))
                }
                Ok(None) => Ok(None),
                Err(error) => Err(fetch_failed(&file, &error)),
            }
        });
    Ok(checked.boxed())
}

async fn open_with_retries(
    file: PartitionLocation,
    schema: SchemaRef,
    work_dir: Arc<str>,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream, BallistaError> {
    if file.path(&work_dir)?.exists() {
        // Ballista does stream a local file, and skips its validation.
        let (stage_id, single) = (file.partition_id.stage_id, Partitioning::UnknownPartitioning(1));
        let local = ShuffleReaderExec::try_new(stage_id, vec![vec![file]], schema, single)?;
        return Ok(local.with_work_dir(work_dir.to_string()).execute(0, context)?);
    }
    for _ in 0..FETCH_RETRIES {
        if let Ok(batches) = fetch(&file, &context).await {
            return Ok(batches);
        }
        tokio::time::sleep(FETCH_RETRY_PAUSE).await;
    }
    fetch(&file, &context).await
}

async fn fetch(
    file: &PartitionLocation,
    context: &TaskContext,
) -> Result<SendableRecordBatchStream, BallistaError> {
    let executor = &file.executor_meta;
    let tls = context.session_config().ballista_override_create_grpc_client_endpoint();
    // One attempt, with the default flow control windows, which bound the read-ahead.
    let mut client = BallistaClient::try_new(
        &executor.host,
        executor.port,
        MESSAGE_LEN_MAX,
        false,
        tls,
        1,
        0,
        0,
        0,
    )
    .await?;
    client
        .fetch_partition(&executor.id, &file.partition_id, file.file_id, file.layout(), false)
        .await
}

fn fetch_failed(file: &PartitionLocation, cause: &impl ToString) -> DataFusionError {
    let (executor, id) = (file.executor_meta.id.clone(), &file.partition_id);
    BallistaError::FetchFailed(executor, id.stage_id, id.partition_id, cause.to_string())
        .into_datafusion()
}
