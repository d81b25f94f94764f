//! Lists the files below a directory that may be tables, or parts of one.

use std::collections::HashSet;
use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use swath_formats::InputFormat;
use swath_formats::part_names::{PATCH, is_generated_name};
use swath_formats::source_file::SourceFile;
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::TableFormat;

use crate::listing::skip::{self, Verdict};

/// Deeper directories are taken for one table each.
const DEPTH_MAX: usize = 8;
/// So are those that are reached after this many entries.
const ENTRIES_MAX: usize = 200_000;

/// All paths are relative to the root.
#[derive(Default)]
pub(super) struct Tree {
    /// In the order of their paths, which are their names.
    pub files: Vec<Arc<SourceFile>>,
    /// The directories that are one table, whatever they contain.
    pub datasets: Vec<String>,
    /// What a statement reads with its directory, although it is no table, such as an archive.
    pub others: Vec<String>,
    /// All entries that a glob could match.
    pub paths: Vec<String>,
    pub stamps: Vec<Stamp>,
}

/// Tells whether a file or the list of a directory has changed.
#[derive(Debug)]
pub(super) struct Stamp {
    path: PathBuf,
    /// `None` if it is so recent that another change could get the same time.
    modified: Option<SystemTime>,
}

impl Stamp {
    pub(super) fn new(path: PathBuf) -> Self {
        let is_settled = |time: &SystemTime| {
            let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            let tick_ms = if since_epoch.subsec_nanos() == 0 { 2000 } else { 20 };
            !time.elapsed().is_ok_and(|age| age < Duration::from_millis(tick_ms))
        };
        Stamp { modified: read_modified(&path).filter(is_settled), path }
    }

    pub(super) fn is_current(&self) -> bool {
        self.modified.is_some() && self.modified == read_modified(&self.path)
    }
}

fn read_modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// Whether a directory shows that it is one table: by a log, by `key=value` directories, or by the
/// names that writers give to the parts of a table.
pub fn is_dataset(directory: &Path, sandbox: &Sandbox) -> bool {
    let is_sign = |entry: DirEntry| {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        name.contains('=') || name.contains(PATCH) || is_generated_name(&name)
    };
    TableFormat::from_root(directory, sandbox).is_some() || list(directory).any(is_sign)
}

fn list(directory: &Path) -> impl Iterator<Item = DirEntry> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

/// Of the subdirectories of the root, only those among `entries` are visited.
pub(super) fn walk(root: &Path, entries: &HashSet<&str>, sandbox: &Sandbox) -> Tree {
    let mut walker = Walker { root, entries, sandbox, tree: Tree::default() };
    walker.visit("", 0);
    walker.tree.files.sort_by(|one, other| one.name.cmp(&other.name));
    walker.tree.datasets.sort();
    walker.tree
}

struct Walker<'a> {
    root: &'a Path,
    entries: &'a HashSet<&'a str>,
    sandbox: &'a Sandbox,
    tree: Tree,
}

impl Walker<'_> {
    fn visit(&mut self, directory: &str, depth: usize) {
        let listed = self.root.join(directory);
        self.tree.stamps.push(Stamp::new(listed.clone()));
        for entry in list(&listed) {
            let Ok(name) = entry.file_name().into_string() else { continue };
            let is_link = entry.file_type().is_ok_and(|kind| kind.is_symlink());
            if skip::is_hidden(&name) || is_link && !self.sandbox.allows(&entry.path()) {
                continue;
            }
            let found = if is_link { fs::metadata(entry.path()) } else { entry.metadata() };
            let Ok(metadata) = found else { continue };
            let path = format!("{directory}{name}");
            self.tree.paths.push(path.clone());
            let is_entry = depth == 0 && self.entries.contains(name.as_str());
            if metadata.is_file() {
                match judge_file(&name, is_entry) {
                    Role::Table => {
                        let sandbox = self.sandbox.clone();
                        let file = SourceFile::within(sandbox, path, entry.path(), &metadata);
                        self.tree.files.push(Arc::new(file));
                    }
                    Role::Other => self.tree.others.push(path),
                    Role::Nothing => {}
                }
            } else if metadata.is_dir()
                && (is_entry || depth > 0 && !skip::is_skipped_directory(&name))
            {
                let is_too_far = depth == DEPTH_MAX || self.tree.paths.len() > ENTRIES_MAX;
                if is_link || is_too_far || is_dataset(&entry.path(), self.sandbox) {
                    self.tree.datasets.push(path);
                } else {
                    self.visit(&format!("{path}/"), depth + 1);
                }
            }
        }
    }
}

enum Role {
    Table,
    Other,
    Nothing,
}

fn judge_file(name: &str, is_entry: bool) -> Role {
    let extension = skip::extension(name);
    let is_data = InputFormat::is_known_extension(&extension) || skip::is_text(&extension);
    match skip::classify(name) {
        // A location with these characters would be a pattern.
        Verdict::Read if is_data && !name.contains(['*', '?', '[', '{']) => Role::Table,
        Verdict::Read => Role::Other,
        // `codebook.csv` has rows, whereas `schema.json` hardly has any.
        Verdict::Ambiguous if is_entry && extension != "json" => Role::Table,
        Verdict::Ambiguous | Verdict::Skip(_) => Role::Nothing,
    }
}
