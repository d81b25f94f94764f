//! Constraints and defaults of tables, and their enforcement.
//!
//! The optimizer never learns of keys or checks, so the result of a query cannot depend on them.

mod checks;
mod declarations;
mod unique;

use std::sync::{Arc, Weak};

use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast;
use parking_lot::Mutex;

pub(super) use self::checks::RowChecks;
pub(super) use self::declarations::{Declarations, find_column, remove_constraints};
pub(super) use self::unique::check_unique;
use super::names::RelationName;
use super::session_catalog::SessionCatalog;
use super::zoned_table::ZonedTable;
use crate::common::error::Result;

/// What a write must honor, apart from the types and nullability in the schema.
#[derive(Debug, Clone, Default)]
pub(super) struct TableRules {
    pub(super) checks: Vec<Check>,
    pub(super) keys: Vec<UniqueKey>,
}

#[derive(Debug, Clone)]
pub(super) struct Check {
    pub(super) name: Option<String>,
    pub(super) condition: ast::Expr,
}

#[derive(Debug, Clone)]
pub(super) struct UniqueKey {
    pub(super) name: Option<String>,
    pub(super) columns: Vec<usize>,
    pub(super) is_primary: bool,
}

/// The declarations of tables in memory. They belong to a table, not to its name.
#[derive(Debug, Default)]
pub(super) struct DeclaredTables(Mutex<Vec<(Weak<dyn TableProvider>, Declarations)>>);

impl DeclaredTables {
    pub(super) fn set(&self, table: &Arc<dyn TableProvider>, declared: Declarations) {
        let mut tables = self.0.lock();
        tables.retain(|(known, _)| known.strong_count() > 0);
        tables.push((Arc::downgrade(ZonedTable::stored(table)), declared));
    }

    fn get(&self, table: &Arc<dyn TableProvider>) -> Declarations {
        let (table, tables) = (Arc::downgrade(ZonedTable::stored(table)), self.0.lock());
        let found = tables.iter().find(|(known, _)| known.ptr_eq(&table));
        found.map(|(_, declared)| declared.clone()).unwrap_or_default()
    }
}

/// The declarations of a table in memory or in the catalog. Anything else has none.
pub(super) async fn table_declarations(
    catalog: &SessionCatalog,
    table: &TableReference,
) -> Result<Declarations> {
    if let Some(stored) = catalog.stored_table(table)? {
        return Ok(stored.declared.clone());
    }
    let provider = catalog.context().table_provider(table.clone()).await;
    Ok(provider.map(|it| catalog.default_schema().declared.get(&it)).unwrap_or_default())
}

/// The declarations of all tables whose definitions are valid.
pub(super) async fn all_declarations(
    catalog: &SessionCatalog,
) -> Vec<(RelationName, Declarations)> {
    let mut found = Vec::new();
    for name in catalog.relation_names() {
        let declared = table_declarations(catalog, &name.reference()).await;
        found.extend(declared.ok().map(|declared| (name, declared)));
    }
    found
}

pub(super) async fn table_rules(
    catalog: &SessionCatalog,
    table: &TableReference,
) -> Result<TableRules> {
    let Declarations { checks, keys, .. } = table_declarations(catalog, table).await?;
    Ok(TableRules { checks, keys })
}
