//! Scoped tables and queries: names that only the statements of one clone of a session see.
//!
//! They are replaced in the syntax tree before a statement is dispatched, so concurrent statements
//! can give one name different meanings, and a named query is optimized as a subquery.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use swath_sql::ast::{ObjectName, Query, build};
use swath_sql::binder::identifiers::name_parts;
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::Verb;
use swath_sql::statement::table_names::{Replacement, replace_tables, without_main};

use crate::catalog::session_catalog::SessionCatalog;

/// The entries by their names as they are written.
pub(crate) type Scope = BTreeMap<String, Arc<Entry>>;

/// A hidden table exists for as long as an entry holds it, directly or in its scope.
pub(crate) enum Entry {
    Table { hidden_name: String, _table: Arc<dyn TableProvider> },
    Query { query: Box<Query>, query_count: usize, _scope: Scope },
}

/// Replaces the names of a scope, and returns the number of queries that this has added.
pub(crate) fn apply_scope(
    scope: &Scope,
    catalog: &SessionCatalog,
    statement: &mut SqlStatement,
    token_count: usize,
) -> usize {
    if scope.is_empty() || statement.is_template() {
        return 0;
    }
    let find = |name: &ObjectName| {
        let [table] = &name_parts(&without_main(name.clone()))[..] else { return None };
        // The key has a schema if the search path has a table of this name.
        let is_other = table.quote_style == Some('\'')
            || catalog.resolve_key(name) != table.value.to_lowercase();
        scope.get(&table.value).filter(|_| !is_other).map(Arc::as_ref)
    };
    if let SqlStatement::Change(change) = statement.innermost_mut()
        && !matches!(change.verb(), Verb::Insert | Verb::Truncate)
        && let Some(Entry::Table { hidden_name, .. }) = find(&change.table)
    {
        change.alias = change.alias.take().or_else(|| name_parts(&change.table).pop());
        change.table = build::name(hidden_name).into();
    }
    let mut added_count = 0;
    let has_queries = scope.values().any(|entry| matches!(**entry, Entry::Query { .. }));
    with_stack_for(if has_queries { usize::MAX } else { token_count }, || {
        replace_tables(statement, &mut |table| {
            Some(
                match find(table.name)
                    .filter(|_| !table.is_cte && table.argument_count.is_none())?
                {
                    Entry::Table { hidden_name, .. } => {
                        Replacement::Table(build::name(hidden_name).into())
                    }
                    Entry::Query { query, query_count, .. } => {
                        added_count += query_count;
                        Replacement::Query(query.clone())
                    }
                },
            )
        });
    });
    added_count
}
