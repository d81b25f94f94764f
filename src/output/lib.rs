//! Output writers: convert record batches to the formats that people and programs read.
//!
//! Invariant: every writer streams. Only the table writer sees all rows before it prints, and it
//! keeps only those that it shows.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod commit;
#[cfg(feature = "delta")]
pub mod delta;
mod encode;
pub(crate) mod format;
pub mod locked_writes;
pub mod merge;
pub mod partition;
pub mod patch;
mod terminal;
pub mod transaction;
pub mod value_shapes;
mod workers;

pub use self::commit::atomic_file::OutputFile;
pub use self::commit::store_directory::StoreDirectory;
pub use self::encode::csv::{is_formula, parse_delimiter};
pub use self::encode::embedded_json::{EMBEDDED_JSON, is_embedded_json};
pub use self::encode::html::escape;
pub use self::encode::json::with_unique_names;
pub use self::encode::parquet_logical::mark_logical_types;
pub use self::encode::parquet_template::ParquetTemplate;
pub use self::format::{Compression, FileOptions, OutputFormat, RowWriter, Sheets};
pub use self::partition::names::{
    DATE_PARTS, is_code, is_code_of_key, is_null_partition_word, key_and_value, null_word_key,
};
pub use self::partition::writer::{
    PartitionedWriteOptions, PartitionedWriter, RemovalObserver, WrittenFile,
};
pub use self::terminal::draw::truncate_end;
pub use self::terminal::line::text_lines;
pub use self::terminal::table::{Table, TableContent, TableOptions, TableStyle};
