//! SQLite reader: one table or view of a database file. The SQLite library does the reading.
//!
//! A statement reads a file in one transaction, so it sees one state while another process writes.
//! A column can hold values of any type, so its type is inferred as that of a text file is.

#[cfg(feature = "sqlite")]
mod access;
#[cfg(feature = "sqlite")]
mod database;
#[cfg_attr(not(feature = "sqlite"), expect(dead_code))]
mod dates;
#[cfg(feature = "sqlite")]
mod inspection;
#[cfg(feature = "sqlite")]
mod math;
#[cfg(feature = "sqlite")]
mod reader;
mod scope;
#[cfg(feature = "sqlite")]
mod system_calls;
#[cfg(feature = "sqlite")]
mod transaction;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swath_common::error::Result;
use swath_common::platform::identity::Inode;
use swath_common::platform::paths::canonicalize;
use swath_common::platform::record_locks::is_open_in_process;

#[cfg(feature = "sqlite")]
pub use self::database::list_tables;
#[cfg(not(feature = "sqlite"))]
pub use self::missing::list_tables;
#[cfg(not(feature = "sqlite"))]
use self::missing::{inspect, open};
pub use self::scope::{Scope, Transactions};
#[cfg(feature = "sqlite")]
pub use self::system_calls::isolate_sqlite_locks;
#[cfg(feature = "sqlite")]
use self::{inspection::inspect, reader::open};
use super::compression::Compression;
use super::csv::Depth;
use super::source_file::SourceFile;
use super::{
    Capabilities, Detection, FileFormat, FileLayout, FilePart, FormatOptions, InputFormat,
    ReadRequest, Rows,
};

const MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// They are not those of [`FileFormat::extensions`], because a database beside other files is
/// rarely a part of their table.
pub const EXTENSIONS: [&str; 3] = ["db", "sqlite", "sqlite3"];

/// What a scan needs to know of a table or a view.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SqliteLayout {
    /// As the file spells it.
    pub table: String,
    /// The rows of a view may depend on the clock or on chance.
    pub is_view: bool,
    /// For each column, the coarsest unit of the dates that it stores as numbers.
    date_units: Vec<dates::Unit>,
}

/// A table or a view of a database.
#[derive(Debug)]
pub struct ListedTable {
    /// As the file spells it.
    pub name: String,
    /// False for a view, and for the tables in which a virtual table keeps its index.
    pub has_own_rows: bool,
}

/// The SQLite format.
pub(super) struct SqliteFormat;

impl FileFormat for SqliteFormat {
    fn name(&self) -> &'static str {
        "SQLite"
    }

    fn label(&self) -> &'static str {
        "sqlite"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &[]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { is_binary: true, ..Capabilities::default() }
    }

    fn takes_option(&self, name: &str) -> bool {
        matches!(name, "table" | "all_varchar")
    }

    fn detect(&self, head: &[u8], _name: &str) -> Detection {
        if head.starts_with(MAGIC) { Detection::Signature } else { Detection::No }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        options: &FormatOptions,
        _depth: Depth,
    ) -> Result<FileLayout> {
        inspect(file, compression, options)
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        open(file, layout, part, request)
    }
}

/// Whether a local file may be a database by its name, which spares most files a system call.
pub(crate) fn may_be_database(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let extension = Compression::strip_extension(name).rsplit_once('.');
    !extension.is_some_and(|(_, extension)| InputFormat::is_known_extension(extension))
}

/// Whether a file on a local disk is a database, whatever has been written to it since its listing.
pub fn is_local_database(file: &Arc<SourceFile>) -> bool {
    #[cfg(feature = "sqlite")]
    return file.path().is_some_and(may_be_database) && access::has_signature(file);
    #[cfg(not(feature = "sqlite"))]
    return file.path().is_some_and(may_be_database) && file.head(16).is_ok_and(|it| it == MAGIC);
}

/// The status change time of the write-ahead log beside a file, if it has one. That holds changes
/// which the file itself does not show.
pub(crate) fn find_log_change(path: &Path) -> Option<i128> {
    if !may_be_database(path) {
        return None;
    }
    let log = with_suffix(&follow_link(path)?, "-wal");
    let metadata = log.metadata().ok().filter(|found| found.len() > 0)?;
    Some(Inode::from_path(&log, &metadata).changed_ns)
}

/// Whether a connection has changes that the bytes of a file lack, or is one of this process that
/// would lose its locks if they were read.
pub fn is_in_use(file: &SourceFile) -> bool {
    let Some(path) = file.path().filter(|path| may_be_database(path)).and_then(follow_link) else {
        return false;
    };
    let has_side_file = ["-wal", "-journal"].iter().any(|it| with_suffix(&path, it).exists());
    file.has_log || has_side_file && is_open_in_process(&path)
}

/// The log and the journal lie beside the target of a link.
fn follow_link(path: &Path) -> Option<PathBuf> {
    if path.is_symlink() { canonicalize(path).ok() } else { Some(path.into()) }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.to_path_buf();
    path.as_mut_os_string().push(suffix);
    path
}

#[cfg(not(feature = "sqlite"))]
mod missing {
    use swath_common::error::{Error, ErrorCode, Place};

    use super::*;

    fn missing<T>(file: &SourceFile) -> Result<T> {
        Err(Error::data("this build of swath does not support SQLite files")
            .with_code(ErrorCode::FeatureNotSupported)
            .at(Place::file(&file.name))
            .hint("build it with the `databases` feature"))
    }

    pub fn list_tables(file: &Arc<SourceFile>) -> Result<Vec<ListedTable>> {
        missing(file)
    }

    pub(super) fn inspect(
        file: &SourceFile,
        _: Compression,
        _: &FormatOptions,
    ) -> Result<FileLayout> {
        missing(file)
    }

    pub(super) fn open(
        file: &SourceFile,
        _: &FileLayout,
        _: FilePart<'_>,
        _: &ReadRequest,
    ) -> Result<Rows> {
        missing(file)
    }
}
