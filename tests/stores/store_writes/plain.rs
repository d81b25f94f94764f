//! Directories of plain files.

use std::sync::{Arc, Mutex};

use swath::ErrorCode;

use super::{Bucket, Fault};

const ROWS: &str = "SELECT k, n FROM 's3://b/d' ORDER BY ALL";

fn copy(rows: &str, options: &str) -> String {
    format!("COPY (FROM (VALUES {rows}) v(k, n)) TO 's3://b/d' (PARTITION_BY (k), {options})")
}

fn filled() -> Bucket {
    let bucket = Bucket::default();
    bucket.run(&copy("('a/%', 1), ('b', 2)", "FORMAT csv"));
    bucket
}

#[test]
fn each_mode_keeps_the_rows_that_it_should() {
    for (sql, expected) in [
        (copy("('b', 3)", "APPEND"), "a/% 1 b 2 b 3"),
        (copy("('b', 3), ('c', 4)", "REPLACE_PARTITIONS"), "a/% 1 b 3 c 4"),
        (copy("('b', 3)", "OVERWRITE"), "b 3"),
        ("INSERT INTO 's3://b/d' (k, n) VALUES ('c', 3)".into(), "a/% 1 b 2 c 3"),
        ("COPY (FROM 's3://b/d' WHERE n = 1) TO 's3://b/d' (OVERWRITE)".into(), "a/% 1"),
    ] {
        let bucket = filled();
        bucket.run(&sql);
        assert_eq!(bucket.run(ROWS), expected, "{sql}");
        let (markers, files): (Vec<_>, Vec<_>) =
            bucket.keys().into_iter().partition(|key| key == "d/_SUCCESS");
        assert!(markers.len() == 1 && files.iter().all(|key| key.ends_with(".csv")), "{files:?}");
    }
}

#[test]
fn a_write_reports_the_rows_that_it_replaces() {
    let bucket = filled();
    let single = "COPY (SELECT 1 AS n) TO 's3://b/a.parquet' (OVERWRITE)";
    for (sql, expected) in [
        (
            copy("('a/%', 3), ('a/%', 4)", "REPLACE_PARTITIONS"),
            "replaced 1 row in 1 file with 2 rows",
        ),
        (copy("('c', 3)", "OVERWRITE"), "replaced 3 rows in 2 files with 1 row"),
        (single.to_string(), ""),
        (single.to_string(), "replaced 1 row in 1 file with 1 row"),
    ] {
        assert_eq!(
            crate::writing::writes::replaced_note(&bucket.engine(|_| None), &sql),
            expected,
            "{sql}"
        );
    }
}

#[test]
fn an_append_does_not_turn_numbers_into_strings() {
    let error =
        filled().engine(|_| None).query(&copy("('c', 'x')", "APPEND")).expect_err("a string");
    assert_eq!(error.code(), ErrorCode::DatatypeMismatch);
}

#[test]
fn a_write_that_fails_leaves_the_old_objects() {
    let bucket = filled();
    let before = bucket.keys();
    let engine = bucket.engine(|key| key.contains("k=z/part").then_some(Fault::ResponseLost));
    for (sql, code) in [
        (copy("('c', 3)", "ERROR"), ErrorCode::DuplicateFile),
        (copy("('c', 3)", "APPEND, BATCH 'x'"), ErrorCode::FeatureNotSupported),
        (copy("('c', 3), ('z', 4)", "OVERWRITE"), ErrorCode::IoError),
        (copy("('c', 3), ('d', 4 // 0)", "OVERWRITE"), ErrorCode::DivisionByZero),
        ("COPY (SELECT 1 AS n) TO 's3://b/d' (APPEND)".into(), ErrorCode::UndefinedColumn),
        (
            "COPY (SELECT 1 AS n, 2 AS m) TO 's3://b/d' (APPEND, PARTITION_BY m)".into(),
            ErrorCode::InvalidStatement,
        ),
        ("COPY (SELECT 1 AS n) TO 's3://b/' (OVERWRITE)".into(), ErrorCode::InvalidParameterValue),
    ] {
        assert_eq!(engine.query(&sql).expect_err(&sql).code(), code, "{sql}");
        assert_eq!(bucket.keys(), before, "{sql}");
    }
}

