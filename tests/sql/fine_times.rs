//! A time of day with nanoseconds does not lose them to a TIME without a word.

use std::fs;

use swath::Engine;

use crate::slt::rows;

const FINE: &str = "10:00:00.000000500";

#[test]
fn a_string_is_compared_with_all_its_digits() {
    let engine = Engine::open().expect("opens");
    let sql = format!(
        "SELECT s FROM (VALUES ('{FINE}'), ('10:00:00.000000000')) t(s) WHERE TIME '10:00' = s"
    );
    let expected = engine.query("SELECT '10:00:00.000000000'").expect("runs");
    assert_eq!(rows(&engine.query(&sql).expect("runs")), rows(&expected));
}

#[test]
fn a_literal_keeps_all_its_digits() {
    let engine = Engine::open().expect("opens");
    for (value, expected) in [
        (format!("TIME '10:00' = '{FINE}'"), "false"),
        (format!("TIME '10:00' < '{FINE}'"), "true"),
        (format!("TIME '10:00' IN ('{FINE}', '11:00')"), "false"),
        ("TIME '10:00' = '10:00:00.000000000'".to_string(), "true"),
        (format!("coalesce(NULL::TIME, '{FINE}') = '{FINE}'::TIME_NS"), "true"),
        (format!("TRY_CAST('{FINE}' AS TIME) = '{FINE}'::TIME_NS"), "true"),
        ("TRY_CAST('25:00:00.000000500' AS TIME)".to_string(), "NULL"),
    ] {
        let answer = engine.query(&format!("SELECT {value}")).expect(&value);
        assert_eq!(rows(&answer), [[expected]], "{value}");
    }
}

#[test]
fn a_string_is_not_cut_to_a_common_type() {
    let engine = Engine::open().expect("opens");
    let query = |text: &str| {
        engine.query(&format!("SELECT coalesce(NULL::TIME, s) FROM (VALUES ('{text}')) t(s)"))
    };
    query("10:00:00.123456000").expect("fits");
    let error = query(FINE).expect_err("does not fit").to_string();
    assert!(error.contains("without losing its nanoseconds"), "{error}");
}

#[test]
fn a_value_of_a_file_is_stored_unchanged_or_refused() {
    let engine = Engine::open().expect("opens");
    let directory = tempfile::tempdir().expect("made");
    engine.query("CREATE TABLE times (t TIME)").expect("made");
    let insert = |name: &str, text: &str| {
        let path = directory.path().join(name);
        fs::write(&path, format!("t\n{text}\n")).expect("written");
        engine.query(&format!("INSERT INTO times FROM '{}'", path.display()))
    };
    insert("coarse.csv", "10:00:00.123456000").expect("fits");
    let error = insert("fine.csv", FINE).expect_err("does not fit").to_string();
    assert!(error.contains(FINE.trim_end_matches('0')), "{error}");
}
