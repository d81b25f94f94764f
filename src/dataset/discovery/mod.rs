//! Finds the tables in a directory that nobody has described.
//!
//! ```text
//! walk      the files that may be tables, and the directories that are one
//! headers   the names of their columns
//! series    files with like names and like columns are one table
//! pattern   the parts of their names that vary are keys
//! naming    what the names share names the table
//! ```
//!
//! Invariant: a table is a call that a user could write, and that reads exactly its files.

mod headers;
mod names;
mod naming;
mod pattern;
mod series;
#[cfg(test)]
mod tests;
mod walk;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use globset::GlobBuilder;
use swath_common::units::quote_literal;
use swath_formats::InputFormat;

use self::headers::Headers;
use self::names::{FileName, directories_of};
use self::naming::Naming;
use self::series::{Grouping, group_by_shape};
pub use self::walk::is_dataset;
use self::walk::{Stamp, walk};
use crate::LayoutCache;
use crate::listing::StorageContext;

/// What is needed to find the tables of a directory.
pub struct Search<'a> {
    pub root: &'a Path,
    /// The name for a series whose files share no word.
    pub root_name: &'a str,
    pub storage: &'a StorageContext,
    pub layouts: &'a Arc<LayoutCache>,
    pub thread_count: usize,
}

/// The tables of a directory. Their paths are relative to it.
#[derive(Debug)]
pub struct FoundTables {
    /// Those with the most files come first.
    pub tables: Vec<FoundTable>,
    /// All entries that a glob could match.
    paths: Vec<String>,
    /// Whether some directories were not listed.
    has_datasets: bool,
    stamps: Vec<Stamp>,
}

#[derive(Debug)]
pub struct FoundTable {
    pub name: String,
    /// The directory whose name a series has. New files of the table belong there.
    pub directory: Option<String>,
    /// The files that are named like its own, but have other columns.
    pub odd_files: Vec<String>,
    extent: Extent,
}

#[derive(Debug)]
enum Extent {
    /// One file or directory, as it is.
    Path(String),
    Series(Members),
}

#[derive(Debug)]
struct Members {
    paths: Vec<String>,
    /// A directory that has these files and no others.
    filled_directory: Option<String>,
    format: InputFormat,
    template: Option<String>,
    globs: Vec<String>,
    /// Choosing them takes a pass over all paths, so it waits until the table is read.
    locations: OnceLock<Vec<String>>,
}

/// Blocks on I/O. What cannot be read is left to the statement that needs it.
///
/// `list_entries` gives the data files and the directories with data in the root, by their table
/// names. They are returned too, and are current as long as the tables are.
pub fn find_tables(
    search: &Search<'_>,
    list_entries: impl FnOnce() -> BTreeMap<String, PathBuf>,
) -> (BTreeMap<String, PathBuf>, FoundTables) {
    let root_stamp = Stamp::new(search.root.to_path_buf());
    let listed = list_entries();
    let entries = listed.iter();
    let entries: HashMap<&str, &str> =
        entries.filter_map(|(name, path)| Some((path.file_name()?.to_str()?, &**name))).collect();
    let mut tree = walk(search.root, &entries.keys().copied().collect(), &search.storage.sandbox);
    let names = Vec::from_iter(tree.files.iter().map(|file| FileName::new(&file.name)));
    let shapes = group_by_shape(&names);
    let mut wanted = vec![true; names.len()];
    for ((_, extension), files) in &shapes {
        // The header of a workbook costs as much as its rows.
        let is_slow = InputFormat::for_extension(extension) == Some(InputFormat::Excel);
        wanted[files[0]] = files.len() > 1 || !is_slow;
    }
    let headers = Headers::read(&tree.files, &wanted, search);
    let mut counts = HashMap::new();
    let all = names.iter().map(|name| &name.path).chain(&tree.datasets).chain(&tree.others);
    all.flat_map(|path| directories_of(path)).for_each(|it| *counts.entry(it).or_default() += 1);
    let grouping = Grouping { names: &names, headers: &headers, counts: &counts };
    let naming =
        Naming { grouping: &grouping, tree: &tree, entries: &entries, root_name: search.root_name };
    let tables = naming.name_tables(grouping.find_series(&shapes));
    // A file that does not fit may be corrected in place.
    let odd_files = tables.iter().flat_map(|table| &table.odd_files);
    tree.stamps.extend(odd_files.map(|path| Stamp::new(search.root.join(path))));
    tree.stamps.push(root_stamp);
    let has_datasets = !tree.datasets.is_empty();
    (listed, FoundTables { tables, paths: tree.paths, has_datasets, stamps: tree.stamps })
}

