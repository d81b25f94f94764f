//! Parquet: footers read and checked by us, pages read by DataFusion's own source.
//!
//! Invariant: what a footer and the headers of pages claim is checked before they are decoded, and a decoder
//! that panics on hostile bytes becomes an error that names the file.

pub(crate) mod uuid;
mod validate_metadata;

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt64Array, new_null_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, FieldRef, IntervalUnit, Schema, SchemaRef, TimeUnit};
use datafusion::arrow::error::ArrowError;
use datafusion::common::config::TableParquetOptions;
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ScalarValue, Statistics};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::ParquetFileReaderFactory;
use datafusion::datasource::physical_plan::parquet::Int96Coercer;
use datafusion::datasource::physical_plan::parquet::metadata::DFParquetMetadata;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::error::DataFusionError;
use datafusion::physical_optimizer::pruning::PruningPredicate;
use datafusion::physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder};
use datafusion_datasource::TableSchema;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::arrow::parquet_to_arrow_schema;
use parquet::basic::{LogicalType, SortOrder, Type as PhysicalType};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{
    ColumnChunkMetaData, FileMetaData, KeyValue, ParquetMetaData, ParquetMetaDataBuilder,
    ParquetMetaDataReader, RowGroupMetaData,
};
use parquet::file::statistics::Statistics as Bounds;
use parquet::schema::types::SchemaDescPtr;

use super::column_cache::{ColumnCache, file_key, kept_type};
use super::compression::Compression;
use super::file_source::{FilePlan, READ_BYTES};
use super::source_file::{OpenFile, SourceFile};
use super::{FileColumn, FileLayout, Found, InputFormat, ReadRequest, Rows};
use crate::common::error::{Error, Place, Result};
use crate::common::notes::FileNote;
use crate::common::notes::{Counts, NoteKind, Notes};
use crate::storage::object_store::Object;

const TAIL_LEN_BYTES: u64 = 8;
/// What is read from the end at first: most footers fit.
const FOOTER_GUESS_LEN_BYTES: u64 = 64 * 1024;

/// What the footer of a Parquet file says.
#[derive(Clone)]
pub struct ParquetLayout {
    /// The decoded footer.
    pub metadata: Arc<ParquetMetaData>,
    /// The same with bounds that hold for all values.
    bounded: Arc<ParquetMetaData>,
    /// Its schema in Arrow types.
    pub schema: SchemaRef,
}

impl fmt::Debug for ParquetLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ParquetLayout({} columns)", self.schema.fields().len())
    }
}

impl ParquetLayout {
    /// Exact row count, and minima and maxima where the footer has them, of some columns of a table.
    pub fn statistics(&self, columns: &SchemaRef) -> Option<Statistics> {
        // Where a column is read as another type, its minimum is not the minimum of what is read.
        let same_types = columns.fields().iter().all(|field| {
            self.schema
                .field_with_name(field.name())
                .is_ok_and(|found| viewed(found.data_type()) == *field.data_type())
        });
        if !same_types {
            return None;
        }
        // To look for bounds takes longer than all else that is done for a file.
        if columns.fields().is_empty() {
            let row_count = usize::try_from(self.row_count()).ok()?;
            let unknown = Statistics::new_unknown(columns);
            return Some(unknown.with_num_rows(Precision::Exact(row_count)));
        }
        DFParquetMetadata::statistics_from_parquet_metadata(&self.bounded, columns).ok()
    }

    /// Which row groups may have rows for which this holds.
    pub fn surviving_row_groups(&self, filter: &PruningPredicate) -> Vec<bool> {
        let count = self.metadata.num_row_groups();
        filter.prune(&RowGroupBounds(self)).unwrap_or_else(|_| vec![true; count])
    }

    /// Rows in the file.
    pub fn row_count(&self) -> u64 {
        u64::try_from(self.metadata.file_metadata().num_rows()).unwrap_or(0)
    }

