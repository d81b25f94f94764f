//! Avro reader, for object container files. `arrow-avro` decodes the records.
//!
//! Its reader ends without an error at a truncated block, ignores the sync markers, and never
//! returns if a block has more bytes than its records need. So it gets only blocks that
//! [`Blocks`] has verified and decompressed.

mod blocks;
mod rewrite;
mod schema;
mod types;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;

use arrow_avro::reader::{ReaderBuilder, read_header_info};
use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, new_empty_array};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::logical_type::LogicalType;
use swath_storage::avro_blocks::{Blocks, Codec, SYNC_LEN};

use self::blocks::{Chunk, read_chunk};
use self::schema::{Column, Schema};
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
        let uuids = header.schema.columns.into_iter().filter(|column| column.is_uuid);
        let uuids = uuids.map(|column| (column.name, LogicalType::Uuid));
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
        let decoder = Decoder::new(header.schema, &wanted);
        let decoder = decoder.map_err(|error| error.at(Place::file(&file.name)))?;
        let locate = |column: &usize| decoder.columns.iter().position(|it| it == column);
        let sources = wanted.iter().map(|column| column.as_ref().and_then(locate)).collect();
        let batch_rows = request.batch_rows;
        let mut next_batch = move || match read_chunk(&mut blocks, batch_rows)? {
            Some(chunk) => decoder.decode(&chunk).map(Some),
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
    schema: Schema,
}

impl Header {
    fn read(file: &SourceFile, input: &mut impl BufRead) -> Result<Self> {
        let read = catch_panic(|| {
            let info = read_header_info(input)?;
            Ok(Header {
                len_bytes: info.header_len(),
                sync: info.sync(),
                codec: info.compression()?,
                schema: Schema::parse(&info.writer_schema()?.json_string)?,
            })
        });
        read.map_err(|error| file_error(&file.name, INVALID, &error))
    }

    /// A column that cannot be read is a BLOB.
    fn columns(&self) -> Result<Vec<FileColumn>, ArrowError> {
        let readable = self.schema.readable_columns();
        let header = blocks::plain_header(&self.schema.format_for_decoder(&readable));
        let decoded = ReaderBuilder::new().build(header.as_slice())?.schema();
        let mut fields = decoded.fields().iter();
        let columns = self.schema.columns.iter().map(|column| {
            let field = if column.obstacle.is_none() { fields.next() } else { None };
            let empty = new_empty_array(field.map_or(&DataType::Binary, |it| it.data_type()));
            let found = Found::Typed(normalize(column, &empty)?.data_type().clone());
            Ok(FileColumn { name: column.name.clone(), found })
        });
        columns.collect()
    }
}

fn normalize(column: &Column, array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if column.is_uuid { types::normalize_uuids(array) } else { types::normalize(array) }
}

/// Turns chunks into batches of some columns.
struct Decoder {
    schema: Schema,
    /// Their positions, in order.
    columns: Vec<usize>,
    /// Whether the records need no [`rewrite`].
    is_plain: bool,
    /// The header of an uncompressed file with the records that `arrow-avro` gets.
    header: Vec<u8>,
}

impl Decoder {
    fn new(schema: Schema, wanted: &[Option<usize>]) -> Result<Self> {
        let mut columns = Vec::from_iter(wanted.iter().flatten().copied());
        columns.sort_unstable();
        columns.dedup();
        for Column { name, obstacle, .. } in columns.iter().map(|at| &schema.columns[*at]) {
            if let Some(obstacle) = obstacle {
                let quoted = name.replace('"', "\"\"");
                return Err(Error::data(format!("cannot read column `{name}`: {obstacle}"))
                    .with_code(ErrorCode::FeatureNotSupported)
                    .hint(format!("to read the others: SELECT * EXCLUDE (\"{quoted}\")")));
            }
        }
        let is_plain = schema.is_plain();
        // Damage is noticed only while some column is decoded.
        if is_plain && columns.is_empty() {
            columns.push(0);
        }
        let stored = if is_plain { &schema.readable_columns() } else { &columns };
        let header = blocks::plain_header(&schema.format_for_decoder(stored));
        Ok(Decoder { schema, columns, is_plain, header })
    }

    fn decode(&self, chunk: &Chunk) -> Result<RecordBatch, ArrowError> {
        let mut builder = ReaderBuilder::new().with_batch_size(chunk.row_count);
        let mut bytes = &chunk.bytes;
        let rewritten;
        if !self.is_plain {
            rewritten =
                rewrite::rewrite_records(&self.schema, bytes, chunk.row_count, &self.columns)
                    .map_err(|fault| chunk.damaged(&fault))?;
            bytes = &rewritten;
        } else if self.columns.len() < self.schema.columns.len() {
            builder = builder.with_projection(self.columns.clone());
        }
        if self.columns.is_empty() {
            let options = RecordBatchOptions::new().with_row_count(Some(chunk.row_count));
            let schema = Arc::new(datafusion::arrow::datatypes::Schema::empty());
            return RecordBatch::try_new_with_options(schema, Vec::new(), &options);
        }
        // The block declares twice its records, so that the decoder goes on if bytes remain.
        let (before, after) = blocks::plain_frame(2 * chunk.row_count, bytes.len());
        let mut reader =
            builder.build(self.header.chain(&*before).chain(&**bytes).chain(&after[..]))?;
        let batch = reader.next().transpose().map_err(|error| chunk.damaged(&error))?;
        match (batch, reader.next()) {
            (Some(batch), None) if batch.num_rows() == chunk.row_count => {
                let columns = self.columns.iter().map(|at| &self.schema.columns[*at]);
                let columns = columns.zip(batch.columns());
                let columns =
                    columns.map(|(column, it)| Ok((&column.name, normalize(column, it)?)));
                RecordBatch::try_from_iter(columns.collect::<Result<Vec<_>, ArrowError>>()?)
            }
            _ => Err(chunk.damaged(&"the number of records is wrong")),
        }
    }
}
