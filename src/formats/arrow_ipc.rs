//! Arrow IPC reader, for the file format (`ARROW1`) and the stream format.
//!
//! Arrow's decoder allocates as much as a message declares and panics on some malformed input, so
//! lengths are checked first and panics become errors that name the file.

use std::io::{Cursor, Read};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::{Buffer, MutableBuffer};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::ipc;
use datafusion::arrow::ipc::reader::{FileDecoder, StreamReader, read_footer_length};
use swath_common::error::{Error, Result};
use swath_common::logical_type::{LogicalType, marked_type};

use super::compression::Compression;
use super::csv::Depth;
use super::source_file::{OpenFile, SourceFile};
use super::typed_batches::{catch_panic, file_error, select_columns};
use super::{
    Capabilities, Detection, FileColumn, FileFormat, FileLayout, FilePart, FormatDetails,
    FormatOptions, Found, InputFormat, ReadRequest, Rows,
};

type Batches = Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>> + Send>;

/// The Arrow IPC format.
pub(super) struct ArrowFormat;

impl FileFormat for ArrowFormat {
    fn name(&self) -> &'static str {
        "Arrow"
    }

    fn label(&self) -> &'static str {
        "arrow"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &["arrow"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { is_binary: true, is_typed: true, ..Capabilities::default() }
    }

    fn detect(&self, head: &[u8], _name: &str) -> Detection {
        match head.starts_with(b"ARROW1") || head.starts_with(&[0xff; 4]) {
            true => Detection::Signature,
            false => Detection::No,
        }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        _options: &FormatOptions,
        _depth: Depth,
    ) -> Result<FileLayout> {
        inspect(file, compression)
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        _part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        open(file, layout, request)
    }
}

/// Reads the schema of an Arrow file.
///
/// # Errors
/// When the file is not Arrow IPC.
fn inspect(file: &Arc<SourceFile>, compression: Compression) -> Result<FileLayout> {
    let (schema, _) = batches(file, compression)?;
    let columns = schema
        .fields()
        .iter()
        .map(|field| FileColumn {
            name: field.name().clone(),
            found: Found::Typed(field.data_type().clone()),
        })
        .collect();
    let logical_types = schema.fields().iter().filter_map(|field| {
        let kept = LogicalType::kept_in_files(marked_type(field), field.data_type(), &mut |_| {});
        Some((field.name().clone(), kept?))
    });
    Ok(FileLayout {
        format: InputFormat::Arrow,
        compression,
        columns,
        details: FormatDetails::Typed(logical_types.collect()),
        notes: Vec::new(),
    })
}

fn batches(file: &Arc<SourceFile>, compression: Compression) -> Result<(SchemaRef, Batches)> {
    let fail = |error: ArrowError| file_error(&file.name, "invalid Arrow file: ", &error);
    let io = |error: std::io::Error| Error::io("read", &file.name, &error);
    let mut bytes = compression.decode(file.read_all()?).map_err(io)?;
    let mut magic = [0; 6];
    bytes.read_exact(&mut magic).map_err(io)?;
    let mut bytes = Cursor::new(magic).chain(bytes);
    if &magic != b"ARROW1" {
        let reader =
            catch_panic(|| StreamReader::try_new(Messages::new(bytes), None)).map_err(fail)?;
        return Ok((reader.schema(), Box::new(reader)));
    }
    let blocks = if compression == Compression::None && !file.is_stream() {
        Blocks::InFile(file.open()?, file.identity.len)
    } else {
        // The footer is at the end, so the whole file is needed.
        let mut all = Vec::new();
        bytes.read_to_end(&mut all).map_err(io)?;
        Blocks::InMemory(Buffer::from_vec(all))
    };
    catch_panic(|| blocks.batches()).map_err(fail)
}

/// The file format, whose footer locates its messages. No allocation exceeds the file length.
enum Blocks {
    /// A seekable file and its length.
    InFile(OpenFile, u64),
    InMemory(Buffer),
}

impl Blocks {
    fn batches(self) -> Result<(SchemaRef, Batches), ArrowError> {
        // The footer, its length, and the magic bytes.
        let end = self.len() - 10;
        let tail = self.read(end, 10)?.as_slice().try_into().map_err(|_| out_of_bounds())?;
        let footer_len = read_footer_length(tail)? as i64;
        let footer = self.read(end - footer_len, footer_len)?;
        let footer = ipc::root_as_footer(&footer).map_err(ipc_error)?;
        let (schema, batches) =
            footer.schema().zip(footer.recordBatches()).ok_or_else(out_of_bounds)?;
        if !schema.endianness().equals_to_target_endianness() {
            return Err(ipc_error("the byte order of the file differs from that of this machine"));
        }
        let schema = Arc::new(ipc::convert::fb_to_schema(schema));
        let mut decoder = FileDecoder::new(Arc::clone(&schema), footer.version());
        for block in footer.dictionaries().iter().flatten() {
            decoder.read_dictionary(block, &self.message(block)?)?;
        }
        let batches: Vec<ipc::Block> = batches.iter().copied().collect();
        let decode = move |block| {
            decoder.read_record_batch(&block, &self.message(&block)?)?.ok_or_else(out_of_bounds)
        };
        Ok((schema, Box::new(batches.into_iter().map(decode))))
    }

    fn len(&self) -> i64 {
        match self {
            Blocks::InFile(_, len) => len.cast_signed(),
            Blocks::InMemory(all) => all.len() as i64,
        }
    }

