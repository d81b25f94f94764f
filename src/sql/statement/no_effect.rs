//! INSTALL, LOAD and CHECKPOINT. Scripts for DuckDB have them, and swath needs none of them.

use datafusion::sql::sqlparser::ast::Statement;

use crate::sql::ast::inspect::{arguments, is_called};

/// The procedure that CHECKPOINT is short for.
pub(crate) const CHECKPOINT: &str = "checkpoint";

/// DuckDB's extensions, and whether this build has what they provide.
const EXTENSIONS: [(&str, bool); 9] = [
    ("aws", cfg!(feature = "cloud")),
    ("azure", cfg!(feature = "cloud")),
    ("core_functions", true),
    ("delta", cfg!(feature = "delta")),
    ("excel", cfg!(feature = "excel")),
    ("httpfs", cfg!(feature = "cloud")),
    ("icu", true),
    ("json", true),
    ("parquet", true),
];

/// The names that INSTALL and LOAD accept.
pub(crate) fn built_in_extensions() -> impl Iterator<Item = &'static str> {
    EXTENSIONS.into_iter().filter_map(|(name, is_built_in)| is_built_in.then_some(name))
}

/// The note for a statement that succeeds without doing anything, or `None` for any other.
pub(crate) fn note_for(statement: &Statement) -> Option<String> {
    match statement {
        Statement::Install { extension_name } | Statement::Load { extension_name } => {
            let name =
                built_in_extensions().find(|it| extension_name.value.eq_ignore_ascii_case(it))?;
            Some(format!("`{name}` is built in, so INSTALL and LOAD have no effect"))
        }
        Statement::Call(call) if is_called(call, CHECKPOINT) && arguments(call).is_empty() => {
            Some("CHECKPOINT has no effect: changes are stored when they commit".to_string())
        }
        _ => None,
    }
}
