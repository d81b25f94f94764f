//! Lazy file inspection: chooses which files of a large location a statement has to inspect.
//!
//! ```text
//! inspect a sample -> plan the statement -> scans request the files that they would read
//!                  -> inspect those too  -> plan again and execute
//! ```
//!
//! Directories are listed on request in the same way (see `inspect::unlisted`).
//!
//! Invariant: a file that was not inspected is never read. Which files are inspected depends only
//! on the statement and the listing, not on the contents of a cache.

mod listings;
mod provisional;

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::DataType;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::Scope;

pub(crate) use self::listings::Deferred;
use self::listings::Listings;
use self::provisional::Provisional;
use super::limit::RowCounts;
use super::unlisted::is_placeholder;

/// Locations with up to this many files are inspected completely, which is fast and finds every
/// column.
pub(crate) const INSPECTED_FILES_MAX: usize = 256;

/// What the syntax of a statement suggests about its scans. Hints decide only where inspection
/// starts: a scan asks for every file that it needs.
#[derive(Debug, Clone, Copy, Default)]
pub struct ScanHints {
    pub has_filter: bool,
    /// Whether it may need only the highest or lowest values of a column.
    pub has_extreme: bool,
    /// Set if the result is only this many first rows of a table.
    pub preview_rows: Option<usize>,
    /// The number of rows, with the offset, of a `LIMIT` that may take the first rows of a table.
    pub limit: Option<usize>,
}

/// The files that one statement must inspect. All clones share them.
#[derive(Debug, Clone, Default)]
pub struct FileSelection(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    /// Whether only column names are needed, so that the heads of a few files are enough.
    is_quick_sample: bool,
    coverage: Coverage,
    /// The hashes of the names of the files that scans have asked for, and of the directories whose
    /// files they all read. A collision only inspects more files.
    wanted: HashSet<u64>,
    /// The types that scans have asked for among conflicting ones, by column name.
    requested_types: HashMap<String, DataType>,
    requests: Requests,
    /// Whether some location of the current plan was only sampled.
    is_partial: bool,
    /// Of the datasets of this attempt that are inspected only until a limit is reached.
    row_counts: HashMap<u64, Arc<RowCounts>>,
    listings: Listings,
    provisional: Provisional,
}

/// How much of a large location is looked at before any scan asks. It only grows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Coverage {
    #[default]
    Sample,
    /// No directory stays unlisted.
    AllDirectories,
    AllFiles,
}

/// The requests of scans for files and types.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Requests {
    /// No plan is being made, so nothing would keep an incomplete scan from running.
    #[default]
    Refused,
    Accepted,
    /// The plan that is being made will be discarded.
    Made,
}

impl Inner {
    fn is_wanted(&self, name: &str) -> bool {
        let directories = name.rmatch_indices('/').map(|(end, _)| &name[..=end]);
        let mut paths = std::iter::once(name).chain(directories);
        !self.wanted.is_empty() && paths.any(|path| self.wanted.contains(&hash_name(path)))
    }
}

