//! Parquet writer with page checksums.
//!
//! ```text
//! batches -> one encoder per leaf column -> pages, each a header and a body
//!         -> the CRC of the body is added to the header -> appended to the file by row group
//! ```
//!
//! The format has a field for the CRC-32 of a page (`crc` in `PageHeader`, parquet.thrift), which
//! the `parquet` crate verifies but does not write. So the encoded pages are taken from the
//! encoders, and their headers, which are structs in the Thrift compact protocol, are rewritten
//! with that field added.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, Schema, SchemaRef};
use parking_lot::Mutex;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::{
    ArrowRowGroupWriterFactory, ArrowWriterOptions, PageKey, PageStore, PageStoreArgs,
    PageStoreFactory,
};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::OffsetIndexBuilder;
use parquet::file::page_index::offset_index::OffsetIndexMetaData;
use parquet::file::properties::WriterProperties;
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::SchemaDescriptor;

use super::parquet_dictionary::would_overflow;
use super::parquet_flat::FlatEncoder;
use super::parquet_int96;
use super::parquet_intervals::{self, encode_intervals};
use super::parquet_logical::LogicalColumns;
use super::parquet_queue::{Encoder, Encoders};
use super::parquet_template::{ParquetTemplate, declare_chunk};
use super::parquet_types::{storable_column, storable_type};
use crate::format::RowWriter;

/// Writes rows as one Parquet file.
pub(crate) struct ParquetWriter<W: Write + Send> {
    file: SerializedFileWriter<W>,
    /// The columns as the encoders get them, and their leaves.
    schema: SchemaRef,
    leaves: SchemaDescriptor,
    /// For each column, whether the file declares it as INT96.
    is_int96: Vec<bool>,
    logical: LogicalColumns,
    properties: WriterProperties,
    rows_max: Option<usize>,
    len_max_bytes: Option<usize>,
    group: Option<Group>,
    group_count: usize,
    thread_count: usize,
}

/// A row group that is being encoded.
struct Group {
    columns: Encoders,
    /// Includes the rows in the queue.
    row_count: usize,
}

/// The pages of a column in the order of encoding, as alternating headers and bodies.
pub(super) type PageBuffers = Arc<Mutex<Vec<Bytes>>>;

impl<W: Write + Send> ParquetWriter<W> {
    /// Begins a file.
    pub(crate) fn new(
        out: W,
        schema: &SchemaRef,
        (properties, template): (WriterProperties, Option<&ParquetTemplate>),
        thread_count: usize,
    ) -> io::Result<Self> {
        // The crate would write the negative parts of these, which other readers take for large
        // values.
        let is_partial_interval = |field: &&FieldRef| matches!(field.data_type(), DataType::Interval(unit) if *unit != IntervalUnit::MonthDayNano);
        if let Some(field) = schema.fields().iter().find(is_partial_interval) {
            return Err(parquet_intervals::unwritable(field.name()).into());
        }
        let (rows_max, len_max_bytes) =
            (properties.max_row_group_row_count(), properties.max_row_group_bytes());
        let storable = |field: &FieldRef| {
            let data_type = storable_type(field.data_type());
            let is_nullable =
                field.is_nullable() || template.is_some_and(|it| it.is_optional(field));
            field.as_ref().clone().with_data_type(data_type).with_nullable(is_nullable)
        };
        let mut fields: Vec<Field> = schema.fields().iter().map(storable).collect();
        let logical = LogicalColumns::take(&mut fields, template);
        let mut metadata = schema.metadata().clone();
        logical.record(&mut metadata);
        let is_int96 = fields.iter().map(|field| template.is_some_and(|it| it.is_int96(field)));
        let is_int96: Vec<bool> = is_int96.collect();
        let encoded = fields.iter().zip(&is_int96).map(|(field, is_int96)| match is_int96 {
            true => field.clone().with_data_type(parquet_int96::BYTES),
            false => field.clone(),
        });
        let with_metadata =
            |fields: Vec<Field>| Schema::new_with_metadata(fields, metadata.clone());
        let (schema, leaves) = parquet_intervals::schemas(&with_metadata(encoded.collect()))?;
        let annotated = logical.annotate(&leaves)?;
        let file = match template {
            None => {
                // This puts the Arrow schema into the footer.
                let options = ArrowWriterOptions::new()
                    .with_properties(properties.clone())
                    .with_parquet_schema(annotated);
                let writer = ArrowWriter::try_new_with_options(out, Arc::clone(&schema), options)?;
                writer.into_serialized_writer()?.0
            }
            Some(template) => {
                let (declared, _) = parquet_intervals::schemas(&with_metadata(fields))?;
                let footer = template.declare(&declared, &annotated)?;
                let added = properties.key_value_metadata().cloned().unwrap_or_default();
                let mut pairs = footer.metadata;
                pairs.retain(|pair| added.iter().all(|other| other.key != pair.key));
                pairs.extend(added);
                let properties =
                    properties.clone().into_builder().set_key_value_metadata(Some(pairs));
                let root = footer.leaves.root_schema_ptr();
                SerializedFileWriter::new(out, root, Arc::new(properties.build()))?
            }
        };
        let (group, group_count) = (None, 0);
        Ok(ParquetWriter {
            file,
            schema,
            leaves,
            is_int96,
            logical,
            properties,
            rows_max,
            len_max_bytes,
            group,
            group_count,
            thread_count,
        })
    }

