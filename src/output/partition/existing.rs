//! Names the directory of a partition as the target does, so that a value keeps one spelling.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::names::{canonical_value, format, key_and_value, value_type};

/// Finds the existing directory of a partition, however its value is formatted.
pub(crate) struct ExistingPartitions {
    tree: Tree,
    /// Whether the files of a partition are replaced, which covers only one directory.
    replaces: bool,
    /// For each parent that was listed, the names in it by canonical value.
    listed: HashMap<String, HashMap<String, Vec<String>>>,
}

enum Tree {
    Local(PathBuf),
    /// The sorted names of the objects below the target.
    Store(Arc<[String]>),
}

impl Tree {
    /// The sorted names in a directory below the target.
    fn list(&self, parents: &[String]) -> Vec<String> {
        let prefix: String = parents.iter().flat_map(|name| [name.as_str(), "/"]).collect();
        let mut names: Vec<String> = match self {
            Tree::Local(target) => {
                let entries =
                    std::fs::read_dir(target.join(prefix)).into_iter().flatten().flatten();
                entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
            }
            Tree::Store(objects) => {
                let rest = &objects[objects.partition_point(|name| *name < prefix)..];
                let below = rest.iter().map_while(|name| name.strip_prefix(prefix.as_str()));
                below.filter_map(|name| Some(name.split_once('/')?.0.to_string())).collect()
            }
        };
        names.sort();
        names.dedup();
        names
    }
}

impl ExistingPartitions {
    pub(crate) fn in_directory(target: &Path, replaces: bool) -> Self {
        ExistingPartitions {
            tree: Tree::Local(target.to_path_buf()),
            replaces,
            listed: HashMap::new(),
        }
    }

    /// An upload replaces all spellings of a partition by itself.
    pub(crate) fn in_store(objects: Arc<[String]>) -> Self {
        ExistingPartitions { tree: Tree::Store(objects), replaces: false, listed: HashMap::new() }
    }

    /// The name of the directory below `parents` for this value of a key. A key that `is_padded`
    /// has names such as `month=01`.
    ///
    /// # Errors
    /// When a partition is to be replaced that has several directories.
    pub(super) fn choose_name(
        &mut self,
        parents: &[String],
        key: &Field,
        value: &str,
        is_padded: bool,
    ) -> Result<String> {
        let plain = format(key.name(), Some(value));
        if is_padded
            && matches!(value.as_bytes(), [b'0'..=b'9'])
            && !self.tree.list(parents).contains(&plain)
        {
            return Ok(format(key.name(), Some(&format!("0{value}"))));
        }
        let Some(wanted) = canonical_value(value, value_type(key)) else { return Ok(plain) };
        let listed = self.listed.entry(parents.join("/"));
        let names = listed.or_insert_with(|| group_by_value(self.tree.list(parents), key));
        match (names.get(&wanted).map_or(&[][..], Vec::as_slice), &self.tree) {
            ([first, second, ..], Tree::Local(target)) if self.replaces => Err(Error::data(
                format!("cannot replace a partition that is stored in both {first} and {second}"),
            )
            .with_code(ErrorCode::DuplicateFile)
            .at(Place::file(target.join(parents.join("/")).display().to_string()))
            .hint("move the files of one directory into the other, and delete the empty one")),
            (names, _) => Ok(names.first().cloned().unwrap_or(plain)),
        }
    }
}

/// The directories of a key, by canonical value.
fn group_by_value(names: Vec<String>, key: &Field) -> HashMap<String, Vec<String>> {
    let mut found: HashMap<String, Vec<String>> = HashMap::new();
    for name in names {
        if let Some((found_key, Some(value))) = key_and_value(&name)
            && found_key.eq_ignore_ascii_case(key.name())
            && let Some(value) = canonical_value(&value, value_type(key))
        {
            found.entry(value).or_default().push(name);
        }
    }
    found
}
