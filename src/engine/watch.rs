//! Reruns a statement whenever its files or tables change.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use datafusion::arrow::array::Array;
use datafusion::catalog::{MemTable, SchemaProvider};
use datafusion::common::TableReference;
use swath_common::error::{ErrorKind, Result};
use swath_dataset::listing;
#[cfg(any(feature = "delta", feature = "iceberg"))]
use swath_dataset::snapshot::table_log::TableLog;
use swath_sql::binder::identifiers::view_key;
use swath_sql::params::Params;

use super::results::answer::Answer;
use super::runtime::handle::Handle;
use super::{Session, Statement};

/// How often cancellation is checked, which is also the shortest polling interval.
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The version of the files and tables that a statement reads.
#[derive(Debug)]
struct State {
    hash: u64,
    /// The arrays whose addresses are in the hash. No other array can get one of those addresses.
    _arrays: Vec<Weak<dyn Array>>,
}

/// The results of a statement: one now, and one after each change of its files, or of the tables
/// of a query. A statement that reads no files gives one after each interval.
///
/// It is a blocking iterator that ends when its handle is canceled or the statement is invalid. An
/// error in the data is returned without ending it, because the next change may fix the file. With
/// a cache directory ([`super::EngineBuilder::cache_dir`]), an aggregation reads only new and
/// changed files.
#[derive(Debug)]
pub struct Watch {
    session: Session,
    statement: Statement,
    params: Params,
    every: Duration,
    handle: Handle,
    /// The state when the last run started.
    seen: Option<State>,
    has_succeeded: bool,
    failed: bool,
    /// Whether the statement reads no files, and so runs again after each interval.
    reads_no_files: bool,
}

impl Watch {
    pub(super) fn new(
        session: Session,
        statement: Statement,
        params: Params,
        every: Duration,
        handle: Handle,
        reads_no_files: bool,
    ) -> Self {
        Watch {
            session,
            statement,
            params,
            every,
            handle,
            seen: None,
            has_succeeded: false,
            failed: false,
            reads_no_files,
        }
    }

    fn next_answer(&mut self) -> Result<Option<Answer>> {
        loop {
            if self.handle.is_cancelled() {
                return Ok(None);
            }
            let now = self.state()?;
            if self.seen.as_ref().is_none_or(|seen| seen.hash != now.hash) {
                // With cached partial aggregates, only new and changed files are read.
                let runner = self.session.runner().with_aggregate_reuse();
                let started =
                    runner.start(self.statement.clone(), self.params.clone(), self.handle.clone());
                let answer = pollster::block_on(started).and_then(|stream| {
                    let notes = stream.notes().clone();
                    let answer = stream.collect_all()?;
                    notes.check_fatal().map(|()| answer)
                });
                match answer {
                    Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(None),
                    // The files changed during the run, so one may have been half written.
                    Err(error)
                        if error.kind() == ErrorKind::Data && self.state()?.hash != now.hash => {}
                    Err(error) => {
                        self.seen = Some(now);
                        return Err(error);
                    }
                    Ok(answer) => {
                        self.seen = Some(now);
                        return Ok(Some(answer));
                    }
                }
            }
            self.wait_interval();
            if self.reads_no_files {
                self.seen = None;
            }
        }
    }

    /// Waits for one interval, or until the handle is canceled.
    fn wait_interval(&self) {
        let until = Instant::now() + self.every.max(CANCEL_CHECK_INTERVAL);
        while !self.handle.is_cancelled() {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            std::thread::sleep(left.min(CANCEL_CHECK_INTERVAL));
        }
    }

    fn state(&self) -> Result<State> {
        // The next run reports a catalog that cannot be read.
        let _ = self.session.catalog.refresh_catalog();
        let (mut bound, sources) =
            self.session.resolver().expand_statement(&self.statement, &self.params)?;
        let (mut hasher, storage) = (DefaultHasher::new(), self.session.runtime.storage());
        for source in sources {
            #[cfg(any(feature = "delta", feature = "iceberg"))]
            if let Ok(Some(log)) = TableLog::find(&source.locations, &source.options, storage)
                && log.hash_state(storage, &mut hasher).is_ok()
            {
                continue;
            }
            // A failed listing counts as one without files.
            let listing = listing::list(&source.locations, storage);
            for file in listing.iter().flat_map(|listing| &listing.files) {
                (&file.name, file.state()).hash(&mut hasher);
            }
        }
        let mut arrays = Vec::new();
        // A statement that changes a table must not run again because of its own change.
        if bound.as_query().is_some() || self.statement.is_summary() {
            bound.change_references(&mut |name, _| {
                arrays.extend(self.hash_table(&view_key(name), &mut hasher));
            });
        }
        Ok(State { hash: hasher.finish(), _arrays: arrays })
    }

    /// Hashes the version of the table with this key. That of a table in memory is the addresses of
    /// its arrays, which are returned.
    fn hash_table(&self, key: &str, hasher: &mut DefaultHasher) -> Vec<Weak<dyn Array>> {
        let (catalog, mut arrays) = (&self.session.catalog, Vec::new());
        if let Ok(Some(table)) = catalog.stored_table(&TableReference::bare(key)) {
            (&table.definition, &table.files).hash(hasher);
        } else if let Some(table) = catalog.default_schema().hidden_table(key).or_else(|| {
            let (schema, name) = catalog.find_session_table(key)?;
            pollster::block_on(schema.session_tables.table(&name)).ok()?
        }) {
            for partition in table.downcast_ref::<MemTable>().iter().flat_map(|it| &it.batches) {
                let batches = pollster::block_on(partition.read());
                for array in batches.iter().flat_map(|batch| batch.columns()) {
                    Arc::as_ptr(array).cast::<()>().hash(hasher);
                    arrays.push(Arc::downgrade(array));
                }
            }
        }
        arrays
    }
}

impl Iterator for Watch {
    type Item = Result<Answer>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let answer = self.next_answer().transpose();
        self.has_succeeded |= matches!(answer, Some(Ok(_)));
        // A statement that has succeeded once is valid. A later SQL error comes from a file, and
        // may disappear with it.
        let is_transient =
            |kind| kind == ErrorKind::Data || self.has_succeeded && kind == ErrorKind::Sql;
        self.failed = matches!(&answer, Some(Err(error)) if !is_transient(error.kind()));
        answer
    }
}