    /// Begins a row group, whose first rows decide which columns get a dictionary.
    fn begin_group(&self, batch: &RecordBatch) -> Result<Group> {
        let mut properties = self.properties.clone().into_builder();
        for (idx, leaf) in self.leaves.columns().iter().enumerate() {
            let column = batch.column(self.leaves.get_column_root_idx(idx));
            if would_overflow(column, self.properties.dictionary_page_size_limit()) {
                properties = properties.set_column_dictionary_enabled(leaf.path().clone(), false);
            }
        }
        // Encoders take their properties from a file, so they get one that is discarded. It has no
        // annotations, with which they would truncate the bounds of JSON within a character.
        let root = self.leaves.root_schema_ptr();
        let properties = Arc::new(properties.build());
        let file = SerializedFileWriter::new(io::sink(), root, Arc::clone(&properties))?;
        let pages = Arc::new(Pages::default());
        let columns = ArrowRowGroupWriterFactory::new(&file, Arc::clone(&self.schema))
            .with_page_store_factory(Arc::clone(&pages) as _)
            .create_column_writers(self.group_count)?;
        let choose = |(idx, (general, pages))| {
            let field = self.schema.field(self.leaves.get_column_root_idx(idx));
            match FlatEncoder::new(field.data_type(), &self.leaves.column(idx), &properties) {
                Some(flat) => Encoder::Flat(Box::new(flat)),
                None => Encoder::General(Box::new(general), pages),
            }
        };
        let columns = columns.into_iter().zip(pages.take()).enumerate().map(choose).collect();
        Ok(Group { columns: Encoders::new(columns, self.thread_count), row_count: 0 })
    }

    /// Encodes as many rows as the group has room for; returns how many.
    fn encode(&mut self, batch: &RecordBatch) -> io::Result<usize> {
        let group = match self.group.take() {
            Some(group) => group,
            None => self.begin_group(batch)?,
        };
        let group = self.group.insert(group);
        let room = self.rows_max.map_or(usize::MAX, |max| max - group.row_count);
        // Estimate how many rows fit from the average size of the earlier ones.
        let room =
            match self.len_max_bytes.zip(group.columns.len_bytes().checked_div(group.row_count)) {
                Some((max, row_len)) => {
                    let left = max.saturating_sub(group.columns.len_bytes());
                    room.min(left.checked_div(row_len).unwrap_or(usize::MAX).max(1))
                }
                None => room,
            };
        let rows = batch.slice(0, room.min(batch.num_rows()));
        for (idx, (field, array)) in self.schema.fields().iter().zip(rows.columns()).enumerate() {
            if let (true, DataType::Timestamp(unit, _)) = (self.is_int96[idx], array.data_type()) {
                group.columns.queue.push(field, parquet_int96::encode_timestamps(array, *unit)?)?;
                continue;
            }
            let array = storable_column(array).map_err(ParquetError::from)?;
            group
                .columns
                .queue
                .push(field, encode_intervals(self.logical.encode(idx, array)?, field)?)?;
        }
        // Only encoded rows have a known length, so none wait once the group is half full.
        match self.len_max_bytes.is_some_and(|max| group.columns.len_bytes() >= max / 2) {
            true => group.columns.encode()?,
            false => group.columns.encode_if_full()?,
        }
        group.row_count += rows.num_rows();
        let is_full = self.rows_max.is_some_and(|max| group.row_count >= max)
            || self.len_max_bytes.is_some_and(|max| group.columns.len_bytes() >= max);
        if is_full {
            self.end_group()?;
        }
        Ok(rows.num_rows())
    }

