//! Parquet concatenation: joins the row groups of files with one schema into larger row groups.
//!
//! Values and their definition and repetition levels are copied in their physical types, without a
//! conversion to Arrow. So the schema stays exactly as it is, with its field IDs and logical types,
//! and so does every value, including INT96 timestamps and intervals.

use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Type as PhysicalType;
use parquet::column::page::{CompressedPage, PageWriteSpec, PageWriter};
use parquet::column::reader::ColumnReaderImpl;
use parquet::column::writer::{ColumnCloseResult, ColumnWriterImpl};
use parquet::data_type::{self as physical, DataType};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesPtr};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::file::writer::{SerializedFileWriter, SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::parallel::in_parallel;

use super::parquet::{Chunk, with_checksums};

/// How many rows of a column are decoded at a time.
const BATCH_ROWS: usize = 4096;

/// A row group as it is stored in a file.
pub(crate) struct StoredRowGroup<'a> {
    pub(crate) file_name: &'a str,
    pub(crate) metadata: &'a RowGroupMetaData,
    /// The bytes of each column chunk.
    pub(crate) chunks: Vec<Bytes>,
}

/// Writes one Parquet file from the row groups of others.
pub(crate) struct ParquetConcat<W: Write + Send> {
    file: SerializedFileWriter<W>,
}

impl<W: Write + Send> ParquetConcat<W> {
    /// Starts a file with the schema and key-value metadata of `footer`, and with the codecs and
    /// Bloom filters of the row group `sample`.
    ///
    /// # Errors
    /// When the output cannot be written to.
    pub(crate) fn new(
        out: W,
        footer: &ParquetMetaData,
        sample: Option<&RowGroupMetaData>,
    ) -> Result<Self> {
        let footer = footer.file_metadata();
        let mut properties = WriterProperties::builder()
            .set_created_by(concat!("swath ", env!("CARGO_PKG_VERSION")).to_string())
            .set_key_value_metadata(footer.key_value_metadata().cloned());
        for column in sample.map_or(&[][..], RowGroupMetaData::columns) {
            let path = || column.column_path().clone();
            properties = properties.set_column_compression(path(), column.compression());
            if column.bloom_filter_offset().is_some() {
                properties = properties.set_column_bloom_filter_enabled(path(), true);
            }
            // Readers disagree on the order of INT96 values.
            if column.column_type() == PhysicalType::INT96 {
                properties =
                    properties.set_column_statistics_enabled(path(), EnabledStatistics::None);
            }
        }
        let schema = footer.schema_descr().root_schema_ptr();
        let file = SerializedFileWriter::new(out, schema, Arc::new(properties.build()));
        Ok(ParquetConcat { file: file.map_err(write_error)? })
    }

