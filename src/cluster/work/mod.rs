//! `WorkExec`: what tasks do besides evaluating a query. They write rows to files, answer requests
//! about files, and read the result of an earlier job.
//!
//! Requests and locations are the rows of an in-memory input, of which Ballista sends each task only
//! its own partitions. Scheduling, retries and cancellation are those of any other stage.

mod requests;
mod write;

use std::fmt;
use std::sync::Arc;

use ballista_core::serde::protobuf::PartitionLocation;
use datafusion::arrow::array::{ArrayRef, AsArray, BinaryArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{
    Result, Statistics, exec_datafusion_err, internal_datafusion_err, internal_err,
};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
    StatisticsArgs,
};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use prost::Message;
use serde::{Deserialize, Serialize};
use swath_common::arrow_serde;
use swath_common::commit_point::CommitPoint;
use swath_common::interruption::run_interruptibly;
use swath_common::notes::Notes;
use swath_exec::shared_subplan::{cast_to_declared, estimate_statistics, share_of};

pub(crate) use self::requests::Request;
use crate::client::fetch::fetch_partition;
use crate::codec::packing;
use crate::executor::state::ExecutorState;

type Plan = Arc<dyn ExecutionPlan>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Work {
    /// Writes each partition as an encoded `TaskSpec` says, and returns its `TaskReport`.
    Write(Arc<[u8]>),
    /// Returns a numbered answer for each numbered [`Request`].
    Answer,
    /// Returns the rows at each `PartitionLocation`.
    Read {
        /// The position of the job that has computed them, among those of the statement.
        job: usize,
        #[serde(with = "arrow_serde")]
        schema: SchemaRef,
        row_estimate: Option<usize>,
    },
}

/// The extension of the configuration of a task.
pub(crate) struct TaskResources {
    pub(crate) executor: Arc<ExecutorState>,
    pub(crate) notes: Notes,
}

#[derive(Debug)]
pub(crate) struct WorkExec {
    pub(crate) work: Work,
    input: Plan,
    properties: Arc<PlanProperties>,
}

impl WorkExec {
    pub(crate) fn new_plan(work: Work, input: Plan) -> Plan {
        let schema = match &work {
            Work::Read { schema, .. } => Arc::clone(schema),
            Work::Write(_) | Work::Answer => message_schema(),
        };
        let properties = PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(input.output_partitioning().partition_count()),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        Arc::new(WorkExec { work, input, properties: Arc::new(properties) })
    }

    /// Work on messages, of which each partition gets a consecutive run.
    pub(crate) fn on_messages(
        work: Work,
        messages: &[Vec<u8>],
        partition_count: usize,
    ) -> Result<Plan> {
        let batches = (0..partition_count).map(|partition| {
            Ok(vec![to_batch(&messages[share_of(messages.len(), partition, partition_count)])?])
        });
        let batches = batches.collect::<Result<Vec<_>>>()?;
        Ok(WorkExec::new_plan(
            work,
            MemorySourceConfig::try_new_exec(&batches, message_schema(), None)?,
        ))
    }

    /// The job whose result an operator reads, if it is such an operator.
    pub(crate) fn job_read_by(node: &Plan) -> Option<usize> {
        match node.downcast_ref::<WorkExec>()?.work {
            Work::Read { job, .. } => Some(job),
            _ => None,
        }
    }
}

fn message_schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("message", DataType::Binary, false)]))
}

fn to_batch(messages: &[Vec<u8>]) -> Result<RecordBatch> {
    let column: ArrayRef = Arc::new(BinaryArray::from_iter_values(messages));
    Ok(RecordBatch::try_new(message_schema(), vec![column])?)
}

/// The values of batches that have one column of messages.
pub(crate) fn messages<E>(
    batches: impl Stream<Item = Result<RecordBatch, E>>,
) -> impl Stream<Item = Result<Vec<u8>, E>> {
    let split = |batch: RecordBatch| {
        let column = batch.columns().first().and_then(|column| column.as_binary_opt::<i32>());
        let values = column.into_iter().flatten().flatten();
        stream::iter(Vec::from_iter(values.map(<[u8]>::to_vec))).map(Ok)
    };
    batches.map_ok(split).try_flatten()
}

/// Runs work on a thread that may block. Dropping the future interrupts it.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce(&CommitPoint) -> Result<T> + Send + 'static,
) -> Result<T> {
    struct CloseOnDrop(CommitPoint);

    impl Drop for CloseOnDrop {
        fn drop(&mut self) {
            self.0.close_if_open();
        }
    }

    let guard = CloseOnDrop(CommitPoint::default());
    let commit_point = guard.0.clone();
    let task = SpawnedTask::spawn_blocking(move || work(&commit_point));
    task.await.map_err(|error| exec_datafusion_err!("a task ended unexpectedly: {error}"))?
}

async fn answer(message: Vec<u8>, task: Arc<TaskResources>) -> Result<RecordBatch> {
    let (number, request): (usize, Request) = packing::unpack(&message)?;
    let answer = run_blocking(move |commit_point| {
        let reads_only = !matches!(request, Request::Merge { .. });
        let work = || request.answer(number, &task.executor, commit_point);
        run_interruptibly(reads_only.then_some(commit_point), work)
    });
    to_batch(&[answer.await?])
}

fn read(
    message: &[u8],
    schema: SchemaRef,
    task: &TaskResources,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let location = PartitionLocation::decode(message)
        .map_err(|error| internal_datafusion_err!("cannot decode a location: {error}"))?;
    let rows = fetch_partition(location, task.executor.key.endpoint_override());
    Ok(rows.map(move |batch| cast_to_declared(&batch?, &schema)).boxed())
}

impl DisplayAs for WorkExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for WorkExec {
    fn name(&self) -> &'static str {
        "WorkExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    /// Keeps the executor's rules from dropping the order in which rows are written.
    fn maintains_input_order(&self) -> Vec<bool> {
        vec![matches!(self.work, Work::Write(_))]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        match &children[..] {
            [input] => Ok(WorkExec::new_plan(self.work.clone(), Arc::clone(input))),
            _ => internal_err!("WorkExec has one input"),
        }
    }

    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        let row_count =
            if let Work::Read { row_estimate, .. } = self.work { row_estimate } else { None };
        Ok(estimate_statistics(self, row_count, args))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let Some(task) = context.session_config().get_extension::<TaskResources>() else {
            return internal_err!("WorkExec runs only on an executor");
        };
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let output = match self.work.clone() {
            Work::Write(spec) => stream::once(async move {
                to_batch(&[write::write_partition(spec, input, task, context).await?])
            })
            .boxed(),
            Work::Answer => {
                messages(input).and_then(move |it| answer(it, Arc::clone(&task))).boxed()
            }
            Work::Read { schema, .. } => {
                let read =
                    move |message: Result<Vec<u8>>| read(&message?, Arc::clone(&schema), &task);
                messages(input).map(read).try_flatten().boxed()
            }
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), output)))
    }
}
