//! The kernel's `Engine`: decodes and encodes the JSON and Parquet files of a log.
//!
//! Data files never pass through here; swath scans them itself.

use std::collections::HashMap;
use std::io::Cursor;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::json::ReaderBuilder;
use delta_kernel::engine::arrow_conversion::TryFromArrow;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::engine::arrow_expression::ArrowEvaluationHandler;
use delta_kernel::engine::arrow_utils::{
    RowIndexBuilder, build_json_reorder_indices, fixup_json_read, fixup_parquet_read,
    json_arrow_schema, ordering_needs_row_indexes, parquet_read_plan,
};
use delta_kernel::engine::{parse_json, reader_options, to_json_bytes, writer_options};
use delta_kernel::schema::{SchemaRef, StructType};
use delta_kernel::{
    Engine, EngineData, EvaluationHandler, FileDataReadResultIterator, FileMeta, FileSize,
    FilteredEngineData, JsonHandler, KernelError, KernelResult, KernelResultIterator,
    ParquetFooter, ParquetHandler, PredicateRef, StorageHandler,
};
use parking_lot::Mutex;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ParquetRecordBatchReaderBuilder};
use swath_common::parallel::in_parallel;
use url::Url;

use super::io::Storage;

/// How many files of a log are requested from an object store at once.
const CONCURRENT_READS: usize = 32;
const BATCH_ROWS: usize = 8192;

/// Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct LogEngine {
    pub(super) storage: Arc<Storage>,
    /// The kernel reads each file twice: for the protocol and metadata, and for the data files.
    contents: Arc<Mutex<HashMap<Url, Bytes>>>,
}

impl LogEngine {
    pub(super) fn new(storage: Storage) -> Self {
        LogEngine { storage: Arc::new(storage), contents: Arc::default() }
    }

    fn read(&self, file: &FileMeta) -> KernelResult<Bytes> {
        if let Some(bytes) = self.contents.lock().get(&file.location) {
            return Ok(bytes.clone());
        }
        let bytes = self.storage.read(&file.location, None)?;
        self.contents.lock().insert(file.location.clone(), bytes.clone());
        Ok(bytes)
    }

    /// The contents of files, in order. Objects are fetched a group at a time.
    pub(super) fn read_each(
        &self,
        files: &[FileMeta],
    ) -> impl Iterator<Item = KernelResult<(Url, Bytes)>> + Send + use<> {
        let is_local = files.iter().all(|file| file.location.scheme() == "file");
        let width = if is_local { 1 } else { CONCURRENT_READS };
        let groups: Vec<Vec<FileMeta>> = files.chunks(width).map(<[_]>::to_vec).collect();
        let engine = self.clone();
        groups.into_iter().flat_map(move |group| {
            let read = |idx: usize| Ok((group[idx].location.clone(), engine.read(&group[idx])?));
            let failed = || Err(KernelError::generic("a read of the log failed"));
            in_parallel(group.len(), width, read)
                .into_iter()
                .map(move |read| read.unwrap_or_else(failed))
        })
    }

    /// Decodes files one after the other.
    fn decode_each(
        &self,
        files: &[FileMeta],
        decode: impl Fn(Url, Bytes) -> KernelResult<FileDataReadResultIterator> + Send + 'static,
    ) -> FileDataReadResultIterator {
        Box::new(self.read_each(files).flat_map(move |read| {
            read.and_then(|(url, bytes)| decode(url, bytes))
                .unwrap_or_else(|error| Box::new(std::iter::once(Err(error))))
        }))
    }

    fn write(&self, url: &Url, bytes: Vec<u8>, overwrite: bool) -> KernelResult<FileSize> {
        let len = bytes.len() as u64;
        self.storage.put(url, bytes.into(), overwrite)?;
        self.contents.lock().remove(url);
        Ok(len)
    }
}

impl Engine for LogEngine {
    fn evaluation_handler(&self) -> Arc<dyn EvaluationHandler> {
        Arc::new(ArrowEvaluationHandler)
    }

    fn storage_handler(&self) -> Arc<dyn StorageHandler> {
        Arc::clone(&self.storage) as _
    }

