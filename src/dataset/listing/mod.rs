//! File listing: expands the locations after FROM into files.
//!
//! ```text
//! location -> brace expansion -> literal and glob components -> directory walk -> skip rules
//!          -> members of archives -> files in path order
//! ```
//!
//! Invariant: every skipped entry is recorded with a reason, and a location that matches nothing
//! is an error that suggests the closest existing path. If swath writes into a directory during the
//! listing, the result is the state before or after that commit.

mod archive;
mod braces;
mod commit_records;
mod databricks;
mod deferral;
mod directory;
mod file_entry;
mod loadable;
mod pattern;
mod remote;
mod remote_cache;
mod remote_walk;
mod remote_writes;
mod repeatable;
mod seen;
mod select;
pub(crate) mod skip;
mod spark_log;
mod suggest;
mod tables;
mod traces;
mod walk;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use globset::{GlobBuilder, GlobMatcher};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::FileNote;
use swath_common::parallel::{core_count, in_parallel};
use swath_common::platform::paths::{
    canonicalize, from_file_url, is_share_or_device, path_text, strip_home, with_slashes,
};
use swath_common::units::format_count;
use swath_formats::source_file::{Identity, OpenStreams, SourceFile, StreamSource};
use swath_output::commit::{DirectoryChanges, JournalState, check_partition_spelling};
use swath_storage::object_store::{self, Objects};
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::TableFormat;

use self::archive::PendingArchive;
use self::braces::expand_braces;
pub(super) use self::deferral::Deferral;
use self::deferral::PendingDirectory;
pub(crate) use self::file_entry::strip_extensions;
pub use self::loadable::{
    LoadableFile, canonical_address, list_loadable, list_partition_addresses,
};
pub(super) use self::remote::RemoteAccess;
use self::remote_walk::Alternative;
use self::remote_writes::RemoteWrites;
use self::repeatable::Patterns;
pub(super) use self::repeatable::{FirstListings, changed};
pub(super) use self::seen::SeenFiles;
pub(crate) use self::skip::SkipReason;
use self::skip::file_name;
pub use self::skip::{is_hidden, is_table_file};
use self::suggest::no_match_error;
pub use self::suggest::with_nearest;
use self::walk::walk_pattern;
use super::inspect::file_selection::INSPECTED_FILES_MAX;
use super::transaction::FileTransaction;

/// More files than this in one location are most likely a mistake.
///
/// Limit (Reading): Files in one location
pub(crate) const FILES_MAX: usize = 2_000_000;

/// The name of standard input as a table and as a file.
pub const STDIN: &str = "stdin";

/// The maximum number of attempts at a listing whose directories keep changing.
const LISTINGS_MAX: usize = 100;

/// How many skipped entries a message names.
const NAMES_MAX: usize = 3;

/// How many directories one thread checks for changes at a time.
const DIRECTORIES_PER_PART: usize = 256;

/// An entry that is not read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Skipped {
    pub reason: SkipReason,
    /// The path, as the user would write it.
    pub name: String,
}

impl Skipped {
    /// Describes sorted entries with one sentence for each reason.
    pub(super) fn describe(all: &[Skipped]) -> impl Iterator<Item = (SkipReason, String)> {
        all.chunk_by(|a, b| a.reason == b.reason).map(|group| {
            let names: Vec<_> = group.iter().take(NAMES_MAX).map(|one| one.name.as_str()).collect();
            let more = match group.len() - names.len() {
                0 => String::new(),
                count => format!(" and {} more", format_count(count as u64)),
            };
            let reason = group[0].reason;
            (reason, format!("skipped {}{more}: {}", names.join(", "), reason.describe()))
        })
    }
}

