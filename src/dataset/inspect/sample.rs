//! File sampling: which files of a snapshot are inspected, and how thoroughly.
//!
//! A sample is enough for a statement that names its columns. The planner finds out whether other
//! files could add columns that matter, and then asks for all.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use swath_common::notes::{NoteKind, NoteTag};
use swath_common::units::format_counted;
use swath_formats::csv::Depth;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::is_url;

use super::file_selection::{INSPECTED_FILES_MAX, ScanHints};
use super::unlisted::is_placeholder;
use crate::partitions::hive_partitions::Partitions;
use crate::{Dataset, OpenRequest};

/// How many files are sampled in the middle and at the end as well.
const DEEP_FILES_MAX: usize = 24;
/// The size of the sample where requests are to be saved. It divides [`DEEP_FILES_MAX`].
const SMALL_SAMPLE_FILES: usize = 4;

/// How the files of a snapshot are inspected.
pub(crate) struct Sample {
    depths: Vec<Depth>,
    is_quick: bool,
    /// Whether large JSON files may get provisional layouts.
    pub allows_provisional: bool,
    /// Whether to search for duplicate files.
    pub compares_files: bool,
}

impl Sample {
    /// Also returns whether to inspect each file.
    pub(crate) fn choose(
        files: &[Arc<SourceFile>],
        partitions: &Partitions,
        limit: Option<usize>,
        request: &OpenRequest<'_>,
    ) -> (Self, Vec<bool>) {
        let OpenRequest { locations, options, selection, .. } = request;
        let is_partly_listed = files.iter().any(|file| is_placeholder(file));
        let is_quick = selection.is_quick_sample();
        let is_mentioned = |field: &Field| request.mentioned.contains(&field.name().to_lowercase());
        let chooses_by_path = options.filename || partitions.fields.iter().any(is_mentioned);
        let ScanHints { has_filter, has_extreme, .. } = request.hints;
        let may_prune = chooses_by_path && (has_filter || has_extreme);
        let count = match locations {
            [only] if is_url(only) => SMALL_SAMPLE_FILES,
            _ => DEEP_FILES_MAX + 1,
        };
        let fixed = is_partly_listed.then(|| selection.fixed_sample(locations, files, count));
        let depth = |idx: usize| match &fixed {
            Some(fixed) if fixed.contains(&files[idx].name) => Depth::Deep,
            None if !is_quick && is_in_sample(idx, files.len()) => Depth::Deep,
            _ => Depth::Head,
        };
        let depths: Vec<Depth> = (0..files.len()).map(depth).collect();
        let seen = selection.choose(files, |idx| match limit {
            _ if is_partly_listed => depths[idx] == Depth::Deep,
            _ if files.len() <= INSPECTED_FILES_MAX => true,
            Some(_) => is_in_small_sample(idx, files.len()),
            None => !may_prune || depths[idx] == Depth::Deep,
        });
        // A file that is pruned by its path is not read, so no scan would confirm its layout.
        let allows_provisional = selection.may_sample() && !chooses_by_path;
        // A load has compared its files already.
        let compares_files = !is_quick && options.earlier_loads.is_none();
        (Sample { depths, is_quick, allows_provisional, compares_files }, seen)
    }

    /// For the names of the columns of all files.
    pub(crate) fn heads(file_count: usize) -> Self {
        let depths = vec![Depth::Head; file_count];
        Sample { depths, is_quick: true, allows_provisional: true, compares_files: false }
    }

    pub(crate) fn depth(&self, idx: usize) -> Depth {
        self.depths[idx]
    }

    /// Whether a file is inspected whatever the scans read.
    pub(crate) fn contains(&self, idx: usize) -> bool {
        self.is_quick || self.depths[idx] == Depth::Deep
    }
}

/// Whether a position is one of some evenly spaced ones, which include the first and the last.
pub(crate) fn is_in_sample(idx: usize, count: usize) -> bool {
    idx.is_multiple_of(count.div_ceil(DEEP_FILES_MAX).max(1)) || idx + 1 == count
}

/// Whether a file is one of a few among those of [`is_in_sample`].
fn is_in_small_sample(idx: usize, file_count: usize) -> bool {
    let stride = file_count.div_ceil(DEEP_FILES_MAX).max(1) * (DEEP_FILES_MAX / SMALL_SAMPLE_FILES);
    idx.is_multiple_of(stride) || idx + 1 == file_count
}

impl Dataset {
    /// Whether inspecting the remaining files would take requests to an object store.
    pub fn is_remote(&self) -> bool {
        self.files.iter().any(|file| !file.is_seen && is_url(&file.source.name))
    }

    /// Reports that a result has only the columns of the inspected files. That is a warning if those
    /// differ in their columns, because others are then likely to differ too.
    pub fn report_sampling(&self) {
        let layouts = self.files.iter().filter_map(|file| file.layout.as_ref().ok());
        let count = format_counted(layouts.clone().count() as u64, "file");
        let mut names = layouts.filter(|layout| !layout.columns.is_empty()).map(|layout| {
            BTreeSet::from_iter(layout.columns.iter().map(|column| column.name.to_lowercase()))
        });
        let message = format!("schema inferred from {count}: those that are read, plus a sample");
        match names.next().is_none_or(|first| names.all(|other| other == first)) {
            true => self.notes.add_tagged(NoteKind::Layout, NoteTag::Routine, message),
            false => self.notes.add(
                NoteKind::Layout,
                format!("{message}; their columns differ, so DESCRIBE may show more"),
            ),
        }
    }
}
