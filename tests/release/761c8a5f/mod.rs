//! What release 761c8a5f added. `testdata/release/761c8a5f/README.md` describes the fixtures.

use super::{json_lines, outcome};

mod api;
mod cli;
mod load_records;
mod server;
mod sql;
mod stored;
mod transactions;

/// What commit 761c8a5f wrote.
const FIXTURES: &str = "testdata/release/761c8a5f";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    super::scratch_copy(FIXTURES)
}

/// Checks the [`outcome`] of each script, in order, on one copy of the fixtures.
fn check(steps: &[(&str, &str)]) {
    check_tables(&[""], steps);
}

/// Like [`check`], once for each table, whose name replaces `$table`.
fn check_tables(tables: &[&str], steps: &[(&str, &str)]) {
    super::check_scripts(FIXTURES, tables, steps);
}
