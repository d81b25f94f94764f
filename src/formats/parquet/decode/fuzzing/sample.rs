//! Random Parquet files of one column, in every type and encoding that the decoder supports.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Decimal128Array, Int64Array, ListArray, RecordBatch, StringArray,
    UInt32Array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ParquetRecordBatchReaderBuilder};
use parquet::arrow::{ArrowWriter, add_encoded_arrow_schema_to_metadata};
use parquet::basic::{Compression, Encoding};
use parquet::data_type::{Int96, Int96Type};
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::properties::{WriterProperties, WriterVersion};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use swath_common::error::{Error, Result};

use super::super::{ByteSource, ColumnShape, Decoded, ShapeReader, Usage};

/// A seeded xorshift generator.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Random((seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        (self.next() >> 8) as usize % end
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }
}

impl ByteSource for Bytes {
    fn read_at(&mut self, buffer: &mut [u8], offset: u64) -> Result<()> {
        buffer.copy_from_slice(&self[offset as usize..][..buffer.len()]);
        Ok(())
    }

    fn check_page_size(&self, len_bytes: u64) -> Result<()> {
        if len_bytes < 1 << 24 { Ok(()) } else { Err(Error::data("too large")) }
    }

    fn file_name(&self) -> &str {
        "test"
    }
}

/// A column, and the encodings that its physical type can have besides PLAIN.
pub(super) fn random_column(random: &mut Random, row_count: usize) -> (ArrayRef, Vec<Encoding>) {
    use DataType::*;
    let null_percent = random.pick(&[0, 0, 3, 50, 99, 100]);
    let (spread, run_len) = (random.pick(&[1, 3, 100, 5000, i64::MAX]), random.pick(&[1, 1, 40]));
    let mut value = None;
    let mut next = |row: usize| {
        if row.is_multiple_of(run_len) {
            value = (random.below(100) >= null_percent).then(|| random.next() as i64 % spread);
        }
        value
    };
    let numbers: Int64Array = (0..row_count).map(&mut next).collect();
    let integers = vec![Encoding::DELTA_BINARY_PACKED, Encoding::BYTE_STREAM_SPLIT];
    let decimals = |precision: u8| -> ArrayRef {
        let values: Decimal128Array =
            numbers.unary(|value| i128::from(value) * 1009 % 10_i128.pow(precision.into()));
        Arc::new(values.with_precision_and_scale(precision, 2).expect("valid"))
    };
    let as_type = |data_type: DataType| cast(&numbers, &data_type).expect("casts");
    match random.below(8) {
        0 => (
            Arc::new(BooleanArray::from_unary(&numbers, |value| value % 2 == 0)),
            vec![Encoding::RLE],
        ),
        1 => (as_type(random.pick(&[Float32, Float64])), vec![Encoding::BYTE_STREAM_SPLIT]),
        2 => (decimals(random.pick(&[7, 15])), integers),
        3 => (
            decimals(random.pick(&[20, 38])),
            vec![Encoding::DELTA_BYTE_ARRAY, Encoding::BYTE_STREAM_SPLIT],
        ),
        4 | 5 => {
            let types = [
                Int8,
                Int16,
                Int32,
                Int64,
                UInt8,
                UInt32,
                UInt64,
                Timestamp(TimeUnit::Microsecond, None),
            ];
            (as_type(random.pick(&types)), integers)
        }
        _ => {
            let (piece, longest) = (random.pick(&["a", "é€"]), random.pick(&[3, 14, 200]));
            let text = |value: i64| {
                piece.repeat(value.unsigned_abs() as usize % longest) + &value.to_string()[1..]
            };
            let strings: StringArray = numbers.iter().map(|value| value.map(text)).collect();
            let strings = cast(&strings, &random.pick(&[Utf8, Utf8, Binary])).expect("casts");
            (strings, vec![Encoding::DELTA_BYTE_ARRAY, Encoding::DELTA_LENGTH_BYTE_ARRAY])
        }
    }
}

