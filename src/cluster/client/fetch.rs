//! Result fetching: streams the output partitions of a finished job from the executors.

use std::fmt;
use std::sync::Arc;

use ballista_core::client::BallistaClient;
use ballista_core::extension::{BallistaConfigGrpcEndpoint, EndpointOverrideFn};
use ballista_core::serde::protobuf::{CleanJobDataParams, PartitionLocation};
use datafusion::arrow::array::RecordBatch;
use datafusion::error::DataFusionError;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet};
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::sorts::streaming_merge::StreamingMergeBuilder;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use swath_common::error::{Error, ErrorCode, Result};

use super::errors::unexpected_reply;
use super::{CLEANUP_TIMEOUT, Cluster};
use crate::MESSAGE_LEN_MAX;
use crate::executor::compact::detach_buffers;

pub(crate) type Rows = BoxStream<'static, Result<RecordBatch>>;

/// The number of retries of a fetch, and the delay between them.
const FETCH_RETRIES: u8 = 3;
const FETCH_RETRY_MS: u64 = 500;

/// The result of a finished job, on the executors; deleted at the latest when this is dropped.
///
/// The request is always waited for: a spawned task would be lost when the process exits, and the
/// result would stay on disk until the executors sweep it a day later.
#[derive(Debug)]
pub(super) struct JobData {
    cluster: Cluster,
    /// `None` once it has been sent.
    request: Option<CleanJobDataParams>,
}

impl JobData {
    pub(super) fn new(cluster: Cluster, job_id: String) -> Self {
        let request = Some(CleanJobDataParams { job_id, remove_stage_ids: Vec::new() });
        JobData { cluster, request }
    }

    /// Deletes the result over the existing connection, which is cheaper than dropping it.
    pub(super) async fn delete(mut self) {
        let Some(request) = self.request.clone() else { return };
        let call = async {
            if let Ok(mut scheduler) = self.cluster.scheduler().await {
                let _ = scheduler.clean_job_data(request).await;
            }
        };
        let _ = tokio::time::timeout(CLEANUP_TIMEOUT, call).await;
        self.request = None;
    }
}

impl Drop for JobData {
    fn drop(&mut self) {
        let Some(request) = self.request.take() else { return };
        self.cluster.call_from_drop(|mut scheduler| async move {
            let _ = scheduler.clean_job_data(request).await;
        });
    }
}

/// Fetches the partitions sequentially.
pub(super) fn fetch_in_order(
    locations: Vec<PartitionLocation>,
    endpoint_override: EndpointOverrideFn,
) -> Rows {
    futures::stream::iter(locations)
        .flat_map(move |file| fetch_partition(file, Arc::clone(&endpoint_override)))
        .boxed()
}

/// The output of `merge`, given the sorted partitions of its input.
pub(super) fn fetch_merged(
    locations: Vec<PartitionLocation>,
    endpoint_override: EndpointOverrideFn,
    merge: &SortPreservingMergeExec,
    context: &TaskContext,
) -> Result<Rows> {
    if locations.is_empty() {
        return Ok(futures::stream::empty().boxed());
    }
    let inputs = locations.into_iter().map(|file| {
        let rows =
            fetch_partition(file, Arc::clone(&endpoint_override)).map_err(DataFusionError::from);
        Box::pin(RecordBatchStreamAdapter::new(merge.schema(), rows)) as SendableRecordBatchStream
    });
    let merged = StreamingMergeBuilder::new()
        .with_streams(inputs.collect())
        .with_schema(merge.schema())
        .with_expressions(merge.expr())
        .with_fetch(merge.fetch())
        .with_batch_size(context.session_config().batch_size())
        .with_metrics(BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), 0))
        .with_reservation(MemoryConsumer::new(merge.name()).register(context.memory_pool()))
        .build()?;
    Ok(merged.map_err(Error::from).boxed())
}

/// Fails unless it gets all rows that were written.
pub(crate) fn fetch_partition(
    location: PartitionLocation,
    endpoint_override: EndpointOverrideFn,
) -> impl Stream<Item = Result<RecordBatch>> + Send {
    let fetch = async move {
        let layout = location.layout();
        let written = location.partition_stats.as_ref().map(|it| it.num_rows).filter(|it| *it >= 0);
        let (Some(executor), Some(partition)) = (location.executor_meta, location.partition_id)
        else {
            return Err(unexpected_reply("the location of a partition"));
        };
        let fetch_error = {
            let address = format!("{}:{}", executor.host, executor.port);
            move |error: &dyn fmt::Display| {
                Error::data(format!("cannot fetch the result from executor {address}: {error}"))
                    .with_code(ErrorCode::ConnectionFailure)
                    .hint("run the statement again; it will use the remaining executors")
                    .transient()
            }
        };
        let port = u16::try_from(executor.port).unwrap_or_default();
        let (host, retries) = (executor.host.as_str(), FETCH_RETRIES);
        let client = BallistaClient::try_new(
            host,
            port,
            MESSAGE_LEN_MAX,
            false,
            Some(Arc::new(BallistaConfigGrpcEndpoint::new(endpoint_override))),
            retries,
            FETCH_RETRY_MS,
            0,
            0,
        );
        let mut client = client.await.map_err(|error| fetch_error(&error))?;
        let (id, file) = (executor.id.as_str(), location.file_id);
        // As raw blocks: Flight messages would be decoded and compressed again by the executor.
        let rows = client.fetch_partition(id, &partition.into(), file, layout, false).await;
        let rows = rows
            .map_err(|error| fetch_error(&error))?
            .map(Some)
            .chain(futures::stream::iter([None]));
        let mut row_count = 0;
        Ok(rows.filter_map(move |batch| {
            std::future::ready(match batch {
                Some(Ok(batch)) => {
                    row_count += batch.num_rows() as i64;
                    Some(detach_buffers(&batch, batch.schema()).map_err(Error::from))
                }
                Some(Err(error)) => Some(Err(fetch_error(&error))),
                None => written
                    .filter(|it| *it != row_count)
                    .map(|_| Err(fetch_error(&"it is incomplete"))),
            })
        }))
    };
    futures::stream::once(fetch).try_flatten()
}
