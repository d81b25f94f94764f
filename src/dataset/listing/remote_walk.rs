//! The directory walk in an object store: decides which prefixes to list, and how.
//!
//! A recursive listing returns 1,000 keys per request but cannot skip any. A listing of one level
//! can skip subdirectories, but costs a request for each directory. The walk therefore goes level
//! by level while something is pruned, and lists recursively where most of a subtree is needed.
//!
//! Globs prune at once. Filters are known only after planning, which needs a schema, so a deferred
//! walk lists the first and the last branch and leaves the other directories to the scans (see
//! `inspect::unlisted`). A LIMIT of up to 100,000 rows inspects only that sample and the files that
//! it needs. DESCRIBE, an unknown name, or an alias that a column of another file could hide makes
//! all files be inspected.

use std::collections::HashSet;
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::source_file::SourceFile;
use swath_storage::archive::is_archive_name;
use swath_storage::object_store::{Objects, Scope, bucket_and_key};
use swath_storage::table_format::TableFormat;

use super::pattern::{Step, match_directory, match_path};
use super::remote_cache::{Level, RemoteCache, url_of};
use super::skip::{Verdict, classify, file_name, is_skipped_directory};
use super::{Deferral, RemoteAccess};
use crate::REQUESTS_MAX;
use crate::inspect::file_selection::INSPECTED_FILES_MAX;
use crate::partitions::hive_partitions::keys_in;

/// With more directories on one level, recursive listings are likely to be faster.
const LEVEL_LISTINGS_MAX: usize = 256;
/// One recursive listing replaces those of the subdirectories if this share of them is needed.
const NEEDED_SHARE_MIN: f64 = 0.75;

/// One of the patterns that the braces of a location expand to.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Alternative {
    /// The number of patterns.
    pub count: usize,
    /// Whether the location is large, and other patterns supply its sample.
    pub has_sample: bool,
}

/// Lists the directories below `root` in which the steps can match. Returns their objects, and the
/// directories that were deferred.
pub(super) fn list_tree(
    root: &str,
    steps: &[Step],
    alternative: Alternative,
    remote: &RemoteAccess,
    objects: &Objects,
) -> Result<(Vec<Arc<SourceFile>>, Vec<String>)> {
    let mut cache = remote.cache.lock();
    let (mut deferral, mut prefers_recursive) = (remote.deferral.as_ref(), false);
    let is_sampled = !(alternative.has_sample && deferral.is_some_and(|it| it.may_exclude(root)));
    loop {
        let walk =
            Walk { cache: &cache, root, steps, defers: deferral.is_some(), prefers_recursive };
        let mut found = Found::default();
        let size =
            walk.visit(root, Edges { is_first: is_sampled, is_last: is_sampled }, &mut found);
        let object_count = size.object_count.unwrap_or(0.0) * alternative.count as f64;
        let levels = found.requests.iter().filter(|(_, scope)| *scope == Scope::Children);
        if !prefers_recursive && levels.count() > LEVEL_LISTINGS_MAX {
            prefers_recursive = true;
        } else if !found.requests.is_empty() {
            let requests = found.requests;
            cache.fetch(root, requests, objects)?;
        } else if found.unlisted.is_empty()
            || !is_sampled
            || deferral.is_some_and(|deferral| walk.may_defer(deferral, &found, object_count))
        {
            return Ok((found.files.concat(), found.unlisted));
        } else {
            deferral = None;
        }
    }
}

/// One pass over what the cache knows below a root.
struct Walk<'a> {
    cache: &'a RemoteCache,
    root: &'a str,
    steps: &'a [Step],
    defers: bool,
    /// Whether there are too many directories to list level by level.
    prefers_recursive: bool,
}

#[derive(Default)]
struct Found<'a> {
    files: Vec<&'a [Arc<SourceFile>]>,
    unlisted: Vec<String>,
    /// What must be listed before the next pass.
    requests: Vec<(String, Scope)>,
}

/// Whether a directory is on the first or the last branch of the tree.
#[derive(Clone, Copy, Default)]
struct Edges {
    is_first: bool,
    is_last: bool,
}

/// What a pass has found out about a directory.
#[derive(Clone, Copy, Default)]
struct Size {
    /// The share of the subtree that is listed or certain to be needed, from 0 to 1.
    needed_share: f64,
    /// The number of objects, extrapolated from the listed subdirectories if there are any.
    object_count: Option<f64>,
}

impl<'a> Walk<'a> {
    fn visit(&self, directory: &str, edges: Edges, found: &mut Found<'a>) -> Size {
        if let Some(files) = self.cache.subtree(directory) {
            found.files.push(files);
            return Size { needed_share: 1.0, object_count: Some(files.len() as f64) };
        }
        if let Some(level) = self.cache.level(directory) {
            return self.visit_level(directory, level, edges, found);
        }
        let Some(scope) = self.choose_scope(directory, edges) else {
            found.unlisted.push(directory.to_string());
            return Size::default();
        };
        found.requests.push((directory.to_string(), scope));
        // The directory of the last step usually has only files, so one level is all of it.
        let is_leaf = !self.defers && self.remaining_steps(directory).all(|rest| rest.len() == 1);
        let is_needed = scope == Scope::Recursive || is_leaf;
        Size { needed_share: f64::from(u8::from(is_needed)), object_count: None }
    }

