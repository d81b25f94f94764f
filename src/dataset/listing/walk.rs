//! Glob matching on the local file system: a directory walk guided by the pattern.
//!
//! Only directories that the pattern can match are read. Symbolic links are followed unless they
//! form a loop or lead out of the sandbox.

use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use globset::GlobMatcher;

use super::skip::{SkipReason, is_data_name, is_hidden, why_hidden};
use super::{Listing, StorageContext, remote, resolve};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::dataset::in_parallel;
use crate::formats::source_file::{Identity, SourceFile, StreamSource};
use crate::storage::object_store;

/// From so many files of a folder on, all threads look at them, so many at a time.
const PARALLEL_STAT_MIN: usize = 512;

/// A path component to follow.
pub(super) enum Step {
    Literal(String),
    Glob(GlobMatcher, bool),
    AnyDepth,
}

pub(super) fn has_glob(text: &str) -> bool {
    text.contains(['*', '?', '['])
}

pub(super) fn walk_pattern(
    pattern: &str,
    places: &StorageContext,
    listing: &mut Listing,
) -> Result<()> {
    if object_store::is_url(pattern) {
        return remote::walk(pattern, places, listing);
    }
    let path = resolve(pattern, places)?;
    let components: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let plain_count = components.iter().take_while(|component| !has_glob(component)).count();
    let (plain, patterns) = components.split_at(plain_count);
    let mut start = PathBuf::from(if path.starts_with('/') { "/" } else { "" });
    start.extend(plain);
    listing.folders.look_above(&start, &places.roots).map_err(|error| {
        Error::io("read the commit journal of a parent directory", pattern, &error)
    })?;
    // A file may really be called `a[1].csv`.
    if patterns.is_empty()
        || fs::symlink_metadata(&path).is_ok() && places.roots.holds(Path::new(&path))
    {
        return walk_entry(Path::new(&path), Named::ByUser, &mut Vec::new(), listing);
    }
    let steps = steps(patterns, pattern, listing)?;
    listing.roots.check(or_here(&start))?;
    if fs::metadata(or_here(&start)).is_ok() {
        follow(&start, &steps, &mut Vec::new(), listing)?;
    }
    Ok(())
}

/// The steps that components of a pattern are.
pub(super) fn steps(
    components: &[&str],
    pattern: &str,
    listing: &mut Listing,
) -> Result<Vec<Step>> {
    let step = |&component: &&str| {
        if component == "**" {
            return Ok(Step::AnyDepth);
        }
        if !has_glob(component) {
            return Ok(Step::Literal(component.to_string()));
        }
        let glob = listing.glob(component);
        let bad =
            |error: globset::Error| format!("invalid glob pattern {pattern:?}: {}", error.kind());
        let glob = glob.map_err(|error| Error::sql(bad(error)))?;
        Ok(Step::Glob(glob, component.starts_with(['.', '_'])))
    };
    components.iter().map(step).collect()
}

/// The folder that a path means; an empty one is where the process works.
fn or_here(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

/// How an entry came to be looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Named {
    /// The user wrote its name, or a pattern for it.
    ByUser,
    /// It was found inside a folder.
    ByDirectory,
}

fn follow(
    at: &Path,
    steps: &[Step],
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    let Some((step, rest)) = steps.split_first() else {
        return walk_entry(at, Named::ByUser, ancestors, listing);
    };
    match step {
        Step::Literal(name) => {
            let next = at.join(name);
            if listing.roots.holds(&next) && fs::metadata(&next).is_ok() {
                follow(&next, rest, ancestors, listing)?;
            }
            Ok(())
        }
        Step::Glob(glob, hidden_too) => {
            let mut found = Vec::new();
            for name in entries(at, listing)? {
                let hidden = is_hidden(&name) && !hidden_too;
                let next = at.join(&name);
                if !glob.is_match(&name) || (rest.is_empty() && hidden) {
                    if hidden && glob.is_match(&name) {
                        listing.skip(why_hidden(&name));
                    }
                    continue;
                }
                if hidden || (!rest.is_empty() && !next.is_dir()) || leads_out(&next, listing) {
                    continue;
                }
                found.push(name);
            }
            if rest.is_empty() {
                return walk_all(at, found, Named::ByUser, ancestors, listing);
            }
            found.iter().try_for_each(|name| follow(&at.join(name), rest, ancestors, listing))
        }
        Step::AnyDepth => {
            if rest.is_empty() {
                return walk_entry(at, Named::ByUser, ancestors, listing);
            }
            let Some(()) = enter(at, ancestors, listing)? else { return Ok(()) };
            follow(at, rest, ancestors, listing)?;
            for name in entries(at, listing)? {
                let next = at.join(&name);
                if !is_hidden(&name) && next.is_dir() && !leads_out(&next, listing) {
                    follow(&next, steps, ancestors, listing)?;
                }
            }
            ancestors.pop();
            Ok(())
        }
    }
}

