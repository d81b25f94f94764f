//! Duplicate file detection: warns when two files of a dataset have identical content.
//!
//! Files are compared by length, then by a checksum of their first and last bytes, and only then
//! byte by byte.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::scalar::ScalarValue;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_counted;
use swath_formats::source_file::SourceFile;

use super::layout_cache::Layouts;

/// Files up to this size are compared byte by byte if their fingerprints are equal.
const COMPARED_LEN_MAX_BYTES: u64 = 64 * 1024 * 1024;

/// Reports files of one location that have the same content, so their rows are counted twice.
///
/// Equal files in different partitions have different rows. Returns the fingerprints of the local
/// files that it compared.
pub(super) fn report_duplicates(
    files: &[Arc<SourceFile>],
    seen: &[bool],
    known: &Layouts<'_>,
    values: &[Arc<[ScalarValue]>],
    notes: &Notes,
) -> Vec<Option<u32>> {
    let mut fingerprints = vec![None; files.len()];
    let mut by_len: HashMap<(u64, &[ScalarValue]), Vec<usize>> = HashMap::new();
    for (idx, (file, values)) in files.iter().zip(values).enumerate() {
        if seen[idx] && !file.is_stream() {
            by_len.entry((file.identity.len, &values[..])).or_default().push(idx);
        }
    }
    let mut pairs: Vec<(&str, &str)> = Vec::new();
    for alike in by_len.values().filter(|alike| alike.len() > 1) {
        let mut seen: HashMap<u32, Vec<&Arc<SourceFile>>> = HashMap::new();
        for &idx in alike {
            let file = &files[idx];
            let print = match file.as_object() {
                // The metadata of an object identifies its content, so nothing is read.
                Some(object) => object.content_fingerprint(),
                None => {
                    let print = known.fingerprint(file).or_else(|| fingerprint(file).ok());
                    fingerprints[idx] = print;
                    print
                }
            };
            let Some(print) = print else { continue };
            let earlier = seen.entry(print).or_default();
            if let Some(duplicate) =
                earlier.iter().find(|duplicate| known.are_duplicates(duplicate, file))
            {
                pairs.push((&duplicate.name, &file.name));
            } else {
                earlier.push(file);
            }
        }
    }
    pairs.sort_unstable();
    if let Some((first, second)) = pairs.first() {
        let more = match pairs.len() - 1 {
            0 => String::new(),
            count => {
                format!(", and {} more", format_counted(count as u64, "pair"))
            }
        };
        notes.add(
            NoteKind::Duplicate,
            format!(
                "{first} and {second} have the same content, so their rows are counted twice{more}"
            ),
        );
    }
    fingerprints
}

/// A checksum of the first and last bytes of a file.
pub(super) fn fingerprint(file: &Arc<SourceFile>) -> Result<u32> {
    const PART_LEN_BYTES: u64 = 4096;
    let len = file.identity.len.min(PART_LEN_BYTES);
    let mut part = vec![0; len as usize];
    let mut crc = flate2::Crc::new();
    let starts = [0, file.identity.len - len];
    for start in starts.into_iter().take(if len < PART_LEN_BYTES { 1 } else { 2 }) {
        file.read_at(&mut part, start)?;
        crc.update(&part);
    }
    Ok(crc.sum())
}

/// Compares two files of the same length byte by byte; very large ones are assumed to differ.
pub(super) fn same_content(a: &Arc<SourceFile>, b: &Arc<SourceFile>) -> bool {
    const BLOCK_LEN_BYTES: u64 = 1 << 20;
    let len = a.identity.len;
    if len > COMPARED_LEN_MAX_BYTES || a.as_object().is_some() {
        return a.identity.inode == b.identity.inode && a.identity.inode != (0, 0);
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