    /// The chunks of a column that the decoder gives as just this type; None for what is nested or cast.
    pub fn chunks(&self, column_idx: usize, data_type: &DataType) -> Option<Vec<Chunk>> {
        let found = self.schema.fields().get(column_idx)?.data_type();
        let is_given = match data_type {
            DataType::Utf8View => viewed(found) == DataType::Utf8View,
            other => found == other && (other.is_primitive() || *other == DataType::Boolean),
        };
        if !is_given {
            return None;
        }
        let schema = self.metadata.file_metadata().schema_descr();
        let leaf = (0..schema.num_columns())
            .find(|&leaf| schema.get_column_root_idx(leaf) == column_idx)?;
        if schema.column(leaf).physical_type() == PhysicalType::INT96 {
            // The decoder would give nanoseconds, which do not reach all of them.
            return None;
        }
        let chunk = |group: &RowGroupMetaData| {
            let column = group.column(leaf);
            let (start, len) = column.byte_range();
            let (value_len, texts_len) = match data_type {
                DataType::Utf8View => (size_of::<u128>(), column.uncompressed_size()),
                other => (kept_type(other).primitive_width().unwrap_or(1), 0),
            };
            let row_count = usize::try_from(group.num_rows()).unwrap_or(usize::MAX);
            let texts_len = usize::try_from(texts_len).unwrap_or(usize::MAX);
            let decoded_len_bytes = row_count.saturating_mul(value_len).saturating_add(texts_len);
            Chunk { start, end: start + len, decoded_len_bytes }
        };
        Some(self.metadata.row_groups().iter().map(chunk).collect())
    }
}

/// What the footer says of each row group.
struct RowGroupBounds<'a>(&'a ParquetLayout);

impl RowGroupBounds<'_> {
    fn of<T>(
        &self,
        column: &Column,
        read: impl FnOnce(StatisticsConverter<'_>, &[RowGroupMetaData]) -> ParquetResult<T>,
    ) -> Option<T> {
        let metadata = &self.0.bounded;
        let schema = metadata.file_metadata().schema_descr();
        let found = StatisticsConverter::try_new(&column.name, &self.0.schema, schema).ok()?;
        read(found.with_missing_null_counts_as_zero(false), metadata.row_groups()).ok()
    }
}

impl PruningStatistics for RowGroupBounds<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.of(column, |found, groups| found.row_group_mins(groups))
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.of(column, |found, groups| found.row_group_maxes(groups))
    }

    fn num_containers(&self) -> usize {
        self.0.bounded.num_row_groups()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let counts = self.of(column, |found, groups| found.row_group_null_counts(groups))?;
        Some(Arc::new(counts))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let groups = self.0.bounded.row_groups().iter();
        let counts: UInt64Array =
            groups.map(|group| u64::try_from(group.num_rows()).ok()).collect();
        Some(Arc::new(counts))
    }

    fn contained(&self, _column: &Column, _values: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}

/// Columns of a row group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RowGroup {
    /// Its position in the file.
    pub idx: usize,
    /// How long they are in the file.
    pub len_bytes: u64,
    /// Whether it is the first one that is read of the file.
    pub is_first: bool,
}

/// The values of a column in one row group.
pub struct Chunk {
    /// Where they begin in the file.
    pub start: u64,
    /// Where they end.
    pub end: u64,
    /// How much memory they take, about.
    pub decoded_len_bytes: usize,
}

