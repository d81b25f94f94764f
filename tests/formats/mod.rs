//! Reading each file format, and inferring types.

pub(crate) mod archives;
mod avro;
mod column_use;
mod composed_reports;
mod csv_doubts;
mod csv_rows;
mod csv_shape;
mod csv_totals;
mod directories;
pub(crate) mod json;
mod mixed_files;
mod notation;
pub(crate) mod oracle;
mod overflow;
mod parquet_filters;
mod parquet_statistics;
mod parquet_types;
mod parquet_writers;
mod reader_hints;
mod spreadsheets;
mod sqlite;
mod string_order;
mod text_fields;
mod value_and_text;
