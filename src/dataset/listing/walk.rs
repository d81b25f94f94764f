//! Glob matching on the local file system: a directory walk guided by the pattern.
//!
//! Only directories that the pattern can match are read. Symbolic links are followed unless they
//! form a loop or lead out of the sandbox. Large subtrees are walked on all cores.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::interruption::check_interruption;
use swath_common::parallel::map_in_parallel;
use swath_common::platform::identity::DirectoryId;
use swath_common::platform::paths::{path_text, split_root};
use swath_formats::source_file::{Identity, SourceFile, StreamSource};
use swath_output::commit::{JOURNAL, check_partition_spelling};
use swath_storage::archive::{archive_prefixes, is_archive_name};
use swath_storage::object_store;
use swath_storage::sandbox::resolve_links;

use super::archive::PendingArchive;
use super::databricks::is_commit_marker;
use super::deferral::PendingDirectory;
use super::directory::{Entry, read_entries, read_staged_entries};
use super::pattern::{Glob, Named, Step, compile, has_glob, match_path};
use super::skip::{
    SkipReason, Verdict, classify, is_hidden, is_marker, is_skipped_directory, why_hidden,
};
use super::{Listing, StorageContext, core_count, remote, resolve, tables};

/// The entries of a directory are walked in parallel if there are this many ...
const PARALLEL_ENTRIES_MIN: usize = 512;
/// ... or if this many of them are directories.
const PARALLEL_DIRECTORIES_MIN: usize = 8;
/// More parts than threads even out subtrees of different sizes.
const PARTS_PER_THREAD: usize = 8;
/// How many entries of a hidden directory are searched for data files to report.
const HIDDEN_ENTRIES_MAX: usize = 1000;

pub(super) fn walk_pattern(
    pattern: &str,
    storage: &StorageContext,
    listing: &mut Listing,
) -> Result<()> {
    if object_store::is_url(pattern) {
        return remote::walk(pattern, storage, listing);
    }
    let path = resolve(pattern, storage)?;
    let (root, below) = split_root(&path);
    let components: Vec<&str> = below.split('/').filter(|part| !part.is_empty()).collect();
    let plain_count = components.iter().take_while(|component| !has_glob(component)).count();
    let (plain, patterns) = components.split_at(plain_count);
    let mut start = PathBuf::from(root);
    start.extend(plain);
    listing.directories.read_parent_journals(&start, &storage.sandbox).map_err(|error| {
        Error::io("read the commit journal of a parent directory", pattern, &error)
    })?;
    let archive = archive_prefixes(&path).find(|up| is_archive(Path::new(up), listing));
    if let Some(archive) = archive.filter(|archive| *archive != path) {
        let steps = compile(&path[archive.len()..], pattern, listing)?;
        return enter_archive(Path::new(archive), &steps, listing);
    }
    // A file may really be called `a[1].csv`.
    if patterns.is_empty()
        || fs::symlink_metadata(&path).is_ok() && storage.sandbox.allows(Path::new(&path))
    {
        listing.starts.insert(path.clone());
        record_pattern(Path::new(&path), &[], storage, listing);
        if stops_at_start(Path::new(&path), &[], listing) {
            return Ok(());
        }
        return walk_named(Path::new(&path), &mut Vec::new(), listing);
    }
    let steps = compile(&patterns.join("/"), pattern, listing)?;
    listing.sandbox.check(or_working_directory(&start))?;
    listing.starts.insert(path_text(&start));
    record_pattern(or_working_directory(&start), patterns, storage, listing);
    if listing.metadata(or_working_directory(&start)).is_ok()
        && !stops_at_start(&start, &steps, listing)
    {
        follow(&start, &steps, &mut Vec::new(), listing)?;
    }
    Ok(())
}

