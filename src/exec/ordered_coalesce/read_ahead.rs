//! Runs consecutive streams in parallel, and returns their batches in order and in bounded memory.
//!
//! Each stream has its own queue, and pauses while that is full. There is no deadlock: streams start
//! in order, so the one that is being read has always started, and an empty queue takes any batch.
//!
//! A long stream, such as a compressed file, would pause for most of the time of those before it.
//! So a full queue grows into spare memory that all share, but only while the reader waits for
//! rows: behind a slow reader, that would gain nothing.

use std::pin::pin;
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
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::Parts;
use crate::shared_subplan::finished;
use crate::spill::Batches;

/// All queues together hold at most the memory limit divided by this.
const MEMORY_SHARE: usize = 8;
/// What they hold without a memory limit.
const DEFAULT_BUDGET_BYTES: usize = 1 << 30;
const QUEUE_LEN_MAX_BYTES: usize = 64 << 20;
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

/// The memory for batches that do not fit in their queue.
#[derive(Clone)]
struct Spare {
    bytes: Arc<Semaphore>,
    is_reader_waiting: watch::Receiver<bool>,
}

impl Spare {
    /// Takes some at a moment when the reader waits and enough is free.
    async fn take(&mut self, len_bytes: usize, memory: &MemoryReservation) -> OwnedSemaphorePermit {
        loop {
            if *self.is_reader_waiting.borrow_and_update()
                && let Ok(count) = u32::try_from(len_bytes)
                && let Ok(taken) = Arc::clone(&self.bytes).try_acquire_many_owned(count)
                && memory.try_resize(len_bytes).is_ok()
            {
                return taken;
            }
            if self.is_reader_waiting.changed().await.is_err() {
                return future::pending().await;
            }
        }
    }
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
    let budget = match context.memory_pool().memory_limit() {
        MemoryLimit::Finite(limit) => limit / MEMORY_SHARE,
        MemoryLimit::Infinite | MemoryLimit::Unknown => DEFAULT_BUDGET_BYTES,
    };
    let queue_bytes = (budget / 2 / queue_count).clamp(BATCH_LEN_MIN_BYTES, QUEUE_LEN_MAX_BYTES);
    let spare_bytes = budget.saturating_sub(queue_bytes * queue_count);
    let (reader, is_reader_waiting) = watch::channel(false);
    let spare = Spare { bytes: Arc::new(Semaphore::new(spare_bytes)), is_reader_waiting };
    let memory = MemoryConsumer::new("OrderedCoalesceExec").register(context.memory_pool());
    let [tasks, queues] = [task_count, queue_count].map(|count| Arc::new(Semaphore::new(count)));
    let (started, in_order) = unbounded_channel();
    let driver: SpawnedTask<Result<()>> = SpawnedTask::spawn(async move {
        for idx in 0_usize.. {
            let (queue, task) = (acquire(&queues, 1).await, acquire(&tasks, 1).await);
            let Some(rows) = parts.next().await.transpose()? else { break };
            let (sender, receiver) = unbounded_channel();
            let filling = fill_queue(
                rows,
                sender,
                Arc::new(queue),
                queue_bytes,
                spare.clone(),
                memory.new_empty(),
            );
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
        }
        Ok(())
    });
    let mut batches = receive(in_order, driver).try_flatten().boxed();
    let observed = stream::poll_fn(move |context| {
        let next = batches.poll_next_unpin(context);
        let is_waiting = next.is_pending();
        // Only the start of a wait wakes the paused streams.
        reader.send_if_modified(|state| !std::mem::replace(state, is_waiting) && is_waiting);
        next
    });
    observed.map_ok(|queued: Queued| queued.batch).boxed()
}

async fn fill_queue(
    mut rows: SendableRecordBatchStream,
    sender: UnboundedSender<Queued>,
    queue: Arc<OwnedSemaphorePermit>,
    queue_bytes: usize,
    mut spare: Spare,
    memory: MemoryReservation,
) -> Result<()> {
    let (space, mut previous) = (Arc::new(Semaphore::new(queue_bytes)), None::<RecordBatch>);
    while let Some(batch) = rows.next().await.transpose()? {
        // Neighbors share buffers, such as dictionaries and the pages of their strings.
        let mut counter = RecordBatchMemoryCounter::new();
        if let Some(previous) = previous.replace(batch.clone()) {
            counter.count_batch(&previous);
        }
        let len_bytes = counter.count_batch(&batch).max(BATCH_LEN_MIN_BYTES);
        let (reserved, share) = (memory.new_empty(), len_bytes.min(queue_bytes));
        // Without memory, the batch waits until it is alone in the queue.
        let needed = if reserved.try_grow(share).is_ok() { share } else { queue_bytes };
        let taken = {
            let own = pin!(acquire(&space, needed));
            let shared = pin!(spare.take(len_bytes, &reserved));
            future::select(own, shared).await.factor_first().0
        };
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

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use datafusion::arrow::datatypes::Schema;
    use datafusion::execution::runtime_env::RuntimeEnvBuilder;
    use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
    use futures::FutureExt;

    use super::*;

    /// How many batches an endless second stream queues, if the first stalls after one batch. The
    /// budget is 80 batches: 10 for each queue, and 40 to spare.
    async fn count_ahead(is_reader_waiting: bool) -> usize {
        let limit = 80 * BATCH_LEN_MIN_BYTES * MEMORY_SHARE;
        let runtime = RuntimeEnvBuilder::new().with_memory_limit(limit, 1.0).build_arc();
        let context = TaskContext::default().with_runtime(runtime.expect("a runtime"));
        let (schema, count) = (Arc::new(Schema::empty()), Arc::new(AtomicUsize::new(0)));
        let (batch, counted) = (RecordBatch::new_empty(Arc::clone(&schema)), Arc::clone(&count));
        let first: Batches = stream::iter([Ok(batch.clone())]).chain(stream::pending()).boxed();
        let second = stream::repeat_with(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            Ok(batch.clone())
        });
        let parts = [first, second.boxed()].map(|rows| -> Result<SendableRecordBatchStream> {
            Ok(Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&schema), rows)))
        });
        let mut rows = flatten(stream::iter(parts).boxed(), 2, 2, &context);
        assert!(rows.next().await.is_some());
        assert!(!is_reader_waiting || rows.next().now_or_never().is_none());
        for _ in 0..1000 {
            tokio::task::yield_now().await;
        }
        count.load(Ordering::Relaxed) - 1
    }

    #[test]
    fn a_queue_grows_within_the_budget_only_while_the_reader_waits() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        assert_eq!(runtime.block_on(count_ahead(false)), 10);
        assert_eq!(runtime.block_on(count_ahead(true)), 50);
    }
}
