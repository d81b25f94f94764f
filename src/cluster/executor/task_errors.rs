//! Classification of task errors. One that the statement caused fails the job. After a fault of the
//! machine the task runs elsewhere, and after a failed fetch Ballista computes the input again.

use ballista_core::error::BallistaError;
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use swath_common::error::{Error, ErrorCode, ErrorKind};

/// Why a task ends without a result.
#[derive(Debug, Clone)]
pub(crate) enum Stop {
    /// Its result is not needed.
    Canceled,
    /// It would fail on any executor.
    Statement(Error),
    /// It may succeed on another executor.
    Machine(Error),
    /// A shuffle fetch broke off, and Ballista does not say from which executor. If that is lost,
    /// the next attempt cannot connect to it.
    BrokenFetch(String),
}

impl Stop {
    /// The error from which Ballista decides about a retry. Ours travel in it as strings.
    pub(crate) fn into_task_error(self) -> DataFusionError {
        match self {
            Stop::Canceled => DataFusionError::External(Box::new(BallistaError::Cancelled)),
            Stop::Statement(error) => DataFusionError::Execution(error.to_token()),
            Stop::Machine(error) => std::io::Error::other(error.to_token()).into(),
            Stop::BrokenFetch(cause) => std::io::Error::other(cause).into(),
        }
    }
}

/// Returns `None` for a failed fetch that names its executor, which must reach Ballista unchanged.
pub(crate) fn classify(error: &DataFusionError, executor: &str) -> Option<Stop> {
    let error = root_cause(error);
    let cause = match statement_error(error) {
        Some(cause) if cause.code() != ErrorCode::DiskFull => return Some(Stop::Statement(cause)),
        Some(_) => return Some(Stop::Machine(disk_full(executor))),
        None if names_executor(error) => return None,
        None => match local_io_error(error) {
            Some(cause) => cause,
            None => return Some(Stop::BrokenFetch(error.to_string())),
        },
    };
    use std::io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    Some(Stop::Machine(match cause.kind() {
        StorageFull | QuotaExceeded | FileTooLarge => disk_full(executor),
        _ => Error::data(format!("cannot use the work directory of executor {executor}: {cause}"))
            .with_code(ErrorCode::IoError)
            .hint("check its disk, or start it with another --work-dir"),
    }))
}

fn names_executor(error: &DataFusionError) -> bool {
    let DataFusionError::External(inner) = error else { return false };
    matches!(inner.downcast_ref(), Some(BallistaError::FetchFailed(..)))
}

fn disk_full(executor: &str) -> Error {
    let message = format!("no space left in the work directory of executor {executor}");
    Error::new(ErrorKind::Limit, message)
        .with_code(ErrorCode::DiskFull)
        .hint("start it with --work-dir on a larger disk")
}

/// The error of the operating system among the causes. A failed fetch has none.
fn local_io_error<'a>(error: &'a DataFusionError) -> Option<&'a std::io::Error> {
    let of_arrow = |error: &'a ArrowError| match error {
        ArrowError::IoError(_, cause) => Some(cause),
        _ => None,
    };
    match error {
        DataFusionError::IoError(cause) => Some(cause),
        DataFusionError::ArrowError(inner, _) => of_arrow(inner),
        DataFusionError::External(inner) => match inner.downcast_ref::<BallistaError>()? {
            BallistaError::IoError(cause) => Some(cause),
            BallistaError::ArrowError(inner) => of_arrow(inner),
            _ => None,
        },
        _ => None,
    }
}

/// Removes the wrappers that DataFusion and Ballista have put around an error.
fn root_cause(error: &DataFusionError) -> &DataFusionError {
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
/// failures.
fn statement_error(error: &DataFusionError) -> Option<Error> {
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