/// The files of one or more locations, in path order, and what was skipped.
#[derive(Debug, Default)]
pub struct Listing {
    /// The files.
    pub files: Vec<Arc<SourceFile>>,
    /// The skipped entries, by reason and then by name.
    pub(crate) skipped: Vec<Skipped>,
    /// The names of the files that a location names, rather than a directory or a glob.
    pub(crate) named: HashSet<String>,
    /// Findings about whole directories and archives.
    pub(crate) notes: BTreeSet<FileNote>,
    /// Archives of the current location that are not yet expanded.
    archives: Vec<PendingArchive>,
    /// Files of the current location that may have to be skipped, with the reason for that.
    undecided: Vec<(Arc<SourceFile>, SkipReason)>,
    /// The tables that the walk met, each with the prefix of the names of its files.
    tables: BTreeSet<(String, TableFormat)>,
    /// The prefixes of the directories that have the log of a Spark streaming job.
    streaming_roots: BTreeSet<String>,
    /// The paths whose parents the walk did not see: where it started, and symbolic links.
    starts: BTreeSet<String>,
    /// Placeholders for the directories that were not listed.
    pub(super) unlisted: Vec<Arc<SourceFile>>,
    /// The number of path components at which a local walk stops, and where it has stopped.
    stop_depth: Option<usize>,
    pending: Vec<PendingDirectory>,
    /// The place of the current pattern among those of its location.
    alternative: Alternative,
    remote: RemoteAccess,
    remote_writes: RemoteWrites,
    directories: DirectoryStates,
    streams: Option<Arc<OpenStreams>>,
    sandbox: Sandbox,
    /// The changes of the transaction, if there is one.
    staged: DirectoryChanges,
    /// What a transaction has walked, other than single files.
    patterns: Patterns,
    /// Compiled patterns: those of braces share theirs.
    globs: HashMap<String, GlobMatcher>,
    /// Whether every file counts, whatever its name and size, as for `glob`.
    keeps_all: bool,
    /// Whether this is the part of a listing that one of several threads builds.
    is_fork: bool,
    /// The number of files in a listing and all its forks.
    file_count: Arc<AtomicUsize>,
}

impl Listing {
    /// An empty listing for another thread, to be merged into this one.
    fn fork(&self) -> Listing {
        let (sandbox, file_count) = (self.sandbox.clone(), Arc::clone(&self.file_count));
        Listing {
            sandbox,
            file_count,
            staged: self.staged.clone(),
            keeps_all: self.keeps_all,
            stop_depth: self.stop_depth,
            is_fork: true,
            streams: self.streams.clone(),
            ..Listing::default()
        }
    }

    fn merge(&mut self, fork: Listing) {
        self.files.extend(fork.files);
        self.pending.extend(fork.pending);
        self.skipped.extend(fork.skipped);
        self.notes.extend(fork.notes);
        self.archives.extend(fork.archives);
        self.undecided.extend(fork.undecided);
        self.tables.extend(fork.tables);
        self.streaming_roots.extend(fork.streaming_roots);
        self.starts.extend(fork.starts);
        self.directories.inodes.extend(fork.directories.inodes);
        self.directories.journals.extend(fork.directories.journals);
    }

    /// A copy of a finished listing.
    pub(super) fn duplicate(&self) -> Listing {
        Listing {
            files: self.files.clone(),
            unlisted: self.unlisted.clone(),
            skipped: self.skipped.clone(),
            named: self.named.clone(),
            notes: self.notes.clone(),
            tables: self.tables.clone(),
            streaming_roots: self.streaming_roots.clone(),
            starts: self.starts.clone(),
            remote: self.remote.clone(),
            sandbox: self.sandbox.clone(),
            ..Listing::default()
        }
    }

    fn add(&mut self, file: Arc<SourceFile>) -> Result<()> {
        if self.file_count.fetch_add(1, Ordering::Relaxed) >= FILES_MAX {
            return Err(Error::new(
                swath_common::error::ErrorKind::Limit,
                format!("the location contains more than {FILES_MAX} files"),
            ));
        }
        self.files.push(file);
        Ok(())
    }

    /// The metadata of a path, which may exist only in the transaction.
    fn metadata(&self, path: &Path) -> std::io::Result<fs::Metadata> {
        fs::metadata(path)
            .or_else(|error| fs::metadata(self.staged.find_staged(path).ok_or(error)?))
    }

