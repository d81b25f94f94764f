//! INSTALL, LOAD and CHECKPOINT. Scripts for DuckDB have them, and swath needs none of them.

use swath_common::error::{Error, Result};

use super::Statement;

/// The procedure that CHECKPOINT is short for.
pub(crate) const CHECKPOINT: &str = "checkpoint";

/// DuckDB's extensions, and whether this build has what they provide.
const EXTENSIONS: [(&str, bool); 10] = [
    ("aws", cfg!(feature = "cloud")),
    ("azure", cfg!(feature = "cloud")),
    ("core_functions", true),
    ("delta", cfg!(feature = "delta")),
    ("excel", cfg!(feature = "excel")),
    ("httpfs", cfg!(feature = "cloud")),
    ("iceberg", cfg!(feature = "iceberg")),
    ("icu", true),
    ("json", true),
    ("parquet", true),
];

pub(crate) fn checkpoint() -> Statement {
    Statement::NoEffect("CHECKPOINT has no effect: changes are stored when they commit".into())
}

/// INSTALL or LOAD.
///
/// # Errors
/// When the extension is not built in.
pub(crate) fn load_extension(name: &str) -> Result<Statement> {
    let built_in = EXTENSIONS.into_iter().filter_map(|(name, is_in)| is_in.then_some(name));
    match built_in.clone().find(|known| name.eq_ignore_ascii_case(known)) {
        Some(name) => Ok(Statement::NoEffect(format!(
            "`{name}` is built in, so INSTALL and LOAD have no effect"
        ))),
        None => Err(Error::unsupported(format!("the extension `{name}`"))
            .hint(format!("these are built in: {}", Vec::from_iter(built_in).join(", ")))),
    }
}
