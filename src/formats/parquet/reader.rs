//! Parquet page reading: the `AsyncFileReader` for DataFusion, and a reader of whole row groups.
//!
//! The former reuses the footer that was already read, verifies that the file is unchanged, and
//! validates page headers before the decoder sees them. The latter fills the column cache.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, new_null_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::FieldRef;
use datafusion::arrow::error::ArrowError;
use datafusion::common::config::TableParquetOptions;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::ParquetFileReaderFactory;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::error::DataFusionError;
use datafusion::physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder};
use datafusion_datasource::TableSchema;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{Counts, Notes};
use swath_storage::object_store::{Lease, Object};

use super::buffer_pool::Buffer;
use super::decode::ByteSource;
use super::schema::FileSchema;
use super::{InFlight, validate_metadata};
use crate::column_cache::{ColumnCache, file_key};
use crate::file_source::{FilePlan, READ_BYTES};
use crate::source_file::{OpenFile, SourceFile};
use crate::{FileLayout, ReadRequest, Rows};

/// DataFusion's source for Parquet files with this schema.
pub fn source(schema: TableSchema, readers: Arc<dyn ParquetFileReaderFactory>) -> ParquetSource {
    let mut options = TableParquetOptions::default();
    options.global.coerce_int96 = Some("us".into());
    ParquetSource::new(schema)
        .with_table_parquet_options(options)
        .with_parquet_file_reader_factory(readers)
}