/// Decides where the walk from a path stops, and returns whether that is the path itself.
fn stops_at_start(start: &Path, steps: &[Step], listing: &mut Listing) -> bool {
    let directory = or_working_directory(start);
    if listing.remote.deferral.is_none()
        || !listing.sandbox.allows(directory)
        || !directory.is_dir()
    {
        return false;
    }
    listing.choose_stop_depth(start, steps);
    listing.stops_at(start, steps, &[])
}

/// Continues the walk in directories at which it has stopped.
pub(super) fn resume(directories: &[PendingDirectory], listing: &mut Listing) -> Result<()> {
    let is_large = directories.len() >= PARALLEL_DIRECTORIES_MIN;
    visit_in_parts(directories.len(), is_large, listing, &|part, listing| {
        directories[part].iter().try_for_each(|directory| {
            let PendingDirectory { name, steps, ancestors } = directory;
            follow(Path::new(name), steps, &mut ancestors.clone(), listing)
        })
    })
}

/// Records a directory at which a transaction starts to walk, before it does.
fn record_pattern(start: &Path, rest: &[&str], storage: &StorageContext, listing: &mut Listing) {
    if storage.transaction.is_some()
        && listing.metadata(start).is_ok_and(|found| found.is_dir())
        && let Some(start) = resolve_links(start)
    {
        let id = DirectoryId::read(&start).ok();
        listing.patterns.insert((start, rest.join("/")), id);
    }
}

