//! Avro reader, for object container files. `arrow-avro` decodes the records.
//!
//! Its reader ends without an error at a truncated block, ignores the sync markers, and never
//! returns if a block has more bytes than its records need. So it gets only blocks that
//! [`blocks`] has verified and decompressed.

mod blocks;
mod types;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;

use arrow_avro::reader::{ReaderBuilder, read_header_info};
use datafusion::arrow::array::{RecordBatch, new_empty_array};
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, Result};
use swath_common::logical_type::LogicalType;

use self::blocks::{Blocks, Chunk, Codec, SYNC_LEN};
use super::compression::Compression;
use super::csv::Depth;
use super::csv::dialect::Dialect;
use super::csv::split::Splits;
use super::source_file::SourceFile;
use super::typed_batches::{catch_panic, file_error, select_columns};
use super::{
    Capabilities, Detection, FileColumn, FileFormat, FileLayout, FilePart, FormatDetails,
    FormatOptions, Found, InputFormat, ReadRequest, Rows,
};

const MAGIC: &[u8] = b"Obj\x01";
const BUFFER_LEN_BYTES: usize = 64 << 10;
const INVALID: &str = "invalid Avro file: ";

type Input = BufReader<Box<dyn Read + Send>>;

/// The Avro format.
pub(super) struct AvroFormat;

impl FileFormat for AvroFormat {
    fn name(&self) -> &'static str {
        "Avro"
    }

    fn label(&self) -> &'static str {
        "avro"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &["avro"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { is_binary: true, is_typed: true, ..Capabilities::default() }
    }

    /// The name counts too, so that a damaged file is not read as text.
    fn detect(&self, head: &[u8], name: &str) -> Detection {
        if head.starts_with(MAGIC) {
            Detection::Signature
        } else if self.has_extension(name) {
            Detection::Likely
        } else {
            Detection::No
        }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        _options: &FormatOptions,
        _depth: Depth,
    ) -> Result<FileLayout> {
        let header = Header::read(file, &mut read_start(file, compression)?)?;
        let columns = catch_panic(|| header.columns());
        let columns = columns.map_err(|error| file_error(&file.name, INVALID, &error))?;
        let uuids = header.uuid_columns.into_iter().map(|name| (name, LogicalType::Uuid));
        let details = FormatDetails::Typed(BTreeMap::from_iter(uuids));
        Ok(FileLayout { format: InputFormat::Avro, compression, columns, details, notes: vec![] })
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        let bounds = part.split.map(|split| split.splits.bounds(split.idx));
        let mut input = match bounds {
            None => buffered(file, layout.compression, file.read_all()?)?,
            Some(_) => read_start(file, layout.compression)?,
        };
        let header = Header::read(file, &mut input)?;
        let (start, end) = bounds.unwrap_or((0, u64::MAX));
        let mut position = header.len_bytes;
        let is_at_block = start <= position && bounds.is_none();
        if !is_at_block {
            // A block belongs to the split in which it starts, after the marker of the one before.
            position = start.max(position) - SYNC_LEN as u64;
            let bytes = file.read_split(position, end.max(position), file.identity.len)?;
            input = buffered(file, Compression::None, bytes)?;
        }
        let mut blocks = Blocks::new(input, position..end, header.sync, header.codec);
        if !is_at_block {
            blocks.skip_to_first().map_err(|error| Error::io("read", &file.name, &error))?;
        }
        let wanted = Vec::from_iter(request.columns.iter().map(|it| layout.source_of(it)));
        let projection = header.choose_projection(&wanted, layout.columns.len());
        let locate = |column: &usize| projection.iter().position(|decoded| decoded == column);
        let sources = wanted.iter().map(|column| column.as_ref().and_then(locate)).collect();
        let is_whole = projection.len() == layout.columns.len();
        let projection = if is_whole { None } else { Some(projection) };
        let batch_rows = request.batch_rows;
        let mut next_batch = move || match blocks.next_chunk(batch_rows)? {
            Some(chunk) => header.decode(&chunk, projection.as_deref()).map(Some),
            None => Ok(None),
        };
        let batches = std::iter::from_fn(move || catch_panic(&mut next_batch).transpose());
        Ok(select_columns(batches, &file.name, sources, request))
    }

    fn is_splittable(&self, _layout: &FileLayout) -> bool {
        true
    }

    fn splits(&self, file: &Arc<SourceFile>, _: &FileLayout, split_len: u64) -> Option<Splits> {
        let len = file.identity.len;
        let count = (len + split_len / 2) / split_len;
        let offset = |idx: u64| (u128::from(len) * u128::from(idx) / u128::from(count)) as u64;
        let ranges = (0..count).map(|idx| (offset(idx), offset(idx + 1))).collect();
        (count > 1)
            .then(|| Splits::from_record_ranges(Arc::clone(file), Dialect::default(), ranges))
    }
}

