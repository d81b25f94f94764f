//! Results in the library: typed rows, serde, Arrow readers and output formats.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::{self, Write};
use std::sync::{Arc, LazyLock};

use serde::Deserialize;
use swath::arrow::array::{
    ArrayRef, Int64Array, RecordBatch, RecordBatchIterator, RecordBatchReader, StringViewArray,
};
use swath::arrow::error::ArrowError;
use swath::arrow::ffi_stream::{ArrowArrayStreamReader, FFI_ArrowArrayStream};
use swath::chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use swath::datafusion::common::ScalarValue;
use swath::{Answer, Engine, ErrorCode, FromSql, NoteKind, OutputFormat, Row};

static ENGINE: LazyLock<Engine> = LazyLock::new(|| Engine::open().expect("opens"));

const FORMATS: [&str; 13] = [
    "table", "box", "csv", "tsv", "json", "jsonl", "markdown", "arrow", "parquet", "line", "html",
    "insert", "xlsx",
];

/// Fails after its first batches.
const FAILS_LATE: &str = "SELECT 1 // (x - 900000) FROM range(1000000) t(x)";

fn query(sql: &str) -> Answer {
    ENGINE.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
}

/// Reads an expression as `T`, and compares the `Debug` form or the end of the error message.
#[track_caller]
fn check<T: for<'a> FromSql<'a> + Debug>(expression: &str, expected: &str) {
    match query(&format!("SELECT {expression} AS x")).scalar::<T>() {
        Ok(value) => assert_eq!(format!("{value:?}"), expected, "{expression}"),
        Err(error) => {
            let is_expected = expected.contains(' ') && error.message().ends_with(expected);
            assert!(is_expected, "{expression}: {error}");
        }
    }
}

#[test]
fn integers_are_exact() {
    check::<u8>("255", "255");
    check::<u8>("256::BIGINT", "column `x` of type BIGINT as u8: 256 is out of range");
    check::<u64>("-1", "-1 is out of range");
    check::<i64>("100.00::DECIMAL(20,2)", "100");
    check::<i64>("0::DECIMAL(20,2)", "0");
    check::<i64>("-0.5::DECIMAL(20,2)", "DECIMAL(20,2) as i64: -0.50 is not an integer");
    check::<i128>("'12345678901234567890120'::HUGEINT", "12345678901234567890120");
    check::<i32>("3::DOUBLE", "3");
    check::<i64>("9223372036854775808::DOUBLE", "is out of range");
    check::<i128>("1e300", "is out of range");
    check::<i64>("'NaN'::DOUBLE", "is not an integer");
    check::<i64>("'1'", "of type VARCHAR as i64");
    check::<i64>("true", "of type BOOLEAN as i64");
}

#[test]
fn floats_lose_no_digits() {
    check::<f64>("9117.05::DECIMAL(30,2)", "9117.05");
    check::<f64>("0.1::DECIMAL(38,30)", "0.1");
    check::<f64>("'1152921504606846976'::HUGEINT", "1.152921504606847e18");
    check::<f64>("'0.12345678901234567891'::DECIMAL(38,20)", "would be rounded");
    check::<f64>("9007199254740992", "9007199254740992.0");
    check::<f64>("9007199254740993", "would be rounded");
    check::<f64>("9223372036854775807", "would be rounded");
    check::<f32>("0.1::DOUBLE", "as f32: 0.1 would be rounded");
    check::<f32>("0.1::REAL", "0.1");
    check::<f32>("'NaN'::DOUBLE", "NaN");
}

