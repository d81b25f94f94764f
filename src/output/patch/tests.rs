use std::collections::HashMap;

use bytes::Bytes;
use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Decimal128Array, Float64Array, Int32Array, Int64Array, ListArray,
    RecordBatch, StringArray, StructArray, TimestampMicrosecondArray, UInt64Array, new_null_array,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{cast, concat_batches, interleave, take};
use datafusion::arrow::datatypes::{DataType, Field, Int32Type};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::data_type::{Int96, Int96Type};
use parquet::file::metadata::PageIndexPolicy;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use swath_common::row_edits::ColumnEdits;

use super::*;

/// Patches a file whose table has the columns of `table`. Without memory, edits are streamed.
fn patch(
    file: &Bytes,
    table: &RecordBatch,
    edits: &RowEdits,
    deleted_rows: Vec<u64>,
    memory_bytes: usize,
) -> Result<Option<Bytes>> {
    let nullable = |field: &FieldRef| Some(Arc::new(field.as_ref().clone().with_nullable(true)));
    let options = PatchOptions {
        fields: table.schema_ref().fields().iter().map(nullable).collect(),
        matches_field_ids: false,
        deleted_rows,
        thread_count: 2,
        memory_bytes,
        commit_point: CommitPoint::default(),
    };
    let out = tempfile::NamedTempFile::new().expect("a file");
    let handle: Box<dyn Write + Send> = Box::new(out.reopen().expect("a file"));
    let mut patcher = Patcher::new();
    let source = SourceFile::from_bytes("old.parquet".into(), file.clone());
    patcher.start_file(source, options, Box::new(move || Ok(handle)))?;
    let count = edits.positions.len();
    let step = count / 7 + 1;
    for start in (0..count).step_by(step) {
        patcher.edit(edits.slice(start, step.min(count - start)))?;
    }
    let footer = patcher.finish()?.remove(0);
    Ok(footer.map(|_| std::fs::read(out.path()).expect("written").into()))
}

/// Assigns the only row of `values` to a row of a file, or deletes that row.
fn patch_row(file: &Bytes, row: u64, values: &RecordBatch, is_deleted: bool) -> Result<Bytes> {
    let columns = values.columns().iter().cloned().enumerate().map(|(column, values)| {
        ColumnEdits { column, values, is_assigned: vec![!is_deleted].into() }
    });
    let edits = RowEdits {
        positions: vec![row].into(),
        is_deleted: vec![is_deleted].into(),
        columns: columns.collect(),
    };
    Ok(patch(file, values, &edits, Vec::new(), usize::MAX)?.unwrap_or_default())
}

fn write(rows: &RecordBatch, properties: Option<WriterProperties>) -> Bytes {
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), properties).expect("opens");
    writer.write(rows).expect("written");
    writer.into_inner().expect("written").into()
}

fn open(file: &Bytes) -> ParquetRecordBatchReaderBuilder<Bytes> {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
    ParquetRecordBatchReaderBuilder::try_new_with_options(file.clone(), options).expect("a footer")
}

fn read(file: &Bytes) -> RecordBatch {
    let batches = open(file).build().expect("a reader").map(|batch| batch.expect("a batch"));
    let batches: Vec<_> = batches.collect();
    concat_batches(batches[0].schema_ref(), &batches).expect("one batch")
}

fn integers(column: &ArrayRef) -> Int64Array {
    cast(column, &DataType::Int64).expect("integers").to_data().into()
}