    fn skip(&mut self, name: String, reason: SkipReason) {
        self.skipped.push(Skipped { reason, name });
    }

    fn glob(&mut self, component: &str) -> Result<GlobMatcher, globset::Error> {
        if let Some(known) = self.globs.get(component) {
            return Ok(known.clone());
        }
        let glob = GlobBuilder::new(component).literal_separator(true).build()?.compile_matcher();
        self.globs.insert(component.to_string(), glob.clone());
        Ok(glob)
    }
}

/// The state of the listed directories before they were read, to detect concurrent commits.
#[derive(Debug, Default)]
struct DirectoryStates {
    inodes: Vec<(PathBuf, (u64, u64))>,
    journals: BTreeMap<PathBuf, JournalState>,
    /// The parent directories that have been checked for a journal.
    above: HashSet<PathBuf>,
}

impl DirectoryStates {
    /// Records the state of a directory's commit journal, if it has one.
    fn read_journal(&mut self, directory: &Path) -> std::io::Result<()> {
        if let Some(state) = JournalState::read(directory)? {
            self.journals.insert(directory.to_path_buf(), state);
        }
        Ok(())
    }

    /// Records the journals of the parent directories, to which the files at a path may belong.
    fn read_parent_journals(&mut self, path: &Path, sandbox: &Sandbox) -> std::io::Result<()> {
        let Ok(path) = canonicalize(path) else { return Ok(()) };
        for directory in path.ancestors().skip(1) {
            if !sandbox.allows(directory) || !self.above.insert(directory.to_path_buf()) {
                break;
            }
            self.read_journal(directory)?;
        }
        Ok(())
    }

    /// Whether no directory has changed, so that the listing is consistent.
    fn are_unchanged(&self) -> bool {
        let is_same = |(directory, inode): &(PathBuf, (u64, u64))| {
            fs::metadata(directory)
                .is_ok_and(|now| Identity::from_path(directory, &now).inode == *inode)
        };
        let parts: Vec<_> = self.inodes.chunks(DIRECTORIES_PER_PART).collect();
        let are_same = match parts.len() {
            0 | 1 => self.inodes.iter().all(is_same),
            count => {
                in_parallel(count, core_count(), |part: usize| parts[part].iter().all(is_same))
                    .into_iter()
                    .all(|are_same| are_same == Some(true))
            }
        };
        are_same
            && self.journals.iter().all(|(directory, state)| {
                JournalState::read(directory).is_ok_and(|now| now.as_ref() == Some(state))
            })
    }

    /// The files that an unfinished commit is adding, or that a commit has removed.
    fn left_out(&self) -> HashSet<PathBuf> {
        let mut paths = HashSet::new();
        for (directory, state) in &self.journals {
            let directory = canonicalize(directory).unwrap_or_else(|_| directory.clone());
            paths.extend(state.invisible_files().map(|path| directory.join(path)));
        }
        paths
    }
}

/// Where locations are looked up.
#[derive(Debug, Clone, Default)]
pub struct StorageContext {
    /// The directory that `~` expands to.
    pub home: Option<PathBuf>,
    /// The stream that `stdin` reads.
    pub stdin: Option<Arc<StreamSource>>,
    /// The streams that the statement has opened, if there is a statement.
    pub streams: Option<Arc<OpenStreams>>,
    /// The SQLite transactions of the statement, if there is one.
    pub sqlite: swath_formats::sqlite::Scope,
    /// The allowed directories.
    pub sandbox: Sandbox,
    /// The object stores for URLs.
    pub objects: Objects,
    /// The transaction of the statement, if it has one.
    pub transaction: Option<Arc<FileTransaction>>,
    /// The attached databases of the session.
    pub attachments: swath_storage::attachments::Attachments,
}

impl StorageContext {
    /// The same context, with object stores that enforce the sandbox.
    #[must_use]
    pub fn confined(self) -> Self {
        StorageContext { objects: self.objects.within(&self.sandbox), ..self }
    }
}