#[test]
fn dates_and_times() {
    check::<NaiveDate>("DATE '1969-02-03'", "1969-02-03");
    check::<NaiveDate>("TIMESTAMP '2024-02-03'", "2024-02-03");
    check::<NaiveDate>("TIMESTAMP '2024-02-03 00:00:01'", "has a time of day");
    check::<NaiveDate>("arrow_cast(2147483647::INT, 'Date32')", "infinity is out of range");
    check::<NaiveDateTime>("TIMESTAMP '1960-02-03 04:05:06.5'", "1960-02-03T04:05:06.500");
    check::<NaiveDateTime>("now()", "TIMESTAMPTZ as NaiveDateTime");
    check::<DateTime<Utc>>("TIMESTAMPTZ '2024-02-03 04:00:00+02'", "2024-02-03T02:00:00Z");
    check::<DateTime<Utc>>("TIMESTAMP '2024-02-03'", "TIMESTAMP as DateTime<Utc>");
    check::<NaiveTime>("TIME '04:05:06'", "04:05:06");
    check::<TimeDelta>("INTERVAL '1 day 1 second'", "TimeDelta { secs: 86401, nanos: 0 }");
    check::<TimeDelta>("INTERVAL '1 month'", "has no fixed length");
}

#[test]
fn nulls_strings_and_lists() {
    check::<i64>("NULL::BIGINT", "as i64: found NULL");
    check::<String>("NULL", "as String: found NULL");
    check::<Option<i64>>("NULL", "None");
    check::<Option<bool>>("true", "Some(true)");
    check::<String>("1.50::DECIMAL(5,2)", "\"1.50\"");
    check::<String>("arrow_cast('a', 'Dictionary(Int32, Utf8)')", "\"a\"");
    check::<Option<String>>("arrow_cast(NULL, 'Dictionary(Int32, Utf8)')", "None");
    check::<Vec<u8>>("'ab'::BLOB", "[97, 98]");
    check::<Vec<u8>>("[1, 2]", "[1, 2]");
    check::<Vec<i64>>("'ab'::BLOB", "BLOB as Vec<_>");
    check::<Vec<i64>>("[1, NULL]", "as i64: found NULL");
    check::<Vec<Vec<Option<i8>>>>("[[1], [], [NULL, 2]]", "[[Some(1)], [], [None, Some(2)]]");
    check::<Vec<i64>>("arrow_cast([1, 2], 'FixedSizeList(2, Int64)')", "[1, 2]");
    check::<ScalarValue>("7::BIGINT", "Int64(7)");
}

#[test]
fn rows_span_batches_and_slices() {
    let answer = query("SELECT x, [x, x + 1] AS pair FROM range(20000) t(x) ORDER BY x OFFSET 3");
    assert_eq!(answer.rows().count(), 19997);
    for (row, x) in answer.rows().zip(3_i64..) {
        assert_eq!(row.get::<i64>(0).expect("x"), x);
        assert_eq!(row.get::<Vec<i64>>("pair").expect("a pair"), [x, x + 1]);
    }
    let slice = answer.batches()[0].slice(2, 1);
    assert_eq!(
        format!("{:?}", Row::iter(&slice).collect::<Vec<_>>()),
        r#"[{"x": 5, "pair": [5, 6]}]"#
    );
}

