//! Runs consecutive streams in parallel, and returns their batches in order and in bounded memory.
//!
//! Each stream has its own queue, and pauses while that is full. There is no deadlock: streams start
//! in order, so the one that is being read has always started, and an empty queue takes any batch.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryLimit, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future, stream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Parts;
use crate::shared_subplan::finished;
use crate::spill::Batches;

/// All queues together hold at most the memory limit divided by this.
const MEMORY_SHARE: usize = 8;
const QUEUE_LEN_MAX_BYTES: usize = 128 << 20;
/// A batch counts as at least this much, even if it has no columns.
const BATCH_LEN_MIN_BYTES: usize = 16 << 10;

/// A batch in a queue, with what it holds until it is read.
struct Queued {
    batch: RecordBatch,
    _memory: MemoryReservation,
    _space: OwnedSemaphorePermit,
    /// A stream that ends without rows thus makes room for the next at once.
    _queue: Arc<OwnedSemaphorePermit>,
}

/// Starts with `task_count` streams at a time, and adds one for each that ends, up to `tasks_max`.
pub(super) fn flatten(
    mut parts: Parts,
    task_count: usize,
    tasks_max: usize,
    context: &TaskContext,
) -> Batches {
    // Further queues let a task go on while the rows that it has produced wait.
    let queue_count = tasks_max + task_count;
    let queue_bytes = match context.memory_pool().memory_limit() {
        MemoryLimit::Finite(limit) => limit / MEMORY_SHARE / queue_count,
        MemoryLimit::Infinite | MemoryLimit::Unknown => usize::MAX,
    };
    let queue_bytes = queue_bytes.clamp(BATCH_LEN_MIN_BYTES, QUEUE_LEN_MAX_BYTES);
    let memory = MemoryConsumer::new("OrderedCoalesceExec").register(context.memory_pool());
    let [tasks, queues] = [task_count, queue_count].map(|count| Arc::new(Semaphore::new(count)));
    let (started, in_order) = unbounded_channel();
    let driver: SpawnedTask<Result<()>> = SpawnedTask::spawn(async move {
        for idx in 0_usize.. {
            let (queue, task) = (acquire(&queues, 1).await, acquire(&tasks, 1).await);
            let Some(rows) = parts.next().await.transpose()? else { break };
            let (sender, receiver) = unbounded_channel();
            let filling =
                fill_queue(rows, sender, Arc::new(queue), queue_bytes, memory.new_empty());
            let tasks = Arc::clone(&tasks);
            let producer = SpawnedTask::spawn(async move {
                let filled = filling.await;
                drop(task);
                tasks.add_permits(usize::from(task_count + idx < tasks_max));
                filled
            });
            if started.send(receive(receiver, producer)).is_err() {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    });
    receive(in_order, driver).try_flatten().map_ok(|queued: Queued| queued.batch).boxed()
}

async fn fill_queue(
    mut rows: SendableRecordBatchStream,
    sender: UnboundedSender<Queued>,
    queue: Arc<OwnedSemaphorePermit>,
    queue_bytes: usize,
    memory: MemoryReservation,
) -> Result<()> {
    let (space, mut previous) = (Arc::new(Semaphore::new(queue_bytes)), None::<RecordBatch>);
    while let Some(batch) = rows.next().await.transpose()? {
        // Neighbors share buffers, such as dictionaries and the pages of their strings.
        let mut counter = RecordBatchMemoryCounter::new();
        if let Some(previous) = previous.replace(batch.clone()) {
            counter.count_batch(&previous);
        }
        let len_bytes = counter.count_batch(&batch).clamp(BATCH_LEN_MIN_BYTES, queue_bytes);
        let reserved = memory.new_empty();
        // Without memory, the batch waits until it is alone in the queue.
        let needed = if reserved.try_grow(len_bytes).is_ok() { len_bytes } else { queue_bytes };
        let taken = acquire(&space, needed).await;
        let queued = Queued { batch, _memory: reserved, _space: taken, _queue: Arc::clone(&queue) };
        if sender.send(queued).is_err() {
            break;
        }
        // The reader is woken on this thread, and would otherwise wait until the queue is full.
        tokio::task::yield_now().await;
    }
    Ok(())
}

async fn acquire(permits: &Arc<Semaphore>, count: usize) -> OwnedSemaphorePermit {
    let acquired = Arc::clone(permits).acquire_many_owned(count as u32).await;
    acquired.expect("the semaphore is never closed")
}

/// What a task sends, and then its error if it fails. Dropping the stream ends the task.
fn receive<T: Send + 'static>(
    mut receiver: UnboundedReceiver<T>,
    task: SpawnedTask<Result<()>>,
) -> BoxStream<'static, Result<T>> {
    let error = stream::once(finished(task)).filter_map(|end| future::ready(end.err().map(Err)));
    stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok).chain(error).boxed()
}