    fn read(&self, start: i64, len: i64) -> Result<Buffer, ArrowError> {
        if start < 0 || len < 0 || len > self.len() - start {
            return Err(out_of_bounds());
        }
        match self {
            Blocks::InFile(file, _) => {
                let mut bytes = MutableBuffer::from_len_zeroed(len as usize);
                let read =
                    file.read_exact_at(&mut bytes, start as u64).and_then(|()| file.verify());
                read.map_err(|error| ArrowError::ExternalError(Box::new(error)))?;
                Ok(bytes.into())
            }
            // A slice would be accounted with the size of the whole file.
            Blocks::InMemory(all) => Ok(Buffer::from(&all[start as usize..][..len as usize])),
        }
    }

    fn message(&self, block: &ipc::Block) -> Result<Buffer, ArrowError> {
        let head_len = block.metaDataLength();
        let bytes =
            self.read(block.offset(), block.bodyLength().saturating_add(head_len.into()))?;
        let parts = usize::try_from(head_len).ok().and_then(|len| bytes.split_at_checked(len));
        let (head, body) = parts.ok_or_else(out_of_bounds)?;
        // The message follows its length, which newer files prefix with a continuation marker.
        let skipped = if head.starts_with(&[0xff; 4]) { 8 } else { 4 };
        let message = ipc::root_as_message(head.get(skipped..).ok_or_else(out_of_bounds)?)
            .map_err(ipc_error)?;
        check_compression_ratio(&message, body)?;
        Ok(bytes)
    }
}

/// A stream that passes on only complete messages. Arrow's reader allocates as much as a message
/// header declares, and a failed allocation aborts the process.
struct Messages<R> {
    bytes: R,
    message: Cursor<Vec<u8>>,
}

impl<R: Read> Messages<R> {
    fn new(bytes: R) -> Self {
        Messages { bytes, message: Cursor::default() }
    }

    /// Reads the next message, which is empty at the end of the stream.
    fn next_message(&mut self) -> Result<Vec<u8>, ArrowError> {
        let mut message = Vec::new();
        self.read_more(&mut message, 4)?;
        if message == [0xff; 4] {
            self.read_more(&mut message, 4)?;
        }
        let head_start = message.len();
        let head_len = message.last_chunk().map_or(0, |len| i32::from_le_bytes(*len));
        if head_len == 0 {
            return Ok(message);
        }
        self.read_more(&mut message, i64::from(head_len))?;
        let body_start = message.len();
        let body_len =
            ipc::root_as_message(&message[head_start..]).map_err(ipc_error)?.bodyLength();
        self.read_more(&mut message, body_len)?;
        let (head, body) = message.split_at(body_start);
        check_compression_ratio(
            &ipc::root_as_message(&head[head_start..]).map_err(ipc_error)?,
            body,
        )?;
        Ok(message)
    }

    /// Reads exactly `len` bytes, or none at the end of the stream.
    fn read_more(&mut self, message: &mut Vec<u8>, len: i64) -> Result<(), ArrowError> {
        let len = u64::try_from(len).map_err(|_| out_of_bounds())?;
        let read = self.bytes.by_ref().take(len).read_to_end(message)?;
        if read as u64 == len || message.is_empty() { Ok(()) } else { Err(out_of_bounds()) }
    }
}

impl<R: Read> Read for Messages<R> {
    fn read(&mut self, out: &mut [u8]) -> std::io::Result<usize> {
        if self.message.position() == self.message.get_ref().len() as u64 {
            self.message = Cursor::new(self.next_message().map_err(std::io::Error::other)?);
        }
        self.message.read(out)
    }
}

fn out_of_bounds() -> ArrowError {
    ArrowError::IpcError("an offset or length is out of bounds".into())
}

fn ipc_error(error: impl std::fmt::Display) -> ArrowError {
    ArrowError::IpcError(error.to_string())
}

/// Rejects a message that declares an impossible uncompressed length for its buffers.
fn check_compression_ratio(message: &ipc::Message<'_>, body: &[u8]) -> Result<(), ArrowError> {
    /// No codec compresses better than this.
    const COMPRESSION_RATIO_MAX: i64 = 100_000;
    let dictionary = message.header_as_dictionary_batch().and_then(|batch| batch.data());
    let Some(batch) = message.header_as_record_batch().or(dictionary) else { return Ok(()) };
    if batch.compression().is_none() {
        return Ok(());
    }
    for buffer in batch.buffers().iter().flatten().filter(|buffer| buffer.length() > 0) {
        let start = usize::try_from(buffer.offset()).ok();
        let packed = start.and_then(|start| body.get(start..)).ok_or_else(out_of_bounds)?;
        let len = i64::from_le_bytes(*packed.first_chunk().ok_or_else(out_of_bounds)?);
        if len > buffer.length().saturating_mul(COMPRESSION_RATIO_MAX) {
            return Err(out_of_bounds());
        }
    }
    Ok(())
}

/// Opens an Arrow file for reading.
///
/// # Errors
/// When the file cannot be opened, or changed since it was listed.
fn open(file: &Arc<SourceFile>, layout: &FileLayout, request: &Arc<ReadRequest>) -> Result<Rows> {
    let (_, mut batches) = batches(file, layout.compression)?;
    let batches =
        std::iter::from_fn(move || catch_panic(|| batches.next().transpose()).transpose());
    let sources = request.columns.iter().map(|wanted| layout.source_of(wanted)).collect();
    Ok(select_columns(batches, &file.name, sources, request))
}
