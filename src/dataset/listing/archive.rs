//! Archive expansion: lists ZIP archives as if they were directories.
//!
//! Invariant: the limits are checked against the declared sizes before a member is decompressed.
//! They apply to an archive together with the archives in it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use swath_common::error::{Error, ErrorKind, Place, Result};
use swath_common::notes::{FileNote, NoteKind};
use swath_common::units::{format_bytes, format_count};
use swath_formats::archive::{Directory, is_archive};
use swath_formats::source_file::SourceFile;

use super::pattern::{Step, match_path};
use super::skip::SkipReason;
use super::{Listing, Skipped};
use crate::{REQUESTS_MAX, in_parallel};

/// Limit (Reading): Members of a ZIP archive, including those of nested archives
const MEMBERS_MAX: usize = 200_000;
/// Limit (Reading): Levels of nested ZIP archives, including the outermost
const DEPTH_MAX: usize = 3;
/// Limit (Reading): Expanded size of the members read from one ZIP archive
const EXPANDED_LEN_MAX_BYTES: u64 = 250_000_000_000;
/// Tables compress by a factor of 3 to 50; a file of one repeated byte compresses by 1,000.
///
/// Limit (Reading): Compression ratio of a ZIP archive that expands to more than 250 MB
const RATIO_MAX: u64 = 200;
/// The ratio of a smaller archive is not checked, since reading it takes little time.
const RATIO_CHECKED_MIN_BYTES: u64 = 250_000_000;

/// A file that is probably an archive, and is expanded when its location has been walked.
#[derive(Debug)]
pub(super) struct PendingArchive {
    pub file: Arc<SourceFile>,
    /// The rest of the pattern, which selects members. Without steps, all are selected.
    pub steps: Vec<Step>,
    /// Whether the user named the whole file, so that its content decides what it is.
    pub is_named: bool,
}

/// Replaces the pending archives with their members.
pub(super) fn expand_pending(listing: &mut Listing) -> Result<()> {
    let pending = std::mem::take(&mut listing.archives);
    if pending.is_empty() {
        return Ok(());
    }
    let expanded = in_parallel(pending.len(), REQUESTS_MAX, |idx| expand(&pending[idx]));
    for (archive, found) in pending.iter().zip(expanded) {
        let name = &archive.file.name;
        let found = found.unwrap_or_else(|| {
            Err(Error::data("cannot decode the ZIP archive: malformed data").at(Place::file(name)))
        })?;
        found.files.into_iter().try_for_each(|file| listing.add(file))?;
        listing.skipped.extend(found.skipped);
        listing.undecided.extend(found.undecided);
        listing.notes.extend(found.notes);
        listing.tables.extend(found.tables);
    }
    Ok(())
}

/// Lists one archive. The result is the file itself if that turns out to be something else.
fn expand(pending: &PendingArchive) -> Result<Listing> {
    let mut found = Listing::default();
    let file = match pending.is_named {
        true => pending.file.seekable_if(is_archive)?,
        false => Some(Arc::clone(&pending.file)),
    };
    let Some(file) = file else {
        found.add(Arc::clone(&pending.file))?;
        return Ok(found);
    };
    let mut limits = Limits { archive: &file, member_count: 0, expanded_len: 0 };
    list_members(&file, &pending.steps, 1, &mut limits, &mut found)?;
    let undecided = found.undecided.iter().map(|(file, _)| file);
    found.files.iter().chain(undecided).try_for_each(|file| limits.add_len(file.identity.len))?;
    Ok(found)
}

fn list_members(
    archive: &Arc<SourceFile>,
    steps: &[Step],
    depth: usize,
    limits: &mut Limits<'_>,
    found: &mut Listing,
) -> Result<()> {
    let directory = Directory::read(archive)?;
    if directory.is_document() {
        return if steps.is_empty() { found.add(Arc::clone(archive)) } else { Ok(()) };
    }
    limits.add_members(directory.files.len() + directory.links.len())?;
    report_guesses(&archive.name, &directory, found);
    let name_of = |path: &str| format!("{}/{path}", archive.name);
    for (path, entry) in &directory.files {
        let member = SourceFile::member(Arc::clone(archive), name_of(path), *entry);
        found.select_path(member, path, steps)?;
    }
    for path in &directory.links {
        if match_path(path, steps).iter().any(|link| link.rest.is_empty() && link.skip.is_none()) {
            found.skip(name_of(path), SkipReason::ArchivedLink);
        }
    }
    for inner in std::mem::take(&mut found.archives) {
        if depth == DEPTH_MAX {
            return Err(limits.exceeded(format!("is nested more than {DEPTH_MAX} levels deep")));
        }
        limits.add_len(inner.file.identity.len)?;
        list_members(&inner.file, &inner.steps, depth + 1, limits, found)?;
    }
    Ok(())
}

