//! Columns whose type differs between files: which are errors, warnings or neither.

use std::fs;

use swath::{Engine, ErrorCode};

use crate::rounds::some_of;
use crate::slt::rows;
use crate::support::{isolated_swath, with_slashes};

struct Table {
    engine: Engine,
    dir: tempfile::TempDir,
}

impl Table {
    fn new() -> Self {
        Table { engine: Engine::open().expect("an engine"), dir: tempfile::tempdir().expect("dir") }
    }

    /// Partition `k=i` has `v = i`, and in `c` the value at `i` and a NULL.
    fn of_values(values: &[&str]) -> Self {
        let table = Table::new();
        for (idx, value) in values.iter().enumerate() {
            let (file, partition) = (table.dir.path().join("a.parquet"), format!("k={idx}"));
            let query =
                format!("SELECT {idx} v, CASE WHEN range = 0 THEN {value} END c FROM range(2)");
            table.text(&format!("COPY ({query}) TO '{}'", with_slashes(&file)));
            let partition = table.dir.path().join(partition);
            fs::create_dir(&partition).expect("created");
            fs::rename(file, partition.join("a.parquet")).expect("moved");
        }
        table
    }

    fn of_files(extension: &str, parts: &[&str]) -> Self {
        let table = Table::new();
        for (idx, part) in parts.iter().enumerate() {
            fs::write(table.dir.path().join(format!("{idx:03}.{extension}")), part)
                .expect("written");
        }
        table
    }

    /// `@` is the location.
    fn expand(&self, sql: &str) -> String {
        sql.replace('@', &format!("'{}'", with_slashes(self.dir.path())))
    }

    fn text(&self, sql: &str) -> String {
        rows(&self.engine.query(&self.expand(sql)).expect(sql)).concat().join(" ")
    }

    fn error(&self, sql: &str) -> swath::Error {
        self.engine.query(&self.expand(sql)).expect_err(sql)
    }

    /// The values of `c`, read with the option that an error suggests.
    fn follow(&self, error: &swath::Error) -> String {
        let hint = &error.hints()[0];
        let option = &hint[hint.find("types =>").expect("an option")..];
        self.text(&format!("SELECT c FROM read_parquet(@, {option}) ORDER BY v, c IS NULL"))
    }

    fn warns(&self, sql: &str) -> bool {
        self.text(sql);
        let run = isolated_swath().args(["--fatal-notes", &self.expand(sql)]).output();
        !run.expect("runs").status.success()
    }
}

#[test]
fn a_conflict_is_an_error_only_where_it_is_read() {
    for (values, alone, settled) in [
        (["'a'", "['a', 'b']"], ["a", "[a, b]"], "[a] NULL [a, b] NULL"),
        (["{'x': 1}", "7"], ["{x: 1}", "7"], "{x: 1} NULL 7 NULL"),
        (["[1]", "[[2]]"], ["[1]", "[[2]]"], "[1] NULL [[2]] NULL"),
    ] {
        let table = Table::of_values(&values);
        assert_eq!(table.text("SELECT count(*), sum(v) FROM @"), "4 2");
        table.text("DESCRIBE @");
        for (idx, expected) in alone.into_iter().enumerate() {
            for column in ["k", "v"] {
                let sql = format!("SELECT c FROM @ WHERE {column} = {idx} AND c IS NOT NULL");
                assert_eq!(table.text(&sql), expected);
            }
        }
        assert!(!table.warns("FROM @ WHERE k = 1"));
        assert!(table.text("FROM check(@)").contains("no common type"));
        for sql in [
            "SELECT count(c) FROM @",
            "SELECT v FROM @ WHERE c IS NULL",
            "COPY (FROM @) TO @ (OVERWRITE)",
            "DELETE FROM @ WHERE v = 0",
            "UPDATE @ SET v = 5",
            "INSERT INTO @ (v, k) VALUES (1, 1)",
            "ALTER TABLE @ ADD COLUMN d INTEGER",
        ] {
            assert_eq!(table.error(sql).code(), ErrorCode::DatatypeMismatch, "{sql}");
        }
        let [from, to] = ["k=1/a.parquet", "k=0/b.parquet"].map(|it| table.dir.path().join(it));
        fs::rename(from, to).expect("moved");
        table.text("OPTIMIZE @");
        assert_eq!(table.follow(&table.error("FROM @")), settled);
    }
}