/// The path itself, or the working directory if the path is empty.
fn or_working_directory(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

fn is_archive(at: &Path, listing: &Listing) -> bool {
    is_archive_name(&at.to_string_lossy()) && listing.sandbox.allows(at) && at.is_file()
}

/// Queues an archive in which the remaining steps select members.
fn enter_archive(at: &Path, steps: &[Step], listing: &mut Listing) -> Result<()> {
    let name = path_text(at);
    let metadata =
        fs::metadata(at).map_err(|error| Error::io("read file metadata", &name, &error))?;
    if metadata.len() == 0 {
        listing.skip(name, SkipReason::Empty);
        return Ok(());
    }
    let file = Arc::new(SourceFile::within(listing.sandbox.clone(), name, at.into(), &metadata));
    listing.archives.push(PendingArchive { file, steps: steps.to_vec(), is_named: false });
    Ok(())
}

fn follow(
    at: &Path,
    steps: &[Step],
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    let Some((step, rest)) = steps.split_first() else {
        return walk_named(at, ancestors, listing);
    };
    if is_archive(at, listing) {
        return if listing.keeps_all { Ok(()) } else { enter_archive(at, steps, listing) };
    }
    match step {
        Step::Literal(name) => {
            let next = at.join(name);
            if listing.sandbox.allows(&next)
                && let Ok(metadata) =
                    fs::symlink_metadata(&next).or_else(|_| listing.metadata(&next))
            {
                check_partition_spelling(&next, &listing.sandbox)?;
                tables::detect_in_directory(at, None, listing);
                if metadata.is_symlink() {
                    listing.starts.insert(path_text(&next));
                }
                if metadata.is_dir() && listing.stops_at(&next, rest, ancestors) {
                    return Ok(());
                }
                if rest.is_empty() || metadata.is_dir() || next.is_dir() || is_archive_file(&next) {
                    follow(&next, rest, ancestors, listing)?;
                }
            }
            Ok(())
        }
        Step::Glob(glob) => {
            let found = entries(at, &directory_identity(at, listing)?, listing)?;
            follow_glob(at, &found, glob, rest, ancestors, listing)
        }
        Step::AnyDepth => {
            if rest.is_empty() {
                return walk_named(at, ancestors, listing);
            }
            let identity = directory_identity(at, listing)?;
            let Some(()) = enter(at, identity, ancestors, listing) else { return Ok(()) };
            let all = entries(at, &identity, listing)?;
            match rest {
                [Step::Glob(glob), rest @ ..] => {
                    follow_glob(at, &all, glob, rest, ancestors, listing)?
                }
                _ => follow(at, rest, ancestors, listing)?,
            }
            let found =
                Vec::from_iter(all.iter().filter(|it| it.is_dir() || is_archive_name(&it.name)));
            visit_all(&found, ancestors, listing, &|entry, ancestors, listing| {
                if !listing.keeps_all && is_skipped_directory(&entry.name) {
                    skip_hidden(&at.join(&entry.name), &entry.name, steps, listing);
                } else if may_enter(at, entry, listing) {
                    descend(at, entry, steps, ancestors, listing)?;
                }
                Ok(())
            })?;
            ancestors.pop();
            Ok(())
        }
    }
}

/// Follows the entries of a directory that a glob matches.
fn follow_glob(
    at: &Path,
    entries: &[Entry],
    glob: &Glob,
    rest: &[Step],
    ancestors: &[Identity],
    listing: &mut Listing,
) -> Result<()> {
    let mut found = Vec::new();
    for entry in entries {
        let (name, next) = (&entry.name, || at.join(&entry.name));
        if !glob.matches(name) {
            if is_commit_marker(name) {
                listing.skip(path_text(&next()), SkipReason::NotData);
            }
        } else if !listing.keeps_all && glob.skips(name, || entry.is_dir()) {
            skip_hidden(&next(), name, rest, listing);
        } else if rest.is_empty() || may_enter(at, entry, listing) {
            found.push(entry);
        }
    }
    if rest.is_empty() {
        return walk_all(at, &found, Named::ByGlob(&glob.text), ancestors, listing);
    }
    visit_all(&found, ancestors, listing, &|entry, ancestors, listing| {
        descend(at, entry, rest, ancestors, listing)
    })
}

fn is_archive_file(path: &Path) -> bool {
    is_archive_name(&path.to_string_lossy()) && path.is_file()
}

/// Whether an entry is a directory or an archive within the sandbox.
fn may_enter(directory: &Path, entry: &Entry, listing: &mut Listing) -> bool {
    let at = directory.join(&entry.name);
    (entry.is_dir() || is_archive_file(&at)) && !leads_out(&at, listing)
}

/// Follows the steps in an entry, unless the walk stops there.
fn descend(
    directory: &Path,
    entry: &Entry,
    steps: &[Step],
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    let at = directory.join(&entry.name);
    if entry.is_plain_dir() && listing.stops_at(&at, steps, ancestors) {
        return Ok(());
    }
    follow(&at, steps, ancestors, listing)
}

/// Records a hidden file, or the files in a hidden directory that the remaining steps match.
fn skip_hidden(at: &Path, name: &str, steps: &[Step], listing: &mut Listing) {
    if is_marker(name) || !listing.sandbox.allows(at) || !at.is_dir() {
        if steps.is_empty() || is_archive_name(name) {
            listing.skip(path_text(at), why_hidden(name));
        }
        return;
    }
    let (mut pending, mut entry_count) = (vec![String::new()], 0);
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(at.join(&directory)).into_iter().flatten().flatten() {
            if listing.sandbox.conceals(entry.file_name()) {
                continue;
            }
            entry_count += 1;
            if entry_count > HIDDEN_ENTRIES_MAX {
                return listing.skip(path_text(at), SkipReason::Hidden);
            }
            let path = format!("{directory}{}", entry.file_name().to_string_lossy());
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                if !path.split('/').any(is_marker) {
                    pending.push(format!("{path}/"));
                }
            } else if match_path(&path, steps).iter().any(|found| found.rest.is_empty()) {
                listing.skip(path_text(&at.join(&path)), why_hidden(&format!("{name}/{path}")));
            }
        }
    }
}

/// Records an entry that cannot be read. That is reported unless its name shows that it is not
/// data.
fn skip_unreadable(at: &Path, reason: SkipReason, listing: &mut Listing) {
    let name = at.file_name().unwrap_or_default().to_string_lossy();
    let is_data = classify(&name) != Verdict::Skip(SkipReason::NotData);
    listing.skip(path_text(at), if is_data { reason } else { SkipReason::NotData });
}

