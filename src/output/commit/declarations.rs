//! The constraints and defaults of a directory: one SQL string, stored in the names of marker files
//! in `.swath/declared`.
//!
//! A name is `ID.NUMBER.CHUNK`, with a chunk of the SQL in URL-safe Base64. A commit lists these
//! files among those that it adds and removes. The names are a stored format.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::canonicalize;
use swath_storage::sandbox::Sandbox;

use super::markers::{list_markers, read_markers};
use super::{Commit, JOURNAL, new_id};

const DECLARED: &str = "declared";
/// The number of bytes that fit in a file name after Base64 encoding.
const CHUNK_LEN_BYTES: usize = 120;

/// The declarations that a write has enforced, and those that apply after it.
#[derive(Debug, Clone)]
pub struct DeclarationsChange {
    pub before: Option<String>,
    pub after: Option<String>,
}

impl DeclarationsChange {
    pub fn unchanged(text: Option<String>) -> Self {
        DeclarationsChange { before: text.clone(), after: text }
    }
}

pub fn declarations_directory(target: &Path) -> PathBuf {
    target.join(JOURNAL).join(DECLARED)
}

pub fn has_declarations(target: &Path) -> bool {
    fs::read_dir(declarations_directory(target)).is_ok_and(|mut entries| entries.next().is_some())
}

/// The committed declarations. It takes no lock.
///
/// # Errors
/// When the journal cannot be read.
pub(super) fn read_declarations(target: &Path) -> io::Result<Option<String>> {
    if !declarations_directory(target).exists() {
        return Ok(None);
    }
    decode(&read_markers(target, DECLARED)?)
}

/// Rejects a write to a path inside a directory that has declarations, because it would bypass
/// them.
///
/// # Errors
/// When there is such a directory.
pub fn check_outside_declared(path: &Path, sandbox: &Sandbox) -> Result<()> {
    let resolve = |existing: &Path| {
        Some(canonicalize(existing).ok()?.join(path.strip_prefix(existing).ok()?))
    };
    let resolved = path
        .ancestors()
        .find_map(resolve)
        .or_else(|| std::path::absolute(path).ok())
        .unwrap_or_default();
    let Some(table) =
        resolved.ancestors().skip(1).find(|it| has_declarations(it) && sandbox.allows(it))
    else {
        return Ok(());
    };
    Err(Error::sql(format!(
        "cannot write to {}: it is part of {}, which has constraints or defaults",
        path.display(),
        table.display()
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("write to that directory instead"))
}

fn encode(text: &str) -> Vec<PathBuf> {
    let (id, chunks) = (new_id(), text.as_bytes().chunks(CHUNK_LEN_BYTES).enumerate());
    chunks
        .map(|(number, chunk)| {
            marker_path(&format!("{id}.{number}.{}", URL_SAFE_NO_PAD.encode(chunk)))
        })
        .collect()
}

fn decode(names: &HashSet<String>) -> io::Result<Option<String>> {
    let invalid = || {
        io::Error::other(format!("the entries of {JOURNAL}/{DECLARED} are incomplete or invalid"))
    };
    let mut chunks = vec![None; names.len()];
    for name in names {
        let [_, number, chunk] = name.split('.').collect::<Vec<_>>()[..] else {
            return Err(invalid());
        };
        let slot = number.parse::<usize>().ok().and_then(|number| chunks.get_mut(number));
        *slot.ok_or_else(invalid)? = URL_SAFE_NO_PAD.decode(chunk).ok();
    }
    let bytes = chunks.into_iter().collect::<Option<Vec<_>>>().ok_or_else(invalid)?.concat();
    Ok(Some(String::from_utf8(bytes).map_err(|_| invalid())?).filter(|text| !text.is_empty()))
}

fn marker_path(name: &str) -> PathBuf {
    Path::new(JOURNAL).join(DECLARED).join(name)
}

impl Commit {
    /// Fails if the declarations have changed since the write read them. The caller holds the lock.
    pub(super) fn check_declarations(&self) -> io::Result<()> {
        match &self.options.declarations {
            Some(change) if change.before != decode(&list_markers(&self.target, DECLARED)?)? => {
                let message = "another writer changed the constraints of the directory";
                Err(io::Error::new(io::ErrorKind::ResourceBusy, message))
            }
            _ => Ok(()),
        }
    }

    /// The files that hold the declarations after this commit.
    pub(super) fn declaration_markers(&self) -> Vec<PathBuf> {
        self.options
            .declarations
            .iter()
            .flat_map(|change| &change.after)
            .flat_map(|text| encode(text))
            .collect()
    }

    /// The markers to add and to remove in a commit through the journal. The caller holds the lock.
    pub(super) fn changed_declaration_markers(&self) -> io::Result<[Vec<PathBuf>; 2]> {
        if self.options.declarations.as_ref().is_none_or(|change| change.before == change.after) {
            return Ok(Default::default());
        }
        let old = list_markers(&self.target, DECLARED)?;
        Ok([self.declaration_markers(), old.iter().map(|name| marker_path(name)).collect()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_requires_all_chunks() {
        let text = format!("(a ANY DEFAULT '{}')", "é/".repeat(200));
        let name = |path: PathBuf| path.file_name().expect("a name").to_string_lossy().into_owned();
        let mut names: HashSet<String> = encode(&text).into_iter().map(name).collect();
        assert!(names.iter().all(|name| name.len() < 255));
        assert_eq!(decode(&names).expect("complete"), Some(text));
        names.retain(|name| !name.contains(".1."));
        decode(&names).expect_err("a chunk is missing");
    }
}