    fn visit_level(
        &self,
        directory: &str,
        level: &'a Level,
        edges: Edges,
        found: &mut Found<'a>,
    ) -> Size {
        found.files.push(&level.files);
        let start = found.requests.len();
        let (mut children, mut child_count) = (Vec::<&String>::new(), 0_u32);
        for child in &level.directories {
            let (name, matches) = (file_name(child), self.remaining_steps(child).next().is_some());
            if !is_auxiliary(name) {
                child_count += 1;
                children.extend(matches.then_some(child));
            } else if matches || is_table_log(name) {
                self.visit(child, Edges::default(), found);
            }
        }
        // Other directories and the NULL partition are not typical of a partitioned dataset.
        let is_typical = |child: &&String| file_name(child).contains('=') && !child.ends_with("__");
        let first = children.iter().position(is_typical).unwrap_or(0);
        let last = children.iter().rposition(is_typical).unwrap_or(children.len().max(1) - 1);
        let (mut needed, mut counts) = (0.0, Vec::<f64>::new());
        for (idx, child) in children.iter().enumerate() {
            let (is_first, is_last) =
                (edges.is_first && idx == first, edges.is_last && idx == last);
            let size = self.visit(child, Edges { is_first, is_last }, found);
            needed += size.needed_share;
            counts.extend(size.object_count);
        }
        let mut needed_share = if child_count == 0 { 1.0 } else { needed / f64::from(child_count) };
        let requests = &found.requests[start..];
        // Listings of one level may still skip a lot, so they are kept while they run at once.
        let are_recursive = requests.iter().all(|(_, scope)| *scope == Scope::Recursive);
        let request_count_max = if are_recursive { 1 } else { REQUESTS_MAX };
        if needed_share >= NEEDED_SHARE_MIN
            && requests.len() > request_count_max
            && !self.cache.has_invalid_key(directory)
        {
            found.requests.truncate(start);
            found.requests.push((directory.to_string(), Scope::Recursive));
            needed_share = 1.0;
        }
        let mean = counts.iter().sum::<f64>() / counts.len().max(1) as f64;
        let object_count = (children.is_empty() || !counts.is_empty())
            .then_some(level.files.len() as f64 + mean * children.len() as f64);
        Size { needed_share, object_count }
    }

    /// How to list a directory that is not in the cache; `None` to defer it.
    fn choose_scope(&self, directory: &str, edges: Edges) -> Option<Scope> {
        if self.cache.has_invalid_key(directory) {
            return Some(Scope::Children);
        }
        if directory != self.root && is_auxiliary(file_name(directory)) {
            return Some(Scope::Recursive);
        }
        let wanted = match self.cache.requested(directory) {
            _ if !self.defers => Scope::Recursive,
            _ if edges.is_first || edges.is_last => return Some(Scope::Children),
            requested => requested?,
        };
        let may_prune = wanted == Scope::Children || self.may_prune_by_glob(directory);
        Some(if may_prune && !self.prefers_recursive { Scope::Children } else { Scope::Recursive })
    }

    /// The steps that remain to be matched below a directory, for each way in which it matches.
    fn remaining_steps(&self, directory: &str) -> impl Iterator<Item = &'a [Step]> + use<'a> {
        let below = directory.strip_prefix(self.root).unwrap_or_default();
        match_directory(below, self.steps).into_iter().map(|found| found.rest)
    }

    /// Whether the pattern is likely to exclude subdirectories of a directory.
    fn may_prune_by_glob(&self, directory: &str) -> bool {
        // A bucket holds unrelated things at any depth.
        let is_bucket = bucket_and_key(directory).is_ok_and(|(_, key)| key.is_empty());
        self.remaining_steps(directory).all(|rest| match rest {
            [] | [Step::AnyDepth, ..] => false,
            _ if is_bucket => true,
            [last] => !last.is_wildcard(),
            [directories @ .., _] => !directories.iter().all(Step::is_wildcard),
        })
    }

    /// Whether the listed branches can stand for the others, and deferring those may save requests.
    fn may_defer(&self, deferral: &Deferral, found: &Found<'_>, object_count: f64) -> bool {
        let mut files = found.files.iter().copied().flatten();
        if object_count <= INSPECTED_FILES_MAX as f64 || !files.any(|file| self.is_data_file(file))
        {
            return false;
        }
        let mut keys: HashSet<String> = HashSet::new();
        for file in found.files.iter().filter_map(|files| files.first()) {
            let path_keys = keys_in(&file.name);
            let distinct: HashSet<String> =
                path_keys.iter().map(|(key, _)| key.to_lowercase()).collect();
            // The innermost directory of a key counts, so the outer one decides nothing.
            if distinct.len() < path_keys.len() {
                return false;
            }
            keys.extend(distinct);
        }
        match deferral {
            Deferral::Filter(mentioned) => !keys.is_disjoint(mentioned),
            Deferral::Template | Deferral::Limit => true,
        }
    }

    /// Whether an object is read whatever the other objects are.
    fn is_data_file(&self, file: &SourceFile) -> bool {
        let path = url_of(file).strip_prefix(self.root).unwrap_or_default().trim_start_matches('/');
        file.identity.len > 0
            && classify(file_name(path)) == Verdict::Read
            && !is_archive_name(path)
            && match_path(path, self.steps)
                .iter()
                .any(|found| found.rest.is_empty() && found.skip.is_none())
    }
}

/// Whether a directory is never deferred, because notes and the detection of tables depend on it.
fn is_auxiliary(name: &str) -> bool {
    is_skipped_directory(name) || is_table_log(name)
}

fn is_table_log(name: &str) -> bool {
    name == super::spark_log::STREAMING_LOG
        || TableFormat::ALL.iter().any(|format| format.log_directory() == name)
}
