//! The files of plain directories, whose names say how they were written, keep their meaning.

use super::{FIXTURES, check_scripts, fixtures, outcome, run};

fn check(steps: &[(&str, &str)]) {
    check_scripts(FIXTURES, &[""], steps);
}

#[test]
fn patched_files_are_read_and_changed_again() {
    check(&[
        ("FROM 'cities' ORDER BY id", "1,-3|2,-5|3,24|5,12|6,13"),
        ("UPDATE 'cities' SET degrees = degrees + 1 WHERE id IN (1, 3, 5)", "3"),
        ("DELETE FROM 'cities' WHERE id = 2", "1"),
        ("FROM 'cities' ORDER BY id", "1,-2|3,25|5,13|6,13"),
    ]);
}

/// The file that lost a row counts as loaded, and the one with another value as changed.
#[test]
fn patched_files_are_not_loaded_as_new_ones() {
    check(&[
        ("COPY INTO 'weather' FROM 'cities/lima*'", "0"),
        ("COPY INTO 'weather' FROM 'cities'", "data_exception"),
        ("COPY (SELECT 7 AS id, 9 AS degrees) TO 'cities/bern.parquet'", "1"),
        ("COPY INTO 'weather' FROM 'cities' (ON_CHANGED 'skip')", "1"),
        ("FROM 'weather' ORDER BY id", "1,-3|2,-4|3,24|4,25|5,12|6,13|7,9"),
    ]);
}

#[test]
fn an_append_keeps_the_earlier_files() {
    check(&[
        ("COPY (SELECT 3 AS id) TO 'appended' (APPEND)", "1"),
        ("FROM 'appended' ORDER BY id", "1|2|3"),
        ("COPY (SELECT 5 AS id, 'b' AS k) TO 'partitioned' (PARTITION_BY (k), APPEND)", "1"),
        ("FROM 'partitioned' ORDER BY id", "1,a|2,b|3,b|4,c|5,b"),
    ]);
}

#[test]
fn generated_files_are_compacted() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for (table, expected) in [("'appended'", "3,1"), ("'partitioned'", "10,3")] {
        assert!(run(dir, &[&format!("OPTIMIZE {table}")]).status.success(), "{table}");
        let sql = format!("SELECT sum(id), count(DISTINCT filename) FROM {table}");
        assert_eq!(outcome(dir, &sql), expected, "{table}");
    }
}