/// Reads whole columns of a row group, for the column cache. DataFusion's source would skip the
/// rows that a statement does not need.
///
/// # Errors
/// When the file cannot be opened or decoded.
pub(super) fn open_row_group(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    group: usize,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let fail = |error: ParquetError| {
        Error::data(format!("cannot decode the file: {error}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))
    };
    let Some(known) = layout.parquet() else {
        return Err(fail(ParquetError::General("it has no footer".into())));
    };
    let options = ArrowReaderOptions::new();
    let metadata =
        ArrowReaderMetadata::try_new(Arc::clone(&known.sanitized), options).map_err(fail)?;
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
            Error::data(format!("cannot decode the file: {error}"))
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(&name))
        };
        let batch = batch.map_err(fail)?;
        Counts::bump(&request.notes.counts().rows_read, batch.num_rows() as u64);
        let array = |(source, field): (&Option<usize>, &FieldRef)| {
            match source.and_then(|source| read.binary_search(&source).ok()) {
                // Strings become views; all other columns already have the type.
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

/// Opens files for DataFusion's Parquet source, reusing their footers and checking their identity.
#[derive(Debug)]
pub struct ParquetReaderFactory {
    /// Receives the notes and counts of the scan.
    pub notes: Notes,
    /// Tracks the files being read, to attribute decoder errors.
    pub in_flight: InFlight,
    /// The cache for columns that are read more than once.
    pub columns: Option<ColumnCache>,
    /// The names of the files that have been counted.
    pub counted: Mutex<HashSet<String>>,
    /// The memory limit, where it is known.
    pub memory_bytes: Option<usize>,
}

impl ParquetReaderFactory {
    /// The reader of a file of a scan. If the file has [`Notes`] as an extension, its notes and
    /// counts go there.
    ///
    /// # Errors
    /// When the file was not planned as a Parquet file.
    pub fn open(
        &self,
        partition: usize,
        file: &PartitionedFile,
        metrics: &ExecutionPlanMetricsSet,
    ) -> Result<Reader> {
        let notes = file.extension::<Notes>().unwrap_or(&self.notes);
        let plan = file.extension::<FilePlan>();
        let Some((file, layout)) = plan.and_then(|plan| Some((&plan.file, plan.layout.parquet()?)))
        else {
            return Err(Error::internal("a scanned Parquet file has no `FilePlan`"));
        };
        self.in_flight.opened(partition, file);
        // A file is opened once for each of its ranges, and again for late materialization.
        if self.counted.lock().insert(file.name.clone()) {
            Counts::bump(&notes.counts().files_read, 1);
            Counts::bump(&notes.counts().rows_read, layout.row_count());
        }
        let group_rows = layout.metadata.row_groups().iter().map(|group| group.num_rows());
        Ok(Reader {
            column_cache: self.columns.clone().and_then(|columns| Some((columns, file_key(file)?))),
            file: Arc::clone(file),
            group_rows_max: group_rows.max().unwrap_or(0).unsigned_abs(),
            memory_bytes: self.memory_bytes,
            metadata: Arc::clone(&layout.sanitized),
            types: Arc::clone(&layout.types),
            open: None,
            notes: notes.clone(),
            read: MetricBuilder::new(metrics).counter(READ_BYTES, partition),
            progress_offset: None,
        })
    }
}

impl ParquetFileReaderFactory for ParquetReaderFactory {
    fn create_reader(
        &self,
        partition_index: usize,
        file: PartitionedFile,
        _metadata_size_hint: Option<usize>,
        metrics: &ExecutionPlanMetricsSet,
    ) -> Result<Box<dyn AsyncFileReader + Send>, DataFusionError> {
        Ok(Box::new(self.open(partition_index, &file, metrics)?))
    }
}

/// Reads byte ranges of one file, and counts them.
pub struct Reader {
    file: Arc<SourceFile>,
    metadata: Arc<ParquetMetaData>,
    types: Arc<FileSchema>,
    group_rows_max: u64,
    memory_bytes: Option<usize>,
    open: Option<OpenFile>,
    notes: Notes,
    read: Count,
    /// The offset up to which the file has been read or skipped.
    progress_offset: Option<u64>,
    /// The column cache, which tracks the ranges that are read, and the key of the file in it.
    column_cache: Option<(ColumnCache, String)>,
}

impl Reader {
    fn count(&self, len: u64) {
        Counts::bump(&self.notes.counts().bytes_read, len);
        self.read.add(usize::try_from(len).unwrap_or(usize::MAX));
    }

    /// Counts the progress through the file, including the bytes that were skipped.
    fn record_progress(&mut self, range: &Range<u64>) {
        let before = self.progress_offset.unwrap_or(range.start);
        let now = before.max(range.end);
        Counts::bump(&self.notes.counts().bytes_passed, now - before);
        self.progress_offset = Some(now);
    }

    fn check(&self, range: &Range<u64>) -> Result<()> {
        if let Some((columns, key)) = &self.column_cache {
            columns.record_range_read(key, range);
        }
        if range.end > self.file.identity.len {
            return Err(Error::data("a page has a byte range outside the file")
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(&self.file.name)));
        }
        Ok(())
    }

    /// Validates the page headers in bytes that were read from `start` on. Errors outside column
    /// chunks are ignored, because the bytes of an index can resemble any header.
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

    /// Announces ranges to the operating system, so that it fetches them together.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn will_read(&mut self, ranges: &[Range<u64>]) -> Result<()> {
        if ranges.len() > 1 {
            self.open()?.will_read(ranges);
        }
        Ok(())
    }

    /// Requests ranges of an object that will be read in small parts, and keeps them in memory.
    ///
    /// # Errors
    /// When a request cannot be started.
    pub fn hold(&self, ranges: impl FnOnce() -> Vec<Range<u64>>) -> Result<Vec<Lease>> {
        let Some(object) = self.file.as_object() else { return Ok(Vec::new()) };
        ranges()
            .into_iter()
            .filter(|range| self.file.in_memory(range).is_none())
            .map(|range| object.hold(range))
            .collect()
    }

    /// Reads ranges of a local file. All are announced before the first read blocks.
    fn read_all(&mut self, ranges: Vec<Range<u64>>) -> Result<Vec<bytes::Bytes>> {
        self.will_read(&ranges)?;
        ranges.into_iter().map(|range| self.read(range)).collect()
    }

    fn read(&mut self, range: Range<u64>) -> Result<bytes::Bytes> {
        self.check(&range)?;
        let len = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
        let mut buffer = Buffer::new(len);
        self.read_at(&mut buffer.bytes[..len], range.start)?;
        self.check_pages(buffer.as_ref(), range.start)?;
        let bytes = bytes::Bytes::from_owner(buffer);
        self.types.check_int96_pages(&self.metadata, &bytes, range.start, &self.notes);
        Ok(bytes)
    }

    /// Fetches ranges of an object, and requests them together.
    async fn fetch(
        &self,
        object: &Arc<Object>,
        ranges: Vec<Range<u64>>,
    ) -> Result<Vec<bytes::Bytes>> {
        ranges.iter().try_for_each(|range| self.check(range))?;
        let len: u64 = ranges.iter().map(|range| range.end.saturating_sub(range.start)).sum();
        let copy =
            |range: &Range<u64>| self.file.in_memory(range).map(bytes::Bytes::copy_from_slice);
        let in_memory: Option<Vec<_>> = ranges.iter().map(copy).collect();
        let bytes = match in_memory {
            Some(bytes) => bytes,
            None => object.ranges(ranges.clone()).await?,
        };
        self.count(len);
        for (bytes, range) in bytes.iter().zip(ranges) {
            self.check_pages(bytes, range.start)?;
            self.types.check_int96_pages(&self.metadata, bytes, range.start, &self.notes);
        }
        Ok(bytes)
    }
}

impl ByteSource for Reader {
    fn read_at(&mut self, buffer: &mut [u8], offset: u64) -> Result<()> {
        let range = offset..offset.saturating_add(buffer.len() as u64);
        self.check(&range)?;
        self.record_progress(&range);
        let open = self.open()?;
        open.read_exact_at(buffer, offset)?;
        open.verify()?;
        self.count(buffer.len() as u64);
        Ok(())
    }

    fn check_page_size(&self, len_bytes: u64) -> Result<()> {
        validate_metadata::check_page_size(len_bytes, self.memory_bytes)
            .map_err(|error| error.at(Place::file(&self.file.name)))
    }

    fn check_int96(&self, leaf: usize, values: &[u8]) {
        self.types.check_int96(leaf, values, &self.notes);
    }

    fn file_name(&self) -> &str {
        &self.file.name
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
