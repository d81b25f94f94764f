//! What particular writers leave in Parquet files: categorical columns, Spark's legacy calendar and
//! strings without an annotation.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BinaryArray, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use parquet::arrow::ArrowWriter;
use parquet::data_type::{Int96, Int96Type};
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use swath::Engine;

use crate::slt::rows;

/// `marks` are Spark's keys, as in `version=3.5.0 legacyDateTime=`.
fn properties(marks: &str) -> WriterProperties {
    let pairs = marks.split(' ').filter_map(|mark| mark.split_once('='));
    let pairs =
        pairs.map(|(key, it)| KeyValue::new(format!("org.apache.spark.{key}"), it.to_string()));
    WriterProperties::builder().set_key_value_metadata(Some(pairs.collect())).build()
}

fn write(path: &Path, columns: Vec<(&str, ArrayRef)>, marks: &str) {
    let batch = RecordBatch::try_from_iter(columns).expect("a batch");
    let file = File::create(path).expect("created");
    let mut writer =
        ArrowWriter::try_new(file, batch.schema(), Some(properties(marks))).expect("opens");
    writer.write(&batch).expect("writes");
    writer.close().expect("closes");
}

fn typed(values: Vec<Option<&str>>, data_type: &str) -> ArrayRef {
    let data_type: DataType = data_type.parse().expect("a type");
    cast(&StringArray::from(values), &data_type).expect("casts")
}

#[test]
fn categorical_columns_give_the_rows_and_types_of_the_plain_plan() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("t.parquet");
    let values = vec![Some("2"), Some("10"), None, Some("2"), Some("3")];
    let columns = vec![
        ("k", typed(values.clone(), "Dictionary(Int8, Utf8)")),
        ("j", typed(values.clone(), "Dictionary(UInt32, LargeUtf8)")),
        ("i", typed(values, "Dictionary(Int8, Int64)")),
        ("n", Arc::new(Int64Array::from_iter_values(0..5)) as ArrayRef),
    ];
    write(&path, columns, "");
    let engine = Engine::open().expect("an engine");
    let plain = Engine::builder().plain_plans(true).build().expect("an engine");
    let over_file = |sql: &str| sql.replace("$t", &format!("'{}'", path.display()));
    for sql in [
        "FROM $t WHERE k IN ('2', '3') AND j LIKE '_' AND i > 1",
        "SELECT k, i, sum(n), min(j) FROM $t GROUP BY ROLLUP (k, i)",
        "SELECT a.k, b.j, upper(a.j), a.k::VARCHAR AS s FROM $t a LEFT JOIN $t b ON a.k = b.j",
        "SELECT k FROM $t UNION SELECT k FROM $t EXCEPT SELECT k FROM $t WHERE n = 1",
        "SELECT k FROM $t UNION ALL SELECT NULL",
        "SELECT DISTINCT ON (k) k, j, rank() OVER (PARTITION BY j ORDER BY k) FROM $t",
        "SELECT k, (SELECT j FROM $t b WHERE b.k > a.k ORDER BY j LIMIT 1) AS s FROM $t a",
        "WITH c AS MATERIALIZED (SELECT DISTINCT k FROM $t) FROM c a JOIN c b USING (k)",
        "SELECT CASE k WHEN '2' THEN n END AS a, k, [k] AS b, {'x': j} AS c, i + 1 AS d FROM $t",
        "SELECT if(n > 1, k, NULL) AS a, j FROM $t",
        "FROM (PIVOT $t ON k USING sum(n) GROUP BY j)",
        "SELECT arrow_typeof(k) AS a FROM $t GROUP BY k",
    ] {
        let sql = over_file(&format!("{sql} ORDER BY ALL"));
        let [found, expected] = [&engine, &plain].map(|it| it.query(&sql).expect(&sql));
        assert_eq!(found.schema(), expected.schema(), "{sql}");
        assert_eq!(rows(&found), rows(&expected), "{sql}");
    }
    let sql = over_file("SELECT k, x FROM $t, range(40000) r(x) WHERE n = 0 ORDER BY x DESC");
    let sorted = rows(&engine.query(&sql).expect("runs"));
    assert!(sorted.iter().rev().enumerate().all(|(idx, row)| row[1] == idx.to_string()));
    let plan = engine.query(&over_file("EXPLAIN SELECT k, i, sum(n) FROM $t GROUP BY ALL"));
    let plan = format!("{:?}", rows(&plan.expect("a plan")));
    assert!(plan.contains("Aggregate") && !plan.contains("fallback"), "{plan}");
}

/// Checks the one value of `d`, as a scan, the statistics and a filter see it.
fn check_only_value(path: &Path, expected: &str) {
    for is_plain in [false, true] {
        let engine = Engine::builder().plain_plans(is_plain).build().expect("opens");
        for sql in ["SELECT d FROM $t", "SELECT min(d) FROM $t", "SELECT d FROM $t WHERE d = $v"] {
            let sql = sql.replace("$t", &format!("'{}'", path.display()));
            let sql = sql.replace("$v", &format!("'{expected}'"));
            assert_eq!(rows(&engine.query(&sql).expect(&sql)), [[expected]], "{sql}");
        }
    }
}

