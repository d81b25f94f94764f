//! Table functions that describe files or return their raw content, instead of reading them as a
//! table: `check`, `files`, `sniff`, `read_text` and others.

pub(crate) mod check;
pub(super) mod contents;
pub(crate) mod files;
mod json_objects;
pub(crate) mod listed;
mod parquet_footer;
pub(crate) mod sniff;
pub(crate) mod sniff_csv;
