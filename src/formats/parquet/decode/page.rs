//! The pages of one column chunk: headers, checksums and decompression.
//!
//! A page is read only when its rows are needed. Skipping one costs the read of its header.

use std::cell::RefCell;
use std::io::Read;
use std::ops::Range;

use parquet::basic::Compression;
use parquet::file::metadata::ColumnChunkMetaData;
use swath_common::error::{Place, Result};

use super::super::buffer_pool::Buffer;
use super::super::thrift::{FALSE, Thrift};
use super::super::validate_metadata::check_dictionary_size;
use super::{Decoding, Failure, snappy};

/// The length of a read that has to include a header, which is rarely longer than 100 bytes.
const HEADER_READ_BYTES: usize = 4096;
/// The least length of a read of page data, so that small pages share system calls.
const DATA_READ_BYTES: usize = 128 * 1024;

/// The bytes of a file.
pub trait ByteSource {
    /// Fills `buffer` with the bytes at an offset.
    fn read_at(&mut self, buffer: &mut [u8], offset: u64) -> Result<()>;
    /// Fails if a page that needs this much memory must not be decoded.
    fn check_page_size(&self, len_bytes: u64) -> Result<()>;
    fn file_name(&self) -> &str;
    /// Gets the values of each page of an INT96 leaf column that is decoded.
    fn check_int96(&self, _leaf: usize, _values: &[u8]) {}
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum PageKind {
    Data,
    DataV2,
    Dictionary,
    #[default]
    Other,
}

/// A page header, and where its body is.
#[derive(Debug, Clone, Default)]
pub(super) struct PageHeader {
    pub(super) kind: PageKind,
    pub(super) value_count: usize,
    pub(super) encoding: i32,
    /// The encodings of the repetition and definition levels of a version 1 page.
    pub(super) level_encodings: [i32; 2],
    /// The lengths of the repetition and definition levels of a version 2 page, which are not
    /// compressed.
    pub(super) level_lens: [usize; 2],
    is_stored_raw: bool,
    len: usize,
    checksum: Option<u32>,
    pub(super) body: Range<u64>,
}

pub(super) struct PageReader {
    codec: Compression,
    /// The offsets of the next header and of the end of the chunk.
    rest: Range<u64>,
    /// The bytes that were read last, and their offset.
    buffer: Buffer,
    buffer_start: u64,
}

impl PageReader {
    pub(super) fn new(chunk: &ColumnChunkMetaData) -> Self {
        let (start, len) = chunk.byte_range();
        let (codec, rest) = (chunk.compression(), start..start + len);
        PageReader { codec, rest, buffer: Buffer::new(0), buffer_start: 0 }
    }

    /// At least `len_min` bytes from `start` on. If they are not buffered, reads up to `len_max`.
    fn bytes(
        &mut self,
        source: &mut dyn ByteSource,
        start: u64,
        len_min: usize,
        len_max: usize,
    ) -> Decoding<&[u8]> {
        let buffer_end = self.buffer_start + self.buffer.as_ref().len() as u64;
        if start < self.buffer_start || start + len_min as u64 > buffer_end {
            let len = (self.rest.end - start).min(len_max as u64) as usize;
            self.buffer.resize(len);
            source.read_at(&mut self.buffer.bytes[..len], start)?;
            self.buffer_start = start;
        }
        Ok(&self.buffer.as_ref()[(start - self.buffer_start) as usize..])
    }

    pub(super) fn next_header(&mut self, source: &mut dyn ByteSource) -> Decoding<PageHeader> {
        let Range { start, end } = self.rest;
        if start == end {
            return Err(Failure::Malformed("a column has fewer rows than its row group"));
        }
        let (mut len_min, mut len_max) = (1, HEADER_READ_BYTES);
        loop {
            let bytes = self.bytes(source, start, len_min, len_max)?;
            match parse_header(bytes, start) {
                Some(header) if header.body.end <= end => {
                    self.rest.start = header.body.end;
                    return Ok(header);
                }
                None if start + (bytes.len() as u64) < end => {
                    (len_min, len_max) = (bytes.len() + 1, len_max.max(bytes.len() * 8));
                    source.check_page_size(len_max as u64 / 8)?;
                }
                _ => return Err(Failure::Malformed("malformed page header")),
            }
        }
    }

    /// Decompresses a page into `body`. Returns the levels of a version 2 page.
    pub(super) fn read_body(
        &mut self,
        source: &mut dyn ByteSource,
        header: &PageHeader,
        body: &mut Vec<u8>,
    ) -> Decoding<&[u8]> {
        const MALFORMED: Failure = Failure::Malformed("cannot decompress a page");
        if header.kind == PageKind::Dictionary {
            check_dictionary_size(header.len as u64, header.value_count as u64)
                .map_err(|error| error.at(Place::file(source.file_name())))?;
        }
        source.check_page_size(header.len.max(header.value_count / 8) as u64)?;
        let (codec, len) = (self.codec, (header.body.end - header.body.start) as usize);
        let len_max = DATA_READ_BYTES.max(len + HEADER_READ_BYTES);
        let stored = &self.bytes(source, header.body.start, len, len_max)?[..len];
        if header.checksum.is_some_and(|checksum| checksum != crc32fast::hash(stored)) {
            return Err(Failure::Malformed("Page CRC checksum mismatch"));
        }
        let [repetitions_len, definitions_len] = header.level_lens;
        let (levels, values) =
            stored.split_at_checked(repetitions_len + definitions_len).ok_or(MALFORMED)?;
        let len = header.len.checked_sub(levels.len()).ok_or(MALFORMED)?;
        body.clear();
        if body.capacity() < len {
            // Growing the buffer would copy it and double its size.
            *body = Vec::new();
        }
        if header.is_stored_raw || codec == Compression::UNCOMPRESSED {
            body.extend_from_slice(values);
        } else if len > 0 {
            decompress(codec, values, body, len).filter(|()| body.len() == len).ok_or(MALFORMED)?;
        }
        let levels_len = levels.len();
        if levels_len == 0 {
            self.release_before(header.body.end);
            return Ok(&[]);
        }
        Ok(&self.buffer.as_ref()[(header.body.start - self.buffer_start) as usize..][..levels_len])
    }

