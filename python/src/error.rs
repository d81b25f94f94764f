//! Conversion of engine errors to the exceptions of `swath._errors`.

use pyo3::prelude::*;
use swath::datafusion::error::DataFusionError;
use swath::{Error, Place};

/// The Python exception for an engine error.
pub(crate) fn exception(error: Error) -> PyErr {
    let (path, line, column) = match error.place() {
        Some(Place::Sql { line, column }) => (None, Some(*line), Some(*column)),
        Some(Place::File { path, line, column }) => (Some(path.as_str()), *line, *column),
        _ => (None, None, None),
    };
    let (code, hints) = (error.code(), error.hints().to_vec());
    let arguments = (error.message(), code.name(), code.sqlstate(), hints, path, line, column);
    Python::attach(|py| {
        let module = py.import("swath._errors");
        match module.and_then(|module| module.call_method1("from_engine", arguments)) {
            Ok(exception) => PyErr::from_value(exception),
            Err(failure) => failure,
        }
    })
}

/// The Python exception for an error of Arrow or DataFusion about a value.
pub(crate) fn data_error(error: impl Into<DataFusionError>) -> PyErr {
    exception(match error.into() {
        DataFusionError::ArrowError(error, _) => Error::data(error.to_string()),
        error => Error::data(error.message().into_owned()),
    })
}

/// A statement as an error may quote it.
#[pyfunction]
pub(crate) fn mask_secrets(sql: &str) -> String {
    swath::binding::mask_secrets(sql).into_owned()
}

/// Calls Python from any thread. An exception becomes its message.
pub(crate) fn call_python<T>(call: impl FnOnce(Python<'_>) -> PyResult<T>) -> Result<T, String> {
    Python::try_attach(|py| call(py).map_err(|error| error.value(py).to_string()))
        .unwrap_or_else(|| Err("Python is shutting down".to_string()))
}
