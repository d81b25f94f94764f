//! The bytes of a Parquet footer: reading them, and cutting out the chunks of some columns.
//!
//! Most of a footer describes column chunks, and skipping one is several times as fast as decoding
//! it. Field numbers are those of `parquet.thrift`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::thrift::{FALSE, I16, I64, LIST, STRUCT, Thrift};
use crate::source_file::SourceFile;

const TAIL_LEN_BYTES: u64 = 8;
/// The size of the first read from the end of a file, which covers most footers.
const GUESS_LEN_BYTES: u64 = 64 * 1024;
const COLUMNS: i16 = 1;
const META_DATA: (i16, u8) = (3, STRUCT);
const STATISTICS: (i16, u8) = (12, STRUCT);
/// The start of a footer without a schema: version 1, no rows, and the field of the row groups.
const BARE_HEAD: [u8; 5] = [0x15, 2, 0x26, 0, 0x19];

/// Reads the footer of a file. `likely_len` is the length of a similar one.
pub(super) fn read(file: &Arc<SourceFile>, likely_len: Option<usize>) -> Result<Bytes> {
    let (len, fail) = (file.identity.len, |message: String| truncated(&file.name, &message));
    if len < TAIL_LEN_BYTES + 4 {
        return Err(fail(format!("it has only {len} bytes")));
    }
    let guess = match likely_len.map(|len| (len + len / 8 + 256) as u64) {
        // A second request would cost more than the unused bytes.
        Some(likely) if file.as_object().is_some() => likely.max(GUESS_LEN_BYTES),
        likely => likely.unwrap_or(GUESS_LEN_BYTES),
    };
    let read_end = |count: u64| {
        let mut bytes = vec![0; count as usize];
        file.read_at(&mut bytes, len - count).map(|()| Bytes::from(bytes))
    };
    let mut tail = read_end(guess.min(len))?;
    let end = &tail[tail.len() - TAIL_LEN_BYTES as usize..];
    if &end[4..] == b"PARE" {
        return Err(Error::data("encrypted Parquet files are not supported")
            .with_code(ErrorCode::FeatureNotSupported)
            .at(Place::file(&file.name))
            .hint(
                "use the key to write an unencrypted copy, with Spark or with COPY .. TO in DuckDB",
            ));
    }
    if &end[4..] != b"PAR1" {
        return Err(fail("it does not end with PAR1".into()));
    }
    let footer_len = u64::from(u32::from_le_bytes([end[0], end[1], end[2], end[3]]));
    if footer_len == 0 || footer_len + TAIL_LEN_BYTES + 4 > len {
        return Err(fail(format!(
            "it declares a footer of {footer_len} bytes but has only {len} bytes"
        )));
    }
    if footer_len + TAIL_LEN_BYTES > tail.len() as u64 {
        tail = read_end(footer_len + TAIL_LEN_BYTES)?;
    }
    let end = tail.len() - TAIL_LEN_BYTES as usize;
    Ok(tail.slice(end - footer_len as usize..end))
}

pub(super) fn truncated(file_name: &str, message: &str) -> Error {
    Error::data(format!("truncated or invalid Parquet file: {message}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(file_name))
        .hint("check that the file was copied completely and is a Parquet file")
}

/// The bytes from the list of row groups on, if only the row count lies between them and `head`.
pub(super) fn after_head<'a>(footer: &'a [u8], head: &[u8]) -> Option<&'a [u8]> {
    const NEXT_FIELD: u8 = 1 << 4;
    let mut thrift = Thrift(footer.strip_prefix(head)?.strip_prefix(&[NEXT_FIELD | I64])?);
    thrift.varint()?;
    thrift.0.strip_prefix(&[NEXT_FIELD | LIST])
}

/// Row groups with the chunks of only some columns.
pub(super) struct Excerpt {
    /// A footer without a schema.
    pub(super) bytes: Vec<u8>,
    /// For each row group, the bytes from its first column to its last, whether selected or not.
    pub(super) spans: Vec<Range<u64>>,
    /// The selected columns with a bound that is marked as inexact. The decoder drops that mark for
    /// numbers.
    pub(super) inexact: BTreeSet<usize>,
}

