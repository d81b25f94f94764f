//! Output writers: convert record batches to the formats that people and programs read.
//!
//! Invariant: every writer streams. Only the table writer sees all rows before it prints, and it
//! keeps only those that it shows.

mod atomic_file;
pub(crate) mod commit;
mod csv;
mod csv_marks;
mod csv_short_result;
#[cfg(feature = "delta")]
pub(crate) mod delta;
mod destination;
mod digits;
mod format;
mod fs_ops;
mod html;
mod inserts;
mod json;
mod line;
mod markdown;
mod parallel_encoder;
mod parquet;
mod parquet_concat;
mod parquet_dictionary;
mod parquet_lookahead;
mod parquet_types;
mod partition_buffer;
pub(crate) mod partition_names;
mod partition_sorter;
mod partitioned_writer;
mod scalar_text;
mod store_directory;
mod table;
pub(crate) mod value;
#[cfg(feature = "excel")]
mod xlsx;

#[cfg(feature = "shell")]
pub(crate) use self::html::escape;
pub(crate) use self::json::{JSON_WITHIN, OwnTexts, with_unique_names};
pub(crate) use self::table::{Table, TableOptions, UPRIGHT_LINES_MAX, fit};
#[cfg(feature = "cluster")]
pub(crate) use self::value::Values;
pub(crate) use atomic_file::OutputFile;
pub use format::OutputFormat;
pub(crate) use format::{Compression, FileOptions, RowWriter};
pub(crate) use line::text_lines;
pub(crate) use parquet_concat::{ParquetConcat, StoredRowGroup};
pub(crate) use parquet_types::has_nanoseconds;
pub(crate) use partition_names::{is_code, key_and_value};
pub(crate) use partition_sorter::{SpillRun, SpillStore, SpilledBatches};
pub(crate) use partitioned_writer::{
    PartitionedWriteOptions, PartitionedWriter, RemovalObserver, Written,
};
pub(crate) use store_directory::StoreDirectory;
