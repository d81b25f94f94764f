//! Notes about one file, whose hints stay data until it is known which files they must spare.
//!
//! Invariant: following a hint changes only the rows of files that have that hint.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::panic::Location;

use serde::{Deserialize, Serialize};

use super::{NoteKind, NoteTag, TotalRows};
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
    /// Whether the name of the file is still to be put before the message.
    pub is_detached: bool,
    /// If the finding may be a coincidence: one of `2^chance_bits` ordinary files has it too.
    pub chance_bits: Option<u8>,
    /// What is put before the message in place of the file's name, such as a sheet.
    pub name: Option<String>,
    /// The rows that it is about, if they are totals.
    pub totals: Option<TotalRows>,
    /// Stands for the place in the code that made the note. Notes from one place are similar.
    pub origin: u64,
}

/// What the user can do about a finding. At least one of the options and the filter is set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Hint {
    /// Such as `to skip it`.
    pub purpose: String,
    /// Such as `skip_footer => 1`.
    pub options: Option<String>,
    /// A condition with the same effect, which is true for the rows to keep.
    pub filter: Option<String>,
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
            is_detached: false,
            chance_bits: None,
            name: None,
            totals: None,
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
        let (purpose, options) = (purpose.into(), Some(options.into()));
        self.hints.push(Hint { purpose, options, filter: None, sheet: None });
        self
    }

    /// Adds a hint to keep only the rows of the file for which a condition is true.
    pub fn with_filter(mut self, purpose: impl Into<String>, filter: impl Into<String>) -> Self {
        let (purpose, filter) = (purpose.into(), Some(filter.into()));
        self.hints.push(Hint { purpose, options: None, filter, sheet: None });
        self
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
        self.format_with(file, Hint::format_for_all)
    }

    pub(super) fn format_finding(&self, file: &str) -> String {
        let name = self.name.as_deref().unwrap_or(file);
        if self.is_detached { format!("{name}: {}", self.message) } else { self.message.clone() }
    }

    pub(super) fn format_with(&self, file: &str, format: impl Fn(&Hint) -> String) -> String {
        let finding = self.format_finding(file);
        self.hints.iter().fold(finding, |text, hint| format!("{text}; {}", format(hint)))
    }
}

impl Hint {
    /// The hint for a statement in which it suits every file.
    pub(super) fn format_for_all(&self) -> String {
        match (&self.options, self.filter.as_deref().unwrap_or_default()) {
            (Some(options), _) => format!("{}: {options}", self.purpose),
            (None, filter) => format!("{}: WHERE {filter}", self.purpose),
        }
    }

    /// The hint as a read of one file, because options apply to all files of a read.
    pub(super) fn format_separate_read(&self, file: &str) -> String {
        let file = quote_literal(file);
        let read = match (&self.options, &self.sheet) {
            (Some(options), Some(sheet)) => {
                format!("read_xlsx({file}, sheet => {}, {options})", quote_literal(sheet))
            }
            (Some(options), None) => format!("read_csv({file}, {options})"),
            (None, _) => format!("{file} WHERE {}", self.filter.as_deref().unwrap_or_default()),
        };
        format!("{}, read this file separately: FROM {read}", self.purpose)
    }
}

/// One condition that applies each filter to its own file, which comes first.
pub(super) fn format_filters(filters: &[(&str, &str)]) -> String {
    let mut files = BTreeMap::<&str, Vec<String>>::new();
    for &(file, filter) in filters {
        files.entry(filter).or_default().push(quote_literal(file));
    }
    let conditions = files.iter().map(|(filter, files)| match &files[..] {
        [file] => format!("(filename <> {file} OR {filter})"),
        _ => format!("(filename NOT IN ({}) OR {filter})", files.join(", ")),
    });
    Vec::from_iter(conditions).join(" AND ")
}