impl Excerpt {
    /// Copies a list of row groups of `leaf_count` columns. `leaves` are in ascending order.
    pub(super) fn new(groups: &[u8], leaf_count: usize, leaves: &[usize]) -> Option<Self> {
        let mut bytes = Vec::with_capacity(256 * (leaves.len() + 1));
        bytes.extend(BARE_HEAD);
        let mut excerpt = Excerpt { bytes, spans: Vec::new(), inexact: BTreeSet::new() };
        let (mut thrift, mut uncopied) = (Thrift(groups), groups);
        thrift.structs(|thrift, idx| {
            thrift.fields(|thrift, id, kind| {
                if id != COLUMNS {
                    return thrift.skip(kind, 0);
                }
                excerpt.bytes.extend_from_slice(thrift.read_since(uncopied));
                let (item_kind, count) = thrift.list().filter(|_| kind == LIST)?;
                (count == leaf_count as u64 && (count == 0 || item_kind == STRUCT)).then_some(())?;
                excerpt.copy_chunks(thrift, leaf_count, leaves)?;
                uncopied = thrift.0;
                Some(())
            })?;
            (excerpt.spans.len() == idx + 1).then_some(())
        })?;
        excerpt.bytes.extend_from_slice(thrift.read_since(uncopied));
        excerpt.bytes.push(0);
        Some(excerpt)
    }

    fn copy_chunks(
        &mut self,
        thrift: &mut Thrift<'_>,
        count: usize,
        leaves: &[usize],
    ) -> Option<()> {
        write_list_header(&mut self.bytes, leaves.len());
        let (mut copied, mut span) = (0, 0..0);
        for leaf in 0..count {
            let (start, is_selected) = (thrift.0, leaves.get(copied) == Some(&leaf));
            if !is_selected && leaf > 0 && leaf + 1 < count {
                thrift.skip_struct(0)?;
                continue;
            }
            let (range, is_inexact) = read_chunk(thrift)?;
            if leaf == 0 {
                span = range;
            } else if leaf + 1 == count {
                span.end = span.end.max(range.end);
            }
            if is_selected {
                self.bytes.extend_from_slice(thrift.read_since(start));
                self.inexact.extend(is_inexact.then_some(copied));
                copied += 1;
            }
        }
        self.spans.push(span);
        Some(())
    }
}

/// Starts a list of structs.
pub(super) fn write_list_header(bytes: &mut Vec<u8>, mut count: usize) {
    bytes.push(0xf0 | STRUCT);
    while count >= 0x80 {
        bytes.push(count as u8 | 0x80);
        count >>= 7;
    }
    bytes.push(count as u8);
}

/// Whether no dictionary page can be at an offset: that of the magic bytes, which some writers use
/// for none, or any after the first data page. A chunk without data pages has 0 as their offset.
pub(super) fn is_misplaced(dictionary_offset: i64, data_offset: i64) -> bool {
    dictionary_offset == 0 || (1..dictionary_offset).contains(&data_offset)
}

/// The byte range of a column chunk, and whether it has an inexact bound. A negative number gives a
/// range outside any file.
fn read_chunk(thrift: &mut Thrift<'_>) -> Option<(Range<u64>, bool)> {
    let (mut len, mut data, mut dictionary, mut is_inexact) = (0, 0, 0, false);
    thrift.field(META_DATA, |thrift| {
        thrift.fields(|thrift, id, kind| match (id, kind) {
            (7, I16..=I64) => thrift.long().map(|number| len = number),
            (9, I16..=I64) => thrift.long().map(|number| data = number),
            (11, I16..=I64) => thrift.long().map(|number| dictionary = number),
            STATISTICS => has_inexact_bound(thrift).map(|found| is_inexact |= found),
            _ => thrift.skip(kind, 0),
        })
    })?;
    let start = if is_misplaced(dictionary, data) { data } else { dictionary }.cast_unsigned();
    Some((start..start.saturating_add(len.cast_unsigned()), is_inexact))
}

/// Reads statistics. Writers also mark absent bounds as inexact, which does not count.
fn has_inexact_bound(thrift: &mut Thrift<'_>) -> Option<bool> {
    let (mut has_bound, mut is_marked) = (false, false);
    thrift.fields(|thrift, id, kind| {
        has_bound |= matches!(id, 5 | 6);
        is_marked |= matches!((id, kind), (7 | 8, FALSE));
        thrift.skip(kind, 0)
    })?;
    Some(has_bound && is_marked)
}