/// Splits values into lists, among which are empty and NULL ones.
fn random_lists(random: &mut Random, values: ArrayRef) -> ArrayRef {
    let (mut lens, mut left, longest) = (Vec::new(), values.len(), random.pick(&[2, 5, 400]));
    while left > 0 {
        lens.push(random.below(longest).min(left));
        left -= lens[lens.len() - 1];
    }
    let nulls = (random.below(2) == 0)
        .then(|| lens.iter().map(|len| *len > 0 || random.below(2) == 0).collect());
    let item = Field::new(
        "item",
        values.data_type().clone(),
        values.null_count() > 0 || random.below(2) == 0,
    );
    Arc::new(ListArray::new(Arc::new(item), OffsetBuffer::from_lengths(lens), values, nulls))
}

fn random_file(random: &mut Random, value_count: usize, codec: Compression) -> Bytes {
    let (mut column, mut encodings) = random_column(random, value_count);
    if random.below(3) == 0 {
        column = random_lists(random, column);
    }
    encodings.extend([Encoding::PLAIN; 2]);
    write_column(random, column, &encodings, codec)
}

pub(super) fn write_column(
    random: &mut Random,
    column: ArrayRef,
    encodings: &[Encoding],
    codec: Compression,
) -> Bytes {
    let is_optional = column.null_count() > 0 || random.below(2) == 0;
    let batch =
        RecordBatch::try_from_iter_with_nullable([("c", column, is_optional)]).expect("a batch");
    let properties = random_properties(random, encodings, codec);
    let mut writer =
        ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties)).expect("opens");
    writer.write(&batch).expect("writes");
    writer.into_inner().expect("closes").into()
}

fn random_properties(
    random: &mut Random,
    encodings: &[Encoding],
    codec: Compression,
) -> WriterProperties {
    WriterProperties::builder()
        .set_writer_version(random.pick(&[WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0]))
        .set_compression(codec)
        .set_encoding(random.pick(encodings))
        .set_dictionary_enabled(random.below(2) == 0)
        .set_dictionary_page_size_limit(random.pick(&[500, 1 << 20]))
        .set_write_page_header_statistics(random.below(2) == 0)
        .set_write_batch_size(61)
        .set_data_page_row_count_limit(random.pick(&[100, 700, 20_000]))
        .build()
}

/// INT96 timestamps, which Arrow's writer lacks, with the hint of any unit.
pub(super) fn random_int96_file(random: &mut Random, row_count: usize) -> Bytes {
    use TimeUnit::{Microsecond, Millisecond, Nanosecond, Second};
    let (null_percent, spread) = (random.pick(&[0, 30, 100]), random.pick(&[3, 1 << 22, 1 << 32]));
    let levels =
        Vec::from_iter((0..row_count).map(|_| i16::from(random.below(100) >= null_percent)));
    let value = |_| Int96::from(Vec::from_iter((0..3).map(|_| random.below(spread) as u32)));
    let values = Vec::from_iter(levels.iter().copied().filter(|level| *level == 1).map(value));
    let unit = random.pick(&[Second, Millisecond, Microsecond, Nanosecond]);
    let hint = Schema::new(vec![Field::new("c", DataType::Timestamp(unit, None), true)]);
    let mut properties = random_properties(random, &[Encoding::PLAIN], Compression::UNCOMPRESSED);
    add_encoded_arrow_schema_to_metadata(&hint, &mut properties);
    let schema = parse_message_type("message m { optional int96 c; }").expect("a schema");
    let mut writer =
        SerializedFileWriter::new(Vec::new(), schema.into(), properties.into()).expect("opens");
    let mut group = writer.next_row_group().expect("opens");
    let mut column = group.next_column().expect("opens").expect("a column");
    column.typed::<Int96Type>().write_batch(&values, Some(&levels), None).expect("writes");
    column.close().expect("closes");
    group.close().expect("closes");
    writer.into_inner().expect("closes").into()
}

/// A valid file. Its methods read `bytes`, which may be a damaged copy, with the original footer.
pub(super) struct Sample {
    pub(super) bytes: Bytes,
    metadata: ArrowReaderMetadata,
    column: ColumnShape,
}