#[test]
fn old_values_in_the_legacy_calendar_are_rebased() {
    const INSTANT: &str = "Timestamp(Microsecond, Some(\"UTC\"))";
    const LOCAL: &str = "Timestamp(Microsecond, None)";
    const PACIFIC: &str = "legacyDateTime= timeZone=America/Los_Angeles";
    let dir = tempfile::tempdir().expect("a directory");
    let cases = [
        ("legacyDateTime=", "Date32", "1582-10-14", "1582-10-04"),
        ("legacyDateTime=", "Date32", "1582-10-15", "1582-10-15"),
        ("version=2.4.8", "Date32", "0001-01-01", "0001-01-03"),
        ("version=3.0.0 legacyINT96=", "Date32", "0001-01-01", "0001-01-01"),
        ("legacyDateTime=", INSTANT, "1582-10-14 12:00:00", "1582-10-04T12:00:00Z"),
        (PACIFIC, INSTANT, "1800-01-01 08:00:00", "1800-01-01T07:52:58Z"),
        (PACIFIC, INSTANT, "1900-01-01 08:00:00", "1900-01-01T08:00:00Z"),
        ("legacyDateTime=", LOCAL, "1000-01-01 00:00:00", "1000-01-01 00:00:00"),
    ];
    for (idx, (marks, data_type, stored, expected)) in cases.into_iter().enumerate() {
        let path = dir.path().join(format!("{idx}.parquet"));
        write(&path, vec![("d", typed(vec![Some(stored)], data_type))], marks);
        check_only_value(&path, expected);
    }
}

#[test]
fn a_change_never_shifts_a_date_in_the_legacy_calendar() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::open().expect("opens");
    let days = typed(vec![Some("1582-10-14"), Some("2024-03-05")], "Date32");
    let ids = typed(vec![Some("1"), Some("2")], "Int64");
    write(&dir.path().join("t.parquet"), vec![("id", ids), ("d", days)], "legacyDateTime=");
    let run = |sql: &str| engine.query(&sql.replace('$', &format!("'{}'", dir.path().display())));
    assert!(run("UPDATE $ SET d = DATE '1500-01-01' WHERE id = 2").is_err());
    run("UPDATE $ SET id = id + 10").expect("updates");
    run("INSERT INTO $ VALUES (13, DATE '1500-01-01')").expect("inserts");
    let found = rows(&run("SELECT d FROM $ ORDER BY id").expect("reads")).concat();
    assert_eq!(found, ["1582-10-04", "2024-03-05", "1500-01-01"]);
}

#[test]
fn both_decoders_rebase_old_int96_values() {
    let dir = tempfile::tempdir().expect("a directory");
    let cases = [
        ("legacyINT96= timeZone=UTC", 2_299_160, "1582-10-04 00:00:00"),
        ("legacyINT96= timeZone=UTC", 2_299_161, "1582-10-15 00:00:00"),
        ("version=3.0.3", 2_299_160, "1582-10-04 00:00:00"),
        ("version=3.1.0 legacyDateTime=", 2_299_160, "1582-10-14 00:00:00"),
    ];
    for (idx, (marks, day, expected)) in cases.into_iter().enumerate() {
        let path = dir.path().join(format!("{idx}.parquet"));
        let schema = parse_message_type("message m { required int96 d; }").expect("a schema");
        let file = File::create(&path).expect("created");
        let mut writer = SerializedFileWriter::new(file, schema.into(), properties(marks).into())
            .expect("opens");
        let mut group = writer.next_row_group().expect("opens");
        let mut column = group.next_column().expect("opens").expect("a column");
        let values = [Int96::from(vec![0_u32, 0, day])];
        column.typed::<Int96Type>().write_batch(&values, None, None).expect("writes");
        column.close().expect("closes");
        group.close().expect("closes");
        writer.close().expect("closes");
        check_only_value(&path, expected);
    }
}

#[test]
fn binary_as_string_merges_with_strings_and_rejects_other_bytes() {
    let (dir, engine) = (tempfile::tempdir().expect("a directory"), Engine::open().expect("opens"));
    let write_file = |name: &str, values| write(&dir.path().join(name), vec![("s", values)], "");
    let query = |pattern: &str, is_on: bool| {
        let path = dir.path().join(pattern);
        let table = format!("read_parquet('{}', binary_as_string => {is_on})", path.display());
        let sql = format!("SELECT typeof(max(s)), max(s) FROM {table} WHERE s > 'a'");
        engine.query(&sql).map(|answer| format!("{:?}", rows(&answer)))
    };
    write_file("a1.parquet", typed(vec![Some("a"), Some("é")], "Binary"));
    write_file("a2.parquet", typed(vec![Some("b")], "Utf8"));
    write_file("b.parquet", Arc::new(BinaryArray::from_iter_values([b"\xff"])) as ArrayRef);
    let found = query("a*.parquet", true).expect("reads");
    assert!(found.contains("VARCHAR") && found.contains('é'), "{found}");
    assert!(query("a1.parquet", false).expect("reads").contains("BLOB"));
    assert!(query("b.parquet", true).is_err_and(|error| error.to_string().contains("`s`")));
}
