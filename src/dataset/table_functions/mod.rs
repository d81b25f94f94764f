//! Table functions that describe files instead of returning their rows: `check`, `files`, `sniff`.

pub(crate) mod check;
pub(crate) mod files;
pub(crate) mod sniff;
