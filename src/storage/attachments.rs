//! The attached databases of a session: Iceberg catalogs, PostgreSQL databases and SQLite files.
//! All are read-only.
//!
//! A table of one has the location `attached://database/schema/table`, which only this module resolves.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};

const SCHEME: &str = "attached://";
/// Limit (Tables): Databases attached to one session
const DATABASES_MAX: usize = 100;

/// The schema and the name of each table.
pub type TableNames = Vec<(String, String)>;

/// What a kind of database needs to reach its tables. Its `Debug` output has no secret.
pub trait Database: Any + Debug + Send + Sync {
    /// The TYPE of its ATTACH.
    fn kind(&self) -> &'static str;

    /// The schema of a table whose name has none.
    fn default_schema(&self) -> Option<&str> {
        None
    }
}

#[derive(Debug, Clone)]
struct Attached {
    database: Arc<dyn Database>,
    /// The result of the last listing, for completion.
    tables: Arc<TableNames>,
}

/// A table of an attached database, which need not exist.
#[derive(Debug)]
pub struct AttachedTable<D> {
    pub database: Arc<D>,
    /// An Iceberg namespace may have several parts.
    pub schema: Vec<String>,
    pub name: String,
}

impl<D> Clone for AttachedTable<D> {
    fn clone(&self) -> Self {
        let database = Arc::clone(&self.database);
        AttachedTable { database, schema: self.schema.clone(), name: self.name.clone() }
    }
}

/// By lower-case name. Its clones share them.
#[derive(Debug, Clone, Default)]
pub struct Attachments(Arc<Mutex<BTreeMap<String, Attached>>>);

impl Attachments {
    pub fn attach(
        &self,
        name: &str,
        database: Arc<dyn Database>,
        tables: TableNames,
    ) -> Result<()> {
        let mut attached = self.0.lock();
        if attached.len() >= DATABASES_MAX {
            let message = format!("too many attached databases (limit: {DATABASES_MAX})");
            return Err(Error::new(ErrorKind::Limit, message).hint("remove some with DETACH"));
        }
        attached.insert(name.to_lowercase(), Attached { database, tables: Arc::new(tables) });
        Ok(())
    }

    pub fn detach(&self, name: &str) -> Result<()> {
        self.0.lock().remove(&name.to_lowercase()).map(drop).ok_or_else(|| not_attached(name))
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.lock().contains_key(&name.to_lowercase())
    }

    pub fn copy_from(&self, other: &Attachments) {
        let attached = other.0.lock().clone();
        *self.0.lock() = attached;
    }

    pub fn get(&self, name: &str) -> Result<Arc<dyn Database>> {
        let found = self.0.lock().get(&name.to_lowercase()).map(|it| Arc::clone(&it.database));
        found.ok_or_else(|| not_attached(name))
    }

    /// The name and the kind of each database.
    pub fn list(&self) -> Vec<(String, &'static str)> {
        self.0.lock().iter().map(|(name, it)| (name.clone(), it.database.kind())).collect()
    }

    /// The database, the schema and the name of each table that the last listings found.
    pub fn known_tables(&self) -> Vec<[String; 3]> {
        let mut found = Vec::new();
        for (database, attached) in self.0.lock().iter() {
            for (schema, name) in attached.tables.iter() {
                found.push([database, schema, name].map(String::clone));
            }
        }
        found
    }

    pub fn set_tables(&self, name: &str, tables: TableNames) {
        if let Some(attached) = self.0.lock().get_mut(&name.to_lowercase()) {
            attached.tables = Arc::new(tables);
        }
    }

    /// The location of `database.schema.table` or `database.table`, if that database is attached.
    pub fn location_of(&self, parts: &[String]) -> Option<String> {
        let mut parts = parts.to_vec();
        let database = self.get(parts.first()?).ok()?;
        match parts.len() {
            1 => return None,
            2 => parts.insert(1, database.default_schema()?.to_string()),
            _ => {}
        }
        let encode = |part: &String| utf8_percent_encode(part, NON_ALPHANUMERIC).to_string();
        Some(format!("{SCHEME}{}", Vec::from_iter(parts.iter().map(encode)).join("/")))
    }

    /// The inverse of [`Attachments::location_of`]; `None` for any other location, and for a
    /// database of another kind.
    pub fn find_table<D: Database>(&self, location: &str) -> Result<Option<AttachedTable<D>>> {
        let decode = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
        // The second is the only form that 0.1.4 had.
        let path = location.strip_prefix(SCHEME).or_else(|| location.strip_prefix("iceberg://"));
        let parts = Vec::from_iter(path.into_iter().flat_map(|path| path.split('/')).map(decode));
        let [database, schema @ .., name] = &parts[..] else { return Ok(None) };
        let table =
            |database| AttachedTable { database, schema: schema.to_vec(), name: name.clone() };
        Ok(downcast(self.get(database)?).map(table))
    }
}

/// `None` if the database is of another kind.
pub fn downcast<D: Database>(database: Arc<dyn Database>) -> Option<Arc<D>> {
    (database as Arc<dyn Any + Send + Sync>).downcast().ok()
}

/// Whether a location is that of a table in an attached database.
pub fn is_attached_location(location: &str) -> bool {
    location.starts_with(SCHEME) || location.starts_with("iceberg://")
}

fn not_attached(name: &str) -> Error {
    Error::sql(format!("database `{name}` is not attached")).with_code(ErrorCode::UndefinedObject)
}
