//! What the session knows about its tables in memory, beyond their rows and schemas.

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use parking_lot::Mutex;
use swath_common::error::Result;
use swath_sql::ast::inspect::called_functions;
use swath_sql::statement::declarations::Declarations;

use super::names::RelationName;
use super::session_catalog::SessionCatalog;
use super::zoned_table::ZonedTable;

#[derive(Debug, Clone, Default)]
pub(crate) struct TableDetails {
    pub(crate) declared: Declarations,
    /// Whether it was created with TEMP.
    pub(crate) is_temporary: bool,
    /// Whether the program has removed it, which no rollback undoes.
    pub(crate) is_deregistered: bool,
    /// The parts of the record of the files that COPY INTO has loaded.
    pub(crate) load_record: HashSet<String>,
}

/// The details belong to a table, not to its name.
#[derive(Debug, Default)]
pub(crate) struct DetailsByTable(Mutex<Vec<(Weak<dyn TableProvider>, TableDetails)>>);

impl DetailsByTable {
    pub(crate) fn set(&self, table: &Arc<dyn TableProvider>, details: TableDetails) {
        let (table, mut tables) = (Arc::downgrade(ZonedTable::stored(table)), self.0.lock());
        tables.retain(|(known, _)| known.strong_count() > 0 && !known.ptr_eq(&table));
        tables.push((table, details));
    }

    pub(crate) fn get(&self, table: &Arc<dyn TableProvider>) -> TableDetails {
        let (table, tables) = (Arc::downgrade(ZonedTable::stored(table)), self.0.lock());
        let found = tables.iter().find(|(known, _)| known.ptr_eq(&table));
        found.map(|(_, details)| details.clone()).unwrap_or_default()
    }
}

/// Whether a default calls a macro or reads a variable, and so must be bound for each statement.
pub(crate) fn has_late_defaults(catalog: &SessionCatalog, declared: &Declarations) -> bool {
    let mut calls = called_functions(&declared.computed_defaults()).into_iter();
    calls.any(|name| name == "getvariable" || catalog.has_macro(&name))
}

/// The declarations of a table in memory or in the catalog. Anything else has none.
pub(crate) async fn table_declarations(
    catalog: &SessionCatalog,
    table: &TableReference,
) -> Result<Declarations> {
    if let Some(stored) = catalog.stored_table(table)? {
        return Ok(stored.declared.clone());
    }
    let provider = catalog.context().table_provider(table.clone()).await;
    Ok(provider.map(|it| catalog.default_schema().details.get(&it).declared).unwrap_or_default())
}

/// The declarations of all tables whose definitions are valid.
pub(crate) async fn all_declarations(
    catalog: &SessionCatalog,
) -> Vec<(RelationName, Declarations)> {
    let mut found = Vec::new();
    for name in catalog.relation_names() {
        let declared = table_declarations(catalog, &name.reference()).await;
        found.extend(declared.ok().map(|declared| (name, declared)));
    }
    found
}
