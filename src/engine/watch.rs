//! Reruns a statement whenever its files change.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use super::results::answer::Answer;
use super::runtime::handle::Handle;
use super::{Session, Statement};
use crate::common::error::{ErrorKind, Result};
use crate::dataset::listing;
#[cfg(any(feature = "delta", feature = "iceberg"))]
use crate::dataset::table_log::TableLog;
use crate::sql::params::Params;

/// How long a stop may go unnoticed.
const PATIENCE: Duration = Duration::from_millis(50);

/// The results of a statement: one now, and one after each change of its files. A statement that
/// reads no files gives one after each interval.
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
    /// What the files were when the last answer was begun.
    seen: Option<u64>,
    has_answered: bool,
    failed: bool,
    /// Whether it reads no files, and answers again by time alone.
    is_by_time: bool,
}

impl Watch {
    pub(super) fn new(
        session: Session,
        statement: Statement,
        params: Params,
        every: Duration,
        handle: Handle,
        is_by_time: bool,
    ) -> Self {
        Watch {
            session,
            statement,
            params,
            every,
            handle,
            seen: None,
            has_answered: false,
            failed: false,
            is_by_time,
        }
    }

    fn next_answer(&mut self) -> Result<Option<Answer>> {
        loop {
            if self.handle.is_cancelled() {
                return Ok(None);
            }
            let now = self.state()?;
            if self.seen != Some(now) {
                // Only new files are to be read.
                let runner = self.session.runner().with_aggregate_reuse();
                let started =
                    runner.start(self.statement.clone(), self.params.clone(), self.handle.clone());
                let answer = pollster::block_on(started).and_then(super::AnswerStream::collect_all);
                match answer {
                    Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(None),
                    // A file that is still being written will be whole one day.
                    Err(error) if error.kind() == ErrorKind::Data && self.state()? != now => {}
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
            self.rest();
            if self.is_by_time {
                self.seen = None;
            }
        }
    }

    /// Waits until the next look, unless someone asks for a stop.
    fn rest(&self) {
        let until = Instant::now() + self.every.max(PATIENCE);
        while !self.handle.is_cancelled() {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            std::thread::sleep(left.min(PATIENCE));
        }
    }

    /// Which files there are, and in which state.
    fn state(&self) -> Result<u64> {
        let (mut hasher, storage) = (DefaultHasher::new(), self.session.runtime.storage());
        for source in self.session.resolver().sources(&self.statement, &self.params)? {
            #[cfg(any(feature = "delta", feature = "iceberg"))]
            if let Ok(Some(log)) = TableLog::find(&source.locations, &source.options, storage)
                && log.hash_state(storage, &mut hasher).is_ok()
            {
                continue;
            }
            // That nothing is there is a state too.
            let listing = listing::list(&source.locations, storage);
            for file in listing.iter().flat_map(|listing| &listing.files) {
                (&file.name, file.state()).hash(&mut hasher);
            }
        }
        Ok(hasher.finish())
    }
}

impl Iterator for Watch {
    type Item = Result<Answer>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let answer = self.next_answer().transpose();
        self.has_answered |= matches!(answer, Some(Ok(_)));
        // A statement that has had an answer is right: what is wrong has come with a file, and may go with it.
        let may_pass =
            |kind| kind == ErrorKind::Data || self.has_answered && kind == ErrorKind::Sql;
        self.failed = matches!(&answer, Some(Err(error)) if !may_pass(error.kind()));
        answer
    }
}
