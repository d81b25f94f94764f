//! Partitions on file systems that ignore case or Unicode normalization in names.
//!
//! There, a file that is written to `k=A` lands in an existing `k=a`, and its rows would be read
//! with that value. File systems fold by different rules, so none is assumed: a directory that
//! exists must also be listed with its value.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::{FOLDS_NAMES, canonicalize, path_text};
use swath_storage::sandbox::Sandbox;

use super::Commit;
use super::fs_ops::STAGE_LOCK;
use crate::key_and_value;

impl Commit {
    /// Fails if a partition of this commit resolves to the directory of another value below `root`,
    /// which is the stage or the target.
    pub(super) fn check_not_folded(&self, root: &Path) -> io::Result<()> {
        // Linux can mount such file systems too.
        if !FOLDS_NAMES && !self.stage.path.join(STAGE_LOCK.to_uppercase()).exists() {
            return Ok(());
        }
        let mut by_parent: BTreeMap<&Path, BTreeSet<&Path>> = BTreeMap::new();
        for directory in
            self.files.iter().flat_map(|(directory, _)| Path::new(directory).ancestors())
        {
            if let Some(parent) = directory.parent().filter(|_| root.join(directory).is_dir()) {
                by_parent.entry(parent).or_default().insert(directory);
            }
        }
        for (parent, directories) in by_parent {
            let listed =
                fs::read_dir(root.join(parent))?.map(|it| Ok(parse_partition(&it?.path())));
            let listed = listed.collect::<io::Result<BTreeSet<_>>>()?;
            if let Some(directory) =
                directories.iter().find(|it| !listed.contains(&parse_partition(it)))
            {
                let error = Error::data(format!(
                    "cannot write the partition {}: this file system cannot tell it from a value \
                     that differs only in case or Unicode normalization",
                    path_text(directory)
                ))
                .with_code(ErrorCode::DuplicateFile)
                .hint("partition by one spelling, such as lower(column), or use FORMAT delta");
                return Err(io::Error::other(error));
            }
        }
        Ok(())
    }
}

/// Rejects a path that names one partition value, but resolves to the directory of another.
pub fn check_partition_spelling(path: &Path, sandbox: &Sandbox) -> Result<()> {
    for typed in path.ancestors().take_while(|_| FOLDS_NAMES) {
        if let Some(partition) = parse_partition(typed)
            && sandbox.allows(typed)
            && typed.symlink_metadata().is_ok_and(|found| found.is_dir())
            && let Ok(stored) = canonicalize(typed)
            && parse_partition(&stored).is_some_and(|found| found != partition)
        {
            let (typed, stored) = (path_text(typed), path_text(&stored));
            return Err(Error::data(format!(
                "on this file system, {typed} leads to the partition {stored}"
            ))
            .with_code(ErrorCode::DuplicateFile)
            .hint("spell the value as the existing directory does"));
        }
    }
    Ok(())
}

/// The key and the value of a directory. Readers ignore the case of keys.
fn parse_partition(directory: &Path) -> Option<(String, Option<String>)> {
    let (key, value) = key_and_value(directory.file_name()?.to_str()?)?;
    Some((key.to_ascii_lowercase(), value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PartitionedWriteOptions;
    use crate::commit::IfExists;

    fn append(target: &Path, directories: &[&str]) -> bool {
        let options = PartitionedWriteOptions { if_exists: IfExists::Append, ..Default::default() };
        let mut commit = Commit::begin(target, &options).expect("begins").expect("no batch");
        for directory in directories {
            commit.create(directory, "csv").expect("created");
        }
        commit.publish().is_ok()
    }

    #[test]
    fn different_values_never_share_a_directory() {
        for (one, other) in [("k=a", "k=A"), ("k=e\u{301}", "k=\u{e9}"), ("k=a/n=1", "k=A/n=2")] {
            let dir = tempfile::tempdir().expect("dir");
            let (old, new) = (dir.path().join("old"), dir.path().join("new"));
            assert!(append(&old, &[one]));
            let is_distinct = !old.join(other.trim_end_matches("/n=2")).exists();
            assert_eq!(append(&old, &[other]), is_distinct);
            assert_eq!(append(&new, &[one, other]), is_distinct);
            assert!(append(&old, &[&one.replace("k=", "K=")]));
        }
    }
}