#[test]
fn a_bucket_is_a_directory_even_if_it_is_empty() {
    let bucket = Bucket::default();
    let overwrite = "COPY (SELECT 1 AS n) TO 's3://b' (FORMAT csv, OVERWRITE)";
    let error = bucket.engine(|_| None).query(overwrite).expect_err("refused");
    assert!(error.to_string().contains("whole bucket"), "{error}");
    bucket.run("COPY (SELECT 1 AS n) TO 's3://b' (FORMAT csv)");
    assert!(bucket.keys().iter().any(|key| key.starts_with("part-")), "{:?}", bucket.keys());
    bucket.run("COPY (SELECT 1 AS n) TO 's3://b/file' (FORMAT csv)");
    assert!(bucket.keys().contains(&"file".to_string()));
}

#[test]
fn the_marker_is_absent_until_the_write_is_complete() {
    let bucket = filled();
    let seen = bucket.clone();
    let engine = bucket.engine(move |key| {
        let has_success = seen.keys().contains(&"d/_SUCCESS".to_string());
        assert_eq!(has_success, key.contains(".swath-write-"), "{key}");
        if key == "d/_SUCCESS" {
            assert_eq!(seen.run(ROWS), "c 3 d 4");
        }
        None
    });
    engine.query(&copy("('c', 3), ('d', 4)", "OVERWRITE")).expect("written");
    assert!(bucket.keys().contains(&"d/_SUCCESS".to_string()));
}

/// What the bucket has before each PUT of a statement, as if its writer were killed there.
fn states_during(bucket: &Bucket, sql: &str) -> Vec<Bucket> {
    let states = Arc::new(Mutex::new(Vec::new()));
    let store = Arc::clone(&bucket.0);
    let saved = Arc::clone(&states);
    let engine = bucket.engine(move |_| {
        saved.lock().expect("a list").push(Bucket(Arc::new(store.fork())));
        None
    });
    engine.query(sql).expect(sql);
    states.lock().expect("a list").clone()
}

#[test]
fn a_killed_write_is_read_whole_or_not_at_all() {
    const OLD: &str = "a/% 1 b 2";
    for (mode, new) in [
        ("APPEND", "a/% 1 b 2 b 3 c 4"),
        ("REPLACE_PARTITIONS", "a/% 1 b 3 c 4"),
        ("OVERWRITE", "b 3 c 4"),
    ] {
        let states = states_during(&filled(), &copy("('b', 3), ('c', 4)", mode));
        let seen: Vec<String> = states.iter().map(|state| state.run(ROWS)).collect();
        assert!(seen.iter().all(|rows| rows == OLD || rows == new), "{mode}: {seen:?}");
        assert_eq!(seen.last().map(String::as_str), Some(new), "{mode}");
        for (state, rows) in states.iter().zip(seen) {
            assert_eq!(state.run("SELECT k, n FROM 's3://b/d/*/*.csv' ORDER BY ALL"), rows);
            let partition = state.run("SELECT 'b', n FROM 's3://b/d/k=b' ORDER BY n");
            assert_eq!(partition, rows.trim_start_matches("a/% 1 ").trim_end_matches(" c 4"));
            state.run(&copy("('y', 8), ('z', 9)", "APPEND"));
            assert_eq!(state.run(ROWS), format!("{rows} y 8 z 9"), "{mode}");
            state.run(&copy("('e', 5)", "OVERWRITE"));
            assert_eq!(state.run(ROWS), "e 5", "{mode}");
            assert_eq!(state.keys().iter().filter(|key| key.ends_with(".csv")).count(), 1);
        }
    }
}

#[test]
fn a_killed_export_can_be_repeated() {
    let export = copy("('a', 1), ('b', 2)", "FORMAT csv");
    let mut states = states_during(&Bucket::default(), &export);
    // The last one is committed.
    states.pop();
    for state in states {
        state.run(&export);
        assert_eq!(state.run(ROWS), "a 1 b 2");
    }
}

#[test]
fn only_a_write_that_replaces_its_files_aborts_a_running_one() {
    for (mode, is_committed, rows) in [
        ("APPEND", true, "a/% 1 b 2 c 3 d 4 e 5"),
        ("REPLACE_PARTITIONS", true, "a/% 1 b 2 c 3 d 4 e 5"),
        ("OVERWRITE", false, "e 5"),
    ] {
        let bucket = filled();
        let other = bucket.clone();
        let engine = bucket.engine(move |key| {
            if key.contains(".swath-outcome-") {
                other.run(&copy("('e', 5)", mode));
            }
            None
        });
        assert_eq!(engine.query(&copy("('c', 3), ('d', 4)", "APPEND")).is_ok(), is_committed);
        assert_eq!(bucket.run(ROWS), rows, "{mode}");
        assert!(bucket.keys().iter().all(|key| !key.contains(".swath")), "{:?}", bucket.keys());
    }
}

