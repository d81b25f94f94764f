//! Output: batches into bytes that people and programs read.
//!
//! Invariant: every writer streams; only the table looks at all rows, and keeps those it shows.

pub(crate) mod commit;
mod delimited;
mod disk;
mod file;
mod folder;
mod html;
mod inserts;
mod json;
mod lines;
mod markdown;
mod parquet;
mod sink;
mod table;
pub(crate) mod value;

pub(crate) use self::file::OutputFile;
pub(crate) use self::folder::{FolderOptions, FolderWriter, Written, is_code, key_and_value};
#[cfg(feature = "shell")]
pub(crate) use self::html::escape;
pub(crate) use self::json::{JSON_WITHIN, OwnTexts, with_unique_names};
pub(crate) use self::lines::text_lines;
pub(crate) use self::sink::{Compression, FileOptions, Format, RowWriter};
pub(crate) use self::table::{Table, TableOptions, UPRIGHT_LINES_MAX, fit};
#[cfg(feature = "cluster")]
pub(crate) use self::value::Values;
