//! Fatal notes: a warning fails its statement, but only as long as that has not taken effect.
//!
//! Not fatal are routine notes, differences from DuckDB, notes that arise after the commit, those
//! on the font of a chart, and those of watch mode, VACUUM, RESTORE and the files that compaction
//! skips. An option that asks to reject, pad or truncate rows allows those notes for its own
//! source, or on a cluster for all sources of the statement.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Note, NoteKind, NoteTag, Notes, ScopedNote};
use crate::error::{Error, Result};

impl NoteKind {
    /// The kinds that can be warnings. The others only report what a statement did, or had no need
    /// to do.
    #[doc(hidden)]
    pub const WARNINGS: [NoteKind; 15] = [
        NoteKind::Cast,
        NoteKind::DateOrder,
        NoteKind::Dialect,
        NoteKind::Duplicate,
        NoteKind::Encoding,
        NoteKind::Layout,
        NoteKind::Lost,
        NoteKind::MissingColumn,
        NoteKind::NullWord,
        NoteKind::Padded,
        NoteKind::Rejected,
        NoteKind::Renamed,
        NoteKind::Rounded,
        NoteKind::Skipped,
        NoteKind::Widened,
    ];
}

/// Decides whether a statement may take effect with its notes.
#[derive(Clone)]
pub struct NoteCheck(pub Arc<AcceptsNotes>);

type AcceptsNotes = dyn Fn(Vec<Note>) -> bool + Send + Sync;

impl std::fmt::Debug for NoteCheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NoteCheck")
    }
}

impl Notes {
    /// Lets a program decide which notes are fatal.
    #[doc(hidden)]
    pub fn set_check(&self, check: NoteCheck) {
        *self.shared.check.lock() = Some(check);
    }

    #[doc(hidden)]
    pub fn set_fatal(&self, is_fatal: bool) {
        self.shared.is_fatal.store(is_fatal, Ordering::Relaxed);
    }

    /// Keeps a kind of note from being fatal, because the user has asked for what it reports. A
    /// handle for one dataset allows only the notes about that dataset.
    #[doc(hidden)]
    pub fn allow(&self, kind: NoteKind) {
        self.shared.allowed.lock().insert((kind, self.dataset));
    }

    fn is_allowed(&self, ScopedNote { note, datasets, .. }: &ScopedNote) -> bool {
        let allowed = self.shared.allowed.lock();
        let allows = |dataset: &Option<u64>| match dataset {
            Some(_) => allowed.contains(&(note.kind, *dataset)),
            // A note from another process may be about any dataset.
            None => allowed.iter().any(|(kind, _)| *kind == note.kind),
        };
        allowed.contains(&(note.kind, None)) || datasets.iter().all(allows)
    }

    /// Fails with all warnings, if warnings are fatal.
    #[doc(hidden)]
    pub fn check_fatal(&self) -> Result<()> {
        if !self.shared.is_fatal.load(Ordering::Relaxed) {
            return Ok(());
        }
        let check = self.shared.check.lock().clone();
        if let Some(NoteCheck(accepts)) = check {
            let refused = || Error::data("the program treats a note as an error");
            return accepts(self.list()).then_some(()).ok_or_else(refused);
        }
        let mut warnings = self.collect(true);
        warnings.retain(|it| is_warning(it) && !self.is_allowed(it));
        let Some((first, others)) = warnings.split_first() else { return Ok(()) };
        let kinds: BTreeSet<&str> = warnings.iter().map(|it| it.note.kind.name()).collect();
        let error = others.iter().fold(Error::data(&first.note.message), |error, other| {
            error.hint(format!("another note: {}", other.note.message))
        });
        let subject =
            if others.is_empty() { "this note is an error" } else { "these notes are errors" };
        Err(error.hint(format!("{subject} because of --fatal-notes")).hint(format!(
            "to accept such notes, add --allow-notes {}",
            Vec::from_iter(kinds).join(",")
        )))
    }
}

fn is_warning(ScopedNote { note, tags, .. }: &ScopedNote) -> bool {
    NoteKind::WARNINGS.contains(&note.kind)
        && !tags.iter().any(|tag| matches!(tag, NoteTag::Routine | NoteTag::OtherSheets))
}
