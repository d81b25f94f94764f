//! The commit markers of Databricks. A job writes `_started_ID`, parts named `*-tid-ID-*`, and then
//! `_committed_ID`, which lists the earlier parts that it replaces. Those stay until `VACUUM`.
//!
//! Replaced parts are skipped. Parts without a commit are read, with a warning, because a marker can
//! also be lost when files are copied.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use serde::Deserialize;
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_counted;
use swath_formats::source_file::SourceFile;

use super::skip::{SkipReason, file_name};
use super::{Listing, Skipped, StorageContext, list_all};
use crate::{REQUESTS_MAX, in_parallel};

const STARTED: &str = "_started_";
const COMMITTED: &str = "_committed_";

/// Whether a listing must record a file as skipped even if its pattern does not match it.
pub(super) fn is_commit_marker(name: &str) -> bool {
    name.starts_with(STARTED) || name.starts_with(COMMITTED)
}

fn split_path(path: &str) -> (&str, &str) {
    path.split_at(path.len() - file_name(path).len())
}

/// The directory of a part, and the ID of the job that wrote it.
fn job_of(file: &SourceFile) -> Option<(&str, &str)> {
    let (parent, name) = split_path(&file.name);
    Some((parent, name.split_once("-tid-")?.1.split_once('-')?.0))
}

#[derive(Deserialize)]
struct Commit {
    removed: Vec<String>,
}

/// The paths of the parts that a marker replaces. `None` if it cannot be read.
fn read_removed(marker: &str, storage: &StorageContext) -> Option<Vec<String>> {
    let file = list_all(&[marker.to_string()], storage).ok()?.files.pop()?;
    let commit: Commit =
        serde_json::from_reader(std::io::BufReader::new(file.read_all().ok()?)).ok()?;
    let (parent, _) = split_path(marker);
    Some(commit.removed.iter().map(|name| format!("{parent}{name}")).collect())
}

impl Listing {
    /// Skips the parts that a later job has replaced.
    pub(crate) fn skip_replaced_parts(&mut self, storage: &StorageContext) {
        let markers = self.skipped.iter().filter_map(|entry| {
            let (parent, name) = split_path(&entry.name);
            Some((&entry.name, parent, name.strip_prefix(COMMITTED)?))
        });
        let mut markers = Vec::from_iter(markers);
        if markers.is_empty() {
            return;
        }
        let mut jobs = HashMap::<&str, HashSet<&str>>::new();
        for (parent, id) in self.files.iter().filter_map(|file| job_of(file)) {
            jobs.entry(parent).or_default().insert(id);
        }
        // A job does not replace its own parts, so most markers need no request.
        markers.retain(|(_, parent, id)| {
            jobs.get(parent).is_some_and(|ids| ids.iter().any(|it| it != id))
        });
        let removed =
            in_parallel(markers.len(), REQUESTS_MAX, |idx| read_removed(markers[idx].0, storage));
        let removed: HashSet<String> = removed.into_iter().flatten().flatten().flatten().collect();
        let is_removed = |file: &mut Arc<SourceFile>| removed.contains(&file.name);
        for file in self.files.extract_if(.., is_removed) {
            self.skipped.push(Skipped { reason: SkipReason::Replaced, name: file.name.clone() });
        }
        self.skipped.sort();
    }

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
            let (parent, id) = job_of(file)?;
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