/// Reads columns of a row group as rows. The source of DataFusion leaves out what a statement does not need;
/// this is for what stays in memory.
///
/// # Errors
/// When the file cannot be opened, or not decoded.
pub(crate) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    group: usize,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let fail = |error: ParquetError| {
        Error::data(format!("the file cannot be decoded: {error}")).at(Place::file(&file.name))
    };
    let Some(known) = &layout.parquet else {
        return Err(fail(ParquetError::General("it has no footer".into())));
    };
    let options = ArrowReaderOptions::new();
    let metadata =
        ArrowReaderMetadata::try_new(Arc::clone(&known.metadata), options).map_err(fail)?;
    let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(file.open()?, metadata);
    let sources: Vec<Option<usize>> =
        request.columns.iter().map(|wanted| layout.source_of(wanted)).collect();
    let mut read: Vec<usize> = sources.iter().flatten().copied().collect();
    read.sort_unstable();
    read.dedup();
    let mask = ProjectionMask::roots(builder.parquet_schema(), read.iter().copied());
    let reader = builder
        .with_projection(mask)
        .with_row_groups(vec![group])
        .with_batch_size(request.batch_rows)
        .build()
        .map_err(fail)?;
    let (name, request) = (file.name.clone(), Arc::clone(request));
    let batches = reader.map(move |batch| {
        let fail = |error: ArrowError| {
            Error::data(format!("the file cannot be decoded: {error}")).at(Place::file(&name))
        };
        let batch = batch.map_err(fail)?;
        Counts::bump(&request.notes.counts().rows_read, batch.num_rows() as u64);
        let array = |(source, field): (&Option<usize>, &FieldRef)| {
            match source.and_then(|source| read.binary_search(&source).ok()) {
                // Texts become views; all else is of that type.
                Some(position) => cast(batch.column(position), field.data_type()),
                None => Ok(new_null_array(field.data_type(), batch.num_rows())),
            }
        };
        let arrays = sources.iter().zip(request.schema.fields()).map(array);
        let arrays = arrays.collect::<Result<_, _>>().map_err(fail)?;
        RecordBatch::try_new(Arc::clone(&request.schema), arrays).map_err(fail)
    });
    Ok(Box::new(batches))
}

/// Bytes that a column takes in a file, its nested ones included.
pub(crate) fn compressed_len(metadata: &ParquetMetaData, name: &str) -> u64 {
    let columns = metadata.row_groups().iter().flat_map(|group| group.columns());
    columns
        .filter(|column| {
            let path = column.column_path().parts();
            path.first().is_some_and(|first| first.eq_ignore_ascii_case(name))
        })
        .map(|column| u64::try_from(column.compressed_size()).unwrap_or(0))
        .sum()
}

/// Strings and bytes as views: short values are compared without following a pointer. Dates as days, as
/// the file holds them. Numbers in the widths that DataFusion computes in without loss.
pub(crate) fn viewed(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
        DataType::Binary | DataType::LargeBinary => DataType::BinaryView,
        DataType::Date64 => DataType::Date32,
        DataType::Float16 => DataType::Float32,
        DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale) => {
            DataType::Decimal128(*precision, *scale)
        }
        other => other.clone(),
    }
}

/// The unit of the timestamps that Spark and Hive wrote: in nanoseconds, which have 64 bits, those before
/// 1677 and behind 2262 would wrap around.
const INT96_UNIT: TimeUnit = TimeUnit::Microsecond;

/// The source that reads the pages of Parquet files of such a schema.
pub(crate) fn source(
    schema: TableSchema,
    readers: Arc<dyn ParquetFileReaderFactory>,
) -> ParquetSource {
    let mut options = TableParquetOptions::default();
    options.global.coerce_int96 = Some("us".into());
    ParquetSource::new(schema)
        .with_table_parquet_options(options)
        .with_parquet_file_reader_factory(readers)
}

/// Reads the footer of a Parquet file.
///
/// # Errors
/// When the file is packed, cut short, or its footer makes no sense.
pub(crate) fn inspect(file: &Arc<SourceFile>, compression: Compression) -> Result<FileLayout> {
    let fail = |message: String| Error::data(message).at(Place::file(&file.name));
    if compression != Compression::None || file.is_stream() {
        return Err(fail("a Parquet file must lie on disk as it is, not packed or piped".into())
            .hint("unpack it into a file first"));
    }
    let name = &file.name;
    let metadata = Arc::new(read_footer(file)?);
    let bounded = guarded(&file.name, || with_sound_bounds(&metadata))?;
    let schema = guarded(&file.name, || schema_of(metadata.file_metadata()))?;
    let file = metadata.file_metadata();
    let is_uuid = |idx: usize| {
        let column = file.schema_descr().root_schema().get_fields().get(idx);
        column.is_some_and(|column| {
            column.get_basic_info().logical_type_ref() == Some(&LogicalType::Uuid)
        })
    };
    let columns = schema
        .fields()
        .iter()
        .enumerate()
        .map(|(idx, field)| {
            let data_type =
                if is_uuid(idx) { DataType::Utf8View } else { viewed(field.data_type()) };
            FileColumn { name: field.name().clone(), found: Found::Typed(data_type) }
        })
        .collect();
    Ok(FileLayout {
        format: InputFormat::Parquet,
        compression,
        columns,
        csv: None,
        notes: without_months(&schema, name),
        parquet: Some(ParquetLayout { metadata, bounded, schema }),
    })
}

