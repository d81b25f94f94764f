//! One read transaction on a database, which serves any number of scans.
//!
//! A statement of SQLite borrows its connection and stays on its thread, so the transaction has a
//! thread. It reads one batch at a time, of the scan that has asked for it.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};

use super::database::Database;
use super::reader::Scan;
use super::scope::Scope;

/// How often a scan that waits for a batch looks whether its statement has stopped.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// `None` follows the last batch.
type Message = Result<Option<RecordBatch>>;

enum Command {
    Start(u64, Box<Job>),
    Next(u64),
    End(u64),
    Close,
}

struct Job {
    scan: Scan,
    batches: Sender<Message>,
    is_abandoned: Arc<AtomicBool>,
}

#[derive(Debug)]
pub(super) struct Transaction {
    commands: Sender<Command>,
    next_id: AtomicU64,
    is_closed: Arc<AtomicBool>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Transaction {
    pub(super) fn begin(database: Database) -> Result<Self> {
        database.connection().execute_batch("BEGIN").map_err(|error| database.error(&error))?;
        let name = database.name.clone();
        let (commands, receiver) = channel();
        let is_closed = Arc::<AtomicBool>::default();
        let flag = Arc::clone(&is_closed);
        let thread = std::thread::Builder::new().name("swath-sqlite".into());
        let thread = thread.spawn(move || serve(database, &receiver, &flag));
        let thread = Mutex::new(Some(thread.map_err(|error| Error::io("read", &name, &error))?));
        Ok(Transaction { commands, next_id: AtomicU64::new(0), is_closed, thread })
    }

    pub(super) fn start_scan(self: Arc<Self>, scan: Scan, scope: Scope) -> Batches {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (batches, receiver) = channel();
        let is_abandoned = Arc::<AtomicBool>::default();
        let job = Job { scan, batches, is_abandoned: Arc::clone(&is_abandoned) };
        self.send(Command::Start(id, Box::new(job)));
        self.send(Command::Next(id));
        Batches { transaction: self, id, receiver, is_abandoned, scope }
    }

    /// After the thread has ended, the scans find their channels closed.
    fn send(&self, command: Command) {
        let _ = self.commands.send(command);
    }

    /// Stops all scans. When this returns, the file is unlocked.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        self.send(Command::Close);
        let mut thread = self.thread.lock();
        if let Some(thread) = thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.close();
    }
}

fn serve(database: Database, commands: &Receiver<Command>, is_closed: &Arc<AtomicBool>) {
    let mut running = HashMap::new();
    for command in commands {
        let id = match command {
            Command::Start(id, job) => {
                running.insert(id, (job, None));
                continue;
            }
            Command::End(id) => {
                running.remove(&id);
                continue;
            }
            Command::Close => return,
            Command::Next(id) => id,
        };
        let Some((job, statement)) = running.get_mut(&id) else { continue };
        database.stop_on([Arc::clone(is_closed), Arc::clone(&job.is_abandoned)]);
        let batch = job.scan.read_batch(&database, statement);
        // A change explains any other error.
        let _ = job.batches.send(database.check_unchanged().and(batch));
    }
}

/// The batches of one scan.
pub(super) struct Batches {
    transaction: Arc<Transaction>,
    id: u64,
    receiver: Receiver<Message>,
    is_abandoned: Arc<AtomicBool>,
    scope: Scope,
}

impl Batches {
    pub(super) fn receive(&self) -> Message {
        loop {
            match self.receiver.recv_timeout(CHECK_INTERVAL) {
                Ok(Ok(Some(batch))) => {
                    // The next one is read while this one is used.
                    self.transaction.send(Command::Next(self.id));
                    return Ok(Some(batch));
                }
                Ok(end) => return end,
                Err(RecvTimeoutError::Timeout) => self.scope.check()?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Error::internal("the reader of an SQLite file has ended"));
                }
            }
        }
    }
}

impl Drop for Batches {
    fn drop(&mut self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
        self.transaction.send(Command::End(self.id));
    }
}