/// Whether a location is one of the names of standard input.
pub fn is_stdin(location: &str) -> bool {
    matches!(location, STDIN | "-" | "/dev/stdin")
}

/// Lists the files of one or more locations.
///
/// # Errors
/// When a location matches nothing or cannot be read.
pub fn list(locations: &[String], storage: &StorageContext) -> Result<Listing> {
    list_with(locations, storage, &RemoteAccess::default())
}

/// [`list`], with what a statement already knows of object stores.
pub(super) fn list_with(
    locations: &[String],
    storage: &StorageContext,
    remote: &RemoteAccess,
) -> Result<Listing> {
    list_consistently(locations, storage, remote, false)
}

/// Lists every file that the locations match, including hidden and empty files and those that hold
/// no data. There may be none. A wildcard does not select what is inside a matching directory.
///
/// # Errors
/// When a location cannot be read.
pub(super) fn list_all(locations: &[String], storage: &StorageContext) -> Result<Listing> {
    list_consistently(locations, storage, &RemoteAccess::default(), true)
}

fn list_consistently(
    locations: &[String],
    storage: &StorageContext,
    remote: &RemoteAccess,
    keeps_all: bool,
) -> Result<Listing> {
    let mut previous_names = None;
    for _ in 0..LISTINGS_MAX {
        let (sandbox, remote) = (storage.sandbox.clone(), remote.clone());
        let staged = storage.directory_changes();
        let mut listing = Listing { sandbox, remote, staged, keeps_all, ..Listing::default() };
        listing.streams.clone_from(&storage.streams);
        let listed = list_once(locations, storage, &mut listing);
        for (directory, state) in &listing.directories.journals {
            state.recover_transactions(directory, &storage.commit_access())?;
        }
        if !listing.directories.are_unchanged()
            || !listing.settle_remote_writes(&mut previous_names, &storage.objects)?
        {
            continue;
        }
        // That a directory had no files is a read like any other.
        let is_empty = |error: &Error| error.code() == ErrorCode::UndefinedFile;
        if let Some(transaction) = &storage.transaction
            && !keeps_all
            && listing.files.is_empty()
            && listed.as_ref().is_err_and(is_empty)
        {
            transaction.isolate(locations, storage, &mut listing)?;
        }
        listed?;
        let left_out = listing.directories.left_out();
        if !left_out.is_empty() {
            listing.files.retain(|file| {
                file.path()
                    .and_then(|path| canonicalize(path).ok())
                    .is_none_or(|path| !left_out.contains(&path))
            });
        }
        if let Some(transaction) = storage.transaction.as_ref().filter(|_| !keeps_all) {
            transaction.isolate(locations, storage, &mut listing)?;
        }
        listing.files.retain(|file| !listing.staged.is_removed(Path::new(&file.outermost().name)));
        if listing.files.is_empty() && !listing.unlisted.is_empty() {
            let remote = RemoteAccess { deferral: None, ..listing.remote };
            return list_consistently(locations, storage, &remote, keeps_all);
        }
        if let ([], [first, ..], false) = (&listing.files[..], locations, keeps_all) {
            return Err(no_match_error(first, storage, Vec::new()));
        }
        return Ok(listing);
    }
    Err(Error::data("the directory kept changing while it was listed")
        .with_code(ErrorCode::SerializationFailure)
        .at(Place::file(locations.first().map_or("", String::as_str)))
        .hint("run the statement again"))
}

