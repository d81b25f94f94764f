//! Validation of Parquet metadata: checks the sizes that footers and page headers declare.
//!
//! The decoder allocates for as many row groups, columns, bytes and values as are declared, and
//! recurses for each level of a schema. A failed allocation or a stack overflow aborts the process
//! instead of panicking, so these counts are checked first. Field numbers are those of
//! `parquet.thrift`; the encoding is the Thrift compact protocol.

use std::collections::BTreeSet;

use crate::common::error::{Error, ErrorCode, ErrorKind, Result};
use crate::common::units::format_bytes;

/// Groups within groups; a list takes two.
const DEPTH_MAX: usize = 500;
/// The decoder gives each column a copy of all names on the way to it.
const PATHS_LEN_MAX_BYTES: u64 = 256 << 20;
/// Under any limit a page may take so much: some writers make them of 100 MB.
const PAGE_ROOM_MIN_BYTES: u64 = 128 << 20;

/// Checks that a footer is safe to decode. Returns the leaf columns with a bound that is marked as
/// inexact, because the decoder drops that mark for numbers.
pub(super) fn check_footer(footer: &[u8]) -> Result<BTreeSet<usize>, String> {
    let (mut elements, mut inexact) = (Vec::new(), BTreeSet::new());
    // The decoder goes by the numbers of fields: with another type than theirs, it would see other bytes than we do.
    let walked = Thrift(footer).fields(|thrift, id, kind| match (id, kind) {
        (2, LIST) => (0..thrift.list()?.1).try_for_each(|_| {
            elements.push(thrift.element()?);
            Some(())
        }),
        (4, LIST) => thrift.structs(|thrift, _| thrift.row_group(&mut inexact)),
        (1 | 3, I16..=I64) | (5 | 7, LIST) | (6, BINARY) | (8.., _) => thrift.skip(kind, 0),
        _ => None,
    });
    walked.ok_or("malformed footer")?;
    check_schema(&elements).map(|()| inexact)
}

/// A group or a column; a schema lists them depth first.
#[derive(Default)]
struct Element {
    name_len_bytes: u64,
    child_count: u64,
}

fn check_schema(elements: &[Element]) -> Result<(), String> {
    // Of each group that has begun: how many children are to come, and how long the path to it is.
    let mut open: Vec<(u64, u64)> = Vec::new();
    let mut paths_len_bytes = 0;
    for element in elements {
        while open.pop_if(|(left, _)| *left == 0).is_some() {}
        let mut path_len_bytes = element.name_len_bytes + size_of::<String>() as u64;
        if let Some((left, above_len_bytes)) = open.last_mut() {
            *left -= 1;
            path_len_bytes += *above_len_bytes;
        }
        match element.child_count {
            0 => paths_len_bytes += path_len_bytes,
            count => open.push((count, path_len_bytes)),
        }
        if open.len() > DEPTH_MAX {
            return Err(format!("its columns are nested more than {DEPTH_MAX} levels deep"));
        }
        if paths_len_bytes > PATHS_LEN_MAX_BYTES {
            return Err("its column names are too long".to_string());
        }
    }
    match open.iter().all(|(left, _)| *left == 0) {
        true => Ok(()),
        false => Err("its schema declares more columns than it contains".to_string()),
    }
}

