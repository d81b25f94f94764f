//! Snapshots: the files of a table at one moment, with their partition values.
//!
//! Resolving a snapshot inspects no data file. Every snapshot comes from a directory listing;
//! a table format such as Delta Lake would build one from its log, and everything after that is
//! shared.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::hive_partitions::Partitions;
use super::listing::{Listing, SkipReason};
use super::{OpenRequest, file_selection, hive_partitions, listing};
use crate::common::error::Result;
use crate::common::notes::{NoteKind, NoteTag, Notes};
use crate::common::units::format_counted;
use crate::formats::source_file::SourceFile;

/// The files of a table at one moment.
#[derive(Debug)]
pub(super) struct Snapshot {
    /// The files, in path order. There is at least one.
    pub files: Vec<Arc<SourceFile>>,
    /// The partition columns, and their values for each of `files`.
    pub partitions: Partitions,
    /// How many entries were skipped, by reason.
    pub skipped: BTreeMap<SkipReason, u64>,
}

impl Snapshot {
    /// Lists the locations and derives Hive partitions from the paths.
    ///
    /// # Errors
    /// When a location matches no file or cannot be listed.
    pub(super) fn from_listing(request: &OpenRequest<'_>) -> Result<Self> {
        let Listing { mut files, skipped, .. } = listing::list(request.locations, request.places)?;
        if request.seen.is_glance() {
            files = file_selection::sample_files(&files);
        }
        let values = vec![Vec::new(); files.len()];
        let partitions = Partitions { values, ..Partitions::default() };
        let mut snapshot = Snapshot { files, partitions, skipped };
        snapshot.report_skipped(request.notes);
        if !request.options.no_partitions {
            snapshot.partitions = hive_partitions::find(&snapshot.file_names(), request.notes);
        }
        Ok(snapshot)
    }

    /// The names of the files, as the user knows them.
    pub(super) fn file_names(&self) -> Vec<&str> {
        self.files.iter().map(|file| file.name.as_str()).collect()
    }

    fn report_skipped(&self, notes: &Notes) {
        for (reason, count) in &self.skipped {
            let message =
                format!("skipped {}: {}", format_counted(*count, "file"), reason.describe());
            match reason {
                SkipReason::DeltaLog => notes.add(
                    NoteKind::Layout,
                    "Delta Lake log ignored: results include deleted and outdated rows",
                ),
                // These may change the result in a way that the user does not expect.
                SkipReason::Repeated | SkipReason::Underscored => {
                    notes.add(NoteKind::Layout, message)
                }
                SkipReason::Hidden | SkipReason::NotData => {
                    notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, message)
                }
                _ => notes.add(NoteKind::Skipped, message),
            }
        }
    }
}
