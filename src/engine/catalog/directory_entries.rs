//! The data files and the subdirectories of a directory, by the names that they have as tables.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

use swath_common::platform::paths::canonicalize;
use swath_common::units::quote_literal;
use swath_dataset::listing::is_hidden;
use swath_formats::InputFormat;
use swath_formats::compression::Compression;

use super::session_catalog::SessionCatalog;

/// A subdirectory is a table if a data file is among this many of its entries, breadth first.
const SEARCHED_ENTRIES_MAX: usize = 10_000;

impl SessionCatalog {
    /// The entries with data in a directory, by table name.
    pub(super) fn tables_in(&self, directory: &Path) -> BTreeMap<String, PathBuf> {
        let mut entries = self.entries_in(directory);
        entries.retain(|_, path| self.is_readable_data(path));
        entries
    }

    /// The entries with data in the current directory whose table names pass a test, as SQL
    /// literals.
    pub(crate) fn data_paths(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let entries = self.entries_in(Path::new(".")).into_iter();
        entries
            .filter(|(name, path)| is_wanted(name) && self.is_readable_data(path))
            .filter_map(|(_, path)| Some(quote_literal(path.file_name()?.to_str()?)))
            .collect()
    }

    fn is_readable_data(&self, path: &Path) -> bool {
        self.sandbox().allows(path) && (path.is_file() || contains_data(path))
    }

    /// The data files and the subdirectories, by table name.
    pub(super) fn entries_in(&self, directory: &Path) -> BTreeMap<String, PathBuf> {
        let catalog = self.catalog_directory();
        let is_catalog = |path: &Path| {
            catalog.as_deref().is_some_and(|catalog| {
                catalog.file_name() == path.file_name()
                    && canonicalize(catalog).ok() == canonicalize(path).ok()
            })
        };
        let mut by_stem: BTreeMap<String, Vec<(String, PathBuf)>> = BTreeMap::new();
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            let Some(name) = entry.file_name().to_str().map(str::to_lowercase) else { continue };
            // A location with these characters would be a pattern.
            if is_hidden(&name)
                || name.contains(['*', '?', '[', '{', '\''])
                || is_catalog(&entry.path())
            {
                continue;
            }
            let is_directory = entry
                .file_type()
                .is_ok_and(|kind| kind.is_dir() || kind.is_symlink() && entry.path().is_dir());
            let stem = if is_directory { Some(name.as_str()) } else { data_file_stem(&name) };
            if let Some(stem) = stem.map(str::to_string) {
                by_stem.entry(stem).or_default().push((name, entry.path()));
            }
        }
        let mut by_name: BTreeMap<String, Option<PathBuf>> = BTreeMap::new();
        for (stem, entries) in by_stem {
            let is_unique = entries.len() == 1;
            for (name, path) in entries {
                // Names that differ only in case are ambiguous.
                let entry = by_name.entry(if is_unique { stem.clone() } else { name });
                entry.and_modify(|known| *known = None).or_insert(Some(path));
            }
        }
        by_name.into_iter().filter_map(|(name, path)| Some((name, path?))).collect()
    }
}

/// The lower-case name of a data file without its extensions.
fn data_file_stem(name: &str) -> Option<&str> {
    let (stem, extension) = Compression::strip_extension(name).rsplit_once('.')?;
    InputFormat::is_known_extension(extension).then_some(stem)
}

fn contains_data(directory: &Path) -> bool {
    let mut pending = VecDeque::from([directory.to_path_buf()]);
    let mut remaining = SEARCHED_ENTRIES_MAX;
    while let Some(directory) = pending.pop_front() {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten().take(remaining) {
            remaining -= 1;
            let name = entry.file_name().to_string_lossy().to_lowercase();
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            match is_hidden(&name) {
                true if name == "_delta_log" => return true,
                true => {}
                false if is_directory => pending.push_back(entry.path()),
                false if data_file_stem(&name).is_some() => return true,
                false => {}
            }
        }
    }
    false
}
