//! An extreme number in a file gives a proper error. The message tells it from a failed overflow
//! check, which a release build of another program does not have.

use std::fs::{self, File};
use std::io::{Cursor, Read, Write};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{
    ArrayRef, Date64Array, Int64Array, RecordBatch, Time64MicrosecondArray,
    TimestampNanosecondArray,
};
use datafusion::arrow::ipc::writer::FileWriter;
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::{ParquetMetaDataReader, ParquetMetaDataWriter, RowGroupMetaData};
use parquet::file::writer::TrackedWrite;
use swath::Engine;

/// Runs a statement, in which `$path` stands for the path. Its error must contain `expected`.
fn check_error(sql: &str, path: &Path, expected: &str) {
    let sql = sql.replace("$path", &format!("'{}'", path.display()));
    let error = Engine::open().expect("an engine").query(&sql).expect_err("an error");
    assert!(error.to_string().contains(expected), "{sql}: {error}");
}

fn batch(values: ArrayRef) -> RecordBatch {
    RecordBatch::try_from_iter([("v", values)]).expect("a batch")
}

fn write_arrow(path: &Path, batch: &RecordBatch) {
    let file = File::create(path).expect("a file");
    let mut writer = FileWriter::try_new(file, &batch.schema()).expect("a writer");
    writer.write(batch).expect("written");
    writer.finish().expect("finished");
}

fn encode_parquet(batch: &RecordBatch) -> Vec<u8> {
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), None).expect("a writer");
    writer.write(batch).expect("written");
    writer.into_inner().expect("a file")
}

/// Writes a file with the columns `a` and `b`, and a second footer in which its row group is changed.
fn write_damaged_parquet(path: &Path, change: impl Fn(RowGroupMetaData) -> RowGroupMetaData) {
    let values: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
    let columns = [("a", Arc::clone(&values)), ("b", values)];
    let file = Bytes::from(encode_parquet(&RecordBatch::try_from_iter(columns).expect("a batch")));
    let footer = ParquetMetaDataReader::new().parse_and_finish(&file).expect("a footer");
    let mut footer = footer.into_builder();
    let groups = footer.take_row_groups().into_iter().map(change).collect();
    let footer = footer.set_row_groups(groups).build();
    let mut damaged = Vec::new();
    let mut out = TrackedWrite::new(&mut damaged);
    out.write_all(&file).expect("copied");
    ParquetMetaDataWriter::new_with_tracked(out, &footer).finish().expect("written");
    fs::write(path, damaged).expect("written");
}

#[test]
fn a_date_in_milliseconds_that_nanoseconds_cannot_hold() {
    const LAST_DAY_OF_9999: i64 = 253_402_214_400_000;
    let dir = tempfile::tempdir().expect("a directory");
    let dates = batch(Arc::new(Date64Array::from(vec![LAST_DAY_OF_9999])));
    let timestamps = batch(Arc::new(TimestampNanosecondArray::from(vec![0_i64])));
    write_arrow(&dir.path().join("a.arrow"), &dates);
    write_arrow(&dir.path().join("b.arrow"), &timestamps);
    check_error("FROM $path", dir.path(), "outside the years 1677 to 2262");
}

#[test]
fn a_time_in_microseconds_that_nanoseconds_cannot_hold() {
    // In nanoseconds, this would wrap around to just after midnight.
    let times = batch(Arc::new(Time64MicrosecondArray::from(vec![18_446_744_073_709_552_i64])));
    let dir = tempfile::tempdir().expect("a directory");
    write_arrow(&dir.path().join("a.arrow"), &times);
    fs::write(dir.path().join("a.parquet"), encode_parquet(&times)).expect("written");
    for name in ["a.arrow", "a.parquet"] {
        let sql = "FROM read_parquet($path, types => {'v': 'TIME_NS'})";
        let sql = if name == "a.arrow" { sql.replace("parquet", "arrow") } else { sql.to_string() };
        check_error(&sql, &dir.path().join(name), "a time of day is out of range");
        let copy = format!("COPY (FROM $path) TO '{}'", dir.path().join("a.csv").display());
        check_error(&copy, &dir.path().join(name), "a time of day is out of range");
    }
}

#[test]
fn a_row_count_that_cannot_be_added_to_others() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("a.parquet");
    write_damaged_parquet(&path, |group| {
        group.into_builder().set_num_rows(i64::MAX).build().expect("a row group")
    });
    check_error("SELECT count(*) FROM $path", &path, "it declares too many rows");
}

#[test]
fn an_offset_that_cannot_be_moved_with_its_column() {
    let dir = tempfile::tempdir().expect("a directory");
    write_damaged_parquet(&dir.path().join("a.parquet"), |mut group| {
        let chunk = &mut group.columns_mut()[1];
        let builder = chunk.clone().into_builder().set_data_page_offset(i64::MIN);
        *chunk = builder.build().expect("a column chunk");
        group
    });
    check_error("UPDATE $path SET a = a + 1", dir.path(), "a data page starts outside the file");
}

#[test]
fn a_cell_in_the_greatest_column_that_a_binary_workbook_can_name() {
    /// The offset of the column of the first cell in the sheet.
    const COLUMN_OFFSET: usize = 0x2e;
    let original = fs::read("testdata/excel/formats.xlsb").expect("a workbook");
    let mut archive = zip::ZipArchive::new(Cursor::new(original)).expect("an archive");
    let names = [
        "[Content_Types].xml",
        "_rels/.rels",
        "xl/workbook.bin",
        "xl/_rels/workbook.bin.rels",
        "xl/styles.bin",
        "xl/worksheets/sheet1.bin",
    ];
    let mut parts = names.map(|name| {
        let mut bytes = Vec::new();
        archive.by_name(name).expect("a member").read_to_end(&mut bytes).expect("read");
        (name, bytes)
    });
    let [.., (_, sheet)] = &mut parts;
    sheet[COLUMN_OFFSET..COLUMN_OFFSET + 4].copy_from_slice(&u32::MAX.to_le_bytes());
    let members = parts.each_ref().map(|(name, bytes)| (*name, bytes.as_slice()));

    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("a.xlsb");
    fs::write(&path, super::archives::zip(&members)).expect("written");
    check_error("FROM $path", &path, "a cell lies beyond the last column");
}
