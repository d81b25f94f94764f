//! Validation of Parquet metadata: checks the sizes that footers and page headers declare.
//!
//! The decoder allocates for as many row groups, columns, bytes and values as are declared, and
//! recurses for each level of a schema. A failed allocation or a stack overflow aborts the process
//! instead of panicking, so these counts are checked first. Field numbers are those of
//! `parquet.thrift`.

use std::ops::Range;

use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::units::format_bytes;

use super::thrift::{BINARY, DEPTH_MAX, I16, I64, LIST, STRUCT, Thrift};

/// The limit on the total size of column paths. The decoder copies the whole path for each column.
const PATHS_LEN_MAX_BYTES: u64 = 256 << 20;
/// A page of this size is allowed under any memory limit, because some writers produce 100 MB
/// pages.
const PAGE_LIMIT_MIN_BYTES: u64 = 128 << 20;

/// Positions in a footer.
#[derive(Default)]
pub(super) struct Sections {
    pub(super) schema_end: usize,
    pub(super) row_groups: Range<usize>,
}

/// Checks that a footer is safe to decode.
pub(super) fn check_footer(footer: &[u8]) -> Result<Sections, String> {
    let (mut elements, mut sections) = (Vec::new(), Sections::default());
    // The decoder identifies fields by number alone. If one had an unexpected type, the decoder
    // would parse other bytes than this check does.
    let walked = Thrift(footer).fields(|thrift, id, kind| {
        let start = thrift.read_since(footer).len();
        match (id, kind) {
            (2, LIST) => {
                for _ in 0..thrift.list()?.1 {
                    elements.push(thrift.element()?);
                }
                sections.schema_end = thrift.read_since(footer).len();
            }
            (4, LIST) if sections.row_groups.is_empty() => {
                thrift.skip(LIST, 0)?;
                sections.row_groups = start..thrift.read_since(footer).len();
            }
            (1 | 3, I16..=I64) | (5 | 7, LIST) | (6, BINARY) | (8.., _) => thrift.skip(kind, 0)?,
            _ => return None,
        }
        Some(())
    });
    walked.ok_or("malformed footer")?;
    check_schema(&elements)?;
    if sections.row_groups.is_empty() { Err("malformed footer".into()) } else { Ok(sections) }
}

/// A group or a column; a schema lists them depth first.
#[derive(Default)]
struct Element {
    name_len_bytes: u64,
    child_count: u64,
}

fn check_schema(elements: &[Element]) -> Result<(), String> {
    // For each open group, the number of remaining children and the size of its path.
    let mut open: Vec<(u64, u64)> = Vec::new();
    let mut paths_len_bytes = 0;
    for element in elements {
        while open.pop_if(|(remaining, _)| *remaining == 0).is_some() {}
        let mut path_len_bytes = element.name_len_bytes + size_of::<String>() as u64;
        if let Some((remaining, above_len_bytes)) = open.last_mut() {
            *remaining -= 1;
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
    match open.iter().all(|(remaining, _)| *remaining == 0) {
        true => Ok(()),
        false => Err("its schema declares more columns than it contains".to_string()),
    }
}

/// Validates the page headers in `bytes`, for row groups of at most `row_count` rows. A malformed
/// header is left to the decoder.
///
/// # Errors
/// When a page declares impossible sizes, or would not fit into `memory_bytes`.
pub(super) fn check_pages(bytes: &[u8], row_count: u64, memory_bytes: Option<usize>) -> Result<()> {
    let mut thrift = Thrift(bytes);
    while let Some(Page { len_bytes, dictionary_len, value_count }) = thrift.page() {
        check_dictionary_size(len_bytes, dictionary_len)?;
        // A row is decoded whole, and each value of its lists has two levels of two bytes.
        let needed_bytes = len_bytes.max((value_count / row_count.max(1)).saturating_mul(4));
        check_page_size(needed_bytes, memory_bytes)?;
    }
    Ok(())
}

/// Fails if a dictionary declares more values than it has bits.
pub(super) fn check_dictionary_size(len_bytes: u64, value_count: u64) -> Result<()> {
    if value_count / 8 <= len_bytes {
        return Ok(());
    }
    let message = format!("a dictionary of {len_bytes} bytes declares {value_count} values");
    Err(Error::data(message)
        .with_code(ErrorCode::BadFileFormat)
        .hint("the file is corrupt; write it again"))
}

/// Fails if a page needs more than the memory limit.
pub(super) fn check_page_size(needed_bytes: u64, memory_bytes: Option<usize>) -> Result<()> {
    if memory_bytes.is_none_or(|len| needed_bytes <= PAGE_LIMIT_MIN_BYTES.max(len as u64)) {
        return Ok(());
    }
    let needed = format_bytes(needed_bytes);
    let message = format!("a page needs at least {needed}, which exceeds the memory limit");
    let hint = "if the file is valid, raise the limit: --memory 8GB";
    Err(Error::new(ErrorKind::Limit, message).with_code(ErrorCode::OutOfMemory).hint(hint))
}

/// The sizes that a page header declares.
#[derive(Default)]
struct Page {
    /// The uncompressed size.
    len_bytes: u64,
    /// The number of values of a dictionary page.
    dictionary_len: u64,
    /// The number of values of any other page.
    value_count: u64,
}

impl Thrift<'_> {
    fn element(&mut self) -> Option<Element> {
        let mut element = Element::default();
        self.fields(|thrift, id, kind| match (id, kind) {
            (4, BINARY) => {
                element.name_len_bytes = thrift.varint()?;
                thrift.skip_bytes(element.name_len_bytes)
            }
            (5, I16..=I64) => thrift.count().map(|count| element.child_count = count),
            (1..=3 | 6..=9, I16..=I64) | (10, STRUCT) | (11.., _) => thrift.skip(kind, 0),
            _ => None,
        })?;
        Some(element)
    }

    /// Reads the header of a page, and skips its body. As in the decoder, a field is identified by
    /// its number, whatever its type.
    fn page(&mut self) -> Option<Page> {
        let (mut page, mut compressed_len_bytes) = (Page::default(), None);
        self.fields(|thrift, id, kind| match id {
            1 | 4 => thrift.int().map(drop),
            2 => thrift.count().map(|count| page.len_bytes = count),
            3 => thrift.count().map(|count| compressed_len_bytes = Some(count)),
            5 => thrift.read_first_count(4).map(|count| page.value_count = count),
            6 => thrift.skip(STRUCT, 0),
            7 => thrift.read_first_count(2).map(|count| page.dictionary_len = count),
            8 => thrift.read_first_count(6).map(|count| page.value_count = count),
            _ => thrift.skip(kind, 0),
        })?;
        self.skip_bytes(compressed_len_bytes?).map(|()| page)
    }

    /// Reads a struct that starts with `number_count` integers, and returns the first.
    fn read_first_count(&mut self, number_count: i16) -> Option<u64> {
        let mut first = 0;
        self.fields(|thrift, id, kind| match id {
            1 => thrift.count().map(|count| first = count),
            2.. if id <= number_count => thrift.int().map(drop),
            _ => thrift.skip(kind, 0),
        })?;
        Some(first)
    }
}
