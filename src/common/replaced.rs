//! The note that reports what a write has replaced.
//!
//! The result of COPY counts only the new rows, which does not show that ten rows replaced a
//! thousand.

use super::notes::{NoteKind, Notes};
use super::units::{format_bytes, format_counted};

/// The data files that a write removes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Replaced {
    pub file_count: u64,
    /// `None` if it is not known.
    pub len_bytes: Option<u64>,
    /// `None` if counting failed or would take too long.
    pub row_count: Option<u64>,
}

impl Replaced {
    /// Adds the note, unless nothing was replaced.
    pub fn report(&self, written_row_count: u64, notes: &Notes) {
        if self.file_count == 0 {
            return;
        }
        let files = format_counted(self.file_count, "file");
        let written = format_counted(written_row_count, "row");
        let message = match self.row_count {
            Some(count) => {
                format!("replaced {} in {files} with {written}", format_counted(count, "row"))
            }
            None => {
                let len = self.len_bytes.map(|len| format!(" of {}", format_bytes(len)));
                let len = len.unwrap_or_default();
                format!("replaced {files}{len} with {written}; the old rows were not counted")
            }
        };
        notes.add(NoteKind::Replaced, message);
    }
}
