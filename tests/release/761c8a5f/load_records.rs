//! Load records of version 2 identify their files in another directory and with other times.
//!
//! Loads have `ON_DUPLICATE 'load'` where a file must count as loaded, and not as a duplicate.

use std::fs;

use super::{check, check_tables, fixtures, outcome};

const TABLES: &[&str] = &["sales", "'lake'", "'delta'", "'copy'"];

#[test]
fn a_recorded_file_is_not_loaded_again() {
    let steps = [
        ("COPY INTO $table FROM 'raw' (ON_DUPLICATE 'load')", "0"),
        (
            "SELECT id, day, amount, fee, shop FROM $table ORDER BY id",
            "1,2024-02-13,1234.5,5,north|2,2024-02-14,2.25,6,south",
        ),
    ];
    check_tables(TABLES, &steps);
}

#[test]
fn a_record_has_the_paths_and_the_notation_of_its_files() {
    for table in TABLES {
        let fixtures = fixtures();
        let dir = fixtures.path();
        let load = |name: &str, row: &str| {
            let text = format!("id;day;amount;fee\n{row}\n");
            fs::write(dir.join("raw/shop=north").join(name), text).expect("written");
            outcome(dir, &format!("COPY INTO {table} FROM 'raw'"))
        };
        assert_eq!(
            load("c.csv", "3;15/02/2024;1,5;€7"),
            "invalid_text_representation",
            "{table} has dollars"
        );
        assert_eq!(load("c.csv", "3;02/03/2024;1.500;$7"), "1", "{table}");
        assert_eq!(load("a.csv", "4;15/02/2024;1,5;$8"), "data_exception", "{table} has a.csv");
        let sql = format!("SELECT day, amount FROM {table} WHERE id > 2");
        assert_eq!(outcome(dir, &sql), "2024-03-02,1500.0", "{table}");
    }
}

#[test]
fn a_duplicate_of_a_recorded_file_is_handled_as_requested() {
    for (action, row_count) in [("error", "ambiguous_input"), ("skip", "0"), ("load", "1")] {
        let fixtures = fixtures();
        let source = fixtures.path().join("raw/shop=north");
        fs::copy(source.join("a.csv"), source.join("c.csv")).expect("copied");
        let sql = format!("COPY INTO 'lake' FROM 'raw' (ON_DUPLICATE '{action}')");
        assert_eq!(outcome(fixtures.path(), &sql), row_count, "{sql}");
    }
}

#[test]
fn a_delta_checkpoint_has_the_record_and_the_key() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for version in 0..2 {
        fs::remove_file(dir.join(format!("delta/_delta_log/{version:020}.json")))
            .expect("a commit");
    }
    assert_eq!(outcome(dir, "COPY INTO 'delta' FROM 'raw' (ON_DUPLICATE 'load')"), "0");
    assert_eq!(outcome(dir, "INSERT INTO 'delta' (id) VALUES (1)"), "unique_violation");
}

#[test]
fn files_that_replaced_recorded_ones_are_not_loaded() {
    check(&[
        ("SELECT id FROM 'events' ORDER BY id", "2|3|4"),
        ("INSERT INTO 'events' VALUES (5, 'b')", "1"),
        ("COPY INTO 'log' FROM 'events' (ON_DUPLICATE 'load')", "1"),
        ("SELECT id FROM 'log' ORDER BY id", "1|2|3|4|5"),
    ]);
}

#[test]
fn a_recorded_sheet_is_not_loaded_again() {
    check(&[
        ("COPY INTO 'sheets' FROM 'book.xlsx' (ON_DUPLICATE 'load')", "0"),
        ("SELECT count(*) FROM 'sheets'", "4"),
    ]);
}

#[test]
fn a_partial_copy_accepts_loads() {
    check(&[
        ("COPY INTO 'partial' FROM (FROM 'raw' WHERE shop = 'south')", "1"),
        ("SELECT id FROM 'partial' ORDER BY id", "1|2"),
    ]);
}

#[test]
fn a_copy_keeps_the_record_as_requested() {
    check(&[
        ("COPY (FROM 'lake' WHERE id = 1) TO 'kept/' (KEEP_LOAD_RECORD)", "1"),
        ("COPY INTO 'kept' FROM 'raw'", "0"),
        ("COPY (FROM 'lake') TO 'cleared/' (KEEP_LOAD_RECORD false)", "2"),
        ("DELETE FROM 'cleared'", "2"),
        ("COPY INTO 'cleared' FROM 'raw'", "2"),
    ]);
}
