//! The one warning about the totals of a dataset of several files.
//!
//! Each file proves its totals alone, so one may skip the rows that another keeps. The warning counts
//! both, and its filter applies to every file.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::{Deserialize, Serialize};

use super::file_note::format_filters;
use super::relevance::Occurrence;
use super::similar::FILTERED_FILES_MAX;
use super::tally::Tallies;
use super::{DatasetFiles, Note, NoteKind, ScopedNote};
use crate::units::{format_counted, quote_literal};

/// The event under which readers count the totals between rows.
pub const SKIPPED_SUBTOTALS: &str = "skipped subtotal rows";

/// The rows of one file that are totals, or may be.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TotalRows {
    Skipped { count: u64 },
    Kept { count: u64, labels: Option<TotalLabels> },
}

/// Words for totals, which tell them from the other rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TotalLabels {
    /// The name as an identifier.
    pub column: String,
    pub values: BTreeSet<String>,
}

impl TotalLabels {
    /// The condition for the rows that have none of the labels.
    pub fn to_filter(&self) -> String {
        let column = &self.column;
        match &Vec::from_iter(self.values.iter().map(|it| quote_literal(it)))[..] {
            [label] => format!("{column} IS DISTINCT FROM {label}"),
            labels => format!("coalesce({column}, '') NOT IN ({})", labels.join(", ")),
        }
    }
}

/// Removes the notes on totals from the groups, for each dataset that has several files and has kept
/// some totals. Returns the note that replaces them, with its position.
pub(super) fn merge<'a>(
    groups: &mut [Vec<Occurrence<'a>>],
    datasets: &HashMap<Option<u64>, DatasetFiles>,
    tallies: &mut Tallies,
) -> Vec<(usize, ScopedNote)> {
    let kept = groups.iter().flatten().filter(|found| is_kept(found));
    let mut merged = Vec::new();
    for dataset in BTreeSet::from_iter(kept.map(|found| found.subject.dataset)) {
        let Some(files) = datasets.get(&dataset).filter(|files| files.count > 1) else { continue };
        let is_own = |found: &mut Occurrence<'a>| {
            found.subject.dataset == dataset && found.note.totals.is_some()
        };
        let mut notes = Vec::new();
        for group in groups.iter_mut() {
            notes.extend(group.extract_if(.., is_own));
        }
        let order = notes.iter().map(|found| found.subject.order).min().unwrap_or_default();
        // Scans report their files in any order.
        notes.sort_by_key(Occurrence::name);
        let subtotal_count = tallies.take(NoteKind::Dialect, SKIPPED_SUBTOTALS, dataset);
        merged.push((order, describe(&notes, subtotal_count, *files)));
    }
    merged
}

fn is_kept(found: &Occurrence<'_>) -> bool {
    matches!(found.note.totals, Some(TotalRows::Kept { .. }))
}

/// At least one of the notes is about rows that were kept.
fn describe(notes: &[Occurrence<'_>], mut skipped_count: u64, files: DatasetFiles) -> ScopedNote {
    let mut kept_count = 0;
    for totals in notes.iter().filter_map(|found| found.note.totals.as_ref()) {
        match totals {
            TotalRows::Skipped { count } => skipped_count += count,
            TotalRows::Kept { count, .. } => kept_count += count,
        }
    }
    let kept = Vec::from_iter(notes.iter().filter(|found| is_kept(found)));
    let first = kept[0];
    let mut message = first.note.format_finding(first.name());
    let file_count = BTreeSet::from_iter(kept.iter().map(|found| found.name())).len() as u64;
    if file_count > 1 || skipped_count > 0 {
        let rows = format_counted(kept_count, "such row");
        message += &format!("; kept {rows} in {}", format_counted(file_count, "file"));
    }
    if skipped_count > 0 {
        message += &format!(", and skipped {}", format_counted(skipped_count, "proven total"));
    }
    message += &match find_filter(&kept, files) {
        Some(filter) => format!("; to exclude such rows from all files: WHERE {filter}"),
        None => "; `check` lists them, with a hint for each file".to_string(),
    };
    ScopedNote {
        note: Note { kind: first.note.kind, message },
        tags: first.tags.clone(),
        file: None,
        columns: Vec::new(),
        datasets: BTreeSet::from([first.subject.dataset]),
    }
}

/// A label means a total in every file. Any other filter applies only to its own.
fn find_filter(kept: &[&Occurrence<'_>], files: DatasetFiles) -> Option<String> {
    let mut labels = BTreeMap::<&String, BTreeSet<String>>::new();
    let mut others = Vec::new();
    for found in kept {
        if let Some(TotalRows::Kept { labels: Some(own), .. }) = &found.note.totals {
            labels.entry(&own.column).or_default().extend(own.values.iter().cloned());
        } else {
            let filter = found.note.hints.iter().find_map(|hint| hint.filter.as_deref())?;
            others.push((found.name(), filter));
        }
    }
    let labels =
        labels.into_iter().map(|(column, values)| TotalLabels { column: column.clone(), values });
    let mut conditions = Vec::from_iter(labels.map(|labels| labels.to_filter()));
    if let [(_, first), ..] = others[..] {
        if others.len() >= files.count && others.iter().all(|(_, filter)| *filter == first) {
            conditions.push(first.to_string());
        } else if others.len() <= FILTERED_FILES_MAX && !files.hides_filename {
            conditions.push(format_filters(&others));
        } else {
            return None;
        }
    }
    Some(conditions.join(" AND "))
}
