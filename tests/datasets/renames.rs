//! The option `rename`, and names that differ only in punctuation, give the same table for every
//! format.

use swath::Engine;

use crate::support::with_slashes;

const RENAME: &str =
    "rename => {'Country/Region': 'country', 'COUNTRY_REGION': 'country', 'a': 'b', 'b': 'a'}";

#[test]
fn files_with_different_names_for_a_column_are_one_table() {
    let mut formats = vec![
        ("csv", "read_csv"),
        ("json", "read_json"),
        ("parquet", "read_parquet"),
        ("arrow", "read_arrow"),
    ];
    formats.extend(cfg!(feature = "excel").then_some(("xlsx", "read_xlsx")));
    for (extension, function) in formats {
        let dir = tempfile::tempdir().expect("a directory");
        let root = with_slashes(dir.path());
        let engine = Engine::open().expect("an engine");
        let query = |sql: &str| {
            engine.query(sql).map(|answer| crate::slt::rows(&answer).concat().join(" "))
        };
        for (idx, name) in ["Country/Region", "Country_Region", "country"].iter().enumerate() {
            let row = format!("SELECT 'c{idx}' AS \"{name}\", {idx} AS a, 1{idx} AS b");
            query(&format!("COPY ({row}) TO '{root}/{idx}.{extension}'")).expect("writes");
        }
        let table = format!("{function}('{root}', {RENAME})");
        for (sql, expected) in [
            (format!("SELECT country, a, b FROM {table} ORDER BY ALL"), "c0 10 0 c1 11 1 c2 12 2"),
            (format!("SELECT b FROM {table} WHERE country = 'c1' AND a > 5"), "1"),
            (format!("SELECT count(country), min(country), max(a) FROM {table}"), "3 c0 12"),
            (format!("SELECT column_name FROM (DESCRIBE FROM {table})"), "country b a"),
        ] {
            assert_eq!(query(&sql).expect(&sql), expected, "{sql}");
        }
        assert_eq!(engine.query(&format!("FROM {table}")).expect("reads").notes(), []);

        let misspelled =
            format!("FROM {function}('{root}/2.{extension}', rename => {{'cuontry': 'c'}})");
        let answer = engine.query(&misspelled).expect("reads");
        assert!(answer.notes()[0].message.contains("`cuontry`"), "{misspelled}");
        if extension != "json" {
            let both = format!("FROM {function}('{root}', rename => {{'a': 'b'}})");
            assert!(query(&both).expect_err(&both).message().contains("has both"), "{both}");
        }
    }
}

#[test]
fn names_that_differ_in_punctuation_are_one_column_unless_they_meet() {
    for extension in ["csv", "json", "parquet", "arrow"] {
        let dir = tempfile::tempdir().expect("a directory");
        let root = with_slashes(dir.path());
        let engine = Engine::open().expect("an engine");
        let query = |sql: &str| crate::slt::rows(&engine.query(sql).expect(sql)).concat().join(" ");
        let write = |idx: usize, columns: &str| {
            query(&format!("COPY (SELECT {idx} AS id, {columns}) TO '{root}/{idx}.{extension}'"))
        };
        let select = |columns: &str| query(&format!("SELECT {columns} FROM '{root}' ORDER BY id"));
        write(1, "'a' AS \"Last Update\"");
        write(2, "'b' AS last_update");
        assert_eq!(select("*"), "1 a 2 b", "{extension}");
        assert_eq!(select("last_update"), "a b", "{extension}");
        assert_eq!(select("\"Last Update\""), "a b", "{extension}");
        assert_eq!(select("\"Last Update\", last_update"), "a NULL NULL b", "{extension}");
        write(3, "'c' AS \"Last Update\", 'd' AS last_update");
        assert_eq!(select("last_update"), "NULL b d", "{extension}");
    }
}
