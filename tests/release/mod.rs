//! The two promises of "Compatibility" in `docs/contributing.md`.
//!
//! 1. A program that follows the user docs keeps working. Change or remove its test only where users
//!    gain, and put the upgrade step in the changelog. No test here keeps a wrong result, lost data
//!    or a leak under default settings.
//! 2. What a release stored opens whole in every later one, unchanged or through a tested migration.
//!    The fixtures never change, and neither does the data that these tests find in them.
//!
//! The files here cover release 8141e1e. Each later release has a directory for what it added.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::support::{isolated_swath, scratch_copy};

mod acdc59b9;
mod api;
mod cli;
mod e084418;
#[path = "6fb09ae0/mod.rs"]
mod r6fb09ae0;
#[path = "761c8a5f/mod.rs"]
mod r761c8a5f;
#[path = "9045b2f4/mod.rs"]
mod r9045b2f4;
mod stored;

/// What commit 8141e1e wrote.
const FIXTURES: &str = "testdata/release/8141e1e";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    scratch_copy(FIXTURES)
}

fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = isolated_swath();
    command.args(args).current_dir(dir).stdin(Stdio::null());
    command.env("XDG_CACHE_HOME", dir.join("cache"));
    command
}

fn run(dir: &Path, args: &[&str]) -> Output {
    command(dir, args).output().expect("swath runs")
}

/// The standard output of a command that must succeed.
fn stdout(dir: &Path, args: &[&str]) -> String {
    let output = run(dir, args);
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim_end().to_string()
}

/// The rows that a script prints as CSV, separated by `|`, or the code of its error.
fn outcome(dir: &Path, sql: &str) -> String {
    let args = ["--catalog", "catalog", "--notes", "json", "--format", "csv", "--no-header", sql];
    let output = run(dir, &args);
    if output.status.success() {
        return String::from_utf8_lossy(&output.stdout).trim_end().replace('\n', "|");
    }
    let reports = json_lines(&output.stderr);
    let code = reports.iter().find_map(|report| report["error_code"].as_str());
    code.expect("an error code").to_string()
}

fn json_lines(bytes: &[u8]) -> Vec<serde_json::Value> {
    let text = String::from_utf8_lossy(bytes);
    text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

/// Checks the [`outcome`] of each script in order, once for each table, whose name replaces
/// `$table`. Each table gets its own copy of the fixtures.
fn check_scripts(fixtures: &str, tables: &[&str], steps: &[(&str, &str)]) {
    for table in tables {
        let fixtures = scratch_copy(fixtures);
        for (sql, expected) in steps {
            let sql = sql.replace("$table", table);
            assert_eq!(outcome(fixtures.path(), &sql), *expected, "{sql}");
        }
    }
}
