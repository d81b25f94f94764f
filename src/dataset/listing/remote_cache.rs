//! The object store listings and lookups of one statement, cached so that no request is repeated.
//!
//! A statement is planned several times, and the alternatives of braces share directories.
//! Directories are identified by their URLs, without a trailing `/`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::{Entries, Objects, Scope};
use swath_storage::table_format::Table;

use super::FILES_MAX;

/// The number of keys that stores return for one request.
const PAGE_LEN: usize = 1000;

/// The listings and lookups of a statement.
#[derive(Debug, Default)]
pub(crate) struct RemoteCache {
    levels: HashMap<String, Level>,
    /// Recursive listings, each in the order of its URLs.
    subtrees: HashMap<String, Vec<Arc<SourceFile>>>,
    /// Directories whose recursive listing failed because of a key that is not a valid path.
    invalid: HashSet<String>,
    /// Unlisted directories that scans have asked for.
    requested: HashMap<String, Scope>,
    /// The directories at which walks have started, each with whether its listing has taken several
    /// requests that a write could have come between.
    roots: HashMap<String, bool>,
    objects: HashMap<String, Option<Arc<SourceFile>>>,
    tables: HashMap<Vec<String>, Vec<Option<Table>>>,
}

/// The direct children of a directory.
#[derive(Debug)]
pub(super) struct Level {
    /// The URLs of the subdirectories, in the order of the keys below them.
    pub directories: Vec<String>,
    pub files: Vec<Arc<SourceFile>>,
}

impl RemoteCache {
    /// The object at a URL, if it exists.
    pub(super) fn find(&mut self, url: &str, objects: &Objects) -> Result<Option<Arc<SourceFile>>> {
        if let Some(known) = self.objects.get(url) {
            return Ok(known.clone());
        }
        let file = objects.find(url)?.map(|object| Arc::new(SourceFile::object(object)));
        self.objects.insert(url.to_string(), file.clone());
        Ok(file)
    }

    /// The result of [`Table::near_objects`].
    pub(super) fn tables_near(
        &mut self,
        urls: Vec<String>,
        objects: &Objects,
    ) -> Result<Vec<Option<Table>>> {
        if let Some(known) = self.tables.get(&urls) {
            return Ok(known.clone());
        }
        let tables = Table::near_objects(&urls, objects)?;
        self.tables.insert(urls, tables.clone());
        Ok(tables)
    }

    /// Makes the next walk list the directory of a placeholder.
    pub(crate) fn request(&mut self, placeholder: &SourceFile, scope: Scope) {
        self.requested.insert(url_of(placeholder).trim_end_matches('/').to_string(), scope);
    }

    pub(super) fn requested(&self, directory: &str) -> Option<Scope> {
        self.requested.get(directory).copied()
    }

    /// Whether the listing below a root needs a check for a concurrent write, which the caller makes.
    pub(super) fn take_unconfirmed(&mut self, root: &str) -> bool {
        self.roots.get_mut(root).is_some_and(std::mem::take)
    }

    /// Makes the next walk list its directories again.
    pub(super) fn discard_listings(&mut self) {
        self.levels.clear();
        self.subtrees.clear();
        self.roots.clear();
    }

    pub(super) fn has_invalid_key(&self, directory: &str) -> bool {
        self.invalid.contains(directory)
    }

    pub(super) fn level(&self, directory: &str) -> Option<&Level> {
        self.levels.get(directory)
    }

    /// All objects below a directory, if it or one of its parents was listed recursively.
    pub(super) fn subtree(&self, directory: &str) -> Option<&[Arc<SourceFile>]> {
        let prefix = format!("{directory}/");
        let all =
            prefix.match_indices('/').find_map(|(end, _)| self.subtrees.get(&prefix[..end]))?;
        let rest = &all[all.partition_point(|file| url_of(file) < prefix.as_str())..];
        Some(&rest[..rest.partition_point(|file| url_of(file).starts_with(&prefix))])
    }

    /// Lists directories at or below `root`. Afterwards each is known or has an invalid key.
    pub(super) fn fetch(
        &mut self,
        root: &str,
        requests: Vec<(String, Scope)>,
        objects: &Objects,
    ) -> Result<()> {
        let listings = objects.list_directories(root, &requests, FILES_MAX)?;
        let has_pages = |it: &Entries| it.objects.len() + it.directories.len() > PAGE_LEN;
        let has_several_requests = self.roots.contains_key(root)
            || listings.len() > 1
            || listings.iter().flatten().any(has_pages);
        self.roots.insert(root.to_string(), has_several_requests);
        for ((directory, scope), listed) in requests.into_iter().zip(listings) {
            match (scope, listed) {
                (Scope::Children, listed) => {
                    let level = to_level(&directory, listed?);
                    self.levels.insert(directory, level);
                }
                (Scope::Recursive, Ok(entries)) => {
                    let files = to_level(&directory, entries).files;
                    self.subtrees.insert(directory, files);
                }
                // The key may be in a subdirectory that the pattern excludes.
                (Scope::Recursive, Err(_)) => {
                    self.invalid.insert(directory);
                }
            }
        }
        Ok(())
    }
}

/// The URL of an object. Unlike its name, it is never abbreviated.
pub(super) fn url_of(file: &SourceFile) -> &str {
    file.as_object().map_or(file.name.as_str(), |object| object.url.as_str())
}

/// Sorts entries, and removes the empty objects with which some tools represent directories.
fn to_level(directory: &str, Entries { directories, mut objects }: Entries) -> Level {
    let mut directories: Vec<String> =
        directories.iter().map(|name| format!("{directory}/{name}")).collect();
    directories.sort_by_cached_key(|url| format!("{url}/"));
    if objects.iter().any(|object| object.len_bytes() == 0) {
        let ancestors = objects
            .iter()
            .flat_map(|object| object.url.match_indices('/').map(|(end, _)| &object.url[..end]));
        let distinct: HashSet<&str> =
            ancestors.chain(directories.iter().map(String::as_str)).chain([directory]).collect();
        let markers: HashSet<String> = distinct.into_iter().map(str::to_string).collect();
        objects.retain(|object| object.len_bytes() > 0 || !markers.contains(&object.url));
    }
    objects.sort_by(|a, b| a.url.cmp(&b.url));
    let files = objects.into_iter().map(|object| Arc::new(SourceFile::object(object))).collect();
    Level { directories, files }
}