/// Rows of a file or, if `is_table`, of its table, which has NULLs in `required`, a wider type of
/// `narrow`, and another column.
fn sample(range: std::ops::Range<i32>, is_table: bool) -> RecordBatch {
    let numbers = |gap: i32| range.clone().map(move |n| (n % gap != 0).then_some(n));
    let items = |n: i32| (0..n.abs() % 4).map(move |item| (item != 1).then_some(n));
    let lists = ListArray::from_iter_primitive::<Int32Type, _, _>(numbers(5).map(|n| n.map(items)));
    let lists: ArrayRef = Arc::new(lists);
    let doubles: ArrayRef = Arc::new(Float64Array::from_iter(numbers(3).map(|n| n.map(f64::from))));
    let fields = vec![
        Field::new("list", lists.data_type().clone(), true),
        Field::new("double", DataType::Float64, true),
    ];
    let nulls = Some(numbers(11).map(|n| n.is_some()).collect());
    let structs = StructArray::new(fields.into(), vec![Arc::clone(&lists), doubles], nulls);
    let decimals = |precision: u8| -> ArrayRef {
        let values = Decimal128Array::from_iter(numbers(9).map(|n| n.map(i128::from)));
        Arc::new(values.with_precision_and_scale(precision, 2).expect("a valid type"))
    };
    let strings = StringArray::from_iter(numbers(7).map(|n| n.map(|n| format!("text {n}"))));
    let plain: ArrayRef = Arc::new(Int32Array::from_iter_values(range.clone()));
    let mut columns: Vec<(&str, ArrayRef)> = vec![
        ("required", Arc::clone(&plain)),
        ("narrow", Arc::clone(&plain)),
        ("text", Arc::new(strings)),
        ("flag", Arc::new(BooleanArray::from_iter(numbers(4).map(|n| n.map(|n| n % 3 == 0))))),
        ("short", decimals(8)),
        ("long", decimals(25)),
        ("list", lists),
        ("struct", Arc::new(structs)),
    ];
    if is_table {
        columns[0].1 = Arc::new(Int32Array::from_iter(numbers(6)));
        columns[1].1 =
            Arc::new(Int64Array::from_iter_values(range.clone().map(|n| i64::from(n) << 20)));
        columns.push(("added", plain));
    }
    RecordBatch::try_from_iter(columns).expect("a batch")
}

#[test]
fn random_edits_give_the_same_rows_as_arrow() {
    let (old, new) = (sample(0..3000, false), sample(-3000..0, true));
    for seed in 0..48 {
        let mut random = StdRng::seed_from_u64(seed);
        let versions = [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0];
        let mut properties = WriterProperties::builder()
            .set_writer_version(versions[usize::from(random.random_bool(0.5))])
            .set_dictionary_enabled(random.random())
            .set_max_row_group_row_count(Some(random.random_range(500..3000)))
            .set_data_page_row_count_limit(200)
            .set_write_batch_size(100);
        if random.random_bool(0.3) {
            properties = properties
                .set_statistics_enabled(EnabledStatistics::Chunk)
                .set_offset_index_disabled(true);
        }
        let file = write(&old, Some(properties.build()));
        let edit_share = [0.002, 0.1, 1.0][seed as usize % 3];
        let delete_share = [0.0, 0.3, 0.0, 1.0][seed as usize % 4];
        let hidden = if random.random_bool(0.3) { 400..1700_u64 } else { 0..0 };
        let is_edited = |row: &u64| !hidden.contains(row) && random.random_bool(edit_share);
        let positions: Vec<u64> = (0..3000).filter(is_edited).collect();
        let is_deleted: BooleanBuffer =
            positions.iter().map(|_| random.random_bool(delete_share)).collect();
        let columns = new.columns().iter().enumerate().map(|(column, values)| {
            let share = [0.0, 0.5, 1.0][random.random_range(0..3_usize)];
            ColumnEdits {
                column,
                values: take(values, &UInt64Array::from(positions.clone()), None).expect("rows"),
                is_assigned: is_deleted
                    .iter()
                    .map(|is_gone| !is_gone && random.random_bool(share))
                    .collect(),
            }
        });
        let edits =
            RowEdits { columns: columns.collect(), positions: positions.into(), is_deleted };
        let memory_bytes = if random.random_bool(0.5) { 0 } else { usize::MAX };
        let patched = patch(&file, &new, &edits, hidden.clone().collect(), memory_bytes);
        let patched = patched.expect("patched").map_or(old.slice(0, 0), |file| read(&file));
        let is_set = |flags: &BooleanBuffer, row: u64| {
            edits.positions.binary_search(&row).is_ok_and(|idx| flags.value(idx))
        };
        for (field, edit) in new.schema_ref().fields().iter().zip(&edits.columns) {
            let in_table = |rows: &RecordBatch| match rows.column_by_name(field.name()) {
                Some(column) => cast(column, field.data_type()).expect("a wider type"),
                None => new_null_array(field.data_type(), rows.num_rows()),
            };
            let picks: Vec<_> = (0..3000_u64)
                .filter(|row| !hidden.contains(row) && !is_set(&edits.is_deleted, *row))
                .map(|row| (usize::from(is_set(&edit.is_assigned, row)), row as usize))
                .collect();
            let expected = interleave(&[&in_table(&old), new.column(edit.column)], &picks);
            let is_same = in_table(&patched).to_data() == expected.expect("rows").to_data();
            assert!(is_same, "seed {seed}, column {}", field.name());
        }
    }
}

