//! Reads a table over several connections for a single task, which gets its rows in order.
//!
//! Each connection takes the next of many short ranges, so few rows wait for their turn. Only the
//! first reader is needed. The others take part if the server grants them a connection.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::execution::TaskContext;
use tokio::sync::{Mutex, mpsc, oneshot};

use super::scan::{BatchSender, Scan, send_range};
use super::snapshot::Lease;

/// They hold all rows of a range, unless its values are stored outside its pages.
const WAITING_BATCHES_MAX: usize = 4;

struct StartedRange {
    batches: mpsc::Receiver<Result<RecordBatch>>,
    outcome: oneshot::Receiver<Result<()>>,
}

struct Reader {
    scan: Arc<Scan>,
    context: Arc<TaskContext>,
    /// The ranges that nobody has taken. It is locked until a taken one is in the queue.
    remaining: Mutex<Range<usize>>,
    queue: mpsc::Sender<StartedRange>,
}

pub(crate) async fn send_in_order(
    scan: Arc<Scan>,
    connection_count: usize,
    context: Arc<TaskContext>,
    sender: BatchSender,
) -> Result<()> {
    scan.snapshot.establish().await?;
    let range_count = scan.queries.len();
    let (queue, mut started) = mpsc::channel(connection_count);
    let reader = Arc::new(Reader { scan, context, remaining: Mutex::new(0..range_count), queue });
    let mut tasks = vec![SpawnedTask::spawn(Arc::clone(&reader).read_ranges(None))];
    tasks.extend((1..connection_count).map(|_| SpawnedTask::spawn(Arc::clone(&reader).help())));
    drop(reader);
    let lost = || internal_datafusion_err!("a reader of PostgreSQL has ended");
    for _ in 0..range_count {
        let mut range: StartedRange = started.recv().await.ok_or_else(lost)?;
        while let Some(batch) = range.batches.recv().await {
            if sender.send(batch).await.is_err() {
                return Ok(());
            }
        }
        range.outcome.await.map_err(|_| lost())??;
    }
    Ok(())
}

impl Reader {
    async fn help(self: Arc<Self>) {
        if let Ok(own) = self.scan.snapshot.join(&self.scan.queries[0]).await {
            self.read_ranges(Some(own)).await;
        }
    }

    async fn read_ranges(self: Arc<Self>, mut own: Option<Lease>) {
        loop {
            let (sender, batches) = mpsc::channel(WAITING_BATCHES_MAX);
            let (report, outcome) = oneshot::channel();
            let Some(range) = self.take_range(StartedRange { batches, outcome }).await else {
                return;
            };
            let sent = send_range(&self.scan, range, &mut own, &self.context, &sender).await;
            let has_failed = sent.is_err();
            if report.send(sent).is_err() || has_failed {
                return;
            }
        }
    }

    /// Waits until the queue has room for the next range.
    async fn take_range(&self, started: StartedRange) -> Option<usize> {
        let mut remaining = self.remaining.lock().await;
        let range = remaining.next()?;
        self.queue.send(started).await.ok().map(|()| range)
    }
}
