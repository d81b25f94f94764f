//! Shuffle writer: runs the plan of a task and streams its rows into one Arrow IPC file for each
//! output partition. The rows of one input partition keep their order.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::execution_plans::create_shuffle_path;
use ballista_core::serde::protobuf::ShuffleWritePartition;
use ballista_core::utils::create_write_options;
use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::BatchCoalescer;
use datafusion::arrow::ipc::CompressionType;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, MetricBuilder, Time};
use datafusion::physical_plan::repartition::BatchPartitioner;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use futures::TryStreamExt;
use parking_lot::Mutex;
use tempfile::{NamedTempFile, TempPath};
use tokio::task::JoinSet;

use crate::common::string_view;

/// Smaller batches are merged before they are encoded.
const BATCH_ROWS_MIN: usize = 1024;
const WRITE_LEN_MIN_BYTES: usize = 128 << 10;
/// IPC writes every buffer that string views point into, so these must be nearly all used.
const STRING_WASTE_MAX: f64 = 1.25;

/// The plan of a task and the destination of its rows.
#[derive(Debug)]
pub(in crate::cluster) struct StageWriter {
    pub(in crate::cluster) plan: Arc<dyn ExecutionPlan>,
    /// The keys of a hash exchange. Without them, each partition of the plan is one output.
    pub(in crate::cluster) keys: Option<Vec<Arc<dyn PhysicalExpr>>>,
    /// The number of each output among the partitions of the whole stage.
    pub(in crate::cluster) outputs: Vec<usize>,
    pub(in crate::cluster) work_dir: PathBuf,
    pub(in crate::cluster) job_id: JobId,
    pub(in crate::cluster) stage_id: usize,
    pub(in crate::cluster) task_id: usize,
    pub(in crate::cluster) compression: Option<CompressionType>,
    pub(in crate::cluster) metrics: ExecutionPlanMetricsSet,
}

impl StageWriter {
    /// Runs all partitions concurrently. Dropping the future stops them and deletes the files.
    pub(in crate::cluster) async fn run(
        &self,
        context: Arc<TaskContext>,
    ) -> Result<Vec<ShuffleWritePartition>> {
        let batch_rows = context.session_config().batch_size().min(BATCH_ROWS_MIN);
        let files = self.outputs.iter().map(|id| self.create_file(*id, batch_rows).map(Mutex::new));
        let files = Arc::new(files.collect::<Result<Vec<_>>>()?);
        let mut running = JoinSet::new();
        for partition in 0..self.plan.output_partitioning().partition_count() {
            let batches = self.plan.execute(partition, Arc::clone(&context))?;
            let partitioner = self
                .keys
                .clone()
                .map(|keys| BatchPartitioner::new_hash_partitioner(keys, files.len(), Time::new()))
                .transpose()?;
            let time = MetricBuilder::new(&self.metrics).elapsed_compute(partition);
            running.spawn(write_partition(
                batches,
                partition,
                partitioner,
                Arc::clone(&files),
                time,
            ));
        }
        while let Some(done) = running.join_next().await {
            done.map_err(|error| DataFusionError::Execution(error.to_string()))??;
        }
        let mut written =
            files.iter().map(|file| file.lock().finish()).collect::<Result<Vec<_>>>()?;
        written.retain(|file| file.num_rows > 0 || self.keys.is_none());
        let row_count: u64 = written.iter().map(|file| file.num_rows).sum();
        MetricBuilder::new(&self.metrics).output_rows(0).add(row_count as usize);
        Ok(written)
    }

    fn create_file(&self, partition: usize, batch_rows: usize) -> Result<OutputFile> {
        let (schema, file_id) = (self.plan.schema(), Some(self.task_id as u64));
        let path = create_shuffle_path(
            &self.work_dir,
            &self.job_id,
            self.stage_id,
            partition,
            file_id,
            false,
        )?;
        let directory: &Path = path.parent().unwrap_or(&self.work_dir);
        std::fs::create_dir_all(directory)?;
        let temporary = NamedTempFile::new_in(directory)?.into_temp_path();
        let options = create_write_options(self.compression)?;
        Ok(OutputFile {
            temporary,
            path,
            encoder: StreamWriter::try_new_with_options(Vec::new(), &schema, options)?,
            small_batches: BatchCoalescer::new(schema, batch_rows),
            batch_rows,
            summary: ShuffleWritePartition {
                partition_id: partition as u64,
                file_id,
                ..ShuffleWritePartition::default()
            },
        })
    }
}

async fn write_partition(
    mut batches: SendableRecordBatchStream,
    partition: usize,
    mut partitioner: Option<BatchPartitioner>,
    files: Arc<Vec<Mutex<OutputFile>>>,
    time: Time,
) -> Result<()> {
    while let Some(batch) = batches.try_next().await? {
        let timer = time.timer();
        let push = |output: usize, rows: RecordBatch| files[output].lock().push(rows);
        match &mut partitioner {
            Some(partitioner) => partitioner.partition(batch, push)?,
            None => push(partition, batch)?,
        }
        timer.done();
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// One output partition. It holds no file descriptor, because a large cluster has hundreds.
struct OutputFile {
    /// An earlier attempt of the stage may still be running a task with the same path.
    temporary: TempPath,
    path: PathBuf,
    encoder: StreamWriter<Vec<u8>>,
    small_batches: BatchCoalescer,
    batch_rows: usize,
    summary: ShuffleWritePartition,
}

impl OutputFile {
    fn push(&mut self, batch: RecordBatch) -> Result<()> {
        if batch.num_rows() < self.batch_rows {
            self.small_batches.push_batch(batch)?;
            return self.encode_merged();
        }
        self.small_batches.finish_buffered_batch()?;
        self.encode_merged()?;
        self.encode(&batch)
    }

    fn encode_merged(&mut self) -> Result<()> {
        while let Some(batch) = self.small_batches.next_completed_batch() {
            self.encode(&batch)?;
        }
        Ok(())
    }

    fn encode(&mut self, batch: &RecordBatch) -> Result<()> {
        let columns =
            batch.columns().iter().map(|column| string_view::compact(column, STRING_WASTE_MAX));
        let options = RecordBatchOptions::new()
            .with_row_count(Some(batch.num_rows()))
            .with_match_field_names(false);
        let batch = RecordBatch::try_new_with_options(batch.schema(), columns.collect(), &options)?;
        self.encoder.write(&batch)?;
        self.summary.num_batches += 1;
        self.summary.num_rows += batch.num_rows() as u64;
        if self.encoder.get_ref().len() >= WRITE_LEN_MIN_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        let bytes = self.encoder.get_mut();
        File::options().append(true).open(&self.temporary)?.write_all(bytes)?;
        self.summary.num_bytes += bytes.len() as u64;
        bytes.clear();
        Ok(())
    }

    fn finish(&mut self) -> Result<ShuffleWritePartition> {
        self.small_batches.finish_buffered_batch()?;
        self.encode_merged()?;
        self.encoder.finish()?;
        self.flush()?;
        std::fs::rename(&self.temporary, &self.path)?;
        Ok(std::mem::take(&mut self.summary))
    }
}
