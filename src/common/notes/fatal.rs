//! Fatal notes: a warning fails its statement, but only as long as that has not taken effect.

use std::sync::atomic::Ordering;

use super::{NoteKind, NoteTag, Notes, ScopedNote};
use crate::common::error::{Error, Result};

impl Notes {
    pub(crate) fn set_fatal(&self, is_fatal: bool) {
        self.shared.is_fatal.store(is_fatal, Ordering::Relaxed);
    }

    /// Fails with the first warning, if warnings are fatal.
    pub(crate) fn check_fatal(&self) -> Result<()> {
        if self.shared.is_fatal.load(Ordering::Relaxed)
            && let Some(warning) = self.scoped().into_iter().find(is_warning)
        {
            return Err(Error::data(warning.note.message)
                .hint("this note is an error because of --fatal-notes"));
        }
        Ok(())
    }
}

/// The other notes only report what a statement did, or had no need to do.
fn is_warning(ScopedNote { note, tags, .. }: &ScopedNote) -> bool {
    note.kind.changes_the_answer()
        && !matches!(
            note.kind,
            NoteKind::NoEffect | NoteKind::NotWritten | NoteKind::Replaced | NoteKind::Trace
        )
        && !tags.iter().any(|tag| matches!(tag, NoteTag::Routine | NoteTag::OtherSheets))
}
