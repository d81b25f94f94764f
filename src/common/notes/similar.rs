//! Merges similar notes about many files, such as the total at the end of each daily export.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::{NoteTag, ScopedNote};
use crate::units::format_counted;

/// Up to this many notes of a kind are all shown.
const SHOWN_MAX: usize = 3;

/// What a note says about some rows of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RowsNote {
    SkippedTitle,
    SkippedUnits,
    SkippedTotal,
    SkippedRows,
    SkippedFooter,
    KeptUnits,
    KeptTotal,
    KeptFooter,
}

/// Replaces the notes of each frequent kind by the first, which then counts the others.
pub(super) fn merge(mut notes: Vec<ScopedNote>) -> Vec<ScopedNote> {
    let kind_of = |note: &ScopedNote| {
        note.tags
            .iter()
            .find_map(|tag| if let NoteTag::Rows(kind) = tag { Some(*kind) } else { None })
    };
    let mut counts = HashMap::<RowsNote, usize>::new();
    notes.iter().filter_map(kind_of).for_each(|kind| *counts.entry(kind).or_default() += 1);
    counts.retain(|_, count| *count > SHOWN_MAX);
    notes.retain_mut(|scoped| {
        let Some(count) = kind_of(scoped).and_then(|kind| counts.get_mut(&kind)) else {
            return true;
        };
        let Some(other_count) = std::mem::take(count).checked_sub(1) else { return false };
        let others = format_counted(other_count as u64, "similar note");
        scoped.note.message += &format!(" (and {others} for other files, which `check` lists)");
        true
    });
    notes
}
