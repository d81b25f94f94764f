//! What release acdc59b9 added. `testdata/release/acdc59b9/README.md` describes the fixtures.

use super::{check_scripts, json_lines, outcome};

mod api;
mod cli;
mod killed_commits;
mod load_records;
mod sql;

/// What commit acdc59b9 wrote.
const FIXTURES: &str = "testdata/release/acdc59b9";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    super::scratch_copy(FIXTURES)
}

/// Checks the [`outcome`] of each script, in order, on one copy of the fixtures.
fn check(steps: &[(&str, &str)]) {
    check_scripts(FIXTURES, &[""], steps);
}
