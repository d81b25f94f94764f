//! Decides which statements start on the [direct path](crate::runtime::direct), by their syntax and
//! the sizes of their tables. Their plans decide whether they also end there.

use std::cell::Cell;
use std::time::Duration;

use datafusion::catalog::SchemaProvider;
use futures::FutureExt;
use swath_functions::registry::is_linear;
use swath_optimizer::memory_tables::count_rows;
use swath_sql::ast::ObjectName;
use swath_sql::ast::inspect::refers_only_to;
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement as SqlStatement;

use super::{Runner, SessionParts};
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::statement::{Mode, Statement};

/// A longer statement may take long to plan.
const TOKENS_MAX: usize = 256;
/// Finding the zone maps or the keys of a larger table may take long, whatever the plan is.
const TABLE_ROWS_MAX: usize = 2_000_000;
/// Nothing interrupts a statement on the direct path, which ends well within this time.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

impl Runner {
    /// The number of tokens of a statement that starts on the direct path, and otherwise `None`.
    pub(super) fn measure_if_direct(&self, statement: &Statement) -> Option<usize> {
        let SessionParts { catalog, runtime, .. } = &self.session;
        let settings = runtime.settings();
        let may_start = self.depth == 0
            && settings.small_plan_bytes > 0
            && !settings.low_memory
            && matches!(statement.mode, Mode::Run | Mode::Expect(_))
            && statement.refresh.is_none()
            && runtime.engine().options.timeout.is_none_or(|timeout| timeout >= TIMEOUT_MIN)
            && !runtime.remote().is_set()
            && catalog.catalog_directory().is_none();
        let gate = Gate { catalog, token_count: Cell::new(0) };
        if !may_start || !gate.admits(&statement.parsed, statement.token_count) {
            return None;
        }
        if matches!(statement.parsed, SqlStatement::Prepared(_)) {
            let prepared = catalog.find_executed(&statement.parsed)?;
            if !gate.admits(&prepared.statement, prepared.token_count) {
                return None;
            }
        }
        Some(gate.token_count.get())
    }
}

struct Gate<'a> {
    catalog: &'a SessionCatalog,
    /// The tokens of the statement, and of the definitions that it has named so far.
    token_count: Cell<usize>,
}

impl Gate<'_> {
    fn admits(&self, statement: &SqlStatement, token_count: usize) -> bool {
        let is_small_kind = match statement {
            SqlStatement::Query(_) | SqlStatement::Prepared(_) => true,
            SqlStatement::Change(change) => {
                self.is_small_table(&self.catalog.resolve_key(&change.table))
            }
            _ => false,
        };
        is_small_kind && self.names_only_small_things(statement, token_count)
    }

    fn names_only_small_things(&self, statement: &SqlStatement, token_count: usize) -> bool {
        let is_small_function = |name: &str| {
            is_linear(name)
                && !self.catalog.has_macro(name)
                && self.catalog.find_renamed(name).is_none()
        };
        self.token_count.update(|count| count.saturating_add(token_count));
        self.token_count.get() <= TOKENS_MAX
            && with_stack_for(token_count, || {
                refers_only_to(statement, &|name| self.is_small_relation(name), &is_small_function)
            })
    }

    fn is_small_relation(&self, name: &ObjectName) -> bool {
        let key = self.catalog.resolve_key(name);
        // The names in a view do not depend on the search path of its reader.
        match self.catalog.find_short_view(&key, TOKENS_MAX) {
            Some(view) if self.catalog.search_path().is_empty() => {
                self.names_only_small_things(&view.query.into(), view.token_count)
            }
            _ => self.is_small_table(&key) || self.catalog.has_decoded_table(&key),
        }
    }

    fn is_small_table(&self, key: &str) -> bool {
        if self.catalog.has_temporary_view(key) {
            return false;
        }
        let table = self.catalog.default_schema().hidden_table(key).or_else(|| {
            let (schema, name) = self.catalog.find_session_table(key)?;
            schema.session_tables.table(&name).now_or_never()?.ok()?
        });
        let row_count = table.and_then(|table| count_rows(table.as_ref()));
        row_count.is_some_and(|count| count <= TABLE_ROWS_MAX)
    }
}