/// The file for a reader that needs only its header.
fn read_start(file: &Arc<SourceFile>, compression: Compression) -> Result<Input> {
    buffered(file, compression, file.read_sample(BUFFER_LEN_BYTES as u64)?)
}

fn buffered(
    file: &SourceFile,
    compression: Compression,
    bytes: Box<dyn Read + Send>,
) -> Result<Input> {
    let bytes = compression.decode(bytes).map_err(|error| Error::io("read", &file.name, &error))?;
    Ok(BufReader::with_capacity(BUFFER_LEN_BYTES, bytes))
}

struct Header {
    len_bytes: u64,
    sync: [u8; SYNC_LEN],
    codec: Codec,
    /// The header of an uncompressed file with the same records.
    for_decoder: Vec<u8>,
    uuid_columns: Vec<String>,
}

impl Header {
    fn read(file: &SourceFile, input: &mut impl BufRead) -> Result<Self> {
        let read = catch_panic(|| {
            let info = read_header_info(input)?;
            let (schema, uuid_columns) = types::prepare_schema(&info.writer_schema()?.json_string)?;
            Ok(Header {
                len_bytes: info.header_len(),
                sync: info.sync(),
                codec: info.compression()?,
                for_decoder: blocks::plain_header(&schema),
                uuid_columns,
            })
        });
        read.map_err(|error| file_error(&file.name, INVALID, &error))
    }

    fn columns(&self) -> Result<Vec<FileColumn>, ArrowError> {
        let schema = ReaderBuilder::new().build(self.for_decoder.as_slice())?.schema();
        let columns = schema.fields().iter().map(|field| {
            let empty = types::normalize(&new_empty_array(field.data_type()))?;
            let found = Found::Typed(empty.data_type().clone());
            Ok(FileColumn { name: field.name().clone(), found })
        });
        columns.collect()
    }

    /// The columns to decode, in order. There is at least one, so that damage is noticed. The
    /// decoder cannot skip a column that defines a type for a later one.
    fn choose_projection(&self, wanted: &[Option<usize>], column_count: usize) -> Vec<usize> {
        let mut columns = Vec::from_iter(wanted.iter().flatten().copied());
        columns.sort_unstable();
        columns.dedup();
        if columns.is_empty() {
            columns.push(0);
        }
        let builder = ReaderBuilder::new().with_projection(columns.clone());
        let reader = catch_panic(|| builder.build(self.for_decoder.as_slice()));
        if reader.is_ok() { columns } else { (0..column_count).collect() }
    }

    fn decode(
        &self,
        chunk: &Chunk,
        projection: Option<&[usize]>,
    ) -> Result<RecordBatch, ArrowError> {
        // The block declares twice its records, so that the decoder goes on if bytes remain.
        let (before, after) = blocks::plain_frame(2 * chunk.row_count, chunk.bytes.len());
        let file = self.for_decoder.chain(&*before).chain(&*chunk.bytes).chain(&after[..]);
        let mut builder = ReaderBuilder::new().with_batch_size(chunk.row_count);
        if let Some(columns) = projection {
            builder = builder.with_projection(columns.to_vec());
        }
        let mut reader = builder.build(file)?;
        let batch = reader.next().transpose().map_err(|error| chunk.damaged(&error))?;
        match (batch, reader.next()) {
            (Some(batch), None) if batch.num_rows() == chunk.row_count => {
                let schema = batch.schema();
                let columns = schema.fields().iter().zip(batch.columns());
                let columns = columns.map(|(field, it)| Ok((field.name(), types::normalize(it)?)));
                RecordBatch::try_from_iter(columns.collect::<Result<Vec<_>, ArrowError>>()?)
            }
            _ => Err(chunk.damaged(&"the number of records is wrong")),
        }
    }
}
