//! Table functions that describe files or return their raw content, instead of reading them as a
//! table: `check`, `files`, `sniff`, `read_text` and others.

pub mod check;
pub(super) mod contents;
pub mod files;
mod json_objects;
pub mod listed;
pub mod parquet_chunks;
mod parquet_footer;
pub mod sniff;
pub mod sniff_csv;
