//! SQL templates for the subcommands and dot-commands that inspect files. `{}` is replaced by the
//! quoted location.

/// Columns and types.
pub(crate) const SCHEMA: &str = "DESCRIBE SELECT * FROM {}";
/// What is shown of files at first sight.
pub(crate) const FILES: &str = "SELECT file, bytes, rows, format, modified, problem FROM files({})";
/// How files are written.
pub(crate) const SNIFF: &str = "SELECT * FROM sniff({})";
/// All that is wrong with files.
pub(crate) const CHECK: &str = "SELECT * FROM check({})";
