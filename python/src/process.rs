//! Values that depend on the engine's threads, which a forked child does not have.

use pyo3::prelude::*;
use swath::{Error, ErrorCode};

use crate::error::exception;

/// A value that only the process that created it may use or drop.
pub(crate) struct ProcessLocal<T: Send> {
    value: Option<T>,
    process_id: u32,
}

impl<T: Send> ProcessLocal<T> {
    pub(crate) fn new(value: T) -> Self {
        ProcessLocal { value: Some(value), process_id: std::process::id() }
    }

    pub(crate) fn get(&self) -> PyResult<&T> {
        let is_owner = self.is_owner();
        self.value.as_ref().filter(|_| is_owner).ok_or_else(forked)
    }

    pub(crate) fn get_mut(&mut self) -> PyResult<&mut T> {
        let is_owner = self.is_owner();
        self.value.as_mut().filter(|_| is_owner).ok_or_else(forked)
    }

    fn is_owner(&self) -> bool {
        self.process_id == std::process::id()
    }
}

impl<T: Send> Drop for ProcessLocal<T> {
    fn drop(&mut self) {
        let value = self.value.take();
        if self.is_owner() {
            // An engine waits for its threads, which may need the GIL to release a data frame.
            Python::try_attach(|py| py.detach(|| drop(value)));
        } else {
            // Dropping it would delete the spill files of the parent.
            std::mem::forget(value);
        }
    }
}

fn forked() -> PyErr {
    let error = Error::usage("a connection or result cannot be used after a fork")
        .with_code(ErrorCode::ConnectionFailure)
        .hint("call swath.connect() in the child process");
    exception(error)
}