#[test]
fn chunks_with_equal_values_are_copied_and_removed_values_leave_no_trace() {
    let rows = sample(0..100, false);
    let properties =
        WriterProperties::builder().set_column_bloom_filter_enabled("text".into(), true);
    let file = write(&rows, Some(properties.build()));
    let same = patch_row(&file, 99, &rows.slice(99, 1), false).expect("patched");
    let end = 4 + open(&file).metadata().row_group(0).compressed_size() as usize;
    assert_eq!(same[..end], file[..end]);
    assert!(open(&same).metadata().row_group(0).column(2).bloom_filter_offset().is_some());
    for is_deleted in [false, true] {
        let patched = patch_row(&file, 99, &rows.slice(1, 1), is_deleted).expect("patched");
        assert!(memchr::memmem::find(&patched, b"text 99").is_none());
        assert!(memchr::memmem::find(&patched, b"text 97").is_some());
        assert_eq!(open(&patched).parquet_schema(), open(&file).parquet_schema());
    }
}

#[test]
fn a_removed_value_leaves_the_dictionaries_of_other_row_groups() {
    let strings: ArrayRef = Arc::new(StringArray::from(["kept", "secret"].repeat(8)));
    let rows = RecordBatch::try_from_iter_with_nullable([("s", strings, true)]).expect("a batch");
    for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
        let properties = WriterProperties::builder()
            .set_writer_version(version)
            .set_max_row_group_row_count(Some(8));
        let file = write(&rows, Some(properties.build()));
        // The last byte of a chunk has its eight codes. Only the first row gets the second value.
        let (mut bytes, footer) = (file.to_vec(), Arc::clone(open(&file).metadata()));
        for (group, codes) in footer.row_groups().iter().zip([1, 0]) {
            let (start, len) = group.column(0).byte_range();
            let chunk = file.slice(start as usize..(start + len) as usize);
            assert!(!dictionary::may_have_unused_strings(group.column(0), &chunk, 8));
            bytes[(start + len - 1) as usize] = codes;
        }
        for is_deleted in [false, true] {
            let patched = patch_row(&bytes.clone().into(), 0, &rows.slice(0, 1), is_deleted)
                .expect("patched");
            assert!(memchr::memmem::find(&patched, b"secret").is_none());
            assert_eq!(read(&patched).num_rows(), 16 - usize::from(is_deleted));
        }
    }
}

#[test]
fn int96_keeps_its_nanoseconds_when_it_becomes_optional() {
    let schema = parse_message_type("message m { required int96 at; }").expect("a schema");
    let mut writer =
        SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::default()).expect("opens");
    let mut group = writer.next_row_group().expect("a group");
    let mut column = group.next_column().expect("opens").expect("a column");
    let values = [1_u32, 2, 3].map(|nanos| Int96::from(vec![nanos, 0, 2_440_588]));
    column.typed::<Int96Type>().write_batch(&values, None, None).expect("written");
    column.close().expect("written");
    group.close().expect("written");
    let mut file = Bytes::from(writer.into_inner().expect("written"));
    for (row, micros) in [(0, Some(-5_i64)), (1, None)] {
        let value: ArrayRef =
            Arc::new(TimestampMicrosecondArray::from(vec![micros]).with_timezone_utc());
        let values = RecordBatch::try_from_iter([("at", value)]).expect("a batch");
        file = patch_row(&file, row, &values, false).expect("patched");
    }
    assert_eq!(integers(read(&file).column(0)), Int64Array::from(vec![Some(-5000), None, Some(3)]));
}

#[test]
fn a_pandas_range_index_is_stored_when_rows_are_deleted() {
    let rows = sample(0..3, false);
    let pandas = r#"{"columns": [], "index_columns":
        [{"kind": "range", "name": "year", "start": 2000, "stop": 2030, "step": 10}]}"#;
    let metadata = HashMap::from([("pandas".to_string(), pandas.to_string())]);
    let schema = rows.schema_ref().as_ref().clone().with_metadata(metadata);
    let rows = rows.with_schema(Arc::new(schema)).expect("the same fields");
    let patched = patch_row(&write(&rows, None), 1, &rows.slice(0, 1), true).expect("patched");
    assert_eq!(integers(&read(&patched)["year"]), Int64Array::from(vec![2000, 2020]));
}

#[test]
fn damaged_pages_are_an_error() {
    let rows = sample(0..100, false);
    let mut file = write(&rows, None).to_vec();
    file[4..200].fill(0xff);
    let error = patch_row(&file.into(), 1, &rows.slice(0, 1), true).expect_err("damaged");
    assert_eq!(error.code(), swath_common::error::ErrorCode::BadFileFormat);
}
