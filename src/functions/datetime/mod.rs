//! Date and time functions.

pub(crate) mod catalog;
pub(crate) mod temporal;
pub(crate) mod to_timestamp;