/// Looks at the pages that some bytes hold, of row groups of so many rows at most. A header that makes no sense
/// is left to the decoder.
///
/// # Errors
/// When a page cannot have what it claims, or would not fit into `memory_bytes`.
pub(super) fn check_pages(bytes: &[u8], row_count: u64, memory_bytes: Option<usize>) -> Result<()> {
    let room_bytes = memory_bytes.map_or(u64::MAX, |len| PAGE_ROOM_MIN_BYTES.max(len as u64));
    let mut thrift = Thrift(bytes);
    while let Some(Page { len_bytes, word_count, value_count }) = thrift.page() {
        if word_count / 8 > len_bytes {
            let message = format!("a dictionary of {len_bytes} bytes declares {word_count} values");
            return Err(Error::data(message)
                .with_code(ErrorCode::BadFileFormat)
                .hint("the file is corrupt; write it again"));
        }
        // A row is decoded whole, and each value of its lists has two levels of two bytes.
        let needed_bytes = len_bytes.max((value_count / row_count.max(1)).saturating_mul(4));
        if needed_bytes > room_bytes {
            let needed = format_bytes(needed_bytes);
            let message = format!("a page needs at least {needed}, which exceeds the memory limit");
            let hint = "if the file is valid, raise the limit: --memory 8GB";
            return Err(Error::new(ErrorKind::Limit, message)
                .with_code(ErrorCode::OutOfMemory)
                .hint(hint));
        }
    }
    Ok(())
}

/// What the header of a page says.
#[derive(Default)]
struct Page {
    /// When it is unpacked.
    len_bytes: u64,
    /// Of a dictionary.
    word_count: u64,
    /// Of any other page.
    value_count: u64,
}

const TRUE: u8 = 1;
const FALSE: u8 = 2;
const BYTE: u8 = 3;
const I16: u8 = 4;
const I64: u8 = 6;
const DOUBLE: u8 = 7;
const BINARY: u8 = 8;
const LIST: u8 = 9;
const SET: u8 = 10;
const MAP: u8 = 11;
const STRUCT: u8 = 12;
const UUID: u8 = 13;

/// What is left to be read. Each step gives None where the bytes end too soon, or are no Thrift.
struct Thrift<'a>(&'a [u8]);

