//! Duplicate file detection: warns when two files of a dataset have identical content.
//!
//! Files are compared by length, then by a checksum of their first and last bytes, and only then
//! byte by byte. Files without rows are not duplicates, and neither are the small numbered parts of
//! one table, which can be equal by chance.

use std::sync::Arc;

use datafusion::scalar::ScalarValue;
use swath_common::error::Result;
use swath_common::notes::NoteKind;
use swath_common::units::format_counted;
use swath_formats::FileLayout;
use swath_formats::source_file::SourceFile;

use super::copies::read_first_rows;
use crate::cache::layout_cache::Layouts;
use crate::{OpenRequest, in_parallel};

/// Files up to this size are compared byte by byte if their fingerprints are equal.
const COMPARED_LEN_MAX_BYTES: u64 = 64 * 1024 * 1024;
/// With how many earlier files of the same fingerprint a file is compared.
const COMPARISONS_MAX: usize = 8;
/// The search ends with this many pairs.
const PAIRS_MAX: usize = 100;
/// Fewer checksums are not worth a thread.
const FILES_PER_THREAD_MIN: usize = 256;
/// A dataset of fewer files is not taken for a table that was split into small parts.
const PARTS_MIN: usize = 5;
/// Parts up to these sizes may be equal by chance, if their names differ only in numbers or IDs.
const SMALL_CSV_DATA_MAX_BYTES: u64 = 1024;
const SMALL_PARQUET_ROWS_MAX: u64 = 100;
/// For the formats that repeat or pad their metadata.
const SMALL_LEN_MAX_BYTES: u64 = 4096;

/// Reports files of one location that have the same content, so their rows are counted twice.
///
/// Equal files in different partitions have different rows. Returns the fingerprints of the local
/// files that it compared.
pub(crate) fn report_duplicates(
    files: &[Arc<SourceFile>],
    layouts: &[Result<Arc<FileLayout>>],
    known: &Layouts<'_>,
    values: &[Arc<[ScalarValue]>],
    request: &OpenRequest<'_>,
) -> Vec<Option<u32>> {
    let is_small = |idx: usize| {
        layouts[idx].as_ref().is_ok_and(|it| is_small_part(&files[idx], it, files.len()))
    };
    let is_series = |one: usize, other: usize| is_same_series(&files[one].name, &files[other].name);
    // The files of a partition share one allocation of its values.
    let group_of = |idx: usize| (values[idx].as_ptr().addr(), files[idx].identity.len);
    // A preview has no rows of the later files.
    let count = files.len().min(request.hints.preview_rows.unwrap_or(usize::MAX));
    let readable = (0..count).filter(|idx| layouts[*idx].is_ok() && !files[*idx].is_stream());
    let groups = find_groups(readable.map(|idx| (group_of(idx), idx)).collect());
    // Counting the rows of an object may take a request, unlike its fingerprint.
    let needs_fingerprints = |group: &Vec<usize>| {
        files[group[0]].as_object().is_some()
            || !is_small(group[0])
            || !group[1..].iter().all(|idx| is_series(group[0], *idx))
    };
    let suspects: Vec<usize> = groups.into_iter().filter(needs_fingerprints).flatten().collect();
    let thread_count = request.thread_count.min(suspects.len() / FILES_PER_THREAD_MIN);
    let prints = in_parallel(suspects.len(), thread_count, |at| {
        let file = &files[suspects[at]];
        match file.as_object() {
            // The metadata of an object identifies its content, so nothing is read.
            Some(object) => object.content_fingerprint(),
            None => known.fingerprint(file).or_else(|| fingerprint(file).ok()),
        }
    });
    let (mut fingerprints, mut keyed) = (vec![None; files.len()], Vec::new());
    for (idx, print) in suspects.into_iter().zip(prints.into_iter().map(Option::flatten)) {
        fingerprints[idx] = print.filter(|_| files[idx].as_object().is_none());
        keyed.extend(print.map(|print| ((group_of(idx), print), idx)));
    }
    let (groups, mut pairs) = (find_groups(keyed), Vec::new());
    for group in &groups {
        let has_rows = |layout: &Arc<FileLayout>| has_rows(&files[group[0]], layout);
        if pairs.len() == PAIRS_MAX || !layouts[group[0]].as_ref().is_ok_and(has_rows) {
            continue;
        }
        let are_small = is_small(group[0]);
        let is_chance = |one, other| are_small && is_series(one, other);
        let found = group.iter().enumerate().filter_map(|(at, &copy)| {
            let mut earlier = group[..at.min(COMPARISONS_MAX)].iter().copied();
            let original = earlier
                .find(|&it| !is_chance(it, copy) && known.are_duplicates(&files[it], &files[copy]));
            Some((&files[original?].name, &files[copy].name))
        });
        pairs.extend(found.take(PAIRS_MAX - pairs.len()));
    }
    if let Some((first, second)) = pairs.first() {
        let bound = if pairs.len() == PAIRS_MAX { "at least " } else { "" };
        let more = match pairs.len() as u64 - 1 {
            0 => String::new(),
            count => format!(", and {bound}{} more", format_counted(count, "pair")),
        };
        let message = format!(
            "{first} and {second} have the same content, so their rows are counted twice{more}"
        );
        request.notes.add(NoteKind::Duplicate, message);
    }
    fingerprints
}

/// The groups of two or more positions that have the same key, in the order of their first ones.
fn find_groups<K: Ord>(mut keyed: Vec<(K, usize)>) -> Vec<Vec<usize>> {
    keyed.sort_unstable();
    let groups = keyed.chunk_by(|a, b| a.0 == b.0).filter(|group| group.len() > 1);
    let mut groups = Vec::from_iter(groups.map(|it| Vec::from_iter(it.iter().map(|it| it.1))));
    groups.sort_unstable();
    groups
}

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

/// Compares two files of the same length byte by byte; very large ones are assumed to differ.
pub(crate) fn same_content(a: &Arc<SourceFile>, b: &Arc<SourceFile>) -> bool {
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
