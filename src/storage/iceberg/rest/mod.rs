//! Iceberg REST catalogs, as read-only databases of a session.
//!
//! ```text
//! options   the options of ATTACH, and their defaults from the environment
//! client    requests, with a token, OAuth2 or SigV4
//! catalog   namespaces, tables and vended credentials
//! ```
//!
//! A table of a catalog has the location `iceberg://database/namespace/table`, which only this
//! module resolves.
//!
//! Invariant: no message and no `Debug` output has a secret, and a secret goes only to the endpoint
//! that it was given for.

mod catalog;
mod client;
mod options;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};

use self::catalog::RestCatalog;
use self::client::encode;
use self::options::CatalogOptions;
use super::TableState;
use crate::object_store::Objects;
use crate::sandbox::Sandbox;

const SCHEME: &str = "iceberg://";
/// Limit (Tables): Iceberg catalogs attached to one session
const CATALOGS_MAX: usize = 100;

/// A table in a catalog, which need not exist.
#[derive(Debug, Clone)]
pub struct CatalogTable {
    catalog: Arc<RestCatalog>,
    namespace: Vec<String>,
    name: String,
}

impl CatalogTable {
    pub(super) fn url(&self) -> String {
        self.catalog.table_url(&self.namespace, &self.name)
    }

    pub(super) fn load(&self, objects: &Objects, sandbox: &Sandbox) -> Result<TableState> {
        self.catalog.load_table(&self.namespace, &self.name, objects, sandbox)
    }
}

/// The catalogs of a session, by lower-case name. Its clones share them.
#[derive(Debug, Clone, Default)]
pub struct Attachments(Arc<Mutex<BTreeMap<String, Arc<RestCatalog>>>>);

impl Attachments {
    /// Connects to a catalog. The names of `options` are in lower case.
    pub fn attach(
        &self,
        name: &str,
        warehouse: &str,
        options: &[(String, String)],
        objects: &Objects,
    ) -> Result<()> {
        if self.0.lock().len() >= CATALOGS_MAX {
            let message = format!("too many attached databases (limit: {CATALOGS_MAX})");
            return Err(Error::new(ErrorKind::Limit, message).hint("remove some with DETACH"));
        }
        let options = CatalogOptions::new(warehouse, options, objects)?;
        let catalog = RestCatalog::connect(name, options, objects)?;
        self.0.lock().insert(name.to_lowercase(), Arc::new(catalog));
        Ok(())
    }

    pub fn detach(&self, name: &str) -> Result<()> {
        self.0.lock().remove(&name.to_lowercase()).map(drop).ok_or_else(|| not_attached(name))
    }

    pub fn contains(&self, name: &str) -> bool {
        self.0.lock().contains_key(&name.to_lowercase())
    }

    pub fn copy_from(&self, other: &Attachments) {
        let catalogs = other.0.lock().clone();
        *self.0.lock() = catalogs;
    }

    fn get(&self, name: &str) -> Result<Arc<RestCatalog>> {
        self.0.lock().get(&name.to_lowercase()).cloned().ok_or_else(|| not_attached(name))
    }

    /// The location of `database.namespace.table`, if that database is attached.
    pub fn location_of(&self, parts: &[String]) -> Option<String> {
        let is_attached = parts.len() >= 3 && self.contains(&parts[0]);
        let encoded = || Vec::from_iter(parts.iter().map(|part| encode(part)));
        is_attached.then(|| format!("{SCHEME}{}", encoded().join("/")))
    }

    /// The inverse of [`Attachments::location_of`]; `None` for any other location.
    pub fn find_table(&self, location: &str) -> Result<Option<CatalogTable>> {
        let decode = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let parts = location.strip_prefix(SCHEME).into_iter().flat_map(|rest| rest.split('/'));
        let [database, namespace @ .., name] = &Vec::from_iter(parts.map(decode))[..] else {
            return Ok(None);
        };
        let (namespace, name) = (namespace.to_vec(), name.clone());
        Ok(Some(CatalogTable { catalog: self.get(database)?, namespace, name }))
    }

    /// The namespaces and the names of the tables in a namespace, or in all if that is empty.
    pub fn list_tables(
        &self,
        database: &str,
        namespace: &[String],
    ) -> Result<Vec<(String, String)>> {
        self.get(database)?.list_tables(namespace)
    }
}

fn not_attached(name: &str) -> Error {
    Error::sql(format!("database `{name}` is not attached")).with_code(ErrorCode::UndefinedObject)
}
