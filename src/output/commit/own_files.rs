//! OVERWRITE_OR_IGNORE: of the files that a write would replace, it removes only those that swath
//! has named, or with FILENAME_PATTERN those of that pattern. It keeps the others, and all that
//! were appended.
//!
//! Invariant: if removing a file could lose the rows of another writer, and keeping it could repeat
//! rows or break a constraint, the write fails before it changes anything.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::path_text;
use swath_formats::part_names::{APPENDED, is_own_stem, may_be_earlier_output, original_stem};

use super::origins::{COMPACTED, MOVED_ROWS};
use super::{Commit, FilePattern, IfExists};
use crate::{OutputFormat, PartitionedWriteOptions, key_and_value};

/// What follows the number in the default names of the files of a write.
pub(super) fn mode_mark(options: &PartitionedWriteOptions) -> &'static str {
    if options.if_exists == IfExists::Append { APPENDED } else { "" }
}

/// Restricts a write to replacing the files that swath has named.
#[derive(Debug, Clone)]
pub(super) struct OwnFiles {
    /// Whether the query or the constraints of the table assume that no old rows remain.
    must_replace_all_rows: bool,
    pattern: Option<FilePattern>,
}

impl OwnFiles {
    /// `None` if the write has no such restriction.
    pub(super) fn from_options(options: &PartitionedWriteOptions) -> Option<Self> {
        let is_declared = options.declarations.as_ref().is_some_and(|it| it.after.is_some());
        let must_replace_all_rows = options.moves_rows || is_declared;
        options
            .keeps_other_files
            .then(|| OwnFiles { must_replace_all_rows, pattern: options.file_pattern.clone() })
    }

    /// Selects the files to remove among those below the directories that are written. `new` is any
    /// new file, and all paths are relative to the target.
    ///
    /// # Errors
    /// When a file can be neither removed nor kept.
    pub(super) fn select<P: AsRef<Path>>(&self, files: Vec<P>, new: &Path) -> Result<Vec<P>> {
        let mut selected = Vec::new();
        for file in files {
            if self.is_replaced(file.as_ref(), new)? {
                selected.push(file);
            }
        }
        if self.pattern.is_none() {
            check_one_write(&selected)?;
        }
        Ok(selected)
    }

    fn is_replaced(&self, file: &Path, new: &Path) -> Result<bool> {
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
        let (is_own, may_be_own) = match self.pattern.as_ref().map(|it| it.number_in(stem)) {
            // More digits may be a year, or come from another pattern: `day_1{i}` and `day_11{i}`.
            Some(number) => (number.is_some_and(|number| number < 10), number.is_some()),
            None => (is_own_stem(stem), may_be_earlier_output(stem)),
        };
        let reason = if is_sibling && name.contains(COMPACTED) {
            "it was compacted, so it may have the rows of several writers"
        } else if is_sibling && stem.ends_with(APPENDED) && name.contains(MOVED_ROWS) {
            "a change wrote it, so it may have both new rows and rows of the replaced files"
        } else if is_sibling && is_own {
            return Ok(true);
        } else if is_sibling && may_be_own {
            "it may be the output of an earlier run of this statement"
        } else if has_rows && is_nested && key_and_value(&name).is_some() {
            "it has other partition keys than the new files"
        } else if has_rows && self.must_replace_all_rows {
            "the query or the declarations of the table depend on its rows"
        } else {
            return Ok(false);
        };
        Err(cannot_replace(file, reason))
    }
}

/// Fails if the files of one directory come from several writes. Releases up to 0.1.5 did not mark
/// the files that they appended.
fn check_one_write(files: &[impl AsRef<Path>]) -> Result<()> {
    let mut writes = HashMap::new();
    for file in files.iter().map(AsRef::as_ref) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let write = original_stem(&name).rsplit_once('-').unwrap_or_default().0.to_string();
        if *writes.entry(file.parent()).or_insert_with(|| write.clone()) != write {
            return Err(cannot_replace(file, "it may have been appended"));
        }
    }
    Ok(())
}

fn cannot_replace(file: &Path, reason: &str) -> Error {
    let file = path_text(file);
    Error::usage(format!("OVERWRITE_OR_IGNORE can neither replace nor keep {file}: {reason}"))
        .with_code(ErrorCode::DuplicateFile)
        .hint("to delete the existing files, use OVERWRITE or REPLACE_PARTITIONS; to keep them, use APPEND")
}

impl Commit {
    /// Those of the files in the replaced directories that the commit removes.
    pub(super) fn select_removed(&self, files: Vec<PathBuf>) -> io::Result<Vec<PathBuf>> {
        let Some(own_files) = OwnFiles::from_options(&self.options) else { return Ok(files) };
        let Some((directory, name)) = self.files.first() else { return Ok(Vec::new()) };
        own_files.select(files, &Path::new(directory).join(name)).map_err(io::Error::other)
    }
}