    /// Returns a large buffer to the pool if little of it lies beyond `offset`, so that the columns
    /// of a scan read into the same memory.
    fn release_before(&mut self, offset: u64) {
        let unread = &self.buffer.as_ref()[(offset - self.buffer_start) as usize..];
        if self.buffer.bytes.len() >= DATA_READ_BYTES && unread.len() <= HEADER_READ_BYTES {
            let mut small = Buffer::new(unread.len());
            small.bytes[..unread.len()].copy_from_slice(unread);
            (self.buffer, self.buffer_start) = (small, offset);
        }
    }
}

fn decompress(codec: Compression, input: &[u8], output: &mut Vec<u8>, len: usize) -> Option<()> {
    thread_local! {
        static ZSTD: RefCell<zstd::bulk::Decompressor<'static>> = RefCell::default();
    }
    match codec {
        Compression::SNAPPY => snappy::decompress(input, output, len),
        Compression::ZSTD(_) => {
            output.reserve(len);
            ZSTD.with_borrow_mut(|zstd| zstd.decompress_to_buffer(input, output)).ok().map(drop)
        }
        Compression::GZIP(_) => {
            output.reserve(len);
            let mut reader = flate2::bufread::MultiGzDecoder::new(input).take(len as u64 + 1);
            reader.read_to_end(output).ok().map(drop)
        }
        Compression::LZ4_RAW => {
            output.resize(len, 0);
            lz4_flex::block::decompress_into(input, output).ok().map(|len| output.truncate(len))
        }
        _ => None,
    }
}

/// Parses the header at the start of `bytes`, which have this offset in the file. Field numbers are
/// those of `parquet.thrift`.
fn parse_header(bytes: &[u8], offset: u64) -> Option<PageHeader> {
    let (mut header, mut stored_len, mut details) = (PageHeader::default(), None, PageKind::Other);
    let size = |thrift: &mut Thrift<'_>| usize::try_from(thrift.int()?).ok();
    let mut thrift = Thrift(bytes);
    thrift.fields(|thrift, id, kind| {
        match (id, kind) {
            (1, _) => {
                header.kind = match thrift.int()? {
                    0 => PageKind::Data,
                    1 => PageKind::Other,
                    2 => PageKind::Dictionary,
                    3 => PageKind::DataV2,
                    _ => return None,
                };
            }
            (2, _) => header.len = size(thrift)?,
            (3, _) => stored_len = Some(size(thrift)?),
            (4, _) => header.checksum = Some(thrift.int()?.cast_unsigned()),
            // A page is of one kind.
            (5..=8, _) if details != PageKind::Other => return None,
            // As in the `parquet` crate, a field is identified by its number, whatever its type.
            (5..=8, _) => {
                // A bit for the number of each required field.
                let mut missing: u8;
                (details, missing) = match id {
                    5 => (PageKind::Data, 0b1_1110),
                    6 => (PageKind::Other, 0),
                    7 => (PageKind::Dictionary, 0b110),
                    _ => (PageKind::DataV2, 0b111_1110),
                };
                thrift.fields(|thrift, field, kind| {
                    if (1..8).contains(&field) {
                        missing &= !(1 << field);
                    }
                    match (id, field) {
                        (5 | 7 | 8, 1) => header.value_count = size(thrift)?,
                        (5 | 7, 2) | (8, 4) => header.encoding = thrift.int()?,
                        (5, 3) => header.level_encodings[1] = thrift.int()?,
                        (5, 4) => header.level_encodings[0] = thrift.int()?,
                        (8, 2 | 3) => _ = thrift.int()?,
                        (8, 5) => header.level_lens[1] = size(thrift)?,
                        (8, 6) => header.level_lens[0] = size(thrift)?,
                        (8, 7) => header.is_stored_raw = kind == FALSE,
                        _ => thrift.skip(kind, 0)?,
                    }
                    Some(())
                })?;
                if missing != 0 {
                    return None;
                }
            }
            _ => thrift.skip(kind, 0)?,
        }
        Some(())
    })?;
    let start = offset + (bytes.len() - thrift.0.len()) as u64;
    header.body = start..start + stored_len? as u64;
    (header.kind == details).then_some(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_consumed_buffer_is_released_and_its_unread_bytes_stay() {
        let mut buffer = Buffer::new(DATA_READ_BYTES);
        buffer.bytes[DATA_READ_BYTES - 3..DATA_READ_BYTES].copy_from_slice(b"abc");
        let (codec, end) = (Compression::UNCOMPRESSED, 10 + DATA_READ_BYTES as u64);
        let mut pages = PageReader { codec, rest: 10..end, buffer, buffer_start: 10 };
        pages.release_before(100);
        assert_eq!(pages.buffer_start, 10);
        pages.release_before(end - 3);
        assert_eq!(pages.buffer_start, end - 3);
        assert_eq!(pages.buffer.bytes, b"abc");
    }
}
