//! The notes about Parquet types, and files of such types in one table. `parquet_types.slt` has the
//! values.

use std::fs::{self, File};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Int64Array, IntervalDayTimeArray, RecordBatch, StructArray,
};
use datafusion::arrow::datatypes::{DataType, Field, IntervalDayTime};
use parquet::arrow::ArrowWriter;
use swath::Engine;

use crate::caches::reuse::settle;
use crate::slt::rows;

const FILES: &str = "testdata/typed/parquet_types";

/// Checks that a query gives one warning with this message, or none.
pub(super) fn check_note(engine: &Engine, sql: &str, expected: Option<&str>) {
    let answer = engine.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    let notes = answer.notes();
    assert_eq!(notes.len(), usize::from(expected.is_some()), "{sql}: {notes:?}");
    let has_text = |note: &swath::Note| note.message.contains(expected.unwrap_or_default());
    assert!(notes.iter().all(has_text), "{sql}: {notes:?}");
}

#[test]
fn int96_gives_a_note_only_if_digits_are_lost() {
    let engine = Engine::open().expect("an engine");
    for encoding in ["dictionary", "plain", "plain_v2"] {
        for (columns, note) in [
            ("exact, exact_list, zoned", None),
            ("fine", Some("column `fine` have nanoseconds")),
            ("list", Some("truncated to microseconds")),
        ] {
            let sql = format!("SELECT {columns} FROM '{FILES}/int96_{encoding}.parquet'");
            check_note(&engine, &sql, note);
        }
    }
}

#[test]
fn the_aggregate_cache_does_not_hide_lost_digits() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("a.parquet");
    fs::copy(format!("{FILES}/int96_plain.parquet"), &path).expect("copied");
    let file = File::options().write(true).open(&path).expect("opened");
    file.set_modified(std::time::UNIX_EPOCH).expect("dated");
    settle();
    let builder = Engine::builder().threads(1).reuse(dir.path().join("cache"));
    let engine = builder.build().expect("an engine");
    for _ in 0..2 {
        let sql = format!("SELECT max(fine) FROM '{}'", path.display());
        check_note(&engine, &sql, Some("nanoseconds"));
    }
}

#[test]
fn notes_name_what_is_not_read() {
    let engine = Engine::open().expect("an engine");
    for (columns, file, note) in [
        ("*", "intervals", None),
        ("*", "int128", None),
        ("id", "variant", None),
        ("v", "variant", Some("are read as JSON")),
        ("id", "stale_arrow_schema", Some("Arrow schema in the footer cannot be used")),
    ] {
        check_note(&engine, &format!("SELECT {columns} FROM '{FILES}/{file}.parquet'"), note);
    }
}

/// Arrow writes the parts of an interval with a sign.
#[test]
fn intervals_from_arrow_and_duckdb_are_one_column() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::copy(format!("{FILES}/intervals.parquet"), dir.path().join("a.parquet")).expect("copied");
    let terms = IntervalDayTimeArray::from(vec![IntervalDayTime::new(-1, -1000)]);
    let batch =
        RecordBatch::try_from_iter([("term", Arc::new(terms) as ArrayRef)]).expect("a batch");
    let file = File::create(dir.path().join("b.parquet")).expect("created");
    let mut writer = ArrowWriter::try_new(file, batch.schema(), None).expect("a writer");
    writer.write(&batch).expect("written");
    writer.close().expect("closed");
    let sql = format!(
        "SELECT min(ends)::VARCHAR, max(ends)::VARCHAR \
         FROM (SELECT TIMESTAMP '2024-01-15' + term AS ends FROM '{}')",
        dir.path().display()
    );
    let answer = Engine::open().and_then(|engine| engine.query(&sql)).expect("runs");
    assert_eq!(rows(&answer), [["2024-01-13 23:59:59", "2025-01-15 00:00:00"]]);
}

#[test]
fn the_fields_of_a_null_struct_are_null() {
    let dir = tempfile::tempdir().expect("a directory");
    for is_optional in [false, true] {
        let fields = ["a", "b"].map(|name| Field::new(name, DataType::Int64, is_optional)).to_vec();
        let values: ArrayRef = Arc::new(Int64Array::from(vec![5, 6]));
        let structs =
            StructArray::new(fields.into(), vec![values; 2], Some(vec![true, false].into()));
        let batch =
            RecordBatch::try_from_iter([("s", Arc::new(structs) as ArrayRef)]).expect("a batch");
        let file = File::create(dir.path().join(format!("{is_optional}.parquet"))).expect("a file");
        let mut writer = ArrowWriter::try_new(file, batch.schema(), None).expect("a writer");
        writer.write(&batch).expect("written");
        writer.close().expect("closed");
    }
    for (name, expected) in [("false", "1\n"), ("true", "1\n"), ("*", "2\n")] {
        for query in [
            "count(s.a) FROM $",
            "count(*) FROM $ WHERE s.a IS NULL",
            "count(b) FROM (SELECT unnest(s) FROM $)",
        ] {
            let sql = format!("SELECT {query}")
                .replace('$', &format!("'{}/{name}.parquet'", dir.path().display()));
            assert_eq!(
                crate::cli::one_shot::swath(&["--format", "csv", "--no-header", &sql]).stdout,
                expected,
                "{sql}"
            );
        }
    }
}

#[test]
fn pandas_periods_are_read_as_their_start() {
    let (engine, dir) = (Engine::open().expect("an engine"), tempfile::tempdir().expect("dir"));
    // The periods that include 2024-02-14 05:00.
    for (frequency, ordinal, start) in [
        ("Y-DEC", 54, "2024-01-01"),
        ("A-JUN", 54, "2023-07-01"),
        ("Q-DEC", 216, "2024-01-01"),
        ("Q-MAR", 219, "2024-01-01"),
        ("M", 649, "2024-02-01"),
        ("W-SUN", 2825, "2024-02-12"),
        ("W-SAT", 2824, "2024-02-11"),
        ("B", 14_119, "2024-02-14"),
        ("D", 19_767, "2024-02-14"),
        ("h", 474_413, "2024-02-14 05:00:00"),
        ("15min", 28_464_780, "2024-02-14 05:00:00"),
    ] {
        let values: ArrayRef = Arc::new(Int64Array::from(vec![ordinal]));
        let batch = RecordBatch::try_from_iter([("p", Arc::clone(&values)), ("n", values)])
            .expect("a batch");
        let pandas = format!(
            r#"{{"columns": [{{"field_name": "p", "numpy_type": "period[{frequency}]"}}]}}"#
        );
        let schema =
            batch.schema().as_ref().clone().with_metadata([("pandas".into(), pandas)].into());
        let path = dir.path().join(format!("{frequency}.parquet"));
        let file = File::create(&path).expect("created");
        let mut writer = ArrowWriter::try_new(file, Arc::new(schema), None).expect("a writer");
        writer.write(&batch).expect("written");
        writer.close().expect("closed");
        let sql = format!("SELECT min(p), max(n) FROM '{}' WHERE p = '{start}'", path.display());
        check_note(&engine, &sql, None);
        let expected = [[start.to_string(), ordinal.to_string()]];
        assert_eq!(rows(&engine.query(&sql).expect("runs")), expected, "{frequency}");
    }
}
