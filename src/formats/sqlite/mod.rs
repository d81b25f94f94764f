//! SQLite reader: one table or view of a database file. The SQLite library does the reading.
//!
//! A scan is one read transaction, so it sees one state of a file that another process is writing.
//! A column can hold values of any type, so its type is inferred as that of a text file is.

#[cfg(feature = "sqlite")]
mod database;
#[cfg(feature = "sqlite")]
mod inspection;
#[cfg(feature = "sqlite")]
mod reader;

use std::path::Path;
use std::sync::Arc;

use swath_common::error::Result;
use swath_common::platform::identity::Inode;
use swath_common::platform::paths::canonicalize;

#[cfg(feature = "sqlite")]
pub use self::database::list_tables;
#[cfg(not(feature = "sqlite"))]
pub use self::missing::list_tables;
#[cfg(not(feature = "sqlite"))]
use self::missing::{inspect, open};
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
        _part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        open(file, layout, request)
    }
}

/// Whether a local file may be a database by its name, which spares most files a system call.
fn may_be_database(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let extension = Compression::strip_extension(name).rsplit_once('.');
    !extension.is_some_and(|(_, extension)| InputFormat::is_known_extension(extension))
}

/// Whether a file on a local disk is a database, whatever has been written to it since its listing.
pub fn is_local_database(file: &Arc<SourceFile>) -> bool {
    #[cfg(feature = "sqlite")]
    return file.path().is_some_and(may_be_database) && database::has_signature(file);
    #[cfg(not(feature = "sqlite"))]
    return file.path().is_some_and(may_be_database) && file.head(16).is_ok_and(|it| it == MAGIC);
}

/// The status change time of the write-ahead log beside a file, if it has one. That holds changes
/// which the file itself does not show.
pub(crate) fn find_log_change(path: &Path) -> Option<i128> {
    if !may_be_database(path) {
        return None;
    }
    // The log lies beside the target of a link.
    let mut log = if path.is_symlink() { canonicalize(path).ok()? } else { path.into() };
    log.as_mut_os_string().push("-wal");
    let metadata = log.metadata().ok().filter(|found| found.len() > 0)?;
    Some(Inode::from_path(&log, &metadata).changed_ns)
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

    pub fn list_tables(file: &Arc<SourceFile>) -> Result<Vec<String>> {
        missing(file)
    }

    pub(super) fn inspect(
        file: &SourceFile,
        _: Compression,
        _: &FormatOptions,
    ) -> Result<FileLayout> {
        missing(file)
    }

    pub(super) fn open(file: &SourceFile, _: &FileLayout, _: &ReadRequest) -> Result<Rows> {
        missing(file)
    }
}