#[test]
fn columns_are_found_by_name_or_position() {
    let answer = query(r#"SELECT 1 AS "Total", 2 AS a, 3 AS c"#);
    let row = answer.rows().next().expect("a row");
    assert_eq!(row.get::<i64>("total").expect("found"), 1);
    let code = |result: swath::Result<i64>| result.expect_err("fails").code();
    let column: ArrayRef = Arc::new(Int64Array::from(vec![1]));
    let twins = RecordBatch::try_from_iter([("ab", Arc::clone(&column)), ("AB", column)]);
    let twins = twins.expect("a batch");
    let twins = Row::iter(&twins).next().expect("a row");
    assert_eq!(twins.get::<i64>("AB").expect("an exact match"), 1);
    assert_eq!(code(twins.get("Ab")), ErrorCode::AmbiguousColumn);
    assert_eq!(code(row.get("b")), ErrorCode::UndefinedColumn);
    assert_eq!(code(row.get(3)), ErrorCode::UndefinedColumn);
    for sql in ["SELECT 1, 2", "FROM range(2)", "FROM range(0)"] {
        assert_eq!(code(query(sql).scalar()), ErrorCode::CardinalityViolation);
    }
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Open,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Point {
    x: u8,
    y: Option<f32>,
}

#[test]
fn rows_deserialize() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Order<'a> {
        name: &'a str,
        total: f64,
        note: Option<String>,
        status: Status,
        at: String,
        points: Vec<Point>,
        tags: BTreeMap<String, i32>,
        blob: Vec<u8>,
    }
    let answer = query(
        r#"SELECT 'a' AS name, 1.10::DECIMAL(20,2) AS total, 'n' AS "Note", 'open' AS status,
           TIMESTAMPTZ '2024-02-03 04:05:06.5+00' AS "at", [{'x': 1, 'y': 0.5}] AS points,
           MAP {'k': 2} AS tags, 'a'::BLOB AS blob, INTERVAL '1 month' AS extra"#,
    );
    let expected = Order {
        name: "a",
        total: 1.1,
        note: Some("n".into()),
        status: Status::Open,
        at: "2024-02-03T04:05:06.5+00:00".into(),
        points: vec![Point { x: 1, y: Some(0.5) }],
        tags: BTreeMap::from([("k".into(), 2)]),
        blob: vec![97],
    };
    assert_eq!(answer.deserialize::<Order>().expect("converts"), [expected]);
    assert_eq!(query("FROM range(2)").deserialize::<u8>().expect("converts"), [0, 1]);
    let answer = query("SELECT 1 AS a, NULL AS b");
    assert_eq!(answer.deserialize::<(i64, Option<bool>)>().expect("converts"), [(1, None)]);
    let json = answer.deserialize::<serde_json::Value>().expect("converts");
    assert_eq!(json, [serde_json::json!({"a": 1, "b": null})]);
}

#[test]
fn serde_errors_name_the_column() {
    #[track_caller]
    fn fails<T: serde::de::DeserializeOwned + Debug>(sql: &str, expected: &str) {
        let error = query(sql).deserialize::<T>().expect_err("fails");
        assert!(error.message().contains(expected), "{error}");
    }
    fails::<Point>("SELECT 1 AS x, 0.1::DOUBLE AS y", "`y` of type DOUBLE as f32");
    fails::<Point>("SELECT 1 AS y", "missing field `x`");
    fails::<Status>("SELECT 'shut' AS s", "`s` of type VARCHAR: unknown variant `shut`");
    fails::<(Vec<i64>,)>("SELECT NULL::BIGINT[] AS l", "`l` of type BIGINT[]: invalid type: NULL");
    fails::<(i64, i64)>("SELECT 1, 2, 3", "invalid length 3");
    fails::<i64>("SELECT 1, 2", "expected 1 column, got 2");
}

#[test]
fn rows_affected_counts_changes_only() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("t.csv").display().to_string();
    let session = ENGINE.session();
    for (sql, expected) in [
        ("CREATE TABLE t (a BIGINT)", None),
        ("INSERT INTO t VALUES (1), (2), (3)", Some(3)),
        ("UPDATE t SET a = 0 WHERE a > 1", Some(2)),
        ("DELETE FROM t WHERE a = 9", Some(0)),
        (format!("COPY t TO '{file}'").as_str(), Some(3)),
        (format!("COPY t FROM '{file}'").as_str(), Some(3)),
        ("PREPARE p AS INSERT INTO t VALUES ($1); EXECUTE p(7)", Some(1)),
        ("SELECT count(*) AS count FROM t", None),
    ] {
        assert_eq!(session.query(sql).expect("runs").rows_affected(), expected, "{sql}");
    }
}