fn list_once(locations: &[String], storage: &StorageContext, listing: &mut Listing) -> Result<()> {
    for location in locations {
        // Without a stream, its other names are ordinary paths.
        if location == STDIN && storage.stdin.is_none() {
            return Err(Error::sql("cannot read stdin: no input is piped")
                .hint("to pipe a file: cat data.csv | swath \"SELECT count(*) FROM stdin\""));
        }
        let (start, skipped_start) = (listing.files.len(), listing.skipped.len());
        if is_stdin(location)
            && let Some(stdin) = &storage.stdin
        {
            listing.select_stream(STDIN, || Ok(Arc::clone(stdin)))?;
        } else {
            let (patterns, unlisted_count) = (expand_braces(location)?, listing.unlisted.len());
            let count = patterns.len();
            for (idx, pattern) in patterns.iter().enumerate() {
                let is_large = listing.unlisted.len() > unlisted_count
                    || (listing.files.len() - start) * count > INSPECTED_FILES_MAX * idx;
                listing.alternative =
                    Alternative { count, has_sample: is_large && idx + 1 < count };
                let file_count = listing.files.len();
                walk_pattern(pattern, storage, listing)?;
                if let [file] = &listing.files[file_count..]
                    && (file_name(&file.name) == file_name(pattern)
                        || object_store::is_web(pattern))
                {
                    listing.named.insert(file.name.clone());
                }
            }
            listing.resolve_pending(start)?;
        }
        archive::expand_pending(listing)?;
        listing.resolve_undecided(start)?;
        archive::skip_extracted(listing, start);
        if listing.files.len() == start && !listing.keeps_all {
            let skipped = listing.skipped.split_off(skipped_start);
            return Err(no_match_error(location, storage, skipped));
        }
    }
    let Listing { files, skipped, .. } = listing;
    files.sort_by(|a, b| a.name.cmp(&b.name));
    // One part of a pattern may skip a file that another selects.
    skipped.retain(|one| files.binary_search_by(|file| file.name.cmp(&one.name)).is_err());
    files.dedup_by(|a, b| {
        if a.name == b.name && locations.len() > 1 {
            skipped.push(Skipped { reason: SkipReason::Repeated, name: a.name.clone() });
        }
        a.name == b.name
    });
    skipped.sort();
    skipped.dedup();
    Ok(())
}