    fn end_group(&mut self) -> io::Result<()> {
        let Some(group) = self.group.take() else { return Ok(()) };
        let chunks = group.columns.close()?;
        let declared = self.file.schema_descr().columns().to_vec();
        let mut written = self.file.next_row_group()?;
        for ((buffers, close), leaf) in chunks.into_iter().zip(declared) {
            let (pages, close) = with_checksums(buffers, declare_chunk(close, leaf)?)?;
            written.append_column(&pages, close)?;
        }
        written.close()?;
        self.group_count += 1;
        Ok(())
    }
}

impl<W: Write + Send> RowWriter for ParquetWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let mut start = 0;
        while start < batch.num_rows() {
            start += self.encode(&batch.slice(start, batch.num_rows() - start))?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.end_group()?;
        self.file.into_inner()?.flush()
    }
}

/// Collects the encoded pages of each column, so that the writer can add checksums.
#[derive(Debug, Default)]
struct Pages(Mutex<Vec<PageBuffers>>);

impl Pages {
    /// The pages of the columns that were started since the last call.
    fn take(&self) -> Vec<PageBuffers> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl PageStoreFactory for Pages {
    fn create(&self, _args: &PageStoreArgs<'_>) -> Result<Box<dyn PageStore>> {
        let buffers = PageBuffers::default();
        self.0.lock().push(Arc::clone(&buffers));
        Ok(Box::new(SharedPageStore { buffers, len_bytes: 0 }))
    }
}

struct SharedPageStore {
    buffers: PageBuffers,
    len_bytes: usize,
}

impl PageStore for SharedPageStore {
    fn put(&mut self, value: Bytes) -> Result<PageKey> {
        self.len_bytes += value.len();
        let mut buffers = self.buffers.lock();
        buffers.push(value);
        Ok(PageKey::new(buffers.len() as u64 - 1))
    }

    fn take(&mut self, _key: PageKey) -> Result<Bytes> {
        Err(ParquetError::General("only the file writer can take pages".into()))
    }

