//! What release 761c8a5f added. `testdata/release/761c8a5f/README.md` describes the fixtures.

use std::path::Path;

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

/// The rows that a script prints as CSV, separated by `|`, or the code of its error.
fn outcome(dir: &Path, sql: &str) -> String {
    let args = ["--catalog", "catalog", "--notes", "json", "--format", "csv", "--no-header", sql];
    let output = super::run(dir, &args);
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

/// Checks the [`outcome`] of each script, in order, on one copy of the fixtures.
fn check(steps: &[(&str, &str)]) {
    check_tables(&[""], steps);
}

/// Like [`check`], once for each table, whose name replaces `$table`.
fn check_tables(tables: &[&str], steps: &[(&str, &str)]) {
    for table in tables {
        let fixtures = fixtures();
        for (sql, expected) in steps {
            let sql = sql.replace("$table", table);
            assert_eq!(outcome(fixtures.path(), &sql), *expected, "{sql}");
        }
    }
}