fn hash_name(name: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

impl FileSelection {
    /// For a statement that is run. If it `may_sample`, it must call [`Self::check_confirmed`]
    /// before it has any effect.
    pub fn new(may_sample: bool) -> Self {
        FileSelection(Arc::new(Mutex::new(Inner {
            provisional: Provisional::new(may_sample),
            ..Inner::default()
        })))
    }

    /// Requests a type for a column whose files conflict. Returns whether that is still possible.
    pub(crate) fn request_type(&self, column: &str, data_type: &DataType) -> bool {
        let mut inner = self.0.lock();
        if inner.requests != Requests::Refused && !inner.requested_types.contains_key(column) {
            inner.requested_types.insert(column.to_string(), data_type.clone());
            inner.requests = Requests::Made;
        }
        inner.requests == Requests::Made
    }

    pub(crate) fn requested_type(&self, column: &str) -> Option<DataType> {
        self.0.lock().requested_types.get(column).cloned()
    }

    /// For statements that are planned only for the names of their columns.
    pub fn quick_sample() -> Self {
        FileSelection(Arc::new(Mutex::new(Inner { is_quick_sample: true, ..Inner::default() })))
    }

    pub fn is_quick_sample(&self) -> bool {
        self.0.lock().is_quick_sample
    }

    /// Whether to inspect each file: those of a sample, and those that scans have asked for.
    pub(crate) fn choose(
        &self,
        files: &[Arc<SourceFile>],
        is_sampled: impl Fn(usize) -> bool,
    ) -> Vec<bool> {
        let mut inner = self.0.lock();
        let takes_all = inner.coverage == Coverage::AllFiles;
        let is_wanted = |(idx, file): (usize, &Arc<SourceFile>)| {
            !is_placeholder(file) && (takes_all || is_sampled(idx) || inner.is_wanted(&file.name))
        };
        let chosen: Vec<bool> = files.iter().enumerate().map(is_wanted).collect();
        inner.is_partial |= chosen.contains(&false);
        chosen
    }

    /// Whether a scan has asked for a file.
    pub(crate) fn is_wanted(&self, name: &str) -> bool {
        self.0.lock().is_wanted(name)
    }

    pub(crate) fn set_row_counts(&self, dataset: u64, counts: RowCounts) {
        self.0.lock().row_counts.insert(dataset, Arc::new(counts));
    }

    pub(crate) fn row_counts(&self, dataset: u64) -> Option<Arc<RowCounts>> {
        self.0.lock().row_counts.get(&dataset).cloned()
    }

    /// Requests files that a scan would read, and the listings of placeholders. If it
    /// `reads_whole_directories`, the files of recursive listings need no further request.
    ///
    /// # Errors
    /// Outside the planner, where nothing would keep the incomplete scan from running.
    pub(crate) fn request<'a>(
        &self,
        files: impl Iterator<Item = (&'a SourceFile, Scope)>,
        reads_whole_directories: bool,
    ) -> Result<()> {
        let mut inner = self.0.lock();
        if inner.requests == Requests::Refused {
            return Err(not_inspected());
        }
        for (file, scope) in files {
            if is_placeholder(file) {
                inner.listings.request(file, scope);
            }
            if !is_placeholder(file) || reads_whole_directories && scope == Scope::Recursive {
                inner.wanted.insert(hash_name(&file.name));
            }
        }
        inner.requests = Requests::Made;
        Ok(())
    }

    /// From now on all files are inspected.
    pub fn select_all(&self) {
        self.0.lock().coverage = Coverage::AllFiles;
    }

    /// Whether a scan of the current plan lacks files.
    pub fn has_requests(&self) -> bool {
        self.0.lock().requests == Requests::Made
    }

    /// Whether only a sample was inspected, and the statement may need other files to run.
    pub fn is_partial(&self) -> bool {
        self.0.lock().is_partial
    }

    /// Lets scans request files until [`Self::end_plan`].
    pub fn begin_plan(&self) {
        let mut inner = self.0.lock();
        inner.requests = Requests::Accepted;
        inner.is_partial = false;
    }

    /// If the plan `is_discarded`, the next one reuses its listings.
    pub fn end_plan(&self, is_discarded: bool) {
        let mut inner = self.0.lock();
        inner.requests = Requests::Refused;
        inner.listings.end_plan(is_discarded);
    }
}

/// Evenly spaced files, including the first and the last, that are few enough to inspect between
/// two keystrokes.
pub(crate) fn sample_files(files: &[Arc<SourceFile>]) -> Vec<Arc<SourceFile>> {
    const LEN_MAX_BYTES: u64 = 384 * 1024;
    // The cost of a file is the length of its head, with a minimum for opening it.
    let len: u64 = files.iter().map(|file| file.identity.len.clamp(12 * 1024, 64 * 1024)).sum();
    let stride = len.div_ceil(LEN_MAX_BYTES) as usize;
    let chosen =
        (0..files.len()).filter(|idx| idx.is_multiple_of(stride) || idx + 1 == files.len());
    chosen.map(|idx| Arc::clone(&files[idx])).collect()
}

/// The error that takes the place of the layout of a file that was not inspected.
pub(crate) fn not_inspected() -> Error {
    static ERROR: LazyLock<Error> =
        LazyLock::new(|| Error::internal("a scan would read a file that was not inspected"));
    ERROR.clone()
}