    fn memory_size(&self) -> usize {
        self.len_bytes
    }
}

/// Adds a checksum to each page of a column chunk. Returns the pages in file order, and the
/// metadata with adjusted offsets and sizes.
pub(crate) fn with_checksums(
    buffers: Vec<Bytes>,
    mut close: ColumnCloseResult,
) -> Result<(Chunk, ColumnCloseResult)> {
    let len_before: usize = buffers.iter().map(Bytes::len).sum();
    let (mut dictionary, mut data) = (Vec::new(), Vec::new());
    for [header, body] in buffers.as_chunks().0 {
        let (header, is_dictionary) = with_checksum(header, body)
            .ok_or_else(|| ParquetError::General("invalid page header".into()))?;
        let pages = if is_dictionary { &mut dictionary } else { &mut data };
        pages.push((header, body.clone()));
    }
    let len_of = |(header, body): &(Bytes, Bytes)| header.len() + body.len();
    let dictionary_len: usize = dictionary.iter().map(len_of).sum();
    let lens: Vec<usize> = data.iter().map(len_of).collect();
    let len = dictionary_len + lens.iter().sum::<usize>();
    // The dictionary is encoded last, but stored first.
    let buffers = dictionary.into_iter().chain(data).flat_map(|(header, body)| [header, body]);
    let chunk = Chunk { buffers: buffers.collect(), len };
    let uncompressed_len = close.metadata.uncompressed_size() + (len - len_before) as i64;
    let metadata = close
        .metadata
        .into_builder()
        .set_total_compressed_size(len as i64)
        .set_total_uncompressed_size(uncompressed_len)
        .set_dictionary_page_offset((dictionary_len > 0).then_some(0))
        .set_data_page_offset(dictionary_len as i64);
    close.metadata = metadata.build()?;
    close.bytes_written = len as u64;
    close.offset_index = close
        .offset_index
        .map(|index| rebuild_offset_index(&index, &lens, dictionary_len, close.rows_written));
    Ok((chunk, close))
}

/// Rebuilds an offset index for consecutive pages of sizes `lens` that begin at `start`.
fn rebuild_offset_index(
    index: &OffsetIndexMetaData,
    lens: &[usize],
    start: usize,
    row_count: u64,
) -> OffsetIndexMetaData {
    let mut builder = OffsetIndexBuilder::new();
    let mut offset = start;
    let locations = index.page_locations();
    for (idx, (location, len)) in locations.iter().zip(lens).enumerate() {
        let end = locations.get(idx + 1).map_or(row_count as i64, |next| next.first_row_index);
        builder.append_row_count(end - location.first_row_index);
        builder.append_offset_and_size(offset as i64, *len as i32);
        let sizes = index.unencoded_byte_array_data_bytes();
        builder.append_unencoded_byte_array_data_bytes(
            sizes.and_then(|sizes| sizes.get(idx).copied()),
        );
        offset += len;
    }
    builder.build()
}

/// Adds the checksum of `body` to a page header, and also returns whether it is a dictionary page.
/// Returns `None` if the header is invalid or already has a checksum.
///
/// In the Thrift compact protocol, a field is four bits for the difference from the previous field
/// ID, four bits for the type, and the value. Fields 1 to 3 are the page type and two sizes; field
/// 4 is the checksum.
fn with_checksum(header: &[u8], body: &[u8]) -> Option<(Bytes, bool)> {
    const NEXT_INT: u8 = 0x15;
    const DICTIONARY: u8 = 2 << 1;
    let mut end = 0;
    for _ in 0..3 {
        if *header.get(end)? != NEXT_INT {
            return None;
        }
        end += 2 + header.get(end + 1..)?.iter().take_while(|byte| **byte >= 0x80).count();
    }
    let following = *header.get(end)?;
    // The next field ID must be greater than 4.
    if following >> 4 < 2 {
        return None;
    }
    let mut crc = flate2::Crc::new();
    crc.update(body);
    let crc = crc.sum() as i32;
    let mut zigzag = ((crc << 1) ^ (crc >> 31)) as u32;
    let mut patched = Vec::with_capacity(header.len() + 6);
    patched.extend_from_slice(&header[..end]);
    patched.push(NEXT_INT);
    while zigzag >= 0x80 {
        patched.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    patched.push(zigzag as u8);
    patched.push(following - 0x10);
    patched.extend_from_slice(&header[end + 1..]);
    Some((patched.into(), header[1] == DICTIONARY))
}

/// The bytes of a column chunk, as consecutive buffers.
pub(crate) struct Chunk {
    buffers: VecDeque<Bytes>,
    len: usize,
}

impl From<Bytes> for Chunk {
    fn from(pages: Bytes) -> Self {
        Chunk { len: pages.len(), buffers: VecDeque::from([pages]) }
    }
}

impl Length for Chunk {
    fn len(&self) -> u64 {
        self.len as u64
    }
}

impl ChunkReader for Chunk {
    type T = ChunkCursor;

    fn get_read(&self, start: u64) -> Result<ChunkCursor> {
        let mut buffers = ChunkCursor(self.buffers.clone());
        buffers.skip(start as usize);
        Ok(buffers)
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut bytes = vec![0; length];
        self.get_read(start)?.read_exact(&mut bytes)?;
        Ok(bytes.into())
    }
}

/// A reader over the remaining buffers of a [`Chunk`].
pub(crate) struct ChunkCursor(VecDeque<Bytes>);

impl ChunkCursor {
    fn skip(&mut self, mut count: usize) {
        while let Some(first) = self.0.front_mut() {
            if count < first.len() {
                first.advance(count);
                return;
            }
            count -= first.len();
            self.0.pop_front();
        }
    }
}

impl Read for ChunkCursor {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        self.skip(0);
        let Some(first) = self.0.front() else { return Ok(0) };
        let count = first.len().min(to.len());
        to[..count].copy_from_slice(&first[..count]);
        self.skip(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{
        ArrayRef, Float64Array, Int64Array, ListArray, StringArray, StructArray,
    };
    use datafusion::arrow::compute::concat_batches;
    use datafusion::arrow::datatypes::{DataType, Field, Int32Type};
    use parquet::arrow::arrow_reader::{
        ArrowReaderOptions, ParquetRecordBatchReaderBuilder, RowSelection, RowSelector,
    };
    use parquet::basic::Compression;
    use parquet::file::metadata::PageIndexPolicy;
    use parquet::file::properties::WriterPropertiesBuilder;

    use super::*;

    /// Repeated and unique strings, NULLs, numbers, lists and structs.
    fn rows(start: i64, count: i64) -> RecordBatch {
        let range = start..start + count;
        let lists = range.clone().map(|n| {
            (n % 5 > 0).then(|| (0..n as i32 % 4).map(Some).collect::<Vec<Option<i32>>>())
        });
        let lists = ListArray::from_iter_primitive::<Int32Type, _, _>(lists);
        let doubles: ArrayRef =
            Arc::new(range.clone().map(|n| n as f64 / 3.0).collect::<Float64Array>());
        let field = Arc::new(Field::new("double", DataType::Float64, true));
        let strings = range.clone().map(|n| (n % 7 > 0).then(|| format!("text {}", n % 11)));
        let columns: [(&str, ArrayRef); 5] = [
            ("number", Arc::new(range.clone().map(Some).collect::<Int64Array>())),
            ("repeated", Arc::new(strings.collect::<StringArray>())),
            (
                "unique",
                Arc::new(range.map(|n| Some(n.to_string().repeat(3))).collect::<StringArray>()),
            ),
            ("list", Arc::new(lists)),
            ("struct", Arc::new(StructArray::from(vec![(field, doubles)]))),
        ];
        RecordBatch::try_from_iter(columns.map(|(name, array)| (name, array))).expect("a batch")
    }

    fn file(builder: WriterPropertiesBuilder) -> (Vec<u8>, RecordBatch) {
        let properties = builder
            .set_data_page_row_count_limit(100)
            .set_write_batch_size(50)
            .set_column_bloom_filter_enabled("unique".into(), true)
            .build();
        let batches = [rows(0, 1000), rows(1000, 1), rows(1001, 1499)];
        let mut bytes = Vec::new();
        let writer = ParquetWriter::new(&mut bytes, &batches[0].schema(), (properties, None), 2);
        let mut writer = Box::new(writer.expect("opens"));
        batches.iter().for_each(|batch| writer.write(batch).expect("written"));
        writer.finish().expect("written");
        (bytes, concat_batches(&batches[0].schema(), &batches).expect("one batch"))
    }

    fn builder(bytes: &[u8]) -> ParquetRecordBatchReaderBuilder<Bytes> {
        let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Required);
        let bytes = Bytes::copy_from_slice(bytes);
        ParquetRecordBatchReaderBuilder::try_new_with_options(bytes, options).expect("a footer")
    }

    fn read(builder: ParquetRecordBatchReaderBuilder<Bytes>) -> Option<RecordBatch> {
        let schema = Arc::clone(builder.schema());
        let batches = builder.build().ok()?.collect::<std::result::Result<Vec<_>, _>>().ok()?;
        concat_batches(&schema, &batches).ok()
    }

    #[test]
    fn files_round_trip_with_and_without_page_skipping() {
        for compression in [Compression::UNCOMPRESSED, Compression::SNAPPY] {
            let properties = WriterProperties::builder().set_compression(compression);
            let (bytes, rows) = file(properties.set_max_row_group_row_count(Some(700)));
            let groups = builder(&bytes).metadata().row_groups().to_vec();
            let counts: Vec<i64> = groups.iter().map(|group| group.num_rows()).collect();
            assert_eq!(counts, [700, 700, 700, 400]);
            assert!(groups[0].column(2).bloom_filter_offset().is_some());
            assert_eq!(read(builder(&bytes)).expect("readable"), rows);
            // Pages are found by the offsets of their index.
            let selection = vec![RowSelector::skip(1234), RowSelector::select(321)];
            let some = builder(&bytes).with_row_selection(RowSelection::from(selection));
            assert_eq!(read(some).expect("readable"), rows.slice(1234, 321));
        }
        let properties = WriterProperties::builder().set_max_row_group_bytes(Some(20_000));
        let (bytes, rows) = file(properties.set_max_row_group_row_count(None));
        let read_again = builder(&bytes);
        assert!(read_again.metadata().num_row_groups() > 1);
        assert_eq!(read(read_again).expect("readable"), rows);
    }

    #[test]
    fn queued_rows_give_the_same_file() {
        let [queued, direct, background] = ["queued", "direct", "background"].map(|mode| {
            let (mut bytes, schema) = (Vec::new(), rows(0, 3000).schema());
            let writer =
                ParquetWriter::new(&mut bytes, &schema, (WriterProperties::default(), None), 2);
            let mut writer = Box::new(writer.expect("opens"));
            for start in [0, 3000, 6000] {
                writer.write(&rows(start, 3000).slice(1, 2900)).expect("written");
                let group = writer.group.as_mut().expect("a group");
                assert!(group.columns.queue.len_bytes > 0);
                if mode == "direct" {
                    group.columns.encode().expect("encoded");
                } else if mode == "background" {
                    group.columns.queue.len_bytes = 1 << 30;
                    group.columns.encode_if_full().expect("started");
                    assert_eq!(group.columns.queue.len_bytes, 0);
                }
            }
            writer.finish().expect("written");
            bytes
        });
        assert!(queued == direct && queued == background);
    }

    #[test]
    fn a_bit_that_changes_in_any_page_is_an_error() {
        let (bytes, _) =
            file(WriterProperties::builder().set_compression(Compression::UNCOMPRESSED));
        let known = builder(&bytes);
        let metadata = known.metadata();
        let mut ends: Vec<usize> = Vec::new();
        for (group, columns) in metadata.offset_index().expect("an index").iter().enumerate() {
            for (column, index) in columns.iter().enumerate() {
                let chunk = metadata.row_group(group).column(column);
                let pages = index.page_locations().iter();
                ends.extend(
                    pages.map(|page| page.offset as usize + page.compressed_page_size as usize),
                );
                ends.extend(
                    chunk.dictionary_page_offset().map(|_| chunk.data_page_offset() as usize),
                );
            }
        }
        assert!(ends.len() > 100, "{}", ends.len());
        for end in ends {
            let mut broken = bytes.clone();
            broken[end - 1] ^= 1;
            assert!(read(builder(&broken)).is_none(), "the page that ends at {end}");
        }
    }

    #[test]
    fn a_header_gets_exactly_one_checksum() {
        // Kind 0, lengths 200 and 3, then field 5, a struct.
        let header = [0x15, 0, 0x15, 0x90, 0x03, 0x15, 6, 0x2c, 0x15, 2, 0, 0];
        let (patched, is_dictionary) = with_checksum(&header, b"abc").expect("a header");
        assert!(!is_dictionary);
        // CRC-32 of `abc` is 0x352441c2.
        let zigzag: u32 = 0x352441c2 << 1;
        let varint: Vec<u8> = (0..5)
            .map(|group| (zigzag >> (7 * group)) as u8 & 0x7f | if group < 4 { 0x80 } else { 0 })
            .collect();
        let expected = [&header[..7], &[0x15], &varint, &[0x1c], &header[8..]].concat();
        assert_eq!(patched, expected);
        assert!(with_checksum(&patched, b"abc").is_none());
        assert!(with_checksum(&header[..6], b"abc").is_none());
    }
}