impl FoundTables {
    /// Whether another search would find the same.
    pub fn is_current(&self) -> bool {
        self.stamps.iter().all(Stamp::is_current)
    }

    /// Whether the directory has at most one table, which reads as the directory itself does.
    pub fn is_plain(&self) -> bool {
        match &self.tables[..] {
            [] | [FoundTable { extent: Extent::Path(_), .. }] => true,
            [FoundTable { extent: Extent::Series(members), .. }] => members.template.is_none(),
            _ => false,
        }
    }

    /// What follows FROM to read a table, if `root` is the location of the directory.
    pub fn format_source(&self, table: &FoundTable, root: &str) -> String {
        let locate = |path: &String| quote_literal(&join_location(root, path));
        let members = match &table.extent {
            Extent::Path(path) => return locate(path),
            Extent::Series(members) => members,
        };
        let is_pattern = root.contains(['*', '?', '[', '{']);
        let find = || self.find_locations(members, is_pattern);
        let location = match &members.locations.get_or_init(find)[..] {
            [only] => locate(only),
            all => format!("[{}]", Vec::from_iter(all.iter().map(locate)).join(", ")),
        };
        let keys =
            members.template.iter().map(|it| format!(", path_keys => {}", quote_literal(it)));
        format!("{}({location}{})", members.format.function_name(), String::from_iter(keys))
    }

    /// The directory, or a glob, or else the list of the files.
    fn find_locations(&self, members: &Members, is_root_a_pattern: bool) -> Vec<String> {
        if let Some(directory) = &members.filled_directory {
            return vec![directory.clone()];
        }
        let wanted: HashSet<&String> = members.paths.iter().collect();
        let is_exact = |text: &&String| {
            let directories = text.rsplit_once('/').map_or("", |(directories, _)| directories);
            let may_enter_dataset = self.has_datasets && directories.contains(['*', '?']);
            let Ok(glob) = GlobBuilder::new(text).literal_separator(true).build() else {
                return false;
            };
            let glob = glob.compile_matcher();
            // A location ignores the case of extensions.
            let matches =
                |path: &String| glob.is_match(path) || glob.is_match(lower_extensions(path));
            !may_enter_dataset && self.paths.iter().all(|it| matches(it) == wanted.contains(it))
        };
        match members.globs.iter().find(is_exact).filter(|_| !is_root_a_pattern) {
            Some(glob) => vec![glob.clone()],
            None => members.paths.clone(),
        }
    }
}

impl FoundTable {
    fn from_path(name: &str, path: &str) -> Self {
        let extent = Extent::Path(path.to_string());
        FoundTable { name: name.to_string(), directory: None, odd_files: Vec::new(), extent }
    }

    fn file_count(&self) -> usize {
        self.paths().len()
    }

    /// Its files, or its directory.
    pub fn paths(&self) -> &[String] {
        match &self.extent {
            Extent::Path(path) => std::slice::from_ref(path),
            Extent::Series(members) => &members.paths,
        }
    }
}

/// The location of a path below a directory. An empty path is the directory.
pub fn join_location(root: &str, path: &str) -> String {
    match (root, path.trim_end_matches('/')) {
        (_, "") => root.to_string(),
        (".", path) if !path.starts_with('~') && path != "stdin" => path.to_string(),
        (_, path) => format!("{}/{path}", root.trim_end_matches(std::path::is_separator)),
    }
}

fn lower_extensions(path: &str) -> String {
    let stem = crate::listing::strip_extensions(path);
    format!("{stem}{}", path[stem.len()..].to_lowercase())
}

/// The first of some names that is free, or else the first one with a number from 2 on.
pub fn free_name(names: impl AsRef<[String]>, is_free: impl Fn(&str) -> bool) -> String {
    let names = names.as_ref();
    let numbered = (2..).map(|number| format!("{}_{number}", names[0]));
    names.iter().cloned().chain(numbered).find(|name| is_free(name)).unwrap_or_default()
}
