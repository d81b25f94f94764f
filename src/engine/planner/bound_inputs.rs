//! What binding has found out about the inputs of a statement. It outlives planning, because it
//! explains the errors of execution.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use swath_common::error::{Detail, Error, ErrorCode, Place, ReadCall};
use swath_common::notes::Notes;
use swath_sql::binder::VirtualColumns;
use swath_sql::error_span::StatementCasts;
use swath_sql::locations::sources::Source;

use super::column_use::Inputs;
use crate::runtime::allocations::spawn_blocking;
use crate::runtime::executor::Executor;

#[derive(Clone, Default)]
pub(crate) struct BoundInputs {
    pub(crate) sources: Vec<Source>,
    pub(super) virtual_columns: VirtualColumns,
    /// The casts that may fail while rows are computed.
    pub(super) casts: StatementCasts,
    /// The open tables, if it matters how the statement uses their columns.
    pub(crate) inferred: Option<Arc<Inputs>>,
    /// Whether the statement's own comparisons may involve columns of a PostgreSQL table.
    #[cfg(feature = "databases")]
    pub(super) checks_remote_comparisons: bool,
    /// The catalog refers to these only weakly.
    pub(super) hidden_tables: Vec<Arc<dyn TableProvider>>,
}

impl BoundInputs {
    /// Adds what the failing code could not know: the position and the cause of a failed cast, the
    /// spill directory, or the file that a decoder was reading.
    pub(crate) async fn locate_error(&self, error: Error, executor: &Executor) -> Error {
        if error.code() == ErrorCode::DiskFull && !executor.remote.is_set() {
            let engine = executor.runtime.engine();
            return error.at(Place::file(engine.spill_directory.path().to_string_lossy()));
        }
        let error = self.word_read_hints(self.casts.locate(error), &executor.notes);
        if let Some(inputs) = self.inferred.clone().filter(|inputs| inputs.may_explain(&error))
            && !error.has_detail(&Detail::FarTimestamp)
        {
            let copy = error.clone();
            let explained = spawn_blocking(move || inputs.explain_cast_error(copy));
            return explained.await.unwrap_or(error);
        }
        if !error.lacks_file_name() {
            return error;
        }
        let (in_flight, copy) = (executor.in_flight.clone(), error.clone());
        let diagnosis = spawn_blocking(move || in_flight.diagnose(&copy)).await;
        diagnosis.ok().flatten().unwrap_or(error)
    }

    /// Gives the hints of a reader the location and the options with which the statement reads its
    /// file.
    fn word_read_hints(&self, error: Error, notes: &Notes) -> Error {
        let Some(file) = error.hinted_file() else { return error };
        let shared_len = |source: &&Source| {
            let common = |location: &String| {
                location.bytes().zip(file.bytes()).take_while(|(a, b)| a == b).count()
            };
            source.locations.iter().map(common).max()
        };
        let sources = self.sources.iter().filter(|source| source.purpose.has_locations());
        let Some(source) = sources.rev().max_by_key(shared_len) else { return error };
        error.for_call(ReadCall {
            locations: &source.locations,
            options: &source.written_options,
            file_count: notes.for_dataset(source.id).file_count().unwrap_or(1),
        })
    }
}
