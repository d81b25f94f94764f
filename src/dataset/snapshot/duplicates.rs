//! The tests by which duplicate files are recognized: of their bytes, their sizes and their names.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;

use swath_common::error::Result;
use swath_common::units::BOM_BYTES;
use swath_formats::FileLayout;
use swath_formats::source_file::SourceFile;

use crate::inspect::file_rows::read_first_rows;

/// A dataset of fewer files is not taken for a table that was split into small parts.
const PARTS_MIN: usize = 5;
/// Parts up to these sizes may be equal by chance, if their names differ only in numbers or IDs.
const SMALL_CSV_DATA_MAX_BYTES: u64 = 1024;
const SMALL_PARQUET_ROWS_MAX: u64 = 100;
/// For the formats that repeat or pad their metadata.
const SMALL_LEN_MAX_BYTES: u64 = 4096;

/// False only if a file is known to have no rows.
pub(crate) fn has_rows(file: &Arc<SourceFile>, layout: &FileLayout) -> bool {
    match layout.parquet() {
        Some(parquet) => !matches!(parquet.row_count(file), Ok(0)),
        None => !matches!(read_first_rows(file, layout, &[]), Ok(None)),
    }
}

/// Whether one of `file_count` files is so small that another of its series may equal it by chance.
pub(crate) fn is_small_part(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    file_count: usize,
) -> bool {
    let len = file.identity.len;
    let is_small = match (layout.csv(), layout.parquet()) {
        (Some(csv), _) => len.saturating_sub(csv.data_start) <= SMALL_CSV_DATA_MAX_BYTES,
        (_, Some(parquet)) => parquet.row_count(file).is_ok_and(|it| it <= SMALL_PARQUET_ROWS_MAX),
        _ => len <= SMALL_LEN_MAX_BYTES,
    };
    is_small && file_count >= PARTS_MIN
}

/// Whether two paths differ only in numbers, hexadecimal IDs and the values of Hive partitions.
pub(crate) fn is_same_series(one: &str, other: &str) -> bool {
    fn fixed_parts(path: &str) -> impl Iterator<Item = &str> {
        let names = path.split('/').map(|name| name.split_once('=').map_or(name, |(key, _)| key));
        let words = names.flat_map(|name| name.split(['-', '_', '.']));
        words.map(|word| match word.len() >= 4 && word.bytes().all(|it| it.is_ascii_hexdigit()) {
            true => "",
            false => word.trim_matches(|c: char| c.is_ascii_digit()),
        })
    }
    let shared_len = one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    // Most names differ in one number, which is much faster to test.
    let [one_end, other_end] = [one, other].map(|path| {
        let rest = &path.as_bytes()[shared_len..];
        &rest[rest.iter().take_while(|it| it.is_ascii_digit()).count()..]
    });
    if one_end == other_end {
        return true;
    }
    let start = one.as_bytes()[..shared_len].iter().rposition(|it| *it == b'/').unwrap_or(0);
    fixed_parts(&one[start..]).eq(fixed_parts(&other[start..]))
}

/// A checksum of the first and last bytes of a file.
pub(crate) fn fingerprint(file: &Arc<SourceFile>) -> Result<u32> {
    const PART_LEN_BYTES: u64 = 4096;
    let len = file.identity.len.min(PART_LEN_BYTES);
    let mut part = vec![0; len as usize];
    let mut crc = flate2::Crc::new();
    let starts = [0, file.identity.len - len];
    let must_open = file.path().is_some() && file.in_memory(&(0..len)).is_none();
    let open = must_open.then(|| file.open()).transpose()?;
    for start in starts.into_iter().take(if len < PART_LEN_BYTES { 1 } else { 2 }) {
        match &open {
            Some(open) => open.read_exact_at(&mut part, start)?,
            None => file.read_at(&mut part, start)?,
        }
        crc.update(&part);
    }
    Ok(crc.sum())
}

/// Compares two files of the same length byte by byte.
pub(crate) fn same_content(a: &Arc<SourceFile>, b: &Arc<SourceFile>) -> bool {
    const BLOCK_LEN_BYTES: u64 = 1 << 20;
    let len = a.identity.len;
    if a.identity.inode == b.identity.inode
        && a.identity.inode != (0, 0)
        && a.archive_entry().is_none()
    {
        return true;
    }
    if a.as_object().is_some() {
        return have_equal_lines(a, b);
    }
    let (Ok(left), Ok(right)) = (a.open(), b.open()) else { return false };
    let mut start = 0;
    while start < len {
        let count = BLOCK_LEN_BYTES.min(len - start) as usize;
        let (mut one, mut two) = (vec![0; count], vec![0; count]);
        let read = left.read_exact_at(&mut one, start).and(right.read_exact_at(&mut two, start));
        if read.is_err() || one != two {
            return false;
        }
        start += count as u64;
    }
    true
}

/// Whether two files differ at most in carriage returns and a byte order mark.
pub(super) fn have_equal_lines(one: &Arc<SourceFile>, other: &Arc<SourceFile>) -> bool {
    let open = |file: &Arc<SourceFile>| {
        let mut reader = BufReader::new(file.read_all().ok()?);
        if reader.fill_buf().ok()?.starts_with(BOM_BYTES) {
            reader.consume(BOM_BYTES.len());
        }
        Some(reader.bytes().filter(|byte: &io::Result<u8>| !matches!(byte, Ok(b'\r'))))
    };
    let (Some(mut left), Some(mut right)) = (open(one), open(other)) else { return false };
    loop {
        match (left.next(), right.next()) {
            (None, None) => return true,
            (Some(Ok(byte)), Some(Ok(other_byte))) if byte == other_byte => {}
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_names_are_one_series_and_those_of_copies_are_not() {
        for (one, other, expected) in [
            ("t/9.csv", "t/10000.csv", true),
            ("t/é1.csv", "t/é22.csv", true),
            ("t/part-0-0a1f-beef.csv", "t/part-1-77c2-1234.csv", true),
            ("t/k=a/0.csv", "t/k=b/0.csv", true),
            ("t/é.csv", "t/è.csv", false),
            ("t/p1.csv", "t/p1 (1).csv", false),
            ("t/p1.csv", "t/p1_2.csv", false),
            ("t/p1.csv", "t/old/p1.csv", false),
            ("t/p-1.csv", "t/p-latest.csv", false),
        ] {
            assert_eq!(is_same_series(one, other), expected, "{other}");
        }
    }
}