    /// Writes the rows of `sources` as one row group, and flushes the output.
    ///
    /// # Errors
    /// When a source is damaged, or the output cannot be written to.
    pub(crate) fn append(
        &mut self,
        sources: &[StoredRowGroup<'_>],
        thread_count: usize,
    ) -> Result<()> {
        let (columns, properties) = (self.file.schema_descr().columns(), self.file.properties());
        let encode = |leaf: usize| {
            let encode = match columns[leaf].physical_type() {
                PhysicalType::BOOLEAN => encode_column::<physical::BoolType>,
                PhysicalType::INT32 => encode_column::<physical::Int32Type>,
                PhysicalType::INT64 => encode_column::<physical::Int64Type>,
                PhysicalType::INT96 => encode_column::<physical::Int96Type>,
                PhysicalType::FLOAT => encode_column::<physical::FloatType>,
                PhysicalType::DOUBLE => encode_column::<physical::DoubleType>,
                PhysicalType::BYTE_ARRAY => encode_column::<physical::ByteArrayType>,
                PhysicalType::FIXED_LEN_BYTE_ARRAY => {
                    encode_column::<physical::FixedLenByteArrayType>
                }
            };
            encode(&columns[leaf], leaf, sources, properties)
        };
        let encoded = in_parallel(columns.len(), thread_count, encode);
        let mut group = self.file.next_row_group().map_err(write_error)?;
        for column in encoded {
            let (chunk, close) = column.ok_or_else(|| Error::internal("an encoder failed"))??;
            group.append_column(&chunk, close).map_err(write_error)?;
        }
        group.close().map_err(write_error)?;
        self.file.flush().map_err(|error| write_error(error.into()))
    }

    /// Writes the footer.
    ///
    /// # Errors
    /// When the output cannot be written to.
    pub(crate) fn finish(self) -> Result<()> {
        self.file.into_inner().map(drop).map_err(write_error)
    }
}

/// Encodes one leaf column of all sources as one column chunk.
fn encode_column<T: DataType>(
    column: &ColumnDescPtr,
    leaf: usize,
    sources: &[StoredRowGroup<'_>],
    properties: &WriterPropertiesPtr,
) -> Result<(Chunk, ColumnCloseResult)> {
    let mut pages = Vec::new();
    let sink = Box::new(PageCollector(&mut pages));
    let mut writer = ColumnWriterImpl::<T>::new(Arc::clone(column), Arc::clone(properties), sink);
    for source in sources {
        // The decoders of the parquet crate panic on some damaged pages.
        let copy = std::panic::AssertUnwindSafe(|| copy_chunk(column, leaf, source, &mut writer));
        let malformed = |_| Err(ParquetError::General("malformed data".into()));
        std::panic::catch_unwind(copy).unwrap_or_else(malformed).map_err(|error| {
            Error::data(format!("cannot decode column {}: {error}", column.path()))
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(source.file_name))
                .hint("repair or remove the file; `swath check` finds all damaged files")
        })?;
    }
    let close = writer.close().map_err(write_error)?;
    with_checksums(pages, close).map_err(write_error)
}

fn copy_chunk<T: DataType>(
    column: &ColumnDescPtr,
    leaf: usize,
    source: &StoredRowGroup<'_>,
    writer: &mut ColumnWriterImpl<'_, T>,
) -> Result<(), ParquetError> {
    let row_count = usize::try_from(source.metadata.num_rows())?;
    let mut reader =
        open_chunk::<T>(source.metadata.column(leaf), &source.chunks[leaf], row_count)?;
    let (mut values, mut definitions, mut repetitions) = (Vec::new(), Vec::new(), Vec::new());
    let mut copied_count = 0;
    loop {
        let (_, _, level_count) = reader.read_records(
            BATCH_ROWS,
            Some(&mut definitions),
            Some(&mut repetitions),
            &mut values,
        )?;
        if level_count == 0 {
            break;
        }
        writer.write_batch(
            &values,
            (column.max_def_level() > 0).then_some(definitions.as_slice()),
            (column.max_rep_level() > 0).then_some(repetitions.as_slice()),
        )?;
        // A repetition level above 0 continues a row.
        copied_count += level_count - repetitions.iter().filter(|level| **level > 0).count();
        values.clear();
        definitions.clear();
        repetitions.clear();
    }
    if copied_count != row_count {
        let message = format!("expected {row_count} rows, found {copied_count}");
        return Err(ParquetError::General(message));
    }
    Ok(())
}

/// A decoder for the bytes of a column chunk.
pub(crate) fn open_chunk<T: DataType>(
    chunk: &ColumnChunkMetaData,
    bytes: &Bytes,
    row_count: usize,
) -> Result<ColumnReaderImpl<T>, ParquetError> {
    let pages = open_pages(chunk, bytes, row_count)?;
    Ok(ColumnReaderImpl::<T>::new(chunk.column_descr_ptr(), Box::new(pages)))
}

pub(crate) fn open_pages(
    chunk: &ColumnChunkMetaData,
    bytes: &Bytes,
    row_count: usize,
) -> Result<SerializedPageReader<Bytes>, ParquetError> {
    let chunk = chunk.clone().into_builder();
    let chunk = chunk.set_dictionary_page_offset(None).set_data_page_offset(0).build()?;
    SerializedPageReader::new(Arc::new(bytes.clone()), &chunk, row_count, None)
}

/// Collects the header and the body of each page.
pub(crate) struct PageCollector<'a>(pub(crate) &'a mut Vec<Bytes>);

impl PageWriter for PageCollector<'_> {
    fn write_page(&mut self, page: CompressedPage) -> Result<PageWriteSpec, ParquetError> {
        let body_len = page.data().len();
        let mut sink = TrackedWrite::new(Vec::new());
        let spec = SerializedPageWriter::new(&mut sink).write_page(page)?;
        let mut header = Bytes::from(sink.into_inner()?);
        let body = header.split_off(header.len() - body_len);
        self.0.extend([header, body]);
        Ok(spec)
    }

    fn close(&mut self) -> Result<(), ParquetError> {
        Ok(())
    }
}

fn write_error(error: ParquetError) -> Error {
    let cause = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref());
    let other = std::io::Error::other(error.to_string());
    Error::cannot_write("the merged Parquet file".as_ref(), cause.unwrap_or(&other))
}
