//! Output writers: convert record batches to the formats that people and programs read.
//!
//! Invariant: every writer streams. Only the table writer sees all rows before it prints, and it
//! keeps only those that it shows.

pub(crate) mod commit;
#[cfg(feature = "delta")]
pub(crate) mod delta;
mod encode;
pub(crate) mod format;
pub(crate) mod partition;
pub(crate) mod patch;
mod terminal;
pub(crate) mod transaction;

pub(crate) use self::commit::atomic_file::OutputFile;
pub(crate) use self::commit::store_directory::StoreDirectory;
pub(crate) use self::encode::csv::is_formula;
pub(crate) use self::encode::embedded_json::{EMBEDDED_JSON, is_embedded_json};
#[cfg(feature = "shell")]
pub(crate) use self::encode::html::escape;
pub(crate) use self::encode::json::with_unique_names;
pub(crate) use self::encode::parquet_concat::{ParquetConcat, StoredRowGroup};
pub(crate) use self::encode::parquet_template::ParquetTemplate;
pub(crate) use self::encode::parquet_types::has_nanoseconds;
pub use self::format::OutputFormat;
pub(crate) use self::format::{Compression, FileOptions, RowWriter};
pub(crate) use self::partition::names::{is_code, is_null_word, key_and_value, null_word_key};
pub(crate) use self::partition::writer::{
    PartitionedWriteOptions, PartitionedWriter, RemovalObserver, WrittenFile,
};
pub(crate) use self::terminal::line::text_lines;
pub(crate) use self::terminal::table::{Table, TableOptions, VERTICAL_LINES_MAX, truncate_end};