/// The schema of a footer in Arrow types. That of the file looked at last is remembered: those of a folder have the same.
fn schema_of(file: &FileMetaData) -> Result<SchemaRef, ParquetError> {
    type Known = (SchemaDescPtr, Option<Vec<KeyValue>>, SchemaRef);
    static LAST: Mutex<Option<Known>> = Mutex::new(None);
    let (described, pairs) = (file.schema_descr(), file.key_value_metadata());
    if let Some((known, known_pairs, schema)) = &*LAST.lock()
        && known.as_ref() == described
        && known_pairs.as_ref() == pairs
    {
        return Ok(Arc::clone(schema));
    }
    let schema = parquet_to_arrow_schema(described, pairs)?;
    let schema = Int96Coercer::new(described, &schema, &INT96_UNIT).coerce().unwrap_or(schema);
    let schema = Arc::new(schema);
    *LAST.lock() = Some((file.schema_descr_ptr(), pairs.cloned(), Arc::clone(&schema)));
    Ok(schema)
}

/// Says which columns lose something: the decoder has days and milliseconds of an interval, or its months.
fn without_months(schema: &Schema, file_name: &str) -> Vec<FileNote> {
    let lossy = schema.fields().iter().filter_map(|field| match field.data_type() {
        DataType::Interval(IntervalUnit::DayTime) => Some((field, "months")),
        DataType::Interval(IntervalUnit::YearMonth) => Some((field, "days and hours")),
        _ => None,
    });
    let note = |(field, lost): (&FieldRef, &str)| {
        let name = field.name();
        let message = format!("{file_name}: intervals of column {name} are read without {lost}");
        FileNote::new(NoteKind::Rounded, message)
    };
    lossy.map(note).collect()
}

fn read_footer(file: &Arc<SourceFile>) -> Result<ParquetMetaData> {
    let len = file.identity.len;
    let fail = |message: String| {
        Error::data(format!("not a complete Parquet file: {message}"))
            .at(Place::file(&file.name))
            .hint("was it copied to its end, and is it Parquet at all?")
    };
    if len < TAIL_LEN_BYTES + 4 {
        return Err(fail(format!("it has only {len} bytes")));
    }
    // A small file is read as a whole, and once.
    let read = |bytes: &mut [u8], offset| match file.path() {
        Some(_) => file.read_at(bytes, offset),
        None => file.open()?.read_exact_at(bytes, offset),
    };
    let guess = FOOTER_GUESS_LEN_BYTES.min(len);
    let mut tail = vec![0; guess as usize];
    read(&mut tail, len - guess)?;
    let (rest, end) = tail.split_at(tail.len() - TAIL_LEN_BYTES as usize);
    if &end[4..] == b"PARE" {
        return Err(Error::data("not supported: an encrypted Parquet file")
            .at(Place::file(&file.name))
            .hint("who has its key can write it without: COPY .. TO in Spark or DuckDB"));
    }
    if &end[4..] != b"PAR1" {
        return Err(fail("it does not end with PAR1".into()));
    }
    let footer_len = u64::from(u32::from_le_bytes([end[0], end[1], end[2], end[3]]));
    if footer_len == 0 || footer_len + TAIL_LEN_BYTES + 4 > len {
        return Err(fail(format!("it claims a footer of {footer_len} bytes in a file of {len}")));
    }
    let footer = if footer_len <= rest.len() as u64 {
        rest[rest.len() - footer_len as usize..].to_vec()
    } else {
        let mut footer = vec![0; footer_len as usize];
        read(&mut footer, len - TAIL_LEN_BYTES - footer_len)?;
        footer
    };
    validate_metadata::check_footer(&footer).map_err(|message| unreadable(&file.name, &message))?;
    let metadata = guarded(&file.name, || ParquetMetaDataReader::decode_metadata(&footer))?;
    check_offsets(&metadata, len).map_err(fail)?;
    Ok(with_counted_rows(metadata))
}