impl Sample {
    pub(super) fn new(random: &mut Random, value_count: usize, codec: Compression) -> Self {
        Self::from_file(random_file(random, value_count, codec))
    }

    pub(super) fn from_file(bytes: Bytes) -> Self {
        let metadata = ArrowReaderMetadata::load(&bytes, Default::default()).expect("a footer");
        let (field, leaves) =
            (metadata.schema().field(0), 0..metadata.parquet_schema().num_columns());
        let column = ColumnShape::new(metadata.metadata(), field, leaves, &[], &Usage::All)
            .expect("supported");
        Sample { bytes, metadata, column }
    }

    pub(super) fn row_group(&self) -> &RowGroupMetaData {
        self.metadata.metadata().row_group(0)
    }

    fn row_count(&self) -> usize {
        self.row_group().num_rows() as usize
    }

    /// All rows as the `parquet` crate reads them, unless it fails.
    pub(super) fn read_with_reference(&self, bytes: Bytes) -> Option<ArrayRef> {
        let builder =
            ParquetRecordBatchReaderBuilder::new_with_metadata(bytes, self.metadata.clone());
        let batch = builder.with_batch_size(self.row_count()).build().ok()?.next()?.ok()?;
        let data_type =
            self.column.as_flat().map_or(&self.column.root.data_type, |it| it.data_type());
        let rows = cast(batch.column(0), data_type).ok()?;
        (batch.num_rows() == self.row_count()).then_some(rows)
    }

    /// All rows as our decoder reads them.
    pub(super) fn read(&self, mut bytes: Bytes) -> Result<ArrayRef> {
        let mut reader = ShapeReader::new(&self.column, self.row_group());
        Ok(validated(&reader.read(&mut bytes, 0..self.row_count(), None)?, self.row_count()))
    }

    /// Reads random selections of rows, and compares them with `expected` if that is known.
    pub(super) fn check_selections(
        &self,
        random: &mut Random,
        mut bytes: Bytes,
        expected: Option<&ArrayRef>,
    ) -> Result<()> {
        let (mut reader, mut start) = (ShapeReader::new(&self.column, self.row_group()), 0);
        while start < self.row_count() {
            let len_max = random.pick(&[8, 70, 900, 900]);
            let len = (1 + random.below(len_max)).min(self.row_count() - start);
            let percent = random.pick(&[0, 1, 30, 95, 100, 100]);
            let selected: Vec<u32> =
                (0..len as u32).filter(|_| random.below(100) < percent).collect();
            let found = reader.read(
                &mut bytes,
                start..start + len,
                (percent < 100).then_some(&selected),
            )?;
            let found = validated(&found, selected.len());
            if let Some(expected) = expected {
                let wanted = take(&expected.slice(start, len), &UInt32Array::from(selected), None);
                assert_eq!(&found, &wanted.expect("takes"), "{len} rows from {start}");
            }
            start += len + random.pick(&[0, 0, 1, len_max / 3]);
        }
        Ok(())
    }
}

fn validated(rows: &Decoded, row_count: usize) -> ArrayRef {
    let array = rows.to_array().expect("gathers");
    array.to_data().validate_full().expect("a valid array");
    assert_eq!(array.len(), row_count);
    array
}

/// The supported codecs.
pub(super) fn codecs() -> [Compression; 5] {
    [
        Compression::UNCOMPRESSED,
        Compression::SNAPPY,
        Compression::ZSTD(Default::default()),
        Compression::GZIP(Default::default()),
        Compression::LZ4_RAW,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selected_rows_equal_those_of_the_parquet_crate() {
        for seed in 0..640 {
            let mut random = Random::new(seed);
            let (value_count, codec) = (1 + random.below(3000), random.pick(&codecs()));
            let sample = match seed < 600 {
                true => Sample::new(&mut random, value_count, codec),
                false => Sample::from_file(random_int96_file(&mut random, value_count)),
            };
            let expected = sample.read_with_reference(sample.bytes.clone()).expect("decodes");
            let read = sample.check_selections(&mut random, sample.bytes.clone(), Some(&expected));
            assert!(read.is_ok(), "seed {seed}: {read:?}");
        }
    }
}
