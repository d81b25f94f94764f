//! File sampling: which files of a snapshot are inspected, and how thoroughly.

use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_count;
use swath_formats::csv::Depth;
use swath_formats::source_file::SourceFile;

use super::OpenRequest;
use super::file_selection::INSPECTED_FILES_MAX;
use super::hive_partitions::Partitions;
use super::unlisted::is_placeholder;

/// How many files are sampled in the middle and at the end as well.
const DEEP_FILES_MAX: usize = 24;
/// The size of the sample where requests are to be saved. It divides [`DEEP_FILES_MAX`].
const SMALL_SAMPLE_FILES: usize = 4;

/// How the files of a snapshot are inspected.
pub(super) struct Sample {
    depths: Vec<Depth>,
    listed_count: usize,
    is_quick: bool,
    /// Whether large JSON files may get provisional layouts.
    pub allows_provisional: bool,
    /// Whether to search for duplicate files.
    pub compares_files: bool,
}

impl Sample {
    /// Also returns whether to inspect each file.
    pub(super) fn choose(
        files: &[Arc<SourceFile>],
        partitions: &Partitions,
        limit: Option<usize>,
        request: &OpenRequest<'_>,
    ) -> (Self, Vec<bool>) {
        let OpenRequest { locations, options, selection, .. } = request;
        let listed_count = files.iter().filter(|file| !is_placeholder(file)).count();
        let is_partly_listed = listed_count < files.len();
        let is_quick = selection.is_quick_sample();
        let is_mentioned = |field: &Field| request.mentioned.contains(&field.name().to_lowercase());
        let chooses_by_path = options.filename || partitions.fields.iter().any(is_mentioned);
        let fixed =
            is_partly_listed.then(|| selection.fixed_sample(locations, files, SMALL_SAMPLE_FILES));
        let depth = |idx: usize| match &fixed {
            Some(fixed) if fixed.contains(&files[idx].name) => Depth::Deep,
            None if !is_quick => depth_of(idx, files.len()),
            _ => Depth::Head,
        };
        let depths: Vec<Depth> = (0..files.len()).map(depth).collect();
        let seen = selection.choose(files, |idx| match limit {
            _ if is_partly_listed => depths[idx] == Depth::Deep,
            _ if files.len() <= INSPECTED_FILES_MAX => true,
            Some(_) => is_in_small_sample(idx, files.len()),
            None => !chooses_by_path || depths[idx] == Depth::Deep,
        });
        // A file that is pruned by its path is not read, so no scan would confirm its layout.
        let allows_provisional = selection.may_sample() && !chooses_by_path;
        // A load has compared its files already.
        let compares_files = !is_quick && options.earlier_loads.is_none();
        (Sample { depths, listed_count, is_quick, allows_provisional, compares_files }, seen)
    }

    pub(super) fn depth(&self, idx: usize) -> Depth {
        self.depths[idx]
    }

    /// Whether a file is inspected whatever the scans read.
    pub(super) fn contains(&self, idx: usize) -> bool {
        self.is_quick || self.depths[idx] == Depth::Deep
    }

    pub(super) fn report(&self, seen: &[bool], notes: &Notes) {
        report_sampling(seen, self.listed_count, notes);
    }
}

/// How thoroughly to inspect the file at a position. A sample of the files is inspected in the
/// middle and at the end as well.
fn depth_of(idx: usize, file_count: usize) -> Depth {
    let stride = file_count.div_ceil(DEEP_FILES_MAX).max(1);
    if idx.is_multiple_of(stride) || idx + 1 == file_count { Depth::Deep } else { Depth::Head }
}

/// Whether a file is one of a few among those that [`depth_of`] samples.
fn is_in_small_sample(idx: usize, file_count: usize) -> bool {
    let stride = file_count.div_ceil(DEEP_FILES_MAX).max(1) * (DEEP_FILES_MAX / SMALL_SAMPLE_FILES);
    idx.is_multiple_of(stride) || idx + 1 == file_count
}

/// Reports how many files the schema was inferred from, if not from all.
fn report_sampling(seen: &[bool], listed_count: usize, notes: &Notes) {
    let count = seen.iter().filter(|seen| **seen).count();
    if count == seen.len() {
        return;
    }
    let (kind, unlisted) = match seen.len() - listed_count {
        0 => ("files", String::new()),
        1 => ("listed files", "; 1 directory was not listed".to_string()),
        count => (
            "listed files",
            format!("; {} directories were not listed", format_count(count as u64)),
        ),
    };
    let (count, total) = (format_count(count as u64), format_count(listed_count as u64));
    let message = format!(
        "schema inferred from {count} of {total} {kind}: those that are read, plus a sample{unlisted}"
    );
    notes.add(NoteKind::Layout, message);
}
