//! INSTALL, LOAD, CHECKPOINT and some PRAGMAs. Scripts for DuckDB have them, and swath needs none.

use swath_common::error::{Error, Result};

use super::Statement;

/// The procedure that CHECKPOINT is short for.
pub(crate) const CHECKPOINT: &str = "checkpoint";

/// DuckDB's extensions, and whether this build has what they provide.
const EXTENSIONS: [(&str, bool); 15] = [
    ("avro", true),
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
    ("postgres", cfg!(feature = "databases")),
    ("postgres_scanner", cfg!(feature = "databases")),
    ("sqlite", cfg!(feature = "databases")),
    ("sqlite_scanner", cfg!(feature = "databases")),
];

/// DuckDB's PRAGMAs and settings that cannot affect a result, without `enable_` or `disable_`.
const SETTINGS: &str = "checkpoint_on_shutdown checkpoint_threshold external_file_cache \
    force_checkpoint http_metadata_cache object_cache optimizer parquet_metadata_cache \
    print_progress_bar profile profiling profiling_mode progress_bar progress_bar_print \
    progress_bar_time verification verify_parallelism wal_autocheckpoint";

/// A PRAGMA, SET or RESET of one of [`SETTINGS`].
pub(crate) fn setting(name: &str) -> Option<Statement> {
    let name = name.to_lowercase();
    let subject = name.trim_start_matches("enable_").trim_start_matches("disable_");
    let is_known = SETTINGS.split(' ').any(|known| known == subject);
    is_known.then(|| Statement::NoEffect(format!("DuckDB's `{name}` has no effect in swath")))
}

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
