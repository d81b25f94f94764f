//! The commit markers of Databricks. A job writes `_started_ID`, parts named `*-tid-ID-*`, and then
//! `_committed_ID`, which lists the parts that it adds and the earlier ones that it replaces. Parts
//! that were replaced or never committed stay until `VACUUM`.

use std::collections::{HashMap, HashSet};

use serde::Deserialize;

use super::skip::{SkipReason, file_name};
use super::{Listing, StorageContext, list_all};
use crate::{REQUESTS_MAX, in_parallel};

const STARTED: &str = "_started_";
const COMMITTED: &str = "_committed_";

/// Whether a listing must record a file as skipped even if its pattern does not match it.
pub(super) fn is_commit_marker(name: &str) -> bool {
    name.starts_with(STARTED) || name.starts_with(COMMITTED)
}

fn split_path(path: &str) -> (&str, &str) {
    path.split_at(path.len() - file_name(path).len())
}

/// One job in one directory.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Job<'a> {
    directory: &'a str,
    id: &'a str,
}

/// What the paths of a part have in common if its task ran several times.
#[derive(PartialEq, Eq, Hash)]
struct Part<'a> {
    job: Job<'a>,
    prefix: &'a str,
    suffix: &'a str,
}

fn parse_marker<'a>(path: &'a str, kind: &str) -> Option<Job<'a>> {
    let (directory, name) = split_path(path);
    Some(Job { directory, id: name.strip_prefix(kind)? })
}

fn parse_part(path: &str) -> Option<Part<'_>> {
    let (directory, name) = split_path(path);
    let (prefix, rest) = name.split_once("-tid-")?;
    let (id, _) = rest.split_once('-')?;
    let (_, suffix) = rest.rsplit_once('-')?;
    Some(Part { job: Job { directory, id }, prefix, suffix })
}

/// The names of parts.
#[derive(Deserialize)]
struct Commit {
    #[serde(default)]
    added: Vec<String>,
    removed: Vec<String>,
}

/// `None` if the marker cannot be read.
fn read_commit(Job { directory, id }: Job<'_>, storage: &StorageContext) -> Option<Commit> {
    let file = list_all(&[format!("{directory}{COMMITTED}{id}")], storage).ok()?.files.pop()?;
    serde_json::from_reader(std::io::BufReader::new(file.read_all().ok()?)).ok()
}

/// The paths of the listed parts that the markers exclude.
pub(super) fn find_excluded_parts(
    listing: &Listing,
    storage: &StorageContext,
) -> HashMap<String, SkipReason> {
    let started = find_jobs(listing, STARTED);
    let committed = find_jobs(listing, COMMITTED);
    let mut excluded = HashMap::<String, SkipReason>::new();
    if started.is_empty() && committed.is_empty() {
        return excluded;
    }
    let mut attempts = HashMap::<Part<'_>, Vec<&str>>::new();
    for file in &listing.files {
        if let Some(part) = parse_part(&file.name) {
            attempts.entry(part).or_default().push(&file.name);
        }
    }
    let jobs = choose_markers(&committed, &attempts);
    let commits = in_parallel(jobs.len(), REQUESTS_MAX, |idx| read_commit(jobs[idx], storage));
    let mut added = HashSet::<String>::new();
    for (job, commit) in jobs.iter().zip(commits) {
        let Some(commit) = commit.flatten() else { continue };
        let to_path = |name: &String| format!("{}{name}", job.directory);
        added.extend(commit.added.iter().map(to_path));
        excluded.extend(commit.removed.iter().map(|name| (to_path(name), SkipReason::Replaced)));
    }
    for (part, paths) in &attempts {
        let is_unfinished = started.contains(&part.job) && !committed.contains(&part.job);
        let has_committed_attempt = paths.iter().any(|path| added.contains(*path));
        if is_unfinished || has_committed_attempt {
            let failed = paths.iter().filter(|path| !added.contains(**path));
            excluded.extend(failed.map(|path| (path.to_string(), SkipReason::Uncommitted)));
        }
    }
    excluded
}

fn find_jobs<'a>(listing: &'a Listing, kind: &str) -> HashSet<Job<'a>> {
    listing.skipped.iter().filter_map(|entry| parse_marker(&entry.name, kind)).collect()
}

/// The committed jobs that may exclude a listed part. Most markers need no request, because a job
/// does not replace its own parts.
fn choose_markers<'a>(
    committed: &HashSet<Job<'a>>,
    attempts: &HashMap<Part<'a>, Vec<&'a str>>,
) -> Vec<Job<'a>> {
    let mut ids = HashMap::<&str, HashSet<&str>>::new();
    let mut retried = HashSet::new();
    for (part, paths) in attempts {
        ids.entry(part.job.directory).or_default().insert(part.job.id);
        if paths.len() > 1 {
            retried.insert(part.job);
        }
    }
    let may_exclude = |job: &Job<'a>| {
        retried.contains(job)
            || ids.get(job.directory).is_some_and(|ids| ids.iter().any(|id| *id != job.id))
    };
    committed.iter().copied().filter(may_exclude).collect()
}
