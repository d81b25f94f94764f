//! OVERWRITE_OR_IGNORE: of the files that a write would replace, it removes only those that swath
//! has named, and keeps the others.
//!
//! Invariant: if removing a file could lose the rows of another writer, and keeping it could repeat
//! rows or break a constraint, the write fails before it changes anything.

use std::io;
use std::path::{Path, PathBuf};

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::path_text;

use super::Commit;
use super::origins::{COMPACTED, PATCH};
use crate::{OutputFormat, PartitionedWriteOptions, key_and_value};

/// The digits to which the number of a file is padded.
const NUMBER_LEN: usize = 5;

/// Restricts a write to replacing the files that swath has named.
#[derive(Debug, Clone, Copy)]
pub(super) struct OwnFiles {
    /// Whether the query or the constraints of the table assume that no old rows remain.
    must_replace_all_rows: bool,
}

impl OwnFiles {
    /// `None` if the write has no such restriction.
    pub(super) fn from_options(options: &PartitionedWriteOptions) -> Option<Self> {
        let is_declared = options.declarations.as_ref().is_some_and(|it| it.after.is_some());
        let must_replace_all_rows = options.moves_rows || is_declared;
        options.keeps_other_files.then_some(OwnFiles { must_replace_all_rows })
    }

    /// Selects the files to remove among those below the directories that are written. `new` is any
    /// new file, and all paths are relative to the target.
    ///
    /// # Errors
    /// When a file can be neither removed nor kept.
    pub(super) fn select<P: AsRef<Path>>(self, files: Vec<P>, new: &Path) -> Result<Vec<P>> {
        let mut selected = Vec::new();
        for file in files {
            if self.is_replaced(file.as_ref(), new)? {
                selected.push(file);
            }
        }
        Ok(selected)
    }

    fn is_replaced(self, file: &Path, new: &Path) -> Result<bool> {
        let (format, new_format) =
            (OutputFormat::from_path(file).ok(), OutputFormat::from_path(new).ok());
        let mut below = file.iter().skip(new.iter().count().saturating_sub(1));
        let name = below.next().unwrap_or_default().to_string_lossy();
        let is_nested = below.next().is_some();
        let is_sibling = !is_nested && format.is_some() && format == new_format;
        // Plain text and documents, such as a README, have no rows of the table.
        let has_rows = format.is_some_and(|it| {
            !matches!(
                it,
                OutputFormat::Table
                    | OutputFormat::Markdown
                    | OutputFormat::Html
                    | OutputFormat::Insert
            )
        });
        let stem = original_stem(&name);
        let reason = if is_sibling && name.contains(COMPACTED) {
            "it was compacted, so it may have the rows of several writers"
        } else if is_sibling && is_own_stem(stem) {
            return Ok(true);
        } else if is_sibling && may_be_earlier_output(stem) {
            "it may be the output of an earlier run of this statement"
        } else if has_rows && is_nested && key_and_value(&name).is_some() {
            "it has other partition keys than the new files"
        } else if has_rows && self.must_replace_all_rows {
            "the query or the declarations of the table depend on its rows"
        } else {
            return Ok(false);
        };
        let file = path_text(file);
        Err(Error::usage(format!("OVERWRITE_OR_IGNORE can neither replace nor keep {file}: {reason}"))
            .with_code(ErrorCode::DuplicateFile)
            .hint("to delete the existing files, use OVERWRITE or REPLACE_PARTITIONS; to keep them, use APPEND"))
    }
}

impl Commit {
    /// Those of the files in the replaced directories that the commit removes.
    pub(super) fn select_removed(&self, files: Vec<PathBuf>) -> io::Result<Vec<PathBuf>> {
        let Some(own_files) = self.own_files else { return Ok(files) };
        let Some((directory, name)) = self.files.first() else { return Ok(Vec::new()) };
        own_files.select(files, &Path::new(directory).join(name)).map_err(io::Error::other)
    }
}

/// A file name without its extension, and without what UPDATE and DELETE have added to it.
fn original_stem(name: &str) -> &str {
    let plain = name.trim_end_matches(".gz").trim_end_matches(".zst");
    plain.split_once(PATCH).or_else(|| plain.rsplit_once('.')).map_or(plain, |(stem, _)| stem)
}

/// Whether a stem is `part-N`, or `part-ID-N` with the ID of a local commit or of an upload.
fn is_own_stem(stem: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let parts: Vec<&str> = stem.split('-').collect();
    match parts[..] {
        ["part", number] => number.len() == NUMBER_LEN && is_number(number),
        ["part", uuid, number] => {
            uuid.len() == 32 && is_hex(uuid) && number.len() >= NUMBER_LEN && is_number(number)
        }
        ["part", nanos, process, count, number] => {
            nanos.len() == 16
                && [nanos, process, count].into_iter().all(is_hex)
                && is_number(number)
        }
        _ => false,
    }
}

/// Whether a stem is DuckDB's `data_N`, or has a number that is either ours or a month, such as
/// `part-202401`.
fn may_be_earlier_output(stem: &str) -> bool {
    let long_number = stem.strip_prefix("part-").filter(|number| number.len() == NUMBER_LEN + 1);
    stem.strip_prefix("data_").or(long_number).is_some_and(is_number)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