#[test]
fn a_table_below_the_directory_is_not_overwritten() {
    let bucket = Bucket::default();
    bucket.run("COPY (SELECT 1 AS n) TO 's3://b/d/t' (FORMAT delta)");
    let error = bucket.engine(|_| None).query(&copy("('c', 3)", "OVERWRITE")).expect_err("a table");
    assert_eq!(error.code(), ErrorCode::FeatureNotSupported);
}

#[test]
fn a_transaction_changes_plain_objects_only_at_once_and_on_request() {
    let bucket = Bucket::default();
    bucket.run("BEGIN; COPY (SELECT 1 AS a) TO 's3://b/t/' (FORMAT parquet); ROLLBACK");
    let copy = |option| format!("COPY (SELECT 2 AS a) TO 's3://b/t/' ({option})");
    for change in ["INSERT INTO 's3://b/t/' VALUES (2)".into(), copy("APPEND"), copy("OVERWRITE")] {
        let (engine, before) = (bucket.engine(|_| None), bucket.keys());
        let code = |sql: &str| engine.query(sql).map(drop).expect_err(sql).code();
        assert_eq!(code(&format!("BEGIN; {change}")), swath::ErrorCode::FeatureNotSupported);
        assert_eq!(bucket.keys(), before);
        let allowed = format!("ROLLBACK; SET swath.immediate_file_writes = on; BEGIN; {change}");
        let answer = engine.query(&allowed).expect("writes");
        assert!(answer.notes().iter().any(|note| note.kind == swath::NoteKind::Committed));
        assert_eq!(code("ROLLBACK"), swath::ErrorCode::FeatureNotSupported);
        assert_ne!(bucket.keys(), before);
    }
}

#[test]
fn a_null_directory_is_replaced_with_the_null_partition() {
    let bucket = Bucket::default();
    bucket.run("COPY (SELECT 1 AS n) TO 's3://b/d/k=7/a.csv'");
    bucket.run("COPY (SELECT 2 AS n) TO 's3://b/d/k=NULL/a.csv'");
    bucket.run(&copy("(NULL::BIGINT, 3)", "REPLACE_PARTITIONS"));
    assert_eq!(bucket.run(ROWS), "7 1 NULL 3");
}

#[test]
fn overwrite_or_ignore_replaces_only_its_own_objects() {
    for (directory, sql) in [
        ("d", "COPY (SELECT 2 AS n) TO 's3://b/d' (OVERWRITE_OR_IGNORE)".to_string()),
        ("d/k=a", copy("('a', 2)", "OVERWRITE_OR_IGNORE")),
    ] {
        let bucket = Bucket::default();
        bucket.run(&format!("COPY (SELECT 1 AS n) TO 's3://b/{directory}/old.csv'"));
        for _ in 0..2 {
            bucket.run(&sql);
            assert_eq!(bucket.run("SELECT n FROM 's3://b/d' ORDER BY n"), "1 2", "{sql}");
        }
        bucket.run(&format!("COPY (SELECT 3 AS n) TO 's3://b/{directory}/data_0.csv'"));
        let before = bucket.keys();
        let error = bucket.engine(|_| None).query(&sql).expect_err("a name of DuckDB");
        assert_eq!((error.code(), bucket.keys()), (ErrorCode::DuplicateFile, before));
    }
}

#[test]
fn an_object_of_a_pattern_takes_a_free_name() {
    let bucket = Bucket::default();
    for rows in ["('a', 1)", "('a', 2)"] {
        bucket.run(&copy(rows, "FORMAT csv, FILENAME_PATTERN 's_{i}', APPEND"));
    }
    let files = "SELECT parse_filename(filename), n FROM 's3://b/d' ORDER BY n";
    assert_eq!(bucket.run(files), "s_0.csv 1 s_1.csv 2");
}

#[test]
fn an_append_with_a_pattern_survives_a_lost_response() {
    for fault in [Fault::ResponseLost, Fault::Retried] {
        let bucket = Bucket::default();
        let engine = bucket.engine(move |key| key.contains("/s_").then_some(fault));
        engine.query(&copy("('a', 1)", "FILENAME_PATTERN 's_{uuid}', APPEND")).expect("written");
        assert_eq!(bucket.run("SELECT n FROM 's3://b/d'"), "1", "{fault:?}");
    }
}
