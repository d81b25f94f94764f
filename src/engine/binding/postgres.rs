//! What a server needs to take values and rows from a PostgreSQL client.

use std::fs::File;
use std::sync::Arc;

use swath_common::error::Result;
pub use swath_common::values::postgres::{
    DIMENSIONS_MAX, array_dimensions, parse_bytea, split_array,
};
pub use swath_functions::cast::from_string::cast_input;
use swath_sql::parser::with_stack;
use swath_sql::types::postgres_literals::ByteaStrings;
use swath_sql::types::{postgres_expressions, postgres_type_names};

use crate::planner::statement::Statement;
use crate::session::Session;

/// Gives the type names in a statement the meaning that they have in PostgreSQL. Returns notices
/// about those that cannot have it.
pub fn adapt_type_names(statement: &mut Statement) -> Vec<&'static str> {
    let Statement { parsed, source, .. } = statement;
    with_stack(|| {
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
    with_stack(|| postgres_expressions::adapt(&mut statement.parsed))
}

impl Session {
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
