//! Classification of task errors. Those that the statement caused are encoded for the client. The
//! others must reach Ballista unchanged, or it would not retry the task.

use ballista_core::error::BallistaError;
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use swath_common::error::Error;

/// Encodes an error as a string, in which form Ballista carries it to the client.
pub(crate) fn encode_error(error: DataFusionError) -> DataFusionError {
    DataFusionError::Execution(Error::from(error).to_token())
}

/// Removes the wrappers that DataFusion and Ballista have put around an error.
pub(crate) fn root_cause(error: &DataFusionError) -> &DataFusionError {
    match error {
        DataFusionError::Shared(inner) => root_cause(inner),
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => {
            root_cause(inner)
        }
        DataFusionError::External(inner) => {
            if let Some(inner) = inner.downcast_ref::<DataFusionError>() {
                return root_cause(inner);
            }
            match inner.downcast_ref::<BallistaError>() {
                Some(BallistaError::DataFusionError(inner)) => root_cause(inner),
                _ => error,
            }
        }
        _ => error,
    }
}

/// Returns the error if the statement caused it. Returns `None` for shuffle, disk and connection
/// failures, which Ballista handles by retrying tasks.
pub(crate) fn statement_error(error: &DataFusionError) -> Option<Error> {
    // An Arrow compute error is caused by the statement; an I/O or IPC error is not.
    let is_io_error =
        |error: &ArrowError| matches!(error, ArrowError::IoError(..) | ArrowError::IpcError(_));
    if let DataFusionError::External(inner) = error
        && let Some(BallistaError::ArrowError(inner)) = inner.downcast_ref::<BallistaError>()
        && !is_io_error(inner)
    {
        return Some(DataFusionError::Execution(inner.to_string()).into());
    }
    let is_shuffle_error = match error {
        DataFusionError::ArrowError(inner, _) => is_io_error(inner),
        DataFusionError::External(inner) => inner.is::<BallistaError>(),
        DataFusionError::IoError(io) => io.get_ref().is_none_or(|inner| !inner.is::<Error>()),
        _ => false,
    };
    if is_shuffle_error {
        return None;
    }
    Some(match error {
        DataFusionError::ResourcesExhausted(text) => {
            DataFusionError::ResourcesExhausted(text.clone()).into()
        }
        DataFusionError::Internal(text) => DataFusionError::Internal(text.clone()).into(),
        DataFusionError::ArrowError(inner, _) => Error::found_in(error)
            .unwrap_or_else(|| DataFusionError::Execution(inner.to_string()).into()),
        _ => Error::found_in(error)
            .unwrap_or_else(|| DataFusionError::Execution(error.strip_backtrace()).into()),
    })
}
