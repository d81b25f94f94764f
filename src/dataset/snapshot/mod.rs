//! Snapshots: the files of a table at one moment, with their partition values.
//!
//! Resolving a snapshot inspects no data file. It comes from a directory listing; the files of a
//! Delta Lake or Iceberg table come from its log instead (`super::snapshot::table_log`).

mod conversions;
pub mod copies;
mod copy_names;
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub(crate) mod data_files;
pub(crate) mod duplicates;
pub(crate) mod equal_files;
pub mod fingerprint;
pub(crate) mod series;
pub mod subset;
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub mod table_log;

use std::collections::HashSet;
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::units::quote_literal;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::shown;
use swath_storage::table_format::{Table, TableFormat};

use super::OpenRequest;
use super::inspect::file_selection;
use super::listing::{Listing, SkipReason, Skipped};
use super::partitions::hive_partitions;
use super::partitions::hive_partitions::Partitions;
use super::partitions::path_keys::PathKeys;

/// The files of a table at one moment.
#[derive(Debug)]
pub(super) struct Snapshot {
    /// The files, in path order. There is at least one.
    pub files: Vec<Arc<SourceFile>>,
    /// The partition columns, and their values for each of `files`.
    pub partitions: Partitions,
    /// The skipped entries that may hold data.
    pub skipped: Vec<Skipped>,
    /// The names that the user wrote, rather than a directory or a glob.
    pub named: HashSet<String>,
}

impl Snapshot {
    /// Lists the locations and derives partitions from the paths.
    ///
    /// # Errors
    /// When a location matches no file, cannot be listed, or is part of a table with a log.
    pub(super) fn from_listing(request: &OpenRequest<'_>) -> Result<Self> {
        if request.options.requires_log() {
            return Err(missing_feature(
                request.options.table_format.unwrap_or(TableFormat::Delta),
            ));
        }
        let mut listing = request.selection.list(request)?;
        if let Some(table) = listing.find_table(request.locations, request.storage)? {
            if !request.options.ignore_table_log {
                return Err(table_error(&table, request.locations));
            }
            let Table { format, root } = table;
            let message = format!(
                "the log of the {format} table {root} is ignored: results include deleted and outdated rows"
            );
            request.notes.add_tagged(NoteKind::Layout, NoteTag::Routine, message);
            listing.remove_table_logs();
        }
        if let Some(format) = request.options.format.format {
            listing.skip_other_formats(format, request.locations);
        }
        if !request.options.ignore_table_log {
            listing.follow_commit_records(request.storage);
            listing.check_has_files(request.locations, request.storage)?;
        }
        let Listing { mut files, mut skipped, mut named, notes, .. } = listing;
        named.extend(request.locations.iter().cloned());
        notes.iter().for_each(|note| request.notes.add_file_note(note));
        skipped.retain(|entry| entry.reason != SkipReason::NotData);
        if request.selection.is_quick_sample() {
            files = file_selection::sample_files(&files);
        }
        Snapshot::report_skipped(&skipped, request.notes);
        let names = Vec::from_iter(files.iter().map(|file| file.name.as_str()));
        let source = (request.locations, request.storage);
        let keys = PathKeys::new(&request.options, source, names.iter().copied(), request.notes)?;
        let partitions = hive_partitions::find(&names, &keys, request.notes);
        Ok(Snapshot { files, partitions, skipped, named })
    }

    /// The names of the files, as the user knows them.
    pub(super) fn file_names(&self) -> Vec<&str> {
        self.files.iter().map(|file| file.name.as_str()).collect()
    }

    pub(super) fn report_skipped(skipped: &[Skipped], notes: &Notes) {
        for (reason, mut message) in Skipped::describe(skipped) {
            if reason.is_overridden_by_name() {
                message.push_str(" (to read such a file, name it)");
            }
            match reason {
                // Exports are expected to have these, so `check` does not fail on them.
                SkipReason::SideFile | SkipReason::Replaced => {
                    notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, message)
                }
                _ => notes.add(NoteKind::Skipped, message),
            }
        }
    }
}

/// The error for a statement that needs a table format that this build lacks.
pub fn missing_feature(format: TableFormat) -> Error {
    Error::sql(format!("this build of swath does not support {format}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(format!("build it with the `{}` feature", format.short_name()))
}

fn table_error(Table { format, root }: &Table, locations: &[String]) -> Error {
    let quoted: Vec<String> = locations.iter().map(|text| quote_literal(&shown(text))).collect();
    let argument = match &quoted[..] {
        [one] => one.clone(),
        all => format!("[{}]", all.join(", ")),
    };
    let alternative = match TableFormat::READABLE.contains(format) {
        true => format!(
            "read the table by its root, and filter with WHERE: FROM {}_scan({})",
            format.short_name(),
            quote_literal(root)
        ),
        false => format!("export the current rows to Parquet with a tool that supports {format}"),
    };
    Error::data(format!(
        "cannot read the {format} table {root} as plain files: they include deleted and outdated rows"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .at(Place::file(root))
    .hint(alternative)
    .hint(format!(
        "to read all files, including deleted rows: read_parquet({argument}, ignore_table_log => true)"
    ))
}