/// Whether an entry that was found leads out of the sandbox, in which case it is skipped.
fn leads_out(at: &Path, listing: &mut Listing) -> bool {
    let leads_out = !listing.sandbox.allows(at);
    if leads_out {
        skip_unreadable(at, SkipReason::OutsideSandbox, listing);
    }
    leads_out
}

fn directory_identity(at: &Path, listing: &Listing) -> Result<Identity> {
    let metadata = listing
        .metadata(or_working_directory(at))
        .map_err(|error| Error::io("read directory", &path_text(at), &error))?;
    Ok(Identity::from_path(or_working_directory(at), &metadata))
}

/// Records that a directory is being walked; `None` if it is its own ancestor (a symlink loop).
fn enter(
    at: &Path,
    identity: Identity,
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Option<()> {
    if identity.inode != (0, 0) && ancestors.iter().any(|known| known.inode == identity.inode) {
        listing.skip(path_text(at), SkipReason::LinkLoop);
        return None;
    }
    ancestors.push(identity);
    Some(())
}

/// The names in a directory, sorted.
pub(super) fn entry_names(at: &Path, listing: &mut Listing) -> Result<Vec<String>> {
    listing.sandbox.check(or_working_directory(at))?;
    let entries = entries(at, &directory_identity(at, listing)?, listing)?;
    Ok(entries.into_iter().map(|entry| entry.name).collect())
}

/// The entries of a directory, sorted by name. `identity` is what it had before this call.
fn entries(at: &Path, identity: &Identity, listing: &mut Listing) -> Result<Vec<Entry>> {
    let path = or_working_directory(at);
    let fail = |error| Error::io("read directory", &path_text(at), &error);
    listing.sandbox.check(path)?;
    let staged = read_staged_entries(path, &listing.staged).map_err(fail)?;
    if !staged.is_empty() && !path.exists() {
        return Ok(staged);
    }
    listing.directories.inodes.push((path.to_path_buf(), identity.inode));
    let (mut entries, mut invalid) = read_entries(path).map_err(fail)?;
    // A journal must be read before the entries that it describes. Few directories have one.
    if entries.iter().any(|entry| entry.name == JOURNAL) {
        listing.directories.read_journal(path).map_err(fail)?;
        (entries, invalid) = read_entries(path).map_err(fail)?;
    }
    if !staged.is_empty() {
        entries.extend(staged);
        entries.sort_by(|left, right| left.name.cmp(&right.name));
        entries.dedup_by(|later, first| later.name == first.name);
    }
    tables::detect_in_directory(at, Some(&entries), listing);
    entries.retain(|entry| !listing.sandbox.conceals(&entry.name));
    invalid.retain(|entry| !listing.sandbox.conceals(entry.file_name()));
    for entry in invalid {
        skip_unreadable(&at.join(entry.file_name()), SkipReason::InvalidName, listing);
    }
    let links = entries.iter().filter(|entry| entry.is_symlink());
    listing.starts.extend(links.map(|entry| path_text(&at.join(&entry.name))));
    Ok(entries)
}

type Visitor<'a> = dyn Fn(&Entry, &mut Vec<Identity>, &mut Listing) -> Result<()> + Sync + 'a;

/// Visits entries of one directory.
fn visit_all(
    entries: &[&Entry],
    ancestors: &[Identity],
    listing: &mut Listing,
    visit: &Visitor<'_>,
) -> Result<()> {
    let is_large = entries.len() >= PARALLEL_ENTRIES_MIN
        || entries.iter().filter(|entry| entry.is_plain_dir()).count() >= PARALLEL_DIRECTORIES_MIN;
    visit_in_parts(entries.len(), is_large, listing, &|part, listing| {
        let mut ancestors = ancestors.to_vec();
        entries[part].iter().try_for_each(|entry| visit(entry, &mut ancestors, listing))
    })
}

type PartVisitor<'a> = dyn Fn(Range<usize>, &mut Listing) -> Result<()> + Sync + 'a;

/// Visits the positions below `count`. The result is the same whether or not threads are used.
fn visit_in_parts(
    count: usize,
    is_large: bool,
    listing: &mut Listing,
    visit: &PartVisitor<'_>,
) -> Result<()> {
    check_interruption()?;
    if !is_large || listing.is_fork {
        return visit(0..count, listing);
    }
    let part_len = count.div_ceil(core_count() * PARTS_PER_THREAD);
    let starts = Vec::from_iter((0..count).step_by(part_len));
    let visited = map_in_parallel(starts, core_count(), |start| {
        let mut fork = listing.fork();
        let result = visit(start..count.min(start + part_len), &mut fork);
        (fork, result)
    });
    for (fork, result) in visited {
        listing.merge(fork);
        result?;
    }
    Ok(())
}

/// Walks entries of one directory.
fn walk_all(
    directory: &Path,
    entries: &[&Entry],
    named: Named<'_>,
    ancestors: &[Identity],
    listing: &mut Listing,
) -> Result<()> {
    visit_all(entries, ancestors, listing, &|entry, ancestors, listing| {
        let at = directory.join(&entry.name);
        if leads_out(&at, listing) || entry.is_plain_dir() && listing.stops_at(&at, &[], ancestors)
        {
            return Ok(());
        }
        walk_with_metadata(&at, entry.metadata(), named, ancestors, listing)
    })
}

/// Walks a path that the user named.
fn walk_named(at: &Path, ancestors: &mut Vec<Identity>, listing: &mut Listing) -> Result<()> {
    listing.sandbox.check(at)?;
    walk_with_metadata(at, listing.metadata(at), Named::Explicitly, ancestors, listing)
}

fn walk_with_metadata(
    at: &Path,
    metadata: std::io::Result<fs::Metadata>,
    named: Named<'_>,
    ancestors: &mut Vec<Identity>,
    listing: &mut Listing,
) -> Result<()> {
    let name = path_text(at);
    let metadata = match metadata {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            if at.is_symlink() {
                skip_unreadable(at, SkipReason::BrokenLink, listing);
            }
            return Ok(());
        }
        Err(error) => return Err(Error::io("read file metadata", &name, &error)),
    };
    if listing.keeps_all && !metadata.is_file() && matches!(named, Named::ByGlob(_)) {
        return Ok(());
    }
    if metadata.is_dir() {
        let identity = Identity::from_path(at, &metadata);
        let Some(()) = enter(at, identity, ancestors, listing) else { return Ok(()) };
        let mut found = entries(at, &identity, listing)?;
        found.retain(|entry| {
            let name = &entry.name;
            let is_skipped = !listing.keeps_all
                && (is_hidden(name) || is_skipped_directory(name) && entry.is_dir());
            if is_skipped {
                skip_hidden(&at.join(name), name, &[], listing);
            }
            !is_skipped
        });
        walk_all(at, &Vec::from_iter(&found), Named::ByDirectory, ancestors, listing)?;
        ancestors.pop();
        return Ok(());
    }
    if !metadata.is_file() {
        return special_file(at, name, named, listing);
    }
    let sandbox = listing.sandbox.clone();
    let path = listing.staged.find_staged(at).unwrap_or_else(|| at.to_path_buf());
    listing.select(SourceFile::within(sandbox, name, path, &metadata), named)
}

/// A pipe or a device that the user named is read as a stream.
fn special_file(at: &Path, name: String, named: Named<'_>, listing: &mut Listing) -> Result<()> {
    if named == Named::ByDirectory {
        listing.skip(name, SkipReason::SpecialFile);
        return Ok(());
    }
    let sandbox = listing.sandbox.clone();
    listing.select_stream(&name, || {
        let file = sandbox.open(at).map_err(|error| Error::io("open", &name, &error))?;
        Ok(Arc::new(StreamSource::new(Box::new(file))))
    })
}
