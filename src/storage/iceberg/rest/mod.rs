//! Iceberg REST catalogs, as read-only databases of a session.
//!
//! ```text
//! options   the options of ATTACH, and their defaults from the environment
//! client    requests, with a token, OAuth2 or SigV4
//! catalog   namespaces, tables and vended credentials
//! ```
//!
//! Invariant: no message and no `Debug` output has a secret, and a secret goes only to the endpoint
//! that it was given for.

mod catalog;
mod client;
mod options;

use swath_common::error::Result;

pub use self::catalog::RestCatalog;
use self::options::CatalogOptions;
use super::TableState;
use crate::attachments::{AttachedTable, Database};
use crate::object_store::Objects;
use crate::sandbox::Sandbox;

/// A table in a catalog, which need not exist.
pub(crate) type CatalogTable = AttachedTable<RestCatalog>;

impl CatalogTable {
    pub(super) fn url(&self) -> String {
        self.database.table_url(&self.schema, &self.name)
    }

    pub(super) fn load(&self, objects: &Objects, sandbox: &Sandbox) -> Result<TableState> {
        self.database.load_table(&self.schema, &self.name, objects, sandbox)
    }
}

impl RestCatalog {
    /// Connects to a catalog. The names of `options` are in lower case.
    pub fn attach(
        name: &str,
        warehouse: &str,
        options: &[(String, String)],
        objects: &Objects,
    ) -> Result<Self> {
        RestCatalog::connect(name, CatalogOptions::new(warehouse, options, objects)?, objects)
    }
}

impl Database for RestCatalog {
    fn kind(&self) -> &'static str {
        "iceberg"
    }
}