/// Whether an entry that was found leads out of the roots; it is left out then, and counted.
fn leads_out(at: &Path, listing: &mut Listing) -> bool {
    let leads_out = !listing.roots.holds(at);
    if leads_out {
        listing.skip(SkipReason::OutsideSandbox);
    }
    leads_out
}

/// Notes that a directory is being walked; `None` if it is its own ancestor (a symlink loop).
fn enter(at: &Path, ancestors: &mut Vec<Identity>, listing: &mut Listing) -> Result<Option<()>> {
    let path = or_here(at);
    let metadata = fs::metadata(path)
        .map_err(|error| Error::io("read directory", &at.display().to_string(), &error))?;
    let identity = Identity::of(&metadata);
    if identity.inode != (0, 0) && ancestors.iter().any(|known| known.inode == identity.inode) {
        listing.skip(SkipReason::LinkLoop);
        return Ok(None);
    }
    ancestors.push(identity);
    Ok(Some(()))
}

/// The names in a directory, sorted.
pub(super) fn entries(at: &Path, listing: &mut Listing) -> Result<Vec<String>> {
    let path = or_here(at);
    let fail = |error| Error::io("read directory", &at.display().to_string(), &error);
    listing.roots.check(path)?;
    let mut names = Vec::new();
    listing.folders.look(path).map_err(fail)?;
    for entry in fs::read_dir(path).map_err(fail)? {
        match entry.map_err(fail)?.file_name().into_string() {
            Ok(name) => names.push(name),
            Err(_) => listing.skip(SkipReason::InvalidName),
        }
    }
    names.sort();
    Ok(names)
}

/// Walks entries of one folder.
fn walk_all(
    folder: &Path,
    names: Vec<String>,
    named: Named,
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    // Under roots nothing is looked at before it is known where it leads.
    if names.len() < PARALLEL_STAT_MIN || listing.roots.is_confined() {
        return names
            .iter()
            .try_for_each(|name| walk_entry(&folder.join(name), named, ancestors, listing));
    }
    let paths: Vec<PathBuf> = names.iter().map(|name| folder.join(name)).collect();
    let parts: Vec<&[PathBuf]> = paths.chunks(PARALLEL_STAT_MIN).collect();
    let look = |part: usize| parts[part].iter().map(fs::metadata).collect::<Vec<_>>();
    let thread_count = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let looked = in_parallel(parts.len(), thread_count, look);
    for (part, looked) in parts.iter().zip(looked) {
        let Some(looked) = looked else {
            let place = Place::file(folder.display().to_string());
            return Err(Error::data("cannot read file metadata")
                .with_code(ErrorCode::IoError)
                .at(place)
                .hint("run the statement again"));
        };
        for (path, metadata) in part.iter().zip(looked) {
            walk_looked_at(path, metadata, named, ancestors, listing)?;
        }
    }
    Ok(())
}

fn walk_entry(
    at: &Path,
    named: Named,
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    if named == Named::ByUser {
        listing.roots.check(at)?;
    } else if leads_out(at, listing) {
        return Ok(());
    }
    walk_looked_at(at, fs::metadata(at), named, ancestors, listing)
}

fn walk_looked_at(
    at: &Path,
    metadata: std::io::Result<fs::Metadata>,
    named: Named,
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    let name = at.display().to_string();
    let metadata = match metadata {
        Ok(metadata) => metadata,
        Err(error)
            if named == Named::ByDirectory && error.kind() == std::io::ErrorKind::NotFound =>
        {
            listing.skip(SkipReason::BrokenLink);
            return Ok(());
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(Error::io("read file metadata", &name, &error)),
    };
    if metadata.is_dir() {
        let Some(()) = enter(at, ancestors, listing)? else { return Ok(()) };
        let mut names = entries(at, listing)?;
        names.retain(|name| {
            let is_shown = !is_hidden(name) && !name.ends_with(".crc");
            if !is_shown {
                listing.skip(why_hidden(name));
            }
            is_shown
        });
        walk_all(at, names, Named::ByDirectory, ancestors, listing)?;
        ancestors.pop();
        return Ok(());
    }
    if metadata.is_file() && metadata.len() == 0 {
        listing.skip(SkipReason::Empty);
        return Ok(());
    }
    if !metadata.is_file() {
        return special_file(at, name, named, listing);
    }
    if named == Named::ByDirectory && !is_data_name(&name) {
        listing.skip(SkipReason::NotData);
        return Ok(());
    }
    let roots = listing.roots.clone();
    listing.add(SourceFile::within(roots, name, at.to_path_buf(), &metadata))
}

/// A pipe or a device that the user named is read as a stream.
fn special_file(at: &Path, name: String, named: Named, listing: &mut Listing) -> Result<()> {
    if named == Named::ByDirectory {
        listing.skip(SkipReason::SpecialFile);
        return Ok(());
    }
    let file = listing.roots.open(at).map_err(|error| Error::io("open", &name, &error))?;
    let stream = Arc::new(StreamSource::new(Box::new(file)));
    listing.files.push(Arc::new(SourceFile::stream(name, stream)));
    Ok(())
}
