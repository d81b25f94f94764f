//! File names in a catalog, and the list of data files in the definition of a table.
//!
//! The name of an object is the one in its definition. The file name only resembles it, so it can
//! be short, and consist of characters that every file system accepts.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use swath_common::platform::paths::escape_name;

use super::Files;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_');
const STEM_LEN_MAX: usize = 120;
/// Begins each line that names a data file.
const DATA_LINE: &str = "-- data: ";

/// What a definition file defines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    Macro,
    Schema,
    Sequence,
    Table,
    View,
}

impl Kind {
    pub(super) const ALL: [Kind; 5] =
        [Kind::Macro, Kind::Schema, Kind::Sequence, Kind::Table, Kind::View];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Macro => "macro",
            Kind::Schema => "schema",
            Kind::Sequence => "sequence",
            Kind::Table => "table",
            Kind::View => "view",
        }
    }

    pub(super) fn directory(self) -> &'static str {
        match self {
            Kind::Macro => "macros",
            Kind::Schema => "schemas",
            Kind::Sequence => "sequences",
            Kind::Table => "tables",
            Kind::View => "views",
        }
    }
}

/// A definition file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FileId {
    pub kind: Kind,
    /// The file name without `.sql`.
    pub stem: String,
}

impl FileId {
    /// A file for a new object: `name`, or if that is taken `name.2`, and so on.
    pub fn unused(kind: Kind, name: &str, files: &Files) -> Self {
        let is_taken = |stem: &str| {
            files.keys().any(|file| file.kind == kind && file.stem.eq_ignore_ascii_case(stem))
        };
        let base = encode(name);
        let (mut stem, mut number) = (base.clone(), 1);
        while is_taken(&stem) {
            number += 1;
            stem = format!("{base}.{number}");
        }
        FileId { kind, stem }
    }

    /// The lower-case name that the file name suggests, for a file that cannot be parsed.
    pub fn likely_name(&self) -> String {
        let base = self.stem.split('.').next().unwrap_or_default();
        percent_decode_str(base).decode_utf8_lossy().to_lowercase()
    }
}

pub(super) fn encode(name: &str) -> String {
    let mut stem = utf8_percent_encode(&name.to_lowercase(), ESCAPED).to_string();
    stem.truncate(STEM_LEN_MAX);
    if stem.is_empty() { "_".to_string() } else { escape_name(stem) }
}

/// A name for a new data file of a table.
pub fn new_data_file(table: &str) -> String {
    let prefix: String = table.chars().filter(|c| is_plain(*c)).take(40).collect();
    let prefix = prefix.trim_start_matches(['_', '-']).to_lowercase();
    let separator = if prefix.is_empty() { "" } else { "-" };
    format!("{prefix}{separator}{}.parquet", uuid::Uuid::now_v7().simple())
}

/// Whether a name can be that of a file directly in the data directory.
pub(super) fn is_data_file(name: &str) -> bool {
    name.strip_suffix(".parquet").is_some_and(|stem| stem.chars().all(is_plain))
}

fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == '-'
}

/// Splits the text of a table into its definition and its data files, in the order of their rows.
/// The list follows the last `;`, so a string in the definition cannot be taken for a part of it.
/// Returns the offending name if one is invalid.
pub fn listed_data_files(text: &str) -> Result<(String, Vec<String>), String> {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let is_comment = |line: &&&str| line.trim().is_empty() || line.trim_start().starts_with("--");
    let (statement, comments) =
        lines.split_at(lines.len() - lines.iter().rev().take_while(is_comment).count());
    let (mut definition, mut files) = (statement.concat(), Vec::new());
    for line in comments {
        match line.trim().strip_prefix(DATA_LINE).map(str::trim) {
            Some(name) if is_data_file(name) => files.push(name.to_string()),
            Some(name) => return Err(name.to_string()),
            None => definition.push_str(line),
        }
    }
    Ok((definition, files))
}

/// The text of a table with these data files.
pub fn with_data_files(definition: &str, files: &[String]) -> String {
    let lines = files.iter().map(|name| format!("{DATA_LINE}{name}\n"));
    format!("{}\n{}", definition.trim_end(), lines.collect::<String>())
}

/// Every word of a text that may name a data file, even if the text is damaged.
pub(super) fn mentioned_data_files(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !is_plain(c) && c != '.').filter(|word| is_data_file(word))
}
