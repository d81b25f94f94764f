//! Uncommitted Databricks writes: parts named `*-tid-ID-*` in a directory that has the marker
//! `_started_ID` but not `_committed_ID`.
//!
//! Such parts are read, with a warning, because a marker can also be lost when files are copied.
//! The markers are not read, so parts that a later job has replaced get no warning.

use std::collections::HashSet;

use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_counted;

use super::Listing;
use super::skip::file_name;

const STARTED: &str = "_started_";
const COMMITTED: &str = "_committed_";

/// Whether a listing must record a file as skipped even if its pattern does not match it.
pub(super) fn is_commit_marker(name: &str) -> bool {
    name.starts_with(STARTED) || name.starts_with(COMMITTED)
}

fn split_path(path: &str) -> (&str, &str) {
    path.split_at(path.len() - file_name(path).len())
}

impl Listing {
    /// Warns about the listed files whose write has not been committed.
    pub(crate) fn report_uncommitted(&self, notes: &Notes) {
        let writes = |marker: &'static str| -> HashSet<_> {
            let paths = self.skipped.iter().map(|entry| split_path(&entry.name));
            paths.filter_map(|(parent, name)| Some((parent, name.strip_prefix(marker)?))).collect()
        };
        let unfinished = &writes(STARTED) - &writes(COMMITTED);
        if unfinished.is_empty() {
            return;
        }
        let mut parts = self.files.iter().filter_map(|file| {
            let (parent, name) = split_path(&file.name);
            let (id, _) = name.split_once("-tid-")?.1.split_once('-')?;
            unfinished.contains(&(parent, id)).then_some((&file.name, id))
        });
        let Some((first, id)) = parts.next() else { return };
        let more = match parts.count() as u64 {
            0 => String::new(),
            count => format!(", like {}", format_counted(count, "other file")),
        };
        let message = format!(
            "{first} is read although its write was not committed ({STARTED}{id} has no {COMMITTED}{id}){more}; if that Databricks job failed, delete its files"
        );
        notes.add(NoteKind::Layout, message);
    }
}
