//! Compares the files of our encoder with those of the `parquet` crate.

use datafusion::arrow::array::BooleanArray;
use datafusion::arrow::array::{
    Decimal128Array, Float64Array, Int64Array, RecordBatch, StringViewArray,
};
use datafusion::arrow::compute::{concat_batches, nullif};
use datafusion::arrow::datatypes::TimeUnit;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::basic::{Compression, ZstdLevel};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use swath_common::values::dictionary_codes::Codes;

use super::*;
use crate::encode::parquet::ParquetWriter;
use crate::format::RowWriter;

const PAGE_ROWS: usize = 100;
const ROW_COUNT: usize = 6 * PAGE_ROWS;

/// A column of each supported type, from numbers.
fn columns(numbers: &[i64]) -> Vec<ArrayRef> {
    use DataType::*;
    let integers = Int64Array::from(numbers.to_vec());
    let narrow = cast(&integers, &Int32).expect("small numbers");
    let bytes = Int64Array::from_iter_values(numbers.iter().map(|it| it.rem_euclid(128)));
    let decimals = |precision: u8, factor: i128| -> ArrayRef {
        let values =
            Decimal128Array::from_iter_values(numbers.iter().map(|it| i128::from(*it) * factor));
        Arc::new(values.with_data_type(Decimal128(precision, 2)))
    };
    let float = |it: &i64| match it.rem_euclid(9) {
        0 => [0.0, -0.0, f64::NAN, f64::INFINITY][it.rem_euclid(4) as usize],
        _ => *it as f64 / 4.0,
    };
    let floats = Float64Array::from_iter_values(numbers.iter().map(float));
    let string = |it: &i64| {
        format!(
            "{}{it}",
            ["", "é", "\u{7f}", "\u{10ffff}"][it.rem_euclid(4) as usize]
                .repeat(it.rem_euclid(90) as usize)
        )
    };
    let strings = StringViewArray::from_iter_values(numbers.iter().map(string));
    let conversions: [(&dyn Array, DataType); 14] = [
        (&bytes, Int8),
        (&bytes, UInt8),
        (&bytes, UInt16),
        (&integers, Int16),
        (&integers, Int32),
        (&integers, Int64),
        (&integers, Timestamp(TimeUnit::Microsecond, Some("UTC".into()))),
        (&bytes, Time64(TimeUnit::Microsecond)),
        (&narrow, Date32),
        (&narrow, Time32(TimeUnit::Millisecond)),
        (&floats, Float32),
        (&floats, Float64),
        (&strings, Utf8),
        (&strings, Utf8View),
    ];
    let converted = conversions.map(|(values, to)| cast(values, &to).expect("it can be cast"));
    let decimals =
        [decimals(9, 1), decimals(18, 1 << 40), decimals(23, 1 << 58), decimals(38, 1 << 110)];
    converted.into_iter().chain(decimals).collect()
}

fn read(bytes: Vec<u8>) -> (RecordBatch, Arc<ParquetMetaData>) {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Optional);
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(Bytes::from(bytes), options);
    let reader = reader.expect("a footer");
    let schema = Arc::clone(reader.schema());
    let metadata = Arc::clone(reader.metadata());
    let batches: Vec<_> = reader.build().expect("a reader").map(|it| it.expect("rows")).collect();
    (concat_batches(&schema, &batches).expect("one batch"), metadata)
}

/// Each batch fills a page. With `has_same_pages`, no dictionary ends one early.
fn check(column: &ArrayRef, properties: &WriterProperties, has_same_pages: bool) {
    let rows = RecordBatch::try_from_iter([("x", Arc::clone(column))]).expect("a batch");
    let schema = rows.schema();
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    let writer = ParquetWriter::new(&mut ours, &schema, (properties.clone(), None), 1);
    let mut writer = Box::new(writer.expect("opens"));
    let reference =
        ArrowWriter::try_new(&mut theirs, Arc::clone(&schema), Some(properties.clone()));
    let mut reference = reference.expect("opens");
    for start in (0..ROW_COUNT).step_by(PAGE_ROWS) {
        let mut part = column.slice(start, PAGE_ROWS);
        if let Some(codes) = Codes::compute(&part, PAGE_ROWS).filter(|_| start >= ROW_COUNT / 2) {
            part = codes.into_array().expect("strings");
        }
        let batch = RecordBatch::try_new(Arc::clone(&schema), vec![part]).expect("a batch");
        writer.write(&batch).expect("written");
        reference.write(&batch).expect("written");
    }
    writer.finish().expect("written");
    reference.close().expect("written");
    let ((found, ours), (_, theirs), data_type) = (read(ours), read(theirs), column.data_type());
    assert_eq!(found, rows, "{data_type}");
    let our_chunk = ours.row_group(0).column(0);
    let their_chunk = theirs.row_group(0).column(0);
    let leaf = our_chunk.column_descr_ptr();
    assert!(FlatEncoder::new(data_type, &leaf, &Arc::new(properties.clone())).is_some());
    // The text tells the signs of zero apart.
    let text = |value: &dyn std::fmt::Debug| format!("{value:?}");
    assert_eq!(text(&our_chunk.statistics()), text(&their_chunk.statistics()), "{data_type}");
    if has_same_pages {
        let bounds = |footer: &ParquetMetaData| {
            let index = text(&footer.column_index());
            index
                .split("repetition_level_histograms")
                .next()
                .map(str::to_string)
                .zip(index.split("min_").nth(1).map(str::to_string))
        };
        assert_eq!(bounds(&ours), bounds(&theirs), "{data_type}");
        assert_eq!(
            our_chunk.unencoded_byte_array_data_bytes(),
            their_chunk.unencoded_byte_array_data_bytes()
        );
    }
}

#[test]
fn values_and_statistics_agree_with_the_parquet_crate() {
    let mut random = StdRng::seed_from_u64(1);
    let mut draw =
        |count: i64| Vec::from_iter((0..ROW_COUNT).map(|_| random.random_range(-count..count)));
    let rows = 0..ROW_COUNT as i64;
    let shapes = [
        draw(3),
        draw(9_000),
        rows.clone().collect(),
        rows.clone().rev().collect(),
        rows.map(|row| row / 150 * 9).collect(),
    ];
    let null_patterns: [fn(usize) -> bool; 4] =
        [|_| false, |row| row % 7 == 3, |row| row / 130 % 2 == 0, |_| true];
    let codecs =
        [Compression::UNCOMPRESSED, Compression::SNAPPY, Compression::ZSTD(ZstdLevel::default())];
    for (numbers, codec) in shapes.iter().zip(codecs.into_iter().cycle()) {
        let builder = WriterProperties::builder()
            .set_compression(codec)
            .set_data_page_row_count_limit(PAGE_ROWS)
            .set_write_batch_size(PAGE_ROWS);
        let plain = builder.clone().set_dictionary_enabled(false).build();
        let tight = builder
            .clone()
            .set_dictionary_page_size_limit(500)
            .set_data_page_size_limit(300)
            .build();
        let default = builder.build();
        for (column, is_null) in
            columns(numbers).iter().flat_map(|it| null_patterns.map(|nulls| (it, nulls)))
        {
            let mask = BooleanArray::from_iter((0..ROW_COUNT).map(is_null));
            let column = nullif(column, &mask).expect("a column");
            check(&column, &default, true);
            check(&column, &plain, true);
            check(&column, &tight, false);
        }
    }
}
