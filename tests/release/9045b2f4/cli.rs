//! The flags, settings, options, statements and JSON keys that the release added. It added no
//! subcommand.

use super::{error_code, fixtures, query};
use crate::release::{run, stdout};

const STATEMENTS: &[&str] = &[
    "SET threads = 1; SET memory_limit = '1GB'; SET preserve_insertion_order = false",
    "SET TIME ZONE 'Asia/Tokyo'; SET TIME ZONE LOCAL; RESET TimeZone; SET threads = DEFAULT",
    "SET search_path = 'lab,public'; FROM readings; USE public; RESET search_path",
    "SET swath.trace = on; SELECT current_setting('swath.planning_limit')",
    "COPY (SELECT 1 AS a) TO 'a.csv'; FROM read_csv('a.csv', delim => '')",
    "COPY (SELECT 1 AS a) TO 'a.json'; FROM read_json('a.json', format => 'auto')",
    "COPY (SELECT 1 AS a) TO 'a.xlsx'; FROM read_xlsx('a.xlsx', fill_merged => true)",
    "COPY (SELECT 1) TO STDOUT (FORMAT csv)",
    "CREATE TABLE 'new/' (a BIGINT); COPY (SELECT 1 AS a) TO 'new' (APPEND)",
    "COPY INTO 'new' FROM 'a.csv' (ON_CHANGED 'skip', ON_ERROR 'reject', REJECTS 'bad', ON_UNRECORDED 'load')",
    "COPY INTO 'new' FROM 'a.csv' (ON_CHANGED 'reload', ALLOW_NEW_COLUMNS, FORCE)",
    "UPDATE 'new' AS n SET n.a = 2; DELETE FROM 'new' WHERE a = 1; TRUNCATE 'new'",
    "DESCRIBE HISTORY 'delta'; FROM 'delta' AT (VERSION => 0); OPTIMIZE 'delta'",
    "ALTER TABLE 'delta' ADD COLUMN note VARCHAR; RESTORE TABLE 'delta' TO VERSION AS OF 3",
    "VACUUM 'delta' RETAIN 0 HOURS DRY RUN",
    "ANALYZE stock; ALTER VIEW loaded RENAME TO rows_loaded; DROP TABLE parcels CASCADE",
    "FROM duckdb_databases(); FROM duckdb_schemas(); FROM duckdb_tables(); FROM duckdb_views();
     FROM duckdb_columns(); FROM duckdb_constraints(); FROM duckdb_indexes();
     FROM duckdb_sequences(); FROM duckdb_settings(); FROM duckdb_functions()",
];

#[test]
fn flags_are_accepted() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for flags in [&["--format", "list"][..], &["-list"], &["--list"]] {
        assert_eq!(stdout(dir, &[flags, &["SELECT 1 AS a, 'x' AS b"]].concat()), "a|b\n1|x");
    }
    // The server waits. An unknown flag before --help is still an error.
    stdout(dir, &["serve", "--admin", "alice", "--admin", "bob", "--help"]);
}

#[test]
fn parameters_have_types_and_name_locations() {
    let fixtures = fixtures();
    let with = |params: &str, sql: &str| {
        let params = params.split(' ').flat_map(|param| ["-P", param]);
        stdout(fixtures.path(), &params.chain(["-csv", "-noheader", sql]).collect::<Vec<_>>())
    };
    assert_eq!(with("a:VARCHAR=1e3 b:DATE=2024-01-31", "SELECT $a, $b + 1"), "1e3,2024-02-01");
    assert_eq!(with("code=007", "SELECT id FROM 'lake' WHERE code = $code"), "1");
    for _ in 0..2 {
        with("from=lake to=copy/ day=monday", "COPY (FROM $from) TO $to (APPEND, BATCH $day)");
    }
    assert_eq!(with("from=copy", "SELECT count(*) FROM $from"), "3");
}

#[test]
fn a_fatal_note_fails_a_statement_before_it_commits() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    std::fs::write(dir.join("a.csv"), "a\n1\nx\n").expect("written");
    let sql = "COPY (FROM read_csv('a.csv', types => {'a': 'BIGINT'}, on_error => 'null'))
        TO 'a.parquet'";
    assert_eq!(run(dir, &["--fatal-notes", sql]).status.code(), Some(3));
    assert!(!dir.join("a.parquet").exists());
    stdout(dir, &[sql]);
}

#[test]
fn settings_options_and_statements_are_accepted() {
    let fixtures = fixtures();
    for sql in STATEMENTS {
        query(fixtures.path(), sql);
    }
}

#[test]
fn json_errors_have_a_code() {
    assert_eq!(error_code(fixtures().path(), "SELECT missing FROM stock"), "undefined_column");
}
