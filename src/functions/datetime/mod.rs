//! Date and time functions.

pub(crate) mod temporal;
pub(crate) mod to_timestamp;