fn report_guesses(name: &str, directory: &Directory, found: &mut Listing) {
    if directory.has_duplicates {
        let message = "of members with the same path, only the last is read".to_string();
        found.notes.insert(FileNote::new(NoteKind::Skipped, message).named(name));
    }
    // Only as partition values do names become data.
    let has_keys = || directory.files.keys().any(|path| path.contains('=') && !path.is_ascii());
    if let Some(encoding) = directory.guessed_encoding.filter(|_| has_keys()) {
        let message = format!("the names of members are not UTF-8; read as {encoding}");
        found.notes.insert(FileNote::new(NoteKind::Encoding, message).named(name));
    }
}

/// What one archive has used of the limits.
struct Limits<'a> {
    archive: &'a SourceFile,
    member_count: usize,
    expanded_len: u64,
}

impl Limits<'_> {
    fn add_members(&mut self, count: usize) -> Result<()> {
        self.member_count += count;
        if self.member_count > MEMBERS_MAX {
            let limit = format_count(MEMBERS_MAX as u64);
            return Err(self.exceeded(format!("has more than {limit} members")));
        }
        Ok(())
    }

    fn add_len(&mut self, len: u64) -> Result<()> {
        self.expanded_len = self.expanded_len.saturating_add(len);
        let limit = if self.expanded_len > EXPANDED_LEN_MAX_BYTES {
            format_bytes(EXPANDED_LEN_MAX_BYTES)
        } else if self.expanded_len > RATIO_CHECKED_MIN_BYTES
            && self.expanded_len / RATIO_MAX > self.archive.identity.len
        {
            format!("{RATIO_MAX} times its size of {}", format_bytes(self.archive.identity.len))
        } else {
            return Ok(());
        };
        Err(self.exceeded(format!("expands to more than {limit}")))
    }

    fn exceeded(&self, how: String) -> Error {
        Error::new(ErrorKind::Limit, format!("the ZIP archive {how}"))
            .at(Place::file(&self.archive.name))
            .hint("if you trust the archive, extract it and query the extracted files")
    }
}

/// Skips the members whose extracted copies are read, since their rows would count twice. The files
/// of the location start at `start`, and none is undecided.
pub(super) fn skip_extracted(listing: &mut Listing, start: usize) {
    let is_plain = |file: &Arc<SourceFile>| file.archive_entry().is_none();
    if listing.files[start..].iter().all(is_plain) {
        return;
    }
    let plain = listing.files[start..].iter().filter(|file| is_plain(file));
    let plain: HashMap<_, _> = plain.map(|file| (file.name.clone(), Arc::clone(file))).collect();
    for member in listing.files.extract_if(start.., |file| is_extracted(file, &plain)) {
        listing.skipped.push(Skipped { reason: SkipReason::Extracted, name: member.name.clone() });
    }
}

/// Whether a member was extracted next to its archive, or into a directory that is named after it.
fn is_extracted(member: &SourceFile, plain: &HashMap<String, Arc<SourceFile>>) -> bool {
    let archive = member.outermost().name.as_str();
    let (Some(entry), Some(path)) = (member.archive_entry(), member.name.strip_prefix(archive))
    else {
        return false;
    };
    let directory = archive.rfind('/').map_or("", |end| &archive[..=end]);
    let stem = archive.rsplit_once('.').map_or(archive, |(stem, _)| stem);
    let names = [format!("{directory}{}", path.trim_start_matches('/')), format!("{stem}{path}")];
    names
        .iter()
        .filter_map(|name| plain.get(name))
        .any(|copy| copy.identity.len == entry.len && checksum(copy) == Some(entry.crc32))
}

fn checksum(file: &Arc<SourceFile>) -> Option<u32> {
    let mut reader = flate2::CrcReader::new(file.read_all().ok()?);
    io::copy(&mut reader, &mut io::sink()).ok()?;
    Some(reader.crc().sum())
}
