//! `swath DIRECTORY`: how the tables that it finds are read, named and written.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use crate::support::isolated_swath;

fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, text).expect("written");
    }
    dir
}

/// The rows as CSV without a header and on one line, and stderr.
fn run(dir: &Path, args: &[&str]) -> (String, String) {
    let mut command = isolated_swath();
    command.current_dir(dir).stdin(Stdio::null()).args(["-csv", "--no-header"]).args(args);
    let output = command.output().expect("runs");
    let [out, error] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success(), "{args:?}: {error}");
    (Vec::from_iter(out.lines()).join(" "), error.into_owned())
}

const CLUB: [(&str, &str); 4] = [
    ("club/matches_2023.csv", "winner,minutes\n7,90\n"),
    ("club/matches_2024.csv", "winner,minutes\n7,60\n8,75\n"),
    ("club/players.csv", "id,born\n7,1990\n8,1995\n"),
    ("club/README.md", "Results of the club\n"),
];

#[test]
fn a_series_is_a_table_with_a_key_that_prunes() {
    let dir = directory(&CLUB);
    let rows = |sql: &str| run(dir.path(), &["club", "-c", sql]).0;
    assert_eq!(rows(".tables"), "matches players");
    assert_eq!(rows("FROM matches ORDER BY minutes"), "7,60,2024 8,75,2024 7,90,2023");
    assert!(rows("EXPLAIN FROM matches WHERE year = 2023").contains("1 of 2 files"));
    let origin = "SELECT m.filename, m.file_row_number FROM matches m JOIN players ON winner = id";
    assert_eq!(rows(&format!("{origin} WHERE born = 1995")), "club/matches_2024.csv,1");
    assert_eq!(rows("SELECT count(*) FROM matches_2024; SELECT count(*) FROM club"), "2 5");
    assert_eq!(rows(".cd club\nSELECT count(*) FROM matches"), "3");
    let added = "COPY (SELECT 8 AS winner, 5 AS minutes) TO 'club/matches_2025.csv'";
    assert!(rows(&format!("{added}; SELECT max(year) FROM matches")).ends_with("2025"));
}

#[test]
fn the_call_that_is_shown_makes_the_same_table() {
    let dir = directory(&CLUB);
    let shown = run(dir.path(), &["club", ".mode list", "SHOW CREATE VIEW matches"]).0;
    let query = "FROM matches ORDER BY ALL";
    assert_eq!(run(dir.path(), &[&shown, query]), run(dir.path(), &["club", query]));
}

#[test]
fn a_file_that_does_not_fit_is_named_by_each_statement() {
    let dir = directory(&[
        ("days/2024-01-01.csv", "Country/Region,cases\nPeru,1\n"),
        ("days/2024-01-02.csv", "error,message\n404,gone\n"),
        ("days/2024-01-03.csv", "Country_Region,cases\nPeru,2\n"),
    ]);
    let sql = "SELECT country_region, sum(cases), max(day) FROM days GROUP BY ALL";
    let (rows, notes) = run(dir.path(), &["days", sql]);
    assert_eq!(rows, "Peru,3,2024-01-03");
    assert!(notes.contains("skipped days/2024-01-02.csv"), "{notes}");
}

#[test]
fn a_series_with_the_name_of_its_directory_can_be_written() {
    let dir = directory(&[("t/t_2023.csv", "n\n1\n"), ("t/t_2024.csv", "n\n2\n")]);
    let rows = |sql: &str| run(dir.path(), &["t", sql]).0;
    assert_eq!(rows("BEGIN; INSERT INTO t VALUES (4); SELECT sum(n) FROM t; ROLLBACK"), "7");
    assert_eq!(rows("SELECT sum(n), max(year) FROM t"), "3,2024");
    assert_eq!(rows("INSERT INTO t VALUES (4); SELECT sum(n) FROM t"), "7");
    assert_eq!(rows("SELECT sum(n) FROM t"), "7");
}

#[test]
fn an_export_opens_with_the_names_and_types_of_its_tables() {
    let dir = directory(&[]);
    let create = "CREATE TABLE \"Order Items\" AS SELECT size::ENUM('small', 'large') AS size, \
        INTERVAL '-1 day' AS delay, '007' AS code FROM (VALUES ('large'), ('small')) t (size)";
    for format in ["csv", "parquet"] {
        run(dir.path(), &[&format!("{create}; EXPORT DATABASE 'e{format}' (FORMAT {format})")]);
        for table in ["order_items", "\"Order Items\""] {
            let sql = format!("SELECT size, typeof(delay), code FROM {table} ORDER BY size");
            let (rows, _) = run(dir.path(), &[&format!("e{format}"), &sql]);
            assert_eq!(rows, "small,INTERVAL,007 large,INTERVAL,007", "{format}");
        }
    }
}