/// The local path of a location, with `~` and `file:` resolved. Globs are not expanded.
///
/// # Errors
/// When it is a URL, or a path that the sandbox does not allow.
pub fn resolve(text: &str, storage: &StorageContext) -> Result<String> {
    if object_store::is_url(text) {
        return Err(Error::sql("a local path is required here")
            .with_code(ErrorCode::FeatureNotSupported)
            .at(Place::file(object_store::shown(text)))
            .hint("to write a whole object to an object store: COPY (SELECT ...) TO 's3://...'"));
    }
    let path = match (strip_home(text), &storage.home) {
        (Some(rest), Some(home)) => path_text(home) + &*with_slashes(rest),
        _ => from_file_url(text).unwrap_or_else(|| with_slashes(text).into_owned()),
    };
    if is_share_or_device(Path::new(&path)) {
        storage.sandbox.check(Path::new(&path))?;
    }
    check_partition_spelling(Path::new(&path), &storage.sandbox)?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("dir");
        for (name, text) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().expect("parent")).expect("folder");
            fs::write(path, text).expect("write");
        }
        dir
    }

    fn names(dir: &Path, pattern: &str) -> Vec<String> {
        let root = path_text(dir);
        match list(&[format!("{root}/{pattern}")], &StorageContext::default()) {
            Ok(listing) => {
                listing.files.iter().map(|file| file.name[root.len() + 1..].to_string()).collect()
            }
            Err(error) => vec![error.to_string().replace(&root, "")],
        }
    }

    #[test]
    fn patterns_walk_only_what_they_match() {
        let dir = tree(&[
            ("a/1.csv", "x"),
            ("a/b/2.csv", "x"),
            ("a/b/.hidden.csv", "x"),
            ("a/_SUCCESS", "x"),
            ("a/empty.csv", ""),
            ("a/README.md", "x"),
            ("c[1].csv", "x"),
        ]);
        let root = dir.path();
        assert_eq!(names(root, "a"), ["a/1.csv", "a/b/2.csv"]);
        assert_eq!(names(root, "a/"), ["a/1.csv", "a/b/2.csv"]);
        assert_eq!(names(root, "a/*.csv"), ["a/1.csv"]);
        assert_eq!(names(root, "**/*.csv"), ["a/1.csv", "a/b/2.csv", "c[1].csv"]);
        assert_eq!(names(root, "a/**"), ["a/1.csv", "a/b/2.csv"]);
        assert_eq!(names(root, "a/?/[0-9].csv"), ["a/b/2.csv"]);
        assert_eq!(names(root, "c[1].csv"), ["c[1].csv"]);
        assert_eq!(names(root, "c[[]1].csv"), ["c[1].csv"]);
        assert_eq!(names(root, r"a\b\*.csv") == ["a/b/2.csv"], cfg!(windows));
        assert!(names(root, "a/3.csv")[0].contains("did you mean '/a/1.csv'?"));
    }

    #[test]
    fn a_glob_ignores_the_case_of_extensions_only() {
        let dir = tree(&[("FEB.CSV", "x"), ("MAR.CSV.GZ", "x"), ("jan.csv", "x"), ("éé", "x")]);
        let root = dir.path();
        assert_eq!(names(root, "*.csv"), ["FEB.CSV", "jan.csv"]);
        assert_eq!(names(root, "*.{csv,CSV}"), ["FEB.CSV", "jan.csv"]);
        assert_eq!(names(root, "*.csv.gz"), ["MAR.CSV.GZ"]);
        assert_eq!(names(root, "[fj]*.csv"), ["jan.csv"]);
        assert_eq!(names(root, "*.gz"), ["MAR.CSV.GZ"]);
    }

    #[test]
    fn a_parallel_walk_finds_all_files_and_journals() {
        let all: Vec<String> = (10..50).map(|key| format!("t/k={key}/a.csv")).collect();
        let mut files: Vec<(&str, &str)> = all.iter().map(|name| (name.as_str(), "x")).collect();
        let begun = r#"{"add":["new.csv"],"remove":[],"batch":null}"#;
        files.extend([("t/k=33/new.csv", "x"), ("t/k=33/.swath/begin-1", begun)]);
        let dir = tree(&files);
        for pattern in ["t", "t/*", "t/*/*.csv", "t/**/*.csv"] {
            assert_eq!(names(dir.path(), pattern), all, "{pattern}");
        }
    }

    /// Uncommitted and replaced files are not listed, wherever the listing starts.
    #[test]
    fn commits_are_listed_atomically() {
        let begun = r#"{"add":["k=1/new.csv","k=2/new.csv"],"remove":["k=1/a.csv"],"batch":null}"#;
        let committed = r#"{"add":["k=1/b.csv"],"remove":["k=1/old.csv"],"batch":null}"#;
        let dir = tree(&[
            ("t/k=1/a.csv", "x"),
            ("t/k=1/b.csv", "x"),
            ("t/k=1/new.csv", "x"),
            ("t/k=1/old.csv", "x"),
            ("t/k=2/new.csv", "x"),
            ("t/k=2/c.csv", "x"),
            ("t/.swath/begin-1", begun),
            ("t/.swath/commit-2", committed),
        ]);
        let root = dir.path();
        let all = ["t/k=1/a.csv", "t/k=1/b.csv", "t/k=2/c.csv"];
        for pattern in ["t", "t/", "*", "t/*/*.csv", "**/*.csv", "t/{k=1,k=2}"] {
            assert_eq!(names(root, pattern), all, "{pattern}");
        }
        assert_eq!(names(root, "t/k=1"), all[..2]);
        assert!(names(root, "t/k=1/new.csv")[0].contains("no file matches"));
    }

    #[cfg(unix)]
    #[test]
    fn symlink_loops_end() {
        let dir = tree(&[("a/1.csv", "x")]);
        std::os::unix::fs::symlink(dir.path(), dir.path().join("a/up")).expect("link");
        assert_eq!(names(dir.path(), "a"), ["a/1.csv", "a/up/a/1.csv"][..1]);
        assert_eq!(names(dir.path(), "**/*.csv").len(), 1);
    }
}