#[test]
fn empty_lists_and_unmarked_strings_are_no_conflict() {
    for (values, query, expected) in [
        (["[]::INTEGER[]", "[[1]]"], "sum(len(c))", "1"),
        (["{'l': [{'x': 1}]}", "{'l': []::INTEGER[]}"], "sum(len(c['l']))", "1"),
        (["'a'", "'b'::BLOB"], "count(*) FILTER (c = 'a' OR c = 'b')", "2"),
    ] {
        assert_eq!(Table::of_values(&values).text(&format!("SELECT {query} FROM @")), expected);
    }
    Table::of_values(&["1", "'a'", "'b'::BLOB"]).error("SELECT max(c) FROM @");
}

#[test]
fn a_timestamp_beyond_nanoseconds_names_its_file_and_column() {
    let fine = "'2024-01-01 00:00:00.000000001'";
    for types in
        [["TIMESTAMP_NS", "TIMESTAMP"], ["TIMESTAMP_NS", "DATE"], ["TIMESTAMPTZ", "TIMESTAMP"]]
    {
        let values = [format!("{fine}::{}", types[0]), format!("'9999-12-31'::{}", types[1])];
        let table = Table::of_values(&[&values[0], &values[1], &values[0], &values[0]]);
        let error = table.error("FROM @");
        assert!(error.message().contains("`c`"), "{error}");
        assert!(error.place().is_some_and(|it| it.to_string().contains("k=1")), "{error}");
        assert!(table.follow(&error).contains("9999-12-31"));
    }
}

#[test]
fn widening_is_a_warning_only_if_values_may_change() {
    for (values, warns) in some_of([
        (["1::INTEGER", "2::BIGINT"], false),
        (["1.5::REAL", "2.5::DOUBLE"], false),
        (["1.5::DECIMAL(4,1)", "2::BIGINT"], false),
        (["[1::INTEGER]", "[2::BIGINT]"], false),
        (["DATE '2024-01-01'", "TIMESTAMP '2024-01-01 10:00'"], false),
        (["9007199254740992", "2.5::DOUBLE"], false),
        (["9007199254740993", "2.5::DOUBLE"], true),
        (["[9007199254740993]", "[2.5::DOUBLE]"], true),
        (["1", "'a'"], true),
        (["TIMESTAMP '2024-01-01'", "TIMESTAMPTZ '2024-01-01'"], true),
    ]) {
        assert_eq!(Table::of_values(&values).warns("FROM @"), warns, "{values:?}");
    }
    for (extension, parts, warns) in [
        ("csv", ["id,c\n1,7\n", "id,c\n2,2.5\n"], false),
        ("csv", ["id,c\n1,\n", "id,c\n2,2.5\n"], false),
        ("csv", ["id,c\n1,12\n", "id,c\n2,A1\n3,B2\n"], false),
        ("csv", ["id,c\n1,7\n", "id,d\n2,7\n"], true),
        ("json", [r#"{"id":1,"c":7}"#, r#"{"id":2}"#], false),
        ("json", [r#"{"id":1,"a":1,"b":1}"#, r#"{"id":2,"c":1,"d":1}"#], false),
        ("json", [r#"{"a":1}"#, r#"{"b":2}"#], true),
    ] {
        assert_eq!(Table::of_files(extension, &parts).warns("FROM @"), warns, "{parts:?}");
    }
    let nested = Table::of_files("json", &[r#"{"p":{"q":[1]}}"#]);
    assert!(!nested.warns("FROM read_json(@, maximum_depth => 1)"));
}

#[test]
fn integers_that_double_would_round_stop_only_what_uses_them() {
    let table = Table::of_values(&["9007199254740993", "2.5::DOUBLE"]);
    assert_eq!(table.error("SELECT max(c) FROM @").code(), ErrorCode::AmbiguousInput);
    for sql in [
        "SELECT sum(v) FROM @",
        "SELECT max(c) FROM @ WHERE k = 1",
        "SELECT max(c) FROM read_parquet(@, types => {'c': 'DOUBLE'})",
        "SELECT c FROM read_parquet(@, types => {'c': 'VARCHAR'}) WHERE v = 0",
    ] {
        table.text(sql);
    }
}

#[test]
fn the_last_of_many_json_files_counts_like_the_first() {
    for last in [r#"{"id":1}"#, r#"{"id":0.5}"#, r#"{"new":1}"#, r#"{"u":{"new":1}}"#, "[7, 8]"] {
        let parts: Vec<_> = (0..40).map(|id| format!(r#"{{"id":{id},"u":{{"a":1}}}}"#)).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).chain([last]).collect();
        for query in ["FROM {} ORDER BY id, u IS NULL", "SELECT sum(id) FROM {}"] {
            let table = Table::of_files("json", &parts);
            let [found, expected] = ["@", "read_json(@, sample_size => -1)"]
                .map(|it| table.text(&query.replace("{}", it)));
            assert_eq!(found, expected, "{query} with {last}");
        }
    }
}
