//! What release 9045b2f4 added.

use std::path::Path;

mod api;
mod catalog;
mod cli;
mod load_records;

/// What commit 9045b2f4 wrote.
const FIXTURES: &str = "testdata/release/9045b2f4";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    super::scratch_copy(FIXTURES)
}

/// The rows of the last statement as CSV, separated by `|`.
fn query(dir: &Path, sql: &str) -> String {
    let args = ["--catalog", "catalog", "--format", "csv", "--no-header", sql];
    super::stdout(dir, &args).replace('\n', "|")
}

/// The error code of a statement that must fail.
fn error_code(dir: &Path, sql: &str) -> String {
    let output = super::run(dir, &["--catalog", "catalog", "--notes", "json", sql]);
    assert!(!output.status.success(), "{sql}");
    let report: serde_json::Value = serde_json::from_slice(&output.stderr).expect("JSON");
    report["error_code"].as_str().expect("an error code").to_string()
}
