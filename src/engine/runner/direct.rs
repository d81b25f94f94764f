//! Decides which statements start on the [direct path](crate::runtime::direct), by their syntax and
//! the sizes of their tables. Their plans decide whether they also end there.

use std::time::Duration;

use datafusion::catalog::SchemaProvider;
use futures::FutureExt;
use swath_functions::registry::is_linear;
use swath_optimizer::memory_tables::count_rows;
use swath_sql::ast::ObjectName;
use swath_sql::ast::inspect::refers_only_to;
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement as SqlStatement;

use super::Runner;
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
        let (catalog, runtime) = (&self.session.catalog, &self.session.runtime);
        let settings = runtime.settings();
        let may_start = self.depth == 0
            && settings.small_plan_bytes > 0
            && !settings.low_memory
            && matches!(statement.mode, Mode::Run | Mode::Expect(_))
            && statement.refresh.is_none()
            && runtime.engine().options.timeout.is_none_or(|timeout| timeout >= TIMEOUT_MIN)
            && !runtime.remote().is_set()
            && catalog.catalog_directory().is_none();
        if !may_start || !self.names_only_small_things(&statement.parsed, statement.token_count) {
            return None;
        }
        if !matches!(statement.parsed, SqlStatement::Prepared(_)) {
            return Some(statement.token_count);
        }
        let prepared = catalog.find_executed(&statement.parsed)?;
        let token_count = statement.token_count + prepared.token_count;
        self.names_only_small_things(&prepared.statement, token_count).then_some(token_count)
    }

    fn names_only_small_things(&self, statement: &SqlStatement, token_count: usize) -> bool {
        let is_small_kind = || match statement {
            SqlStatement::Query(_) | SqlStatement::Prepared(_) => true,
            SqlStatement::Change(change) => self.is_small_table(&change.table),
            _ => false,
        };
        let is_small_function = |name: &str| {
            is_linear(name)
                && !self.session.catalog.has_macro(name)
                && self.session.catalog.find_renamed(name).is_none()
        };
        token_count <= TOKENS_MAX
            && is_small_kind()
            && with_stack_for(token_count, || {
                refers_only_to(statement, &|name| self.is_small_table(name), &is_small_function)
            })
    }

    fn is_small_table(&self, name: &ObjectName) -> bool {
        let catalog = &self.session.catalog;
        let key = catalog.resolve_key(name);
        let found = catalog.find_session_table(&key).filter(|_| !catalog.has_temporary_view(&key));
        let Some((schema, name)) = found else { return false };
        let table = schema.session_tables.table(&name).now_or_never();
        table
            .and_then(|table| count_rows(table.ok()??.as_ref()))
            .is_some_and(|count| count <= TABLE_ROWS_MAX)
    }
}
