//! Load records of version 3 know their files, and the names under which the rows were stored.

use std::fs;
use std::path::Path;

use super::{FIXTURES, check_scripts, fixtures, outcome};

const TABLES: &[&str] = &["sales", "'lake'", "'delta'"];

fn load(table: &str, options: &str) -> String {
    format!("COPY INTO {table} FROM (SELECT *, filename AS source FROM 'raw') ({options})")
}

fn rows(dir: &Path, table: &str) -> String {
    outcome(dir, &format!("SELECT id, amount FROM {table} ORDER BY ALL"))
}

fn change_a_file(dir: &Path) {
    fs::write(dir.join("raw/shop=north/a.csv"), "id,amount\n1,12\n4,40\n").expect("written");
}

#[test]
fn a_recorded_file_is_not_loaded_again() {
    let sql = load("$table", "ON_DUPLICATE 'load'");
    let steps = [(sql.as_str(), "0"), ("SELECT id, amount FROM $table ORDER BY id", "1,11|3,30")];
    check_scripts(FIXTURES, TABLES, &steps);
}

#[test]
fn a_changed_file_is_handled_as_requested() {
    let cases = [
        ("error", "data_exception", "1,11|3,30"),
        ("skip", "0", "1,11|3,30"),
        ("reload", "2", "1,11|1,12|3,30|4,40"),
        ("replace", "2", "1,12|3,30|4,40"),
    ];
    for table in TABLES {
        for (action, result, expected) in cases {
            let fixtures = fixtures();
            change_a_file(fixtures.path());
            let sql = load(table, &format!("ON_CHANGED '{action}'"));
            assert_eq!(outcome(fixtures.path(), &sql), result, "{sql}");
            assert_eq!(rows(fixtures.path(), table), expected, "{sql}");
        }
    }
}

#[test]
fn a_file_that_returns_to_an_earlier_content_has_changed() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        fs::write(dir.join("raw/shop=north/a.csv"), "id,amount\n1,10\n2,20\n").expect("written");
        assert_eq!(outcome(dir, &load(table, "ON_CHANGED 'replace'")), "2", "{table}");
        assert_eq!(rows(dir, table), "1,10|2,20|3,30", "{table}");
    }
}

#[test]
fn a_decompressed_file_counts_as_loaded() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        fs::remove_file(dir.join("raw/shop=south/b.csv.gz")).expect("removed");
        fs::write(dir.join("raw/shop=south/b.csv"), "id,amount\n3,30\n").expect("written");
        assert_eq!(outcome(dir, &load(table, "ON_DUPLICATE 'load'")), "0", "{table}");
    }
}

#[test]
fn rows_without_the_name_of_their_file_are_not_replaced() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    change_a_file(dir);
    let sql = load("'unnamed'", "ON_CHANGED 'replace', ALLOW_NEW_COLUMNS");
    assert_eq!(outcome(dir, &sql), "undefined_column");
    assert_eq!(rows(dir, "'unnamed'"), "1,11|3,30");
}

#[test]
fn a_delta_checkpoint_has_the_record() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for version in 0..2 {
        let commit = dir.join(format!("delta/_delta_log/{version:020}.json"));
        fs::remove_file(commit).expect("a commit");
    }
    assert_eq!(outcome(dir, &load("'delta'", "ON_DUPLICATE 'load'")), "0");
}
