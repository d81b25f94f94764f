//! Matches the partitions of a commit with existing directories, whose names may differ for the
//! same value: `month=01` and `month=1`, two spellings of NULL, or a name that the first release
//! escaped.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use swath_storage::catalog::check_no_catalog_below;

use super::listing::collect_files;
use super::{Commit, IfExists};
use crate::partition::names::{is_code_of_key, key_and_value, legacy_name, resolve_null_word};

impl Commit {
    /// The directory for a partition. Its legacy name is used if only that exists and the commit
    /// keeps it.
    pub(super) fn resolve_partition(&self, directory: &str) -> String {
        if directory.is_ascii()
            || self.is_staged_outside()
            || self.options.if_exists == IfExists::Overwrite
        {
            return directory.to_string();
        }
        let (mut parent, mut names) = (self.target.clone(), Vec::new());
        for name in directory.split('/') {
            let legacy = legacy_name(name);
            let is_legacy = !parent.join(name).is_dir() && parent.join(&legacy).is_dir();
            let name = if is_legacy { legacy } else { name.to_string() };
            parent.push(&name);
            names.push(name);
        }
        names.join("/")
    }

    /// The partition directories in `roots` that get new files, each relative to its root.
    pub(super) fn find_replaced_partitions(&self, roots: &[&PathBuf]) -> io::Result<Vec<PathBuf>> {
        let directories: BTreeSet<&str> =
            self.files.iter().map(|(directory, _)| directory.as_str()).collect();
        let depth = directories.first().map_or(0, |directory| directory.split('/').count());
        let (mut string_keys, mut found) = (BTreeSet::new(), Vec::new());
        for root in roots.iter().chain([&&self.stage.path]) {
            collect_string_keys(root, depth, &self.options.null_word_keys, &mut string_keys)?;
        }
        for (root, directory) in
            roots.iter().flat_map(|root| directories.iter().map(move |it| (root, it)))
        {
            for same in find_equivalent_partitions(
                root,
                directory,
                &string_keys,
                &self.options.null_word_keys,
            )? {
                check_no_catalog_below(&self.target, &self.target.join(&same), &self.disk.0)
                    .map_err(io::Error::other)?;
                found.push(same);
            }
        }
        Ok(found)
    }
}

/// The directories below `target` that readers treat as the same partition as `directory`.
fn find_equivalent_partitions(
    target: &Path,
    directory: &str,
    string_keys: &BTreeSet<String>,
    null_word_keys: &BTreeSet<String>,
) -> io::Result<Vec<PathBuf>> {
    let normalize_partition = |directory: &str| {
        normalize_partition(&resolve_null_word(directory, null_word_keys), string_keys)
    };
    let mut found = vec![PathBuf::new()];
    for component in directory.split('/') {
        let mut next = Vec::new();
        for parent in &found {
            let listing = match fs::read_dir(target.join(parent)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                listing => listing?,
            };
            for entry in listing {
                let name = entry?.file_name();
                if name
                    .to_str()
                    .is_some_and(|name| normalize_partition(name) == normalize_partition(component))
                {
                    next.push(parent.join(name));
                }
            }
        }
        found = next;
    }
    Ok(found)
}

/// The lowercase key and the value of a partition directory. Unless the key is a string key, the
/// leading zero of a two-digit month, day or hour is removed.
pub(super) fn normalize_partition(
    directory: &str,
    string_keys: &BTreeSet<String>,
) -> Option<(String, Option<String>)> {
    let (mut key, value) = key_and_value(directory)?;
    key.make_ascii_lowercase();
    let value = value.map(|value| match value.as_bytes() {
        [b'0', digit @ b'0'..=b'9'] if !string_keys.contains(&key) => {
            char::from(*digit).to_string()
        }
        _ => value,
    });
    Some((key, value))
}

/// Collects the partition keys, up to `depth` levels below `directory`, that have a nonempty
/// partition whose value is not read as an integer.
fn collect_string_keys(
    directory: &Path,
    depth: usize,
    null_word_keys: &BTreeSet<String>,
    keys: &mut BTreeSet<String>,
) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = resolve_null_word(&entry.file_name().to_string_lossy(), null_word_keys);
        let Some((key, value)) = key_and_value(&name) else {
            continue;
        };
        if !entry.file_type()?.is_dir() {
            continue;
        }
        let key = key.to_ascii_lowercase();
        if !keys.contains(&key)
            && value
                .is_some_and(|value| is_code_of_key(&key, &value) || value.parse::<i64>().is_err())
        {
            let mut files = Vec::new();
            collect_files(&entry.path(), Path::new(""), &mut files)?;
            keys.extend((!files.is_empty()).then_some(key));
        }
        if depth > 1 {
            collect_string_keys(&entry.path(), depth - 1, null_word_keys, keys)?;
        }
    }
    Ok(())
}
