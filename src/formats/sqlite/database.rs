//! Opens an SQLite file for reading, and finds its tables.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode as SqliteCode, OpenFlags};
use swath_common::error::{Error, ErrorCode, Place, Result, nearest};
use swath_common::interruption::check_interruption;
use swath_common::units::{format_first, quote_literal};
use tempfile::TempDir;

use crate::compression::Compression;
use crate::source_file::SourceFile;

/// Limit (Reading): Wait for a writer that has locked an SQLite file
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
/// SQLite checks for an interruption after this many steps of its virtual machine.
const STEPS_PER_CHECK: i32 = 100_000;
const TABLES_SHOWN_MAX: usize = 20;

pub(super) struct Database {
    pub(super) connection: Connection,
    name: String,
    path: PathBuf,
    /// SQLite reads only local files.
    _copy: Option<TempDir>,
}

/// Whether SQLite accepts a local file. Closing a descriptor of our own would release the locks of
/// all connections of this process to that file, which SQLite knows how to avoid.
pub(super) fn has_signature(file: &Arc<SourceFile>) -> bool {
    let Ok(database) = Database::open(file, Compression::None) else { return false };
    let _ = database.connection.busy_timeout(Duration::ZERO);
    let version = database.connection.query_row("PRAGMA schema_version", [], |_| Ok(()));
    // It takes a file of one byte for an empty database.
    file.identity.len > super::MAGIC.len() as u64
        && !version.is_err_and(|error| error.sqlite_error_code() == Some(SqliteCode::NotADatabase))
}

/// The names of the tables and views of a database.
pub fn list_tables(file: &Arc<SourceFile>) -> Result<Vec<String>> {
    Database::open(file, Compression::None)?.table_names()
}

pub(super) fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

impl Database {
    pub(super) fn open(file: &Arc<SourceFile>, compression: Compression) -> Result<Self> {
        let (path, copy) = match file.checked_path()? {
            Some(path) if compression == Compression::None => (path, None),
            _ => copy_to_disk(file, compression).map(|(path, copy)| (path, Some(copy)))?,
        };
        let connect = || {
            let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
            let mut connection = Connection::open_with_flags(&path, flags)?;
            connection.busy_timeout(BUSY_TIMEOUT)?;
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
            connection.progress_handler(STEPS_PER_CHECK, Some(|| check_interruption().is_err()))?;
            Ok(connection)
        };
        let connection = connect().map_err(|error| read_error(&file.name, &error))?;
        Ok(Database { connection, name: file.name.clone(), path, _copy: copy })
    }

    pub(super) fn error(&self, error: &rusqlite::Error) -> Error {
        read_error(&self.name, error)
    }

    /// SQLite notices missing pages, but reads the missing end of a page as zeros.
    fn check_length(&self) -> Result<()> {
        let page_len = self.connection.query_row("PRAGMA page_size", [], |row| row.get(0));
        let page_len: u32 = page_len.map_err(|error| self.error(&error))?;
        let metadata =
            self.path.metadata().map_err(|error| Error::io("read", &self.name, &error))?;
        if metadata.len().is_multiple_of(page_len.into()) {
            return Ok(());
        }
        // A writer may be in the middle of that page.
        Err(Error::data("cannot read the SQLite file: its last page is incomplete")
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&self.name))
            .transient())
    }

    fn table_names(&self) -> Result<Vec<String>> {
        let sql = r"SELECT name FROM sqlite_schema
                    WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\_%' ESCAPE '\'
                    ORDER BY name";
        let list = || -> rusqlite::Result<_> {
            self.connection.prepare(sql)?.query_map([], |row| row.get(0))?.collect()
        };
        let names = list().map_err(|error| self.error(&error))?;
        self.check_length()?;
        Ok(names)
    }

    /// The name of the wanted table as the file spells it, or of its only one.
    pub(super) fn choose_table(&self, wanted: Option<&str>) -> Result<String> {
        let names = self.table_names()?;
        let error = match (wanted, &names[..]) {
            (None, [only]) => return Ok(only.clone()),
            (None, []) => Error::data("the SQLite file has no tables"),
            (None, [first, ..]) => Error::data("the SQLite file has several tables").hint(format!(
                "choose one: sqlite_scan({}, {})",
                quote_literal(&self.name),
                quote_literal(first)
            )),
            (Some(wanted), _) => {
                let own = ["sqlite_master", "sqlite_schema", "sqlite_sequence"];
                let mut known = names.iter().map(String::as_str).chain(own);
                if let Some(name) = known.find(|name| name.eq_ignore_ascii_case(wanted)) {
                    return Ok(name.to_string());
                }
                let similar = nearest(wanted, names.iter().map(String::as_str));
                let error = Error::data(format!("table `{wanted}` does not exist"))
                    .with_code(ErrorCode::UndefinedTable);
                similar
                    .map(|name| format!("did you mean {name}?"))
                    .into_iter()
                    .fold(error, Error::hint)
            }
        };
        let error = error.at(Place::file(&self.name));
        if names.is_empty() {
            return Err(error);
        }
        Err(error
            .hint(format!("its tables: {}", format_first(names.into_iter(), TABLES_SHOWN_MAX))))
    }
}

fn copy_to_disk(file: &Arc<SourceFile>, compression: Compression) -> Result<(PathBuf, TempDir)> {
    let bytes = file.read_all()?;
    let copy = || {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("copy");
        std::io::copy(&mut compression.decode(bytes)?, &mut std::fs::File::create(&path)?)?;
        Ok((path, directory))
    };
    copy().map_err(|error| Error::io("create a temporary copy", &file.name, &error))
}

fn read_error(name: &str, error: &rusqlite::Error) -> Error {
    let failure =
        Error::data(format!("cannot read the SQLite file: {error}")).at(Place::file(name));
    match error.sqlite_error_code() {
        Some(SqliteCode::OperationInterrupted) => swath_common::commit_point::interrupted(),
        Some(SqliteCode::DatabaseBusy) => failure
            .with_code(ErrorCode::IoError)
            .hint("a writer has locked it; in WAL mode, readers do not wait for writers"),
        Some(SqliteCode::CannotOpen | SqliteCode::ReadOnly) => failure
            .with_code(ErrorCode::IoError)
            .hint("a file in WAL mode, or with an unfinished transaction, needs a directory that may be written"),
        _ => failure.with_code(ErrorCode::BadFileFormat),
    }
}
