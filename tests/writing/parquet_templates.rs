//! New Parquet files take the schema, metadata and permissions of those that other tools wrote.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, DictionaryArray, Float64Array, Int64Array, LargeBinaryArray, RecordBatch,
    TimestampMicrosecondArray,
};
use datafusion::arrow::datatypes::{Field, Int32Type, Schema};
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::arrow::{ArrowWriter, PARQUET_FIELD_ID_META_KEY};
use parquet::file::metadata::KeyValue;
use swath::Engine;

use crate::support::with_slashes;

const GEO: &str = r#"{"primary_column":"shape","columns":{"shape":{"encoding":"WKB","bbox":[0,0,1,1],"crs":"x"}}}"#;

fn write(path: &Path, columns: Vec<(&str, ArrayRef)>) {
    let field = |(idx, (name, values)): (usize, &(&str, ArrayRef))| {
        let id = HashMap::from([(PARQUET_FIELD_ID_META_KEY.to_string(), (idx + 10).to_string())]);
        Field::new(*name, values.data_type().clone(), true).with_metadata(id)
    };
    let schema = Arc::new(Schema::new(Vec::from_iter(columns.iter().enumerate().map(field))));
    let rows =
        RecordBatch::try_new(schema, columns.into_iter().map(|it| it.1).collect()).expect("rows");
    fs::create_dir_all(path.parent().expect("a parent")).expect("creates");
    let file = File::create(path).expect("creates");
    let mut writer = ArrowWriter::try_new(file, rows.schema(), None).expect("a writer");
    writer.append_key_value_metadata(KeyValue::new("geo".into(), GEO.to_string()));
    writer.write(&rows).and_then(|()| writer.close()).expect("writes");
}

fn query(dir: &Path, sql: &str) -> swath::Result<Vec<String>> {
    let answer = Engine::open()?.query(&sql.replace('@', &with_slashes(dir)))?;
    Ok(crate::slt::rows(&answer).concat())
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let names = query(dir, "FROM glob('@/**/*.parquet')").expect("lists");
    names.into_iter().map(PathBuf::from).collect()
}

fn read_schema(path: &Path) -> Schema {
    let reader = ParquetRecordBatchReaderBuilder::try_new(File::open(path).expect("opens"));
    reader.expect("a footer").schema().as_ref().clone()
}

#[test]
fn every_statement_declares_new_files_like_the_old_one() {
    for sql in [
        "INSERT INTO '@/d' FROM '@/d'",
        "COPY (FROM '@/d') TO '@/d' (APPEND)",
        "COPY (FROM '@/d' WHERE id = 1) TO '@/d' (OVERWRITE, PARTITION_BY (k))",
        "UPDATE '@/d' SET k = 2 WHERE id = 1",
        "MERGE INTO '@/d' t USING '@/d' s ON false WHEN NOT MATCHED THEN INSERT *",
        "COPY (SELECT * EXCLUDE (k) FROM '@/d') TO '@/copy.parquet'",
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let old = dir.path().join("d/k=1/a.parquet");
        let times = TimestampMicrosecondArray::from(vec![0, 1]).with_timezone("Europe/Berlin");
        let columns: Vec<(&str, ArrayRef)> = vec![
            ("id", Arc::new(Int64Array::from(vec![1, 2]))),
            ("time", Arc::new(times)),
            ("kind", Arc::new(DictionaryArray::<Int32Type>::from_iter(["a", "b"]))),
            ("shape", Arc::new(LargeBinaryArray::from_vec(vec![b"a", b"b"]))),
        ];
        write(&old, columns);
        let expected = read_schema(&old).fields;
        query(dir.path(), sql).expect(sql);
        let new =
            files(dir.path()).into_iter().filter(|path| !path.to_string_lossy().contains("/a."));
        let new: Vec<Schema> = new.map(|path| read_schema(&path)).collect();
        assert!(!new.is_empty(), "{sql}");
        for Schema { fields, metadata } in new {
            assert_eq!(fields, expected, "{sql}");
            assert!(metadata["geo"].contains("crs") && !metadata["geo"].contains("bbox"), "{sql}");
        }
    }
}

#[test]
fn a_column_with_other_values_is_not_declared_as_the_old_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let shapes = Arc::new(LargeBinaryArray::from_vec(vec![b"a"]));
    write(&dir.path().join("a.parquet"), vec![("shape", shapes)]);
    query(dir.path(), "COPY (SELECT 'b'::BLOB AS shape FROM '@/a.parquet') TO '@/b.parquet'")
        .expect("copies");
    assert!(!read_schema(&dir.path().join("b.parquet")).metadata.contains_key("geo"));
}

#[test]
fn rows_join_int96_timestamps_as_int96() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::copy("testdata/traps/int96.parquet", dir.path().join("a.parquet")).expect("copies");
    let rows = query(dir.path(), "FROM '@' ORDER BY ALL").expect("reads");
    query(dir.path(), "INSERT INTO '@' FROM '@'").expect("inserts");
    assert_eq!(query(dir.path(), "FROM '@/part-*' ORDER BY ALL").expect("reads"), rows);
    let types = query(dir.path(), "SELECT type FROM parquet_schema('@/part-*')").expect("reads");
    assert!(types.contains(&"INT96".to_string()), "{types:?}");
}

#[cfg(unix)]
#[test]
fn new_files_are_as_private_as_the_old_ones() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().expect("a directory");
    let old = dir.path().join("k=1/a.parquet");
    write(&old, vec![("id", Arc::new(Int64Array::from(vec![1, 2])))]);
    fs::set_permissions(old, fs::Permissions::from_mode(0o600)).expect("permits");
    query(dir.path(), "UPDATE '@' SET k = 2 WHERE id = 1; INSERT INTO '@' VALUES (3, 3)")
        .expect("changes");
    let modes =
        files(dir.path()).into_iter().map(|it| it.metadata().expect("a file").permissions().mode());
    assert_eq!(Vec::from_iter(modes.map(|mode| mode & 0o777)), [0o600; 3]);
}

#[test]
fn only_rows_that_were_read_exactly_are_moved() {
    let dir = tempfile::tempdir().expect("a directory");
    write(
        &dir.path().join("a/k=1/a.parquet"),
        vec![("x", Arc::new(Int64Array::from(vec![5, (1 << 53) + 1])))],
    );
    write(
        &dir.path().join("a/k=2/a.parquet"),
        vec![("x", Arc::new(Float64Array::from(vec![1.5])))],
    );
    for (name, stored) in [("b", 1), ("c", 7)] {
        let columns =
            ["x", "k"].map(|name| (name, Arc::new(Int64Array::from(vec![stored])) as ArrayRef));
        write(&dir.path().join(name).join("k=1/r=1/a.parquet"), columns.into());
    }
    for (sql, is_moved) in [
        ("UPDATE '@/a' SET k = 3 WHERE x > 9", false),
        ("UPDATE '@/a' SET k = 3 WHERE x < 9", true),
        ("UPDATE '@/b' SET r = 2", true),
        ("UPDATE '@/c' SET r = 2", false),
    ] {
        let error = query(dir.path(), sql).err().map(|error| error.to_string());
        assert_eq!(
            error.as_ref().map(|it| it.contains("cannot move rows")),
            (!is_moved).then_some(true),
            "{sql}: {error:?}"
        );
    }
}
