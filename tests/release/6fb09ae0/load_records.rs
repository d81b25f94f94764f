//! Load records of version 4 know their files, and which partitions have lost files.

use std::fs;
use std::path::Path;

use super::{FIXTURES, check_scripts, fixtures, outcome, run};

const TABLES: &[&str] = &["sales", "'lake'", "'delta'"];

fn load(table: &str) -> String {
    format!("COPY INTO {table} FROM (SELECT *, filename AS source FROM 'raw')")
}

/// Loads the new files, unless there is a doubt about them. Returns whether that succeeded.
fn load_strictly(dir: &Path, table: &str) -> bool {
    run(dir, &["--catalog", "catalog", "--fatal-notes", &load(table)]).status.success()
}

fn ids(dir: &Path, table: &str) -> String {
    outcome(dir, &format!("SELECT id FROM {table} ORDER BY id"))
}

/// Adds a file with one row to a partition.
fn deliver(dir: &Path, shop: &str, id: u32) {
    let partition = dir.join(format!("raw/shop={shop}"));
    fs::create_dir_all(&partition).expect("a directory");
    fs::write(partition.join("new.csv"), format!("id,amount\n{id},0\n")).expect("written");
}

#[test]
fn each_table_has_its_rows() {
    let rows = "1,10,north,raw/shop=north/a.csv|2,20,north,raw/shop=north/a.csv|\
                3,30,south,raw/shop=south/b.csv|4,40,south,raw/shop=south/c.csv.gz";
    let steps = [("SELECT id, amount, shop, source FROM $table ORDER BY id", rows)];
    check_scripts(FIXTURES, TABLES, &steps);
}

#[test]
fn a_recorded_file_is_not_loaded_again() {
    let sql = load("$table");
    let steps = [(sql.as_str(), "0"), ("SELECT id FROM $table ORDER BY id", "1|2|3|4")];
    check_scripts(FIXTURES, TABLES, &steps);
}

#[test]
fn a_recorded_file_that_returns_is_not_loaded_again() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        fs::write(dir.join("raw/shop=south/b.csv"), "id,amount\n3,30\n").expect("written");
        assert_eq!(outcome(dir, &load(table)), "0", "{table}");
    }
}

/// That `shop=south` has lost a file raises no doubt, because the record says that it was accepted.
#[test]
fn new_files_are_loaded_once() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        for (shop, id) in [("north", 5), ("south", 6), ("west", 7)] {
            deliver(dir, shop, id);
        }
        assert!(load_strictly(dir, table), "{table}");
        assert_eq!(outcome(dir, &load(table)), "0", "{table}");
        assert_eq!(ids(dir, table), "1|2|3|4|5|6|7", "{table}");
    }
}

#[test]
fn a_partition_that_loses_another_file_is_noticed() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        fs::remove_file(dir.join("raw/shop=south/c.csv.gz")).expect("removed");
        deliver(dir, "south", 4);
        assert!(!load_strictly(dir, table), "{table}");
        assert_eq!(ids(dir, table), "1|2|3|4", "{table}");
    }
}

#[test]
fn the_next_load_learns_the_columns_and_names_of_the_loaded_files() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        let files = format!("SELECT file, state FROM loads({table}) ORDER BY ALL");
        assert_eq!(outcome(dir, &files), ",loaded|,loaded|,loaded", "{table}");
        fs::write(dir.join("raw/shop=north/new.csv"), "id\n5\n").expect("written");
        let query = "SELECT id, amount + 1 AS amount, shop, filename AS source FROM 'raw'";
        assert_eq!(outcome(dir, &format!("COPY INTO {table} FROM ({query})")), "1", "{table}");
        let expected = "raw/shop=north/a.csv,loaded|raw/shop=north/new.csv,loaded|\
                        raw/shop=south/c.csv.gz,loaded|,loaded";
        assert_eq!(outcome(dir, &files), expected, "{table}");
    }
}

#[test]
fn a_delta_checkpoint_has_the_record() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for version in 0..2 {
        let commit = dir.join(format!("delta/_delta_log/{version:020}.json"));
        fs::remove_file(commit).expect("a commit");
    }
    assert_eq!(outcome(dir, &load("'delta'")), "0");
}
