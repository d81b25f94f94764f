//! What binding has found out about the inputs of a statement. It outlives planning, because it
//! explains the errors of execution.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use swath_common::error::{Detail, Error, ErrorCode, Place};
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
        let error = self.casts.locate(error);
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
}