#[test]
fn readers_pass_through_the_c_stream_interface_and_replace_tables() {
    let session = ENGINE.session();
    let reader = |sql| ENGINE.query_stream(sql).expect("starts").into_reader();
    let sum = || session.query("SELECT sum(x) FROM t").expect("runs").scalar::<Option<i64>>();
    session.query("CREATE VIEW t AS SELECT 1 AS x").expect("runs");

    let exported = FFI_ArrowArrayStream::new(Box::new(reader("FROM range(20000) t(x)")));
    let imported = ArrowArrayStreamReader::try_new(exported).expect("imports");
    session.register_reader("T", imported).expect("registers");
    assert_eq!(sum().expect("a sum"), Some(199_990_000));

    let error = session.register_reader("t", reader(FAILS_LATE)).expect_err("fails");
    assert_eq!(error.code(), ErrorCode::DivisionByZero);
    let schema = reader("SELECT 'a' AS x").schema();
    let column: ArrayRef = Arc::new(Int64Array::from(vec![1]));
    let other = RecordBatch::try_from_iter([("x", column)]);
    for batch in [other, Err(ArrowError::ParseError("broken".into()))] {
        let reader = RecordBatchIterator::new([batch], Arc::clone(&schema));
        let error = session.register_reader("t", reader).expect_err("fails");
        assert!(error.message().starts_with("cannot register `t`"), "{error}");
    }
    assert_eq!(sum().expect("a sum"), Some(199_990_000));

    session.register_reader("t", reader("FROM range(0) t(x)")).expect("registers");
    assert_eq!(sum().expect("a sum"), None);
}

#[test]
fn arrow_output_omits_unused_string_data() {
    let strings = StringViewArray::from_iter_values((0..1000).map(|n| format!("{n:0100}")));
    let batch =
        RecordBatch::try_from_iter([("s", Arc::new(strings) as ArrayRef)]).expect("a batch");
    let session = ENGINE.session();
    let reader = RecordBatchIterator::new([Ok(batch.clone())], batch.schema());
    session.register_reader("strings", reader).expect("registers");
    let (answer, mut bytes) = (session.query("FROM strings LIMIT 2").expect("runs"), Vec::new());
    assert_eq!(answer.write_to(&mut bytes, OutputFormat::Arrow).expect("writes").row_count, 2);
    assert!(bytes.len() < 2000, "{} bytes", bytes.len());
}

#[test]
fn every_format_writes_all_rows() {
    let dir = tempfile::tempdir().expect("a directory");
    let sql = "SELECT x, 'v' || x AS name FROM range(100) t(x)";
    let answer = query(sql);
    for name in FORMATS {
        let format: OutputFormat = name.parse().expect("a format");
        let (mut whole, mut streamed) = (Vec::new(), Vec::new());
        assert_eq!(answer.write_to(&mut whole, format).expect("writes").row_count, 100);
        ENGINE.query_stream(sql).expect("starts").write_to(&mut streamed, format).expect("writes");
        if ["arrow", "parquet", "xlsx"].contains(&name) {
            let path = dir.path().join(format!("rows.{name}"));
            std::fs::write(&path, streamed).expect("written");
            let sum = query(&format!("SELECT sum(x) FROM '{}'", path.display()));
            assert_eq!(sum.scalar::<i64>().expect("a sum"), 4950, "{name}");
        } else {
            assert_eq!(whole, streamed, "{name}");
            let text = String::from_utf8(whole).expect("UTF-8");
            assert!(text.contains("v50") && text.contains("v99"), "{name}");
        }
    }
}

#[test]
fn writing_reports_losses_and_failures() {
    struct Full;
    impl Write for Full {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::StorageFull.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let answer = query("SELECT 'NaN'::DOUBLE AS x");
    let report = answer.write_to(io::sink(), OutputFormat::Json).expect("writes");
    assert!(matches!(&report.notes[..], [note] if note.kind == NoteKind::Lost), "{report:?}");
    for name in FORMATS {
        let error = query("SELECT 1").write_to(Full, name.parse().expect("a format"));
        assert!(error.expect_err(name).message().starts_with("cannot write the result"), "{name}");
    }
    let stream = ENGINE.query_stream(FAILS_LATE).expect("starts");
    let error = stream.write_to(io::sink(), OutputFormat::Csv).expect_err("fails");
    assert_eq!(error.code(), ErrorCode::DivisionByZero);

    let (plan, mut text) = (query("EXPLAIN SELECT 1"), Vec::new());
    plan.write_to(&mut text, OutputFormat::Table).expect("writes");
    assert_eq!(text, plan.to_string().as_bytes());
}