/// A footer that says how many rows its groups have; some writers leave 0 there.
fn with_counted_rows(metadata: ParquetMetaData) -> ParquetMetaData {
    let (file, row_groups) = (metadata.file_metadata(), metadata.row_groups());
    let row_count = row_groups.iter().map(RowGroupMetaData::num_rows).sum();
    if row_count == file.num_rows() {
        return metadata;
    }
    let counted = FileMetaData::new(
        file.version(),
        row_count,
        file.created_by().map(str::to_string),
        file.key_value_metadata().cloned(),
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    ParquetMetaDataBuilder::new(counted).set_row_groups(row_groups.to_vec()).build()
}

/// A footer whose bounds hold for all values.
///
/// Writers leave NaN out of them, but it is greater than every other number: what they give as the greatest is none, in
/// chunks and in the index of pages. Bounds in the format's old fields were found by comparing bytes as signed ones, which
/// is another order than that of texts and unsigned numbers.
fn with_sound_bounds(
    metadata: &Arc<ParquetMetaData>,
) -> Result<Arc<ParquetMetaData>, ParquetError> {
    let is_misordered = |column: &ColumnChunkMetaData| {
        column.statistics().is_some_and(Bounds::is_min_max_deprecated)
            && column.column_descr().sort_order() != SortOrder::SIGNED
    };
    let can_be_nan = |column: &ColumnChunkMetaData| {
        let logical = column.column_descr().logical_type_ref();
        matches!(column.column_type(), PhysicalType::FLOAT | PhysicalType::DOUBLE)
            || logical.is_some_and(|logical| *logical == LogicalType::Float16)
    };
    let is_unsound = |column: &ColumnChunkMetaData| can_be_nan(column) || is_misordered(column);
    if !metadata.row_groups().iter().flat_map(|group| group.columns()).any(is_unsound) {
        return Ok(Arc::clone(metadata));
    }
    let unbounded = |column: ColumnChunkMetaData| {
        if !is_unsound(&column) {
            return Ok(column);
        }
        let bounds = column.statistics().map(|known| {
            let (nulls, is_old) = (known.null_count_opt(), known.is_min_max_deprecated());
            match known {
                Bounds::Float(known) => {
                    let min = known.min_opt().copied().filter(|min| !min.is_nan());
                    Bounds::float(min, None, None, nulls, is_old)
                }
                Bounds::Double(known) => {
                    let min = known.min_opt().copied().filter(|min| !min.is_nan());
                    Bounds::double(min, None, None, nulls, is_old)
                }
                Bounds::Boolean(_) => Bounds::boolean(None, None, None, nulls, is_old),
                Bounds::Int32(_) => Bounds::int32(None, None, None, nulls, is_old),
                Bounds::Int64(_) => Bounds::int64(None, None, None, nulls, is_old),
                Bounds::Int96(_) => Bounds::int96(None, None, None, nulls, is_old),
                Bounds::ByteArray(_) => Bounds::byte_array(None, None, None, nulls, is_old),
                Bounds::FixedLenByteArray(_) => {
                    Bounds::fixed_len_byte_array(None, None, None, nulls, is_old)
                }
            }
        });
        let column = column.into_builder().clear_statistics();
        let column = column.set_column_index_offset(None).set_column_index_length(None);
        match bounds {
            Some(bounds) => column.set_statistics(bounds).build(),
            None => column.build(),
        }
    };
    let mut bounded = metadata.as_ref().clone().into_builder();
    let groups = bounded.take_row_groups().into_iter().map(|group| {
        let mut group = group.into_builder();
        let columns = group.take_columns().into_iter().map(unbounded);
        group.set_column_metadata(columns.collect::<Result<_, _>>()?).build()
    });
    let groups = groups.collect::<Result<_, _>>()?;
    Ok(Arc::new(bounded.set_row_groups(groups).build()))
}

/// Column chunks must lie within the file: what follows trusts their offsets.
fn check_offsets(metadata: &ParquetMetaData, len: u64) -> Result<(), String> {
    for group in metadata.row_groups() {
        if group.num_rows() < 0 {
            return Err("a row group has a negative number of rows".into());
        }
        for column in group.columns() {
            let start = column.dictionary_page_offset().unwrap_or(column.data_page_offset());
            let size = column.compressed_size();
            let end = start.checked_add(size).and_then(|end| u64::try_from(end).ok());
            if start < 0 || size < 0 || end.is_none_or(|end| end > len) {
                return Err(format!(
                    "column {} claims bytes outside the file",
                    column.column_path()
                ));
            }
        }
    }
    Ok(())
}

/// Runs a decoder; its errors and panics become errors of the file.
fn guarded<T>(name: &str, decode: impl FnOnce() -> Result<T, ParquetError>) -> Result<T> {
    match catch_unwind(AssertUnwindSafe(decode)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(unreadable(name, &error.to_string())),
        Err(_) => Err(unreadable(name, "its footer makes no sense")),
    }
}

fn unreadable(name: &str, why: &str) -> Error {
    Error::data(format!("not a readable Parquet file: {why}")).at(Place::file(name))
}

/// Decodes a whole file and returns what is wrong with it, if anything.
///
/// Errors and panics of the decoder come without a name when many files are read at once; this
/// finds the file that they came from.
pub(crate) fn diagnose(file: &Arc<SourceFile>) -> Option<Error> {
    let fail = |message: String| {
        Some(
            Error::data(format!("the file cannot be decoded: {message}"))
                .at(Place::file(&file.name))
                .hint("it is damaged, or uses what is not supported yet: try another reader on it"),
        )
    };
    if file.is_stream() {
        return None;
    }
    let decode = || -> Result<(), String> {
        let open = file.open().map_err(|error| error.to_string())?;
        let reader = ParquetRecordBatchReaderBuilder::try_new(open)
            .and_then(|builder| builder.build())
            .map_err(|error| error.to_string())?;
        for batch in reader {
            batch.map_err(|error| error.to_string())?;
        }
        Ok(())
    };
    match catch_unwind(AssertUnwindSafe(decode)) {
        Ok(Ok(())) => None,
        Ok(Err(message)) => {
            fail(message.trim_start_matches("Parquet argument error: ").to_string())
        }
        Err(_) => fail("its pages make no sense".to_string()),
    }
}

/// The files that tasks opened last, by task: where an unnamed error must come from.
#[derive(Debug, Clone, Default)]
pub(crate) struct InFlight(Arc<Mutex<BTreeMap<usize, Arc<SourceFile>>>>);

impl InFlight {
    fn opened(&self, task: usize, file: &Arc<SourceFile>) {
        self.0.lock().insert(task, Arc::clone(file));
    }

    /// The first of these files that cannot be decoded, with what is wrong with it.
    pub(crate) fn diagnose(&self) -> Option<Error> {
        let files: Vec<_> = self.0.lock().values().cloned().collect();
        files.iter().find_map(diagnose)
    }
}

/// Gives DataFusion's Parquet source our files: footers already read, identity checked.
#[derive(Debug)]
pub(crate) struct Readers {
    /// Where counts go.
    pub notes: Notes,
    /// Where the files being read are kept in sight.
    pub in_flight: InFlight,
    /// Where columns are kept that are read more than once.
    pub columns: Option<ColumnCache>,
    /// Names of the files that are counted already.
    pub counted: Mutex<HashSet<String>>,
    /// The memory limit, where it is known.
    pub memory_bytes: Option<usize>,
}

impl ParquetFileReaderFactory for Readers {
    fn create_reader(
        &self,
        partition_index: usize,
        file: PartitionedFile,
        _metadata_size_hint: Option<usize>,
        metrics: &ExecutionPlanMetricsSet,
    ) -> Result<Box<dyn AsyncFileReader + Send>, DataFusionError> {
        let plan = file.extension::<FilePlan>().cloned();
        match plan.and_then(|plan| plan.layout.parquet.clone().map(|layout| (plan.file, layout))) {
            Some((file, layout)) => {
                self.in_flight.opened(partition_index, &file);
                // It is opened once for each range that it is cut into, and again to look at its rows.
                let mut counted = self.counted.lock();
                if counted.insert(file.name.clone()) {
                    Counts::bump(&self.notes.counts().files_read, 1);
                    Counts::bump(&self.notes.counts().rows_read, layout.row_count());
                }
                drop(counted);
                let columns = self.columns.clone();
                let group_rows = layout.metadata.row_groups().iter().map(|group| group.num_rows());
                Ok(Box::new(Reader {
                    seen: columns.and_then(|columns| Some((columns, file_key(&file)?))),
                    file,
                    group_rows_max: group_rows.max().unwrap_or(0).unsigned_abs(),
                    memory_bytes: self.memory_bytes,
                    metadata: layout.bounded,
                    open: None,
                    notes: self.notes.clone(),
                    read: MetricBuilder::new(metrics).counter(READ_BYTES, partition_index),
                    passed: None,
                }))
            }
            None => Err(DataFusionError::Internal("a Parquet file without its plan".into())),
        }
    }
}

struct Reader {
    file: Arc<SourceFile>,
    metadata: Arc<ParquetMetaData>,
    group_rows_max: u64,
    memory_bytes: Option<usize>,
    open: Option<OpenFile>,
    notes: Notes,
    read: Count,
    /// Up to where the file has been passed.
    passed: Option<u64>,
    /// Who wants to know what is read of it, and under which name.
    seen: Option<(ColumnCache, String)>,
}

impl Reader {
    fn count(&self, len: u64) {
        Counts::bump(&self.notes.counts().bytes_read, len);
        self.read.add(usize::try_from(len).unwrap_or(usize::MAX));
    }

    /// Counts how far the reading has come: what it leaves out on its way is passed as well.
    fn pass(&mut self, range: &Range<u64>) {
        let before = self.passed.unwrap_or(range.start);
        let now = before.max(range.end);
        Counts::bump(&self.notes.counts().bytes_passed, now - before);
        self.passed = Some(now);
    }

    fn check(&self, range: &Range<u64>) -> Result<()> {
        if let Some((columns, key)) = &self.seen {
            columns.saw_range(key, range);
        }
        if range.end > self.file.identity.len {
            return Err(Error::data("a page claims bytes outside the file")
                .at(Place::file(&self.file.name)));
        }
        Ok(())
    }

    /// Looks at bytes that were read from `start` on; those of an index may seem to claim anything.
    fn check_pages(&self, bytes: &[u8], start: u64) -> Result<()> {
        let Err(error) =
            validate_metadata::check_pages(bytes, self.group_rows_max, self.memory_bytes)
        else {
            return Ok(());
        };
        let chunks = self.metadata.row_groups().iter().flat_map(|group| group.columns());
        let are_pages = chunks
            .map(ColumnChunkMetaData::byte_range)
            .any(|(first, len)| (first..first + len).contains(&start));
        if are_pages { Err(error.at(Place::file(&self.file.name))) } else { Ok(()) }
    }

    fn open(&mut self) -> Result<&OpenFile> {
        Ok(match &mut self.open {
            Some(open) => open,
            closed => closed.insert(self.file.open()?),
        })
    }

    /// Ranges of a local file: the disk hears of all before the first is waited for.
    fn read_all(&mut self, ranges: Vec<Range<u64>>) -> Result<Vec<bytes::Bytes>> {
        if ranges.len() > 1 {
            self.open()?.will_read(&ranges);
        }
        ranges.into_iter().map(|range| self.read(range)).collect()
    }

    fn read(&mut self, range: Range<u64>) -> Result<bytes::Bytes> {
        self.check(&range)?;
        self.pass(&range);
        let open = self.open()?;
        let len = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
        let mut buffer = Buffer::of(len);
        open.read_exact_at(&mut buffer.bytes[..len], range.start)?;
        open.verify()?;
        self.count(len as u64);
        self.check_pages(buffer.as_ref(), range.start)?;
        Ok(bytes::Bytes::from_owner(buffer))
    }

    /// Ranges of an object: those that are wanted together are asked for together.
    async fn fetch(
        &self,
        object: &Arc<Object>,
        ranges: Vec<Range<u64>>,
    ) -> Result<Vec<bytes::Bytes>> {
        ranges.iter().try_for_each(|range| self.check(range))?;
        let len: u64 = ranges.iter().map(|range| range.end.saturating_sub(range.start)).sum();
        let bytes = object.ranges(ranges.clone()).await?;
        self.count(len);
        bytes
            .iter()
            .zip(ranges)
            .try_for_each(|(bytes, range)| self.check_pages(bytes, range.start))?;
        Ok(bytes)
    }
}

/// Buffers that were read into and are free again, for the whole process: clearing fresh memory for
/// each read takes longer than reading.
static FREE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());
/// So much is kept free at most.
const FREE_MAX_BYTES: usize = 64 * 1024 * 1024;
/// Smaller ones are the allocator's.
const POOLED_MIN_BYTES: usize = 64 * 1024;

