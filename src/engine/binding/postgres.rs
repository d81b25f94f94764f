//! What a server needs to take values and rows from a PostgreSQL client.

use std::fs::File;
use std::sync::Arc;

use swath_common::error::Result;
pub use swath_common::values::postgres::{
    DIMENSIONS_MAX, array_dimensions, parse_bytea, split_array,
};
pub use swath_functions::cast::from_string::cast_input;
use swath_functions::registry;
use swath_sql::ast::Query;
use swath_sql::parser::{with_stack, with_stack_for};
use swath_sql::postgres_names;
use swath_sql::types::postgres_literals::ByteaStrings;
use swath_sql::types::{postgres_expressions, postgres_type_names};

use crate::planner::statement::Statement;
use crate::session::Session;

/// Gives the type names in a statement the meaning that they have in PostgreSQL. Returns notices
/// about those that cannot have it.
pub fn adapt_type_names(statement: &mut Statement) -> Vec<&'static str> {
    let Statement { parsed, source, token_count, .. } = statement;
    with_stack_for(*token_count, || {
        let notices = postgres_type_names::adapt(parsed);
        let adapted = source.take().and_then(|it| postgres_type_names::adapt_source(&it, parsed));
        *source = adapted.map(Arc::from);
        notices
    })
}

/// Gives the operators and functions in a statement the meaning that they have in PostgreSQL.
///
/// # Errors
/// When one of them cannot have it.
pub fn adapt_expressions(statement: &mut Statement) -> Result<()> {
    statement.rewrite(postgres_expressions::adapt)
}

/// Gives the computed columns of a statement the names that they have in PostgreSQL, such as `count`
/// for `count(*)`. The definition of a view or a macro does not change.
///
/// Returns the names of the result's columns, up to the first wildcard. In the result itself, a
/// repeated name has a number, as in `count_1`.
pub fn name_columns(statement: &mut Statement) -> Vec<String> {
    statement.rewrite(postgres_names::name_statement_columns)
}

/// [`name_columns`] for a query that the server has parsed itself.
pub fn name_query_columns(query: &mut Query) {
    with_stack(|| postgres_names::name_query_columns(query));
}

/// Whether this lower-case name is that of a built-in function that PostgreSQL would accept in FROM,
/// and swath only in an expression.
pub fn is_scalar_function(name: &str) -> bool {
    registry::is_scalar(name) && name != "unnest"
}

impl Session {
    /// Whether a macro or a registered table function has this lower-case name.
    pub fn defines_function(&self, name: &str) -> bool {
        // The next statement reports a catalog that cannot be read.
        let _ = self.catalog.refresh_catalog();
        let state = self.runtime.context().state_ref();
        self.catalog.has_macro(name) || state.read().table_functions().contains_key(name)
    }

    /// Reads a string that is assigned to a BLOB, or a literal that is compared with one, as
    /// PostgreSQL reads a `bytea`: `'\x4142'` is two bytes. Explicit casts do not change.
    pub fn read_strings_as_bytea(&self) {
        let state = self.runtime.context().state_ref();
        state.write().config_mut().set_extension(Arc::new(ByteaStrings));
    }

    /// Creates a file without a name in the spill directory.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn temporary_file(&self) -> std::io::Result<File> {
        tempfile::tempfile_in(self.runtime.engine().spill_directory.path())
    }
}
