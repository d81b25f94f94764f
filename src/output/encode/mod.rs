//! Encoders: convert batches to the bytes of a file format, wherever those are written.

pub(super) mod csv;
mod csv_header_check;
mod csv_marks;
mod csv_short_result;
pub(super) mod embedded_json;
pub(super) mod html;
pub(super) mod inserts;
pub(super) mod json;
pub(super) mod list;
pub(super) mod markdown;
mod parallel_encoder;
pub(super) mod parquet;
pub(super) mod parquet_concat;
mod parquet_dictionary;
pub(super) mod parquet_flat;
mod parquet_int96;
mod parquet_intervals;
pub(super) mod parquet_logical;
pub(super) mod parquet_nodes;
mod parquet_queue;
pub(super) mod parquet_template;
pub(super) mod parquet_types;
#[cfg(feature = "excel")]
pub(super) mod xlsx;
