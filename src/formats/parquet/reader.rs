//! Parquet page reading, for our decoder and as the `AsyncFileReader` of DataFusion.
//!
//! It verifies that the file is unchanged, and validates page headers before a decoder sees them.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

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
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{Counts, Notes};
use swath_storage::object_store::{Lease, Object};

use super::buffer_pool::Buffer;
use super::decode::ByteSource;
use super::schema::FileSchema;
use super::{Footer, InFlight, validate_metadata};
use crate::column_cache::{ColumnCache, file_key};
use crate::file_source::{FilePlan, READ_BYTES};
use crate::source_file::{OpenFile, SourceFile};

/// Column chunks within this many bytes are read with one system call, ...
const COALESCED_LEN_MAX_BYTES: u64 = 256 << 10;
/// ... which is worth copying this many unused bytes for each of them.
const GAP_LEN_BYTES: u64 = 16 << 10;
/// Announcing a shorter range takes as long as reading it.
const ANNOUNCED_LEN_MIN_BYTES: u64 = 16 << 10;

/// DataFusion's source for Parquet files with this schema.
pub fn source(schema: TableSchema, readers: Arc<dyn ParquetFileReaderFactory>) -> ParquetSource {
    let mut options = TableParquetOptions::default();
    options.global.coerce_int96 = Some("us".into());
    ParquetSource::new(schema)
        .with_table_parquet_options(options)
        .with_parquet_file_reader_factory(readers)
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
    /// The addresses of the files that have been counted.
    pub counted: Mutex<HashSet<usize>>,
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
        footer: &Footer,
        read: Count,
    ) -> Result<Reader> {
        let notes = file.extension::<Notes>().unwrap_or(&self.notes);
        let file = &FilePlan::from_file(file)?.file;
        self.in_flight.opened(partition, file);
        // A file is opened once for each of its ranges, and again for late materialization.
        if self.counted.lock().insert(Arc::as_ptr(file).addr()) {
            Counts::bump(&notes.counts().files_read, 1);
            Counts::bump(&notes.counts().rows_read, footer.row_count());
        }
        let group_rows = footer.metadata.row_groups().iter().map(|group| group.num_rows());
        Ok(Reader {
            column_cache: self.columns.clone().and_then(|columns| Some((columns, file_key(file)?))),
            file: Arc::clone(file),
            group_rows_max: group_rows.max().unwrap_or(0).unsigned_abs(),
            memory_bytes: self.memory_bytes,
            metadata: Arc::clone(&footer.sanitized),
            types: Arc::clone(&footer.layout.types),
            open: None,
            notes: notes.clone(),
            read,
            coalesced: (0, Vec::new()),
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
        let footer = FilePlan::from_file(&file)?.footer(None)?;
        let read = MetricBuilder::new(metrics).counter(READ_BYTES, partition_index);
        Ok(Box::new(self.open(partition_index, &file, &footer, read)?))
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
    /// The offset and the bytes of small column chunks that were read together.
    coalesced: (u64, Vec<u8>),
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
            closed => closed.insert(self.file.open_unchecked()?),
        })
    }

    /// Verifying the file after a read detects any write that preceded it.
    fn read_verified(&mut self, buffer: &mut [u8], offset: u64) -> Result<()> {
        let open = self.open()?;
        let read = open.read_exact_at(buffer, offset);
        open.verify().and(read)
    }

    fn in_memory(&self, range: &Range<u64>) -> Option<&[u8]> {
        let (start, bytes) = &self.coalesced;
        let at = |offset: u64| usize::try_from(offset.checked_sub(*start)?).ok();
        self.file.in_memory(range).or_else(|| bytes.get(at(range.start)?..at(range.end)?))
    }

    /// Reads small ranges together, and announces large ones to the operating system.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn will_read(&mut self, ranges: &[Range<u64>]) -> Result<()> {
        let start = ranges.iter().map(|range| range.start).min().unwrap_or(0);
        let span = start..ranges.iter().map(|range| range.end).fold(start, u64::max);
        if self.file.as_object().is_some()
            || self.file.in_memory(&span).is_some()
            || span.is_empty()
            || span.end > self.file.identity.len
        {
            return Ok(());
        }
        let (count, span_len) = (ranges.len() as u64, span.end - span.start);
        let len: u64 = ranges.iter().map(|range| range.end.saturating_sub(range.start)).sum();
        if span_len <= COALESCED_LEN_MAX_BYTES.min(len + count * GAP_LEN_BYTES) {
            let mut bytes = std::mem::take(&mut self.coalesced.1);
            bytes.resize(span_len as usize, 0);
            self.read_verified(&mut bytes, start)?;
            self.coalesced = (start, bytes);
        } else if count > 1 && len >= count * ANNOUNCED_LEN_MIN_BYTES {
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
        match self.in_memory(&range) {
            Some(bytes) => buffer.copy_from_slice(bytes),
            None => self.read_verified(buffer, offset)?,
        }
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
