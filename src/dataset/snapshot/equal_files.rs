//! Finds the files of a partition that have equal content.
//!
//! Files are compared by length, then by a checksum of their first and last bytes, and only then
//! byte by byte. Nothing is read of the files of a series, which may be equal.

use std::sync::Arc;

use swath_formats::source_file::SourceFile;

use super::copy_names::{base_name, has_copy_mark, is_named_as_copy};
use super::duplicates::{fingerprint, have_equal_lines, same_content};
use super::series::is_plain_series;
use crate::cache::layout_cache::Layouts;
use crate::in_parallel;

/// With how many different files of the same fingerprint a file is compared.
const COMPARISONS_MAX: usize = 8;
/// Fewer checksums are not worth a thread.
const FILES_PER_THREAD_MIN: usize = 256;

#[derive(Default)]
pub(crate) struct Comparison {
    /// The positions of equal files. A file can be in several groups.
    pub groups: Vec<Vec<usize>>,
    /// The fingerprint of each local file that needed one.
    pub fingerprints: Vec<Option<u32>>,
}

/// `partitions` identifies the partition of each file that is to be compared.
pub(crate) fn compare_files(
    files: &[Arc<SourceFile>],
    partitions: &[Option<usize>],
    known: Option<&Layouts<'_>>,
    thread_count: usize,
) -> Comparison {
    let length_key = |idx: usize| Some((partitions[idx]?, files[idx].identity.len));
    let keyed = (0..files.len()).filter_map(|idx| Some((length_key(idx)?, idx)));
    let mut suspects = Vec::new();
    for group in find_suspect_groups(files, keyed.collect()) {
        let reads_objects = has_copied_object(files, &group);
        suspects.extend(group.into_iter().map(|idx| (idx, reads_objects)));
    }
    let thread_count = thread_count.min(suspects.len() / FILES_PER_THREAD_MIN);
    let prints = in_parallel(suspects.len(), thread_count, |at| {
        let (idx, reads_objects) = suspects[at];
        let file = &files[idx];
        match file.as_object() {
            Some(object) if !reads_objects => object.content_fingerprint(),
            _ => known.and_then(|it| it.fingerprint(file)).or_else(|| fingerprint(file).ok()),
        }
    });
    let mut fingerprints = vec![None; files.len()];
    let mut keyed = Vec::new();
    for ((idx, _), print) in suspects.into_iter().zip(prints.into_iter().map(Option::flatten)) {
        if files[idx].as_object().is_none() {
            fingerprints[idx] = print;
        }
        keyed.extend(print.map(|print| ((length_key(idx), print), idx)));
    }
    let are_equal = |one: usize, other: usize| match known {
        Some(known) => known.are_duplicates(&files[one], &files[other]),
        None => same_content(&files[one], &files[other]),
    };
    let mut groups = find_resaved_copies(files, partitions);
    for alike in find_suspect_groups(files, keyed) {
        let mut classes: Vec<Vec<usize>> = Vec::new();
        for idx in alike {
            match classes.iter().take(COMPARISONS_MAX).position(|it| are_equal(it[0], idx)) {
                Some(at) => classes[at].push(idx),
                None => classes.push(vec![idx]),
            }
        }
        groups.extend(classes.into_iter().filter(|class| class.len() > 1));
    }
    Comparison { groups, fingerprints }
}

/// The groups of files that have the same key and are not plainly of one series.
fn find_suspect_groups<K: Ord>(
    files: &[Arc<SourceFile>],
    keyed: Vec<(K, usize)>,
) -> Vec<Vec<usize>> {
    let mut groups = find_groups(keyed);
    groups.retain(|group| {
        let first = &files[group[0]].name;
        !group[1..].iter().all(|idx| is_plain_series(first, &files[*idx].name))
    });
    groups
}

/// Whether a few objects are worth reading, because one is named as a copy. Others are compared by
/// their ETags, which some stores do not derive from the content.
fn has_copied_object(files: &[Arc<SourceFile>], group: &[usize]) -> bool {
    let first = &files[group[0]];
    let is_related = |idx: &usize| {
        let name = &files[*idx].name;
        is_named_as_copy(name, &first.name) || is_named_as_copy(&first.name, name)
    };
    first.as_object().is_some()
        && group.len() <= COMPARISONS_MAX
        && group[1..].iter().any(is_related)
}

/// The pairs of a file and a copy of it that has other line endings or a byte order mark.
fn find_resaved_copies(files: &[Arc<SourceFile>], partitions: &[Option<usize>]) -> Vec<Vec<usize>> {
    let compared = || (0..files.len()).filter(|idx| partitions[*idx].is_some());
    if !compared().any(|idx| has_copy_mark(&files[idx].name)) {
        return Vec::new();
    }
    let keyed = compared().map(|idx| ((partitions[idx], base_name(&files[idx].name)), idx));
    let mut pairs = Vec::new();
    for mut group in find_groups(keyed.collect()) {
        group.sort_by_key(|idx| files[*idx].name.len());
        let original = &files[group[0]];
        for &idx in &group[1..] {
            let copy = &files[idx];
            if copy.identity.len != original.identity.len
                && is_named_as_copy(&copy.name, &original.name)
                && have_equal_lines(copy, original)
            {
                pairs.push(vec![group[0], idx]);
            }
        }
    }
    pairs
}

/// The groups of two or more positions that have the same key, in the order of their first ones.
fn find_groups<K: Ord>(mut keyed: Vec<(K, usize)>) -> Vec<Vec<usize>> {
    keyed.sort_unstable();
    let groups = keyed.chunk_by(|a, b| a.0 == b.0).filter(|group| group.len() > 1);
    let mut groups = Vec::from_iter(groups.map(|it| Vec::from_iter(it.iter().map(|it| it.1))));
    groups.sort_unstable();
    groups
}
