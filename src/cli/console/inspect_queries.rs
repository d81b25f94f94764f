//! SQL templates for the subcommands and dot-commands that inspect files. `{}` is replaced by the
//! quoted location.

/// Columns and types.
pub(crate) const SCHEMA: &str = "DESCRIBE SELECT * FROM {}";
/// The detected format and dialect.
pub(crate) const SNIFF: &str = "SELECT * FROM sniff({})";
/// All problems in the files.
pub(crate) const CHECK: &str = "SELECT * FROM check({})";

/// An overview of each file. A narrow terminal gets fewer columns, which leaves room for the paths.
pub(crate) fn files(terminal_width: Option<usize>) -> &'static str {
    match terminal_width {
        Some(..120) => {
            "SELECT file, bytes, rows, concat_ws(': ', format, problem) AS format FROM files({})"
        }
        _ => "SELECT file, bytes, rows, format, modified, problem FROM files({})",
    }
}