    fn json_handler(&self) -> Arc<dyn JsonHandler> {
        Arc::new(self.clone())
    }

    fn parquet_handler(&self) -> Arc<dyn ParquetHandler> {
        Arc::new(self.clone())
    }
}

impl JsonHandler for LogEngine {
    fn parse_json(
        &self,
        strings: Box<dyn EngineData>,
        schema: SchemaRef,
    ) -> KernelResult<Box<dyn EngineData>> {
        parse_json(strings, schema)
    }

    fn read_json_files(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        _predicate: Option<PredicateRef>,
    ) -> KernelResult<FileDataReadResultIterator> {
        let arrow_schema = Arc::new(json_arrow_schema(&schema)?);
        let order = Arc::new(build_json_reorder_indices(&schema)?);
        Ok(self.decode_each(files, move |url, bytes| {
            // The decoder allocates for a whole batch, and most commits have a few lines.
            let line_count = memchr::memchr_iter(b'\n', &bytes).count() + 1;
            let batches = ReaderBuilder::new(Arc::clone(&arrow_schema))
                .with_coerce_primitive(true)
                .with_batch_size(line_count.min(BATCH_ROWS))
                .build(Cursor::new(bytes))?;
            let order = Arc::clone(&order);
            Ok(Box::new(batches.map(move |batch| {
                Ok(Box::new(fixup_json_read(batch?, &order, url.as_str())?) as Box<dyn EngineData>)
            })))
        }))
    }

    fn write_json_file(
        &self,
        url: &Url,
        rows: Box<dyn KernelResultIterator<FilteredEngineData> + '_>,
        overwrite: bool,
    ) -> KernelResult<FileSize> {
        self.write(url, to_json_bytes(rows)?, overwrite)
    }
}

impl ParquetHandler for LogEngine {
    fn read_parquet_files(
        &self,
        files: &[FileMeta],
        schema: SchemaRef,
        _predicate: Option<PredicateRef>,
    ) -> KernelResult<FileDataReadResultIterator> {
        Ok(self.decode_each(files, move |url, bytes| {
            let metadata = ArrowReaderMetadata::load(&bytes, reader_options())?;
            let (order, mask) = parquet_read_plan(&schema, &metadata)?;
            let mut row_indexes = ordering_needs_row_indexes(&order)
                .then(|| RowIndexBuilder::new(metadata.metadata().row_groups()).build())
                .transpose()?;
            let mut builder = ParquetRecordBatchReaderBuilder::new_with_metadata(bytes, metadata);
            if let Some(mask) = mask {
                builder = builder.with_projection(mask);
            }
            let schema = Arc::clone(&schema);
            Ok(Box::new(builder.with_batch_size(BATCH_ROWS).build()?.map(move |batch| {
                let (indexes, name) = (row_indexes.as_mut(), Some(url.as_str()));
                let data = fixup_parquet_read(batch?, &order, indexes, name, Some(&schema))?;
                Ok(Box::new(data) as Box<dyn EngineData>)
            })))
        }))
    }

    fn write_parquet_file(
        &self,
        url: Url,
        data: Box<dyn KernelResultIterator<Box<dyn EngineData>>>,
    ) -> KernelResult<FileSize> {
        let mut writer: Option<ArrowWriter<Vec<u8>>> = None;
        for batch in data {
            let batch = batch?.try_into_record_batch()?;
            let start =
                || ArrowWriter::try_new_with_options(Vec::new(), batch.schema(), writer_options());
            let open = writer.take().map_or_else(start, Ok)?;
            writer.insert(open).write(&batch)?;
        }
        let writer = writer.ok_or_else(|| KernelError::generic("a checkpoint has no rows"))?;
        self.write(&url, writer.into_inner()?, true)
    }

    fn read_parquet_footer(&self, file: &FileMeta) -> KernelResult<ParquetFooter> {
        let metadata = ArrowReaderMetadata::load(&self.read(file)?, reader_options())?;
        let schema = StructType::try_from_arrow(metadata.schema().as_ref())?;
        Ok(ParquetFooter { schema: Arc::new(schema) })
    }
}