/// Bytes of a file; goes back to [`FREE`].
struct Buffer {
    bytes: Vec<u8>,
    len: usize,
}

impl Buffer {
    fn of(len: usize) -> Self {
        let mut free = FREE.lock();
        // The smallest that is large enough, and not much too large.
        let fits = |bytes: &Vec<u8>| bytes.len() >= len && bytes.len() / 4 <= len;
        let best = free
            .iter()
            .enumerate()
            .filter(|(_, bytes)| fits(bytes))
            .min_by_key(|(_, bytes)| bytes.len())
            .map(|(idx, _)| idx);
        let kept = best.map(|idx| free.swap_remove(idx));
        drop(free);
        let bytes = kept.unwrap_or_else(|| match len {
            POOLED_MIN_BYTES.. => vec![0; len.next_multiple_of(POOLED_MIN_BYTES)],
            _ => vec![0; len],
        });
        Buffer { bytes, len }
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.bytes.len() < POOLED_MIN_BYTES {
            return;
        }
        let mut free = FREE.lock();
        free.push(std::mem::take(&mut self.bytes));
        let mut total: usize = free.iter().map(Vec::len).sum();
        // The oldest go first.
        while total > FREE_MAX_BYTES {
            total -= free.remove(0).len();
        }
    }
}

impl AsyncFileReader for Reader {
    fn get_bytes(
        &mut self,
        range: Range<u64>,
    ) -> BoxFuture<'_, parquet::errors::Result<bytes::Bytes>> {
        if self.file.as_object().is_some() {
            let one = |mut bytes: Vec<bytes::Bytes>| bytes.pop().unwrap_or_default();
            return self.get_byte_ranges(vec![range]).map_ok(one).boxed();
        }
        std::future::ready(self.read(range).map_err(ParquetError::from)).boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, parquet::errors::Result<Vec<bytes::Bytes>>> {
        if let Some(object) = self.file.as_object().cloned() {
            return async move { Ok(self.fetch(&object, ranges).await?) }.boxed();
        }
        std::future::ready(self.read_all(ranges).map_err(ParquetError::from)).boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _options: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, parquet::errors::Result<Arc<ParquetMetaData>>> {
        std::future::ready(Ok(Arc::clone(&self.metadata))).boxed()
    }
}
