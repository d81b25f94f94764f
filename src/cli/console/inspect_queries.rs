//! SQL templates for the subcommands and dot-commands that inspect files. `{}` is replaced by the
//! quoted location.

/// Columns and types.
pub(crate) const SCHEMA: &str = "DESCRIBE SELECT * FROM {}";
/// An overview of each file.
pub(crate) const FILES: &str = "SELECT file, bytes, rows, format, modified, problem FROM files({})";
/// The detected format and dialect.
pub(crate) const SNIFF: &str = "SELECT * FROM sniff({})";
/// All problems in the files.
pub(crate) const CHECK: &str = "SELECT * FROM check({})";
