//! Notes about one file, whose hints stay data until it is known which files they must spare.
//!
//! Invariant: following a hint changes only the rows of files that have that hint.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::panic::Location;

use serde::{Deserialize, Serialize};

use super::{Doubt, Doubted, NoteKind, NoteTag};
use crate::units::quote_literal;

/// A note that inspecting a file produced. It is cached with the file's layout.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FileNote {
    pub kind: NoteKind,
    /// The finding, without the hints. It may start with the name of the file and a colon.
    pub message: String,
    pub tag: Option<NoteTag>,
    /// The columns that the note is about; empty if it is about the whole file.
    pub columns: Vec<String>,
    pub hints: Vec<Hint>,
    /// What it leaves open, if a statement can depend on that.
    pub doubt: Option<Doubt>,
    /// Whether the name of the file is still to be put before the message.
    pub is_detached: bool,
    /// What is put before the message in place of the file's name, such as a sheet.
    pub name: Option<String>,
    /// Stands for the place in the code that made the note. Notes from one place are similar.
    pub origin: u64,
}

/// What the user can do about a finding.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Hint {
    /// Such as `to skip it`.
    pub purpose: String,
    /// Such as `skip_footer => 1`.
    pub options: String,
    /// The sheet that the options are for, if the file is a workbook.
    pub sheet: Option<String>,
}

impl FileNote {
    #[track_caller]
    pub fn new(kind: NoteKind, message: String) -> Self {
        FileNote {
            kind,
            message,
            tag: None,
            columns: Vec::new(),
            hints: Vec::new(),
            doubt: None,
            is_detached: false,
            name: None,
            origin: BuildHasherDefault::<DefaultHasher>::default().hash_one(Location::caller()),
        }
    }

    #[track_caller]
    pub fn tagged(kind: NoteKind, tag: NoteTag, message: String) -> Self {
        FileNote { tag: Some(tag), ..FileNote::new(kind, message) }
    }

    /// Names the file, archive or sheet that the message is about.
    pub fn named(self, name: impl Into<String>) -> Self {
        FileNote { name: Some(name.into()), is_detached: true, ..self }
    }

    /// Limits the note to statements that use one of these columns.
    pub fn about<'a>(self, columns: impl IntoIterator<Item = &'a str>) -> Self {
        FileNote { columns: columns.into_iter().map(str::to_lowercase).collect(), ..self }
    }

    /// Adds a hint to read the file with these options.
    pub fn with_options(mut self, purpose: impl Into<String>, options: impl Into<String>) -> Self {
        self.hints.push(Hint { purpose: purpose.into(), options: options.into(), sheet: None });
        self
    }

    /// Whether it leaves open that some rows are totals.
    pub fn doubts_totals(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| matches!(doubt.doubted, Doubted::Totals(_)))
    }

    /// Removes the name of the file from the start of the message, so that files can share the note.
    pub fn detach(&mut self, file: &str) {
        if let Some(rest) = self.message.strip_prefix(file).and_then(|it| it.strip_prefix(": ")) {
            self.message = rest.to_string();
            self.is_detached = true;
        }
    }

    /// The message and the hints, for a file that is read alone.
    pub fn text(&self, file: &str) -> String {
        self.format_with(file, false, Hint::format_for_all)
    }

    pub(super) fn format_finding(&self, file: &str) -> String {
        let name = self.name.as_deref().unwrap_or(file);
        if self.is_detached { format!("{name}: {}", self.message) } else { self.message.clone() }
    }

    pub(super) fn format_with(
        &self,
        file: &str,
        has_other_files: bool,
        format: impl Fn(&Hint) -> String,
    ) -> String {
        let mut finding = self.format_finding(file);
        finding.extend(self.doubt.as_ref().map(|it| it.format_readings(has_other_files)));
        self.hints.iter().fold(finding, |text, hint| format!("{text}; {}", format(hint)))
    }
}

impl Hint {
    /// The hint for a statement in which it suits every file.
    pub(super) fn format_for_all(&self) -> String {
        format!("{}: {}", self.purpose, self.options)
    }

    /// The hint as a read of one file, because options apply to all files of a read.
    pub(super) fn format_separate_read(&self, file: &str) -> String {
        let file = quote_literal(file);
        let options = &self.options;
        let read = match &self.sheet {
            Some(sheet) => {
                format!("read_xlsx({file}, sheet => {}, {options})", quote_literal(sheet))
            }
            None => format!("read_csv({file}, {options})"),
        };
        format!("{}, read this file separately: FROM {read}", self.purpose)
    }
}
