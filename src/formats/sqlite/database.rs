//! Opens an SQLite file for reading, and finds its tables.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ErrorCode as SqliteCode};
use swath_common::commit_point::interrupted;
use swath_common::error::{Error, ErrorCode, Place, Result, nearest};
use swath_common::interruption::check_interruption;
use swath_common::units::{format_first, quote_literal};

use super::ListedTable;
use super::access::{Access, OPENING};
use crate::compression::Compression;
use crate::source_file::SourceFile;

/// Limit (Reading): Wait for a writer that has locked an SQLite file
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
const BUSY_PAUSE: Duration = Duration::from_millis(2);
/// SQLite checks for an interruption after this many steps of its virtual machine.
const STEPS_PER_CHECK: i32 = 10_000;
const TABLES_SHOWN_MAX: usize = 20;

pub(super) struct Database {
    /// `None` only while it is dropped.
    connection: Option<Connection>,
    pub(super) name: String,
    access: Access,
    stop: Stop,
}

/// The flags that stop the work of a connection. So does a cancellation of the thread's statement.
#[derive(Clone, Default)]
struct Stop(Arc<Mutex<Vec<Arc<AtomicBool>>>>);

impl Stop {
    fn is_requested(&self) -> bool {
        self.0.lock().iter().any(|flag| flag.load(Ordering::Relaxed))
            || check_interruption().is_err()
    }
}

/// The tables and views of a database.
pub fn list_tables(file: &Arc<SourceFile>) -> Result<Vec<ListedTable>> {
    let compression = if super::is_local_database(file) {
        Compression::None
    } else {
        Compression::detect(&file.head(16)?)
    };
    Database::open(file, compression)?.list_tables()
}

pub(super) fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn configure(connection: &mut Connection, stop: &Stop) -> rusqlite::Result<()> {
    let own = stop.clone();
    connection.busy_handler(Some(move |count: i32| {
        std::thread::sleep(BUSY_PAUSE);
        BUSY_PAUSE * count.unsigned_abs() < BUSY_TIMEOUT && !own.is_requested()
    }))?;
    let own = stop.clone();
    connection.progress_handler(STEPS_PER_CHECK, Some(move || own.is_requested()))?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
    super::math::register_functions(connection)?;
    connection.execute_batch("PRAGMA query_only = on")
}

impl Drop for Database {
    fn drop(&mut self) {
        let _opening = OPENING.lock();
        self.connection = None;
    }
}

impl Database {
    pub(super) fn open(file: &Arc<SourceFile>, compression: Compression) -> Result<Self> {
        let access = Access::prepare(file, compression)?;
        let fail = |error| read_error(&file.name, &error);
        let mut connection = access.connect().map_err(fail)?;
        let stop = Stop::default();
        configure(&mut connection, &stop).map_err(fail)?;
        Ok(Database { connection: Some(connection), name: file.name.clone(), access, stop })
    }

    pub(super) fn connection(&self) -> &Connection {
        self.connection.as_ref().expect("it is open until it is dropped")
    }

    /// Makes its work from now on stop once one of these flags is set.
    pub(super) fn stop_on(&self, flags: [Arc<AtomicBool>; 2]) {
        *self.stop.0.lock() = flags.into();
    }

    pub(super) fn check_unchanged(&self) -> Result<()> {
        self.access.check_unchanged(&self.name)
    }

    pub(super) fn error(&self, error: &rusqlite::Error) -> Error {
        if self.stop.is_requested() {
            return interrupted();
        }
        self.check_unchanged().err().unwrap_or_else(|| read_error(&self.name, error))
    }

    /// SQLite notices missing pages, but reads the missing end of a page as zeros.
    fn check_length(&self) -> Result<()> {
        let page_len = self.connection().query_row("PRAGMA page_size", [], |row| row.get(0));
        let page_len: u32 = page_len.map_err(|error| self.error(&error))?;
        let metadata =
            self.access.path.metadata().map_err(|error| Error::io("read", &self.name, &error))?;
        if metadata.len().is_multiple_of(page_len.into()) {
            return Ok(());
        }
        // A writer may be in the middle of that page.
        Err(Error::data("cannot read the SQLite file: its last page is incomplete")
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&self.name))
            .transient())
    }

    fn list_tables(&self) -> Result<Vec<ListedTable>> {
        let sql = r"SELECT name, type IN ('table', 'virtual') FROM pragma_table_list
                    WHERE schema = 'main' AND name NOT LIKE 'sqlite\_%' ESCAPE '\'
                    ORDER BY name";
        let read = |row: &rusqlite::Row<'_>| {
            Ok(ListedTable { name: row.get(0)?, has_own_rows: row.get(1)? })
        };
        let list = || -> rusqlite::Result<_> {
            self.connection().prepare(sql)?.query_map([], read)?.collect()
        };
        let tables = list().map_err(|error| self.error(&error))?;
        self.check_length()?;
        Ok(tables)
    }

    pub(super) fn is_view(&self, name: &str) -> Result<bool> {
        let sql = "SELECT count(*) > 0 FROM sqlite_schema WHERE type = 'view' AND name = ?";
        let found = self.connection().query_row(sql, [name], |row| row.get(0));
        found.map_err(|error| self.error(&error))
    }

    /// The name of the wanted table as the file spells it, or of its only one.
    pub(super) fn choose_table(&self, wanted: Option<&str>) -> Result<String> {
        let names = Vec::from_iter(self.list_tables()?.into_iter().map(|table| table.name));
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

fn read_error(name: &str, error: &rusqlite::Error) -> Error {
    let failure =
        Error::data(format!("cannot read the SQLite file: {error}")).at(Place::file(name));
    match error.sqlite_error_code() {
        Some(SqliteCode::DatabaseBusy) => failure
            .with_code(ErrorCode::IoError)
            .hint("a writer has locked it; in WAL mode, readers do not wait for writers"),
        Some(SqliteCode::CannotOpen | SqliteCode::ReadOnly) => failure
            .with_code(ErrorCode::IoError)
            .hint("if a writer has crashed, open the file with sqlite3 once, which rolls its transaction back"),
        _ => failure.with_code(ErrorCode::BadFileFormat),
    }
}
