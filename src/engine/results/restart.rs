//! Restarts of a query whose stream has failed, for a consumer that can discard the rows so far.

use std::fmt;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::notes::Note;

use super::answer::AnswerStream;
use crate::runtime::shared::block_on;

/// A query that has released rows, with what its next attempt would need.
pub(crate) trait Resume: Send {
    /// Returns `error` unless another attempt can cure it.
    fn resume(self: Box<Self>, error: Error) -> BoxFuture<'static, Result<AnswerStream>>;
}

/// Runs a query again after its stream has failed, if that can cure the error. An example is a value
/// near the end of a large CSV file that does not fit the type that was inferred for its column.
///
/// It is for consumers that can discard the rows that they have received, such as the writer of a
/// temporary file. [`AnswerStream::collect_all`] and [`Session::query`](crate::Session::query)
/// restart by themselves. Get it from [`AnswerStream::restart`] before the stream is consumed.
#[derive(Clone, Default)]
pub struct Restart(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    query: Option<Box<dyn Resume>>,
    /// The notes of the earlier statements of its script.
    earlier_notes: Vec<Note>,
}

impl fmt::Debug for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Restart")
    }
}

impl Restart {
    pub(crate) fn new(query: impl Resume + 'static) -> Self {
        let state = State { query: Some(Box::new(query)), earlier_notes: Vec::new() };
        Restart(Arc::new(Mutex::new(state)))
    }

    pub(super) fn keep_notes(&self, notes: Vec<Note>) {
        self.0.lock().earlier_notes = notes;
    }

    /// Frees what a restart would need.
    pub(super) fn release(&self) {
        drop(self.take());
    }

    fn take(&self) -> State {
        std::mem::take(&mut *self.0.lock())
    }

    /// Starts the query again after its stream has returned `error`. The new stream has all rows
    /// from the first, and its columns may have wider types.
    ///
    /// # Errors
    /// `error` itself if a restart cannot cure it, or else the error of the new run.
    pub fn after(self, error: Error) -> Result<AnswerStream> {
        block_on(self.after_async(error))
    }

    /// [`Restart::after`] for async code.
    ///
    /// # Errors
    /// As [`Restart::after`].
    pub async fn after_async(self, error: Error) -> Result<AnswerStream> {
        let State { query: Some(query), earlier_notes } = self.take() else { return Err(error) };
        Ok(query.resume(error).await?.with_earlier_notes(earlier_notes))
    }
}
