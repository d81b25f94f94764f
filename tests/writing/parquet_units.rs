//! Timestamps and times are written to Parquet in units that other tools read, without losing
//! digits.

use std::fs::File;
use std::path::Path;

use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::ParquetMetaDataReader;
use swath::Engine;

use crate::slt::rows;

/// The type of the first column for a reader that ignores the Arrow schema in the footer.
fn stored_type(path: &Path) -> String {
    let footer = ParquetMetaDataReader::new().parse_and_finish(&File::open(path).expect("opens"));
    let schema =
        parquet_to_arrow_schema(footer.expect("a footer").file_metadata().schema_descr(), None);
    schema.expect("a schema").field(0).data_type().to_string()
}

/// Writes a query, and checks the unit in the file and the values that are read back.
fn check(engine: &Engine, path: &Path, query: &str, unit: &str) {
    let run = |sql: &str| rows(&engine.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")));
    run(&format!("COPY ({query}) TO '{}'", path.display()));
    assert!(stored_type(path).contains(&format!("({unit}")), "{query}: {}", stored_type(path));
    assert_eq!(run(&format!("FROM '{}'", path.display())), run(query));
}

#[test]
fn units() {
    let (engine, directory) = (Engine::open().expect("opens"), tempfile::tempdir().expect("made"));
    let path = directory.path().join("t.parquet");
    let check =
        |value: &str, unit: &str| check(&engine, &path, &format!("SELECT {value} AS t"), unit);
    check("TIMESTAMPTZ '1969-12-31 23:59:59.123456+00:00'", "µs");
    check("TIMESTAMPTZ '2024-01-01 10:00:00.123456789+00:00'", "ns");
    check("'2024-01-01 10:00:00.123456789'::TIMESTAMP_NS", "ns");
    check("TIME '10:00:00.5'", "µs");
    check("[{'at': TIME '10:00:00'}]", "µs");
    check("[TIME '10:00:00', TIME '10:00:00.000000001']", "ns");
    check("MAP {'a': '2024-01-01 10:00:00'::TIMESTAMP_S}", "ms");
    check(
        "arrow_cast(['2024-01-01 10:00:00'::TIMESTAMP_S], 'FixedSizeList(1, Timestamp(s))')",
        "ms",
    );
    check("arrow_cast(TIME '10:00:00', 'Time32(Second)')", "ms");
}

#[test]
fn nanoseconds_of_input_files_are_kept() {
    let (engine, directory) = (Engine::open().expect("opens"), tempfile::tempdir().expect("made"));
    let [source, copy] = ["a.parquet", "b.parquet"].map(|name| directory.path().join(name));
    check(
        &engine,
        &source,
        "SELECT to_timestamp_nanos(n) AS t FROM (VALUES (1000), (1)) t(n)",
        "ns",
    );
    check(&engine, &copy, &format!("FROM '{}' ORDER BY t DESC LIMIT 1", source.display()), "ns");
}

#[test]
fn computed_times_have_microseconds() {
    let engine = Engine::open().expect("opens");
    let directory = tempfile::tempdir().expect("made");
    let path = directory.path().join("t.parquet");
    for value in [
        "day::TIMESTAMPTZ",
        "day + TIME '10:00'",
        "TIME '10:00' + day",
        "day::TIMESTAMP AT TIME ZONE 'Asia/Tokyo'",
        "time_bucket(INTERVAL 1 MONTH, day)",
        "date_bin(INTERVAL 1 HOUR, day)",
        "to_timestamp(epoch(day))",
        "to_timestamp(day::VARCHAR)",
        "range(day::TIMESTAMP, day + INTERVAL 1 HOUR, INTERVAL 1 HOUR)",
        "greatest(day, now())",
    ] {
        let query = format!("SELECT {value} AS t FROM (VALUES (DATE '9999-12-30')) t(day)");
        check(&engine, &path, &query, "µs");
    }
}