impl Thrift<'_> {
    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn pass(&mut self, len_bytes: u64) -> Option<()> {
        self.0.split_off(..usize::try_from(len_bytes).ok()?).map(drop)
    }

    fn varint(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0_u32);
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).wrapping_shl(shift);
            if byte < 0x80 {
                return Some(number);
            }
            shift = shift.wrapping_add(7);
        }
    }

    /// A number, cut to 32 bits as the decoder cuts it.
    fn int(&mut self) -> Option<i32> {
        self.varint().map(|zigzag| (zigzag >> 1) as i32 ^ -((zigzag & 1) as i32))
    }

    /// A number; one that is negative stands for a vast one.
    fn count(&mut self) -> Option<u64> {
        self.int().map(|count| count.cast_unsigned().into())
    }

    /// The type of the items that follow, and how many they are.
    fn list(&mut self) -> Option<(u8, u64)> {
        let head = self.byte()?;
        Some((head & 0xf, if head >> 4 == 0xf { self.varint()? } else { u64::from(head >> 4) }))
    }

    /// Has each field of a struct read, by its number and type.
    fn fields(&mut self, mut read: impl FnMut(&mut Self, i16, u8) -> Option<()>) -> Option<()> {
        let mut id: i16 = 0;
        loop {
            let head = self.byte()?;
            id = match (head >> 4, head & 0xf) {
                (_, 0) => return Some(()),
                (0, _) => self.int()? as i16,
                (step, _) => id.checked_add(step.into())?,
            };
            read(self, id, head & 0xf)?;
        }
    }

    /// Reads each struct of a list, given its position, and skips a list of anything else.
    fn structs(&mut self, mut read: impl FnMut(&mut Self, usize) -> Option<()>) -> Option<()> {
        let (kind, count) = self.list()?;
        (0..usize::try_from(count).ok()?).try_for_each(|idx| match kind {
            STRUCT => read(self, idx),
            _ => self.skip_item(kind, 0),
        })
    }

    /// Reads one field of a struct, and skips the others.
    fn field(
        &mut self,
        wanted: (i16, u8),
        mut read: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.fields(|thrift, id, kind| match (id, kind) == wanted {
            true => read(thrift),
            false => thrift.skip(kind, 0),
        })
    }

    /// Reads a row group, and adds the columns with an inexact bound to `inexact`.
    fn row_group(&mut self, inexact: &mut BTreeSet<usize>) -> Option<()> {
        const COLUMNS: (i16, u8) = (1, LIST);
        const META_DATA: (i16, u8) = (3, STRUCT);
        const STATISTICS: (i16, u8) = (12, STRUCT);
        self.field(COLUMNS, |columns| {
            columns.structs(|chunk, leaf| {
                chunk.field(META_DATA, |meta_data| {
                    meta_data.field(STATISTICS, |statistics| {
                        inexact.extend(statistics.has_inexact_bound()?.then_some(leaf));
                        Some(())
                    })
                })
            })
        })
    }

    /// Reads statistics. Writers also mark absent bounds as inexact, which does not count.
    fn has_inexact_bound(&mut self) -> Option<bool> {
        let (mut has_bound, mut is_marked) = (false, false);
        self.fields(|thrift, id, kind| {
            has_bound |= matches!(id, 5 | 6);
            is_marked |= matches!((id, kind), (7 | 8, FALSE));
            thrift.skip(kind, 0)
        })?;
        Some(has_bound && is_marked)
    }

    fn element(&mut self) -> Option<Element> {
        let mut element = Element::default();
        self.fields(|thrift, id, kind| match (id, kind) {
            (4, BINARY) => {
                element.name_len_bytes = thrift.varint()?;
                thrift.pass(element.name_len_bytes)
            }
            (5, I16..=I64) => thrift.count().map(|count| element.child_count = count),
            (1..=3 | 6..=9, I16..=I64) | (10, STRUCT) | (11.., _) => thrift.skip(kind, 0),
            _ => None,
        })?;
        Some(element)
    }

    /// Reads the header of a page, and passes its body. As to the decoder, a field is what its number says, whatever its type.
    fn page(&mut self) -> Option<Page> {
        let (mut page, mut packed_len_bytes) = (Page::default(), None);
        self.fields(|thrift, id, kind| match id {
            1 | 4 => thrift.int().map(drop),
            2 => thrift.count().map(|count| page.len_bytes = count),
            3 => thrift.count().map(|count| packed_len_bytes = Some(count)),
            5 => thrift.first_of(4).map(|count| page.value_count = count),
            6 => thrift.skip(STRUCT, 0),
            7 => thrift.first_of(2).map(|count| page.word_count = count),
            8 => thrift.first_of(6).map(|count| page.value_count = count),
            _ => thrift.skip(kind, 0),
        })?;
        self.pass(packed_len_bytes?).map(|()| page)
    }

    /// Reads a struct that begins with so many numbers, and gives the first.
    fn first_of(&mut self, number_count: i16) -> Option<u64> {
        let mut first = 0;
        self.fields(|thrift, id, kind| match id {
            1 => thrift.count().map(|count| first = count),
            2.. if id <= number_count => thrift.int().map(drop),
            _ => thrift.skip(kind, 0),
        })?;
        Some(first)
    }

    fn skip(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            _ if depth > DEPTH_MAX => None,
            TRUE | FALSE => Some(()),
            BYTE => self.pass(1),
            I16..=I64 => self.varint().map(drop),
            DOUBLE => self.pass(8),
            UUID => self.pass(16),
            BINARY => self.varint().and_then(|len_bytes| self.pass(len_bytes)),
            LIST | SET => {
                let (kind, count) = self.list()?;
                (0..count).try_for_each(|_| self.skip_item(kind, depth))
            }
            MAP => {
                let count = self.varint()?;
                let kinds = if count > 0 { self.byte()? } else { 0 };
                (0..count).try_for_each(|_| {
                    self.skip_item(kinds >> 4, depth)?;
                    self.skip_item(kinds & 0xf, depth)
                })
            }
            STRUCT => self.fields(|thrift, _, kind| thrift.skip(kind, depth + 1)),
            _ => None,
        }
    }

    /// Each takes a byte at least, so that a count which is too large runs into the end.
    fn skip_item(&mut self, kind: u8, depth: usize) -> Option<()> {
        self.skip(if matches!(kind, TRUE | FALSE) { BYTE } else { kind }, depth + 1)
    }
}
