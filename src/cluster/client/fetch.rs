//! Result fetching: streams the output partitions of a finished job from the executors.

use std::fmt;
use std::sync::Arc;

use ballista_core::client::BallistaClient;
use ballista_core::extension::{BallistaConfigGrpcEndpoint, EndpointOverrideFn};
use ballista_core::serde::protobuf::{CleanJobDataParams, PartitionLocation};
use datafusion::arrow::array::RecordBatch;
use futures::{Stream, TryStreamExt};

use super::Cluster;
use super::errors::unexpected_reply;
use crate::cluster::MESSAGE_LEN_MAX;
use crate::common::error::{Error, ErrorCode, Result};

/// How often, and after what time, a fetch of rows is tried again.
const FETCH_RETRIES: u8 = 3;
const FETCH_RETRY_MS: u64 = 500;

/// The rows of an ended job, on the executors; deleted when it is dropped.
pub(super) struct JobData {
    pub(super) cluster: Cluster,
    pub(super) id: String,
}

impl Drop for JobData {
    fn drop(&mut self) {
        let (cluster, id) = (self.cluster.clone(), self.id.clone());
        let clean = async move {
            if let Ok(mut scheduler) = cluster.scheduler().await {
                let params = CleanJobDataParams { job_id: id, remove_stage_ids: Vec::new() };
                let _ = scheduler.clean_job_data(params).await;
            }
        };
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            drop(runtime.spawn(clean));
        }
    }
}

/// The rows of one partition.
pub(super) fn fetch_partition(
    location: PartitionLocation,
    key: Option<EndpointOverrideFn>,
) -> impl Stream<Item = Result<RecordBatch>> + Send {
    let fetch = async move {
        let layout = location.layout();
        let (Some(executor), Some(partition)) = (location.executor_meta, location.partition_id)
        else {
            return Err(unexpected_reply("the location of a partition"));
        };
        let lost = {
            let place = format!("{}:{}", executor.host, executor.port);
            move |error: &dyn fmt::Display| {
                Error::data(format!("cannot fetch the result from executor {place}: {error}"))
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
            key.map(|key| Arc::new(BallistaConfigGrpcEndpoint::new(key))),
            retries,
            FETCH_RETRY_MS,
            0,
            0,
        );
        let mut client = client.await.map_err(|error| lost(&error))?;
        let (id, file) = (executor.id.as_str(), location.file_id);
        let rows = client.fetch_partition(id, &partition.into(), file, layout, true).await;
        Ok(rows.map_err(|error| lost(&error))?.map_err(move |error| lost(&error)))
    };
    futures::stream::once(fetch).try_flatten()
}
