//! Lazy file inspection: chooses which files of a large location a statement has to inspect.
//!
//! ```text
//! inspect a sample -> plan the statement -> scans request the files that they would read
//!                  -> inspect those too  -> plan again and execute
//! ```
//!
//! Directories are listed on request in the same way (see `dataset::unlisted`).
//! It also tracks the provisional layouts of an attempt (see `formats::json::provisional`).
//!
//! Invariant: a file that was not inspected is never read. Which files are inspected depends only
//! on the statement and the listing, not on the contents of a cache.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::DataType;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_formats::json::{Confirmation, Samples, unconfirmed};
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::{Scope, is_url};

use super::OpenRequest;
use super::limit::RowCounts;
use super::listing::{self, Deferral, Listing, RemoteAccess};
use super::unlisted::is_placeholder;

/// Locations with up to this many files are inspected completely, which is fast and finds every
/// column.
pub(super) const INSPECTED_FILES_MAX: usize = 256;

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

/// What the listing of a dataset leaves to its inspection.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// Placeholders for the directories that were not listed.
    pub unlisted: Vec<Arc<SourceFile>>,
    /// The limit of [`ScanHints`], if files are to be inspected only until it is reached.
    pub limit: Option<usize>,
}

/// The files that one statement must inspect. All clones share them.
#[derive(Debug, Clone, Default)]
pub struct FileSelection(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    /// The hashes of the names of the files that scans have asked for, and of the directories whose
    /// files they all read. A collision only inspects more files.
    wanted: HashSet<u64>,
    /// Whether the planner is making a plan, which it discards if there are requests.
    accepts_requests: bool,
    /// Whether a scan of that plan lacks files.
    has_requests: bool,
    /// Whether some location of the current plan was only sampled.
    is_partial: bool,
    /// Whether all files must be inspected instead of a sample.
    all: bool,
    /// Whether only column names are needed, so that the heads of a few files are enough.
    is_quick_sample: bool,
    /// The large listings of the current plan, by their locations.
    listings: HashMap<Vec<String>, Listing>,
    /// Those of the previous plan, if it only lacked files or types.
    reusable_listings: HashMap<Vec<String>, Listing>,
    /// The listings of object stores, which all attempts share.
    remote: RemoteAccess,
    /// The reads of object stores that have used a listing, by [`read_key`].
    listed_reads: HashSet<String>,
    /// Whether no directory may stay unlisted.
    lists_all: bool,
    /// By dataset, from its listing until its inspection.
    deferred: HashMap<u64, Deferred>,
    /// The names of the sampled files of partly listed locations.
    samples: HashMap<Vec<String>, HashSet<String>>,
    /// Of the datasets of this attempt that are inspected only until a limit is reached.
    row_counts: HashMap<u64, Arc<RowCounts>>,
    /// Whether large JSON files may get provisional layouts.
    may_sample: bool,
    /// The datasets of this attempt that have provisional layouts, by their numbers.
    provisional: HashMap<u64, ProvisionalDataset>,
    json_samples: Arc<Samples>,
    /// The types that scans have asked for among conflicting ones, by column name.
    requested_types: HashMap<String, DataType>,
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

#[derive(Debug, Default)]
struct ProvisionalDataset {
    columns: Vec<String>,
    files: Vec<Arc<Confirmation>>,
}

impl FileSelection {
    /// For a statement that is run. If it `may_sample`, it must call [`Self::check_confirmed`]
    /// before it has any effect.
    pub fn new(may_sample: bool) -> Self {
        FileSelection(Arc::new(Mutex::new(Inner { may_sample, ..Inner::default() })))
    }

    pub(super) fn may_sample(&self) -> bool {
        let inner = self.0.lock();
        inner.may_sample && !inner.all
    }

    /// The JSON streams and objects of which only the start is inspected.
    pub fn json_samples(&self) -> Arc<Samples> {
        Arc::clone(&self.0.lock().json_samples)
    }

    /// Requests a type for a column whose files conflict. Returns whether that is still possible.
    pub(super) fn request_type(&self, column: &str, data_type: &DataType) -> bool {
        let mut inner = self.0.lock();
        if inner.accepts_requests && !inner.requested_types.contains_key(column) {
            inner.requested_types.insert(column.to_string(), data_type.clone());
            inner.has_requests = true;
        }
        inner.accepts_requests && inner.has_requests
    }

    pub(super) fn requested_type(&self, column: &str) -> Option<DataType> {
        self.0.lock().requested_types.get(column).cloned()
    }

    pub fn forbid_provisional_layouts(&self) {
        self.0.lock().may_sample = false;
    }

    pub(super) fn add_provisional_layouts(&self, dataset: u64, mut files: Vec<Arc<Confirmation>>) {
        files.dedup_by(|one, other| Arc::ptr_eq(one, other));
        if !files.is_empty() {
            self.0.lock().provisional.entry(dataset).or_default().files.extend(files);
        }
    }

    /// Names the columns that come from the files of a dataset, for [`Self::require_confirmed`].
    pub(super) fn name_columns(&self, dataset: u64, names: impl Iterator<Item = String>) {
        if let Some(dataset) = self.0.lock().provisional.get_mut(&dataset) {
            dataset.columns = names.collect();
        }
    }

    pub fn has_provisional_layouts(&self) -> bool {
        !self.0.lock().provisional.is_empty()
    }

    /// Records that the result depends on the column at a position in the schema of a dataset.
    pub fn require_confirmed(&self, dataset: u64, column: usize) {
        if let Some(dataset) = self.0.lock().provisional.get(&dataset)
            && let Some(name) = dataset.columns.get(column)
        {
            dataset.files.iter().for_each(|file| file.require([name.as_str()]));
        }
    }

    /// Fails unless scans have confirmed all provisional layouts of this attempt.
    pub fn check_confirmed(&self) -> Result<()> {
        let inner = self.0.lock();
        let mut files = inner.provisional.values().flat_map(|dataset| &dataset.files);
        if files.all(|file| file.is_complete()) { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Returns whether there were provisional layouts; later plans then have none.
    pub fn discard_provisional_layouts(&self) -> bool {
        let mut inner = self.0.lock();
        let had_any = !std::mem::take(&mut inner.provisional).is_empty();
        inner.may_sample &= !had_any;
        had_any
    }

    /// For statements that are planned only for the names of their columns.
    pub fn quick_sample() -> Self {
        FileSelection(Arc::new(Mutex::new(Inner { is_quick_sample: true, ..Inner::default() })))
    }

    pub fn is_quick_sample(&self) -> bool {
        self.0.lock().is_quick_sample
    }

    /// Lists the locations of a dataset, as far as earlier attempts have not done so.
    pub(super) fn list(&self, request: &OpenRequest<'_>) -> Result<Listing> {
        if let Some(subset) = &request.options.subset {
            let mut listing = Listing::default();
            listing.files = subset.to_vec();
            return Ok(listing);
        }
        let locations = request.locations;
        let (reused, remote, limit) = {
            let mut inner = self.0.lock();
            let may_skip = !inner.all && !inner.is_quick_sample;
            let is_remote = locations.iter().all(|one| is_url(one));
            let limit = request.hints.limit.filter(|_| may_skip && is_remote);
            let transaction = request.storage.transaction.as_ref();
            let may_defer = may_skip
                && !inner.lists_all
                && (is_remote || !transaction.is_some_and(|it| it.needs_whole_listings()));
            let deferral = choose_deferral(request, limit).filter(|_| may_defer);
            let reused = inner.reusable_listings.remove(locations);
            let reused = reused.filter(|known| known.unlisted.is_empty() || deferral.is_some());
            (reused, RemoteAccess { deferral, ..inner.remote.clone() }, limit)
        };
        let mut listing = match reused {
            Some(listing) => listing,
            None => listing::list_with(locations, request.storage, &remote)?,
        };
        let mut inner = self.0.lock();
        let is_large = listing.files.len() + listing.unlisted.len() > INSPECTED_FILES_MAX;
        if is_large && !inner.is_quick_sample {
            inner.listings.insert(locations.to_vec(), listing.duplicate());
        }
        let unlisted = std::mem::take(&mut listing.unlisted);
        inner.listed_reads.extend(read_key(request));
        inner.deferred.insert(request.id, Deferred { unlisted, limit });
        Ok(listing)
    }

    /// Whether the same read of an object store has used a listing before, so that there is no need
    /// to look for a table log again.
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    pub fn was_listed(&self, request: &OpenRequest<'_>) -> bool {
        read_key(request).is_some_and(|key| self.0.lock().listed_reads.contains(&key))
    }

    /// Starts the inspection of a dataset. Nothing is deferred unless [`Self::list`] found its
    /// files.
    pub(super) fn take_deferred(&self, dataset: u64) -> Deferred {
        let mut inner = self.0.lock();
        inner.row_counts.remove(&dataset);
        inner.deferred.remove(&dataset).unwrap_or_default()
    }

    /// The names of up to `count` + 1 evenly spaced files of a partly listed location. They are
    /// chosen once, so that no attempt inspects a new sample.
    pub(super) fn fixed_sample(
        &self,
        locations: &[String],
        files: &[Arc<SourceFile>],
        count: usize,
    ) -> HashSet<String> {
        let choose = || {
            let listed: Vec<_> = files.iter().filter(|file| !is_placeholder(file)).collect();
            let spaced = listed.iter().step_by(listed.len().div_ceil(count).max(1));
            spaced.chain(listed.last()).map(|file| file.name.clone()).collect()
        };
        self.0.lock().samples.entry(locations.to_vec()).or_insert_with(choose).clone()
    }

    /// Whether to inspect each file: those of a sample, and those that scans have asked for.
    pub(super) fn choose(
        &self,
        files: &[Arc<SourceFile>],
        is_sampled: impl Fn(usize) -> bool,
    ) -> Vec<bool> {
        let mut inner = self.0.lock();
        let is_wanted = |(idx, file): (usize, &Arc<SourceFile>)| {
            !is_placeholder(file) && (inner.all || is_sampled(idx) || inner.is_wanted(&file.name))
        };
        let chosen: Vec<bool> = files.iter().enumerate().map(is_wanted).collect();
        inner.is_partial |= chosen.contains(&false);
        chosen
    }

    /// Whether a scan has asked for a file.
    pub(super) fn is_wanted(&self, name: &str) -> bool {
        self.0.lock().is_wanted(name)
    }

    pub(super) fn set_row_counts(&self, dataset: u64, counts: RowCounts) {
        self.0.lock().row_counts.insert(dataset, Arc::new(counts));
    }

    pub(super) fn row_counts(&self, dataset: u64) -> Option<Arc<RowCounts>> {
        self.0.lock().row_counts.get(&dataset).cloned()
    }

    /// Requests files that a scan would read, and the listings of placeholders. If it
    /// `reads_whole_directories`, the files of recursive listings need no further request.
    ///
    /// # Errors
    /// Outside the planner, where nothing would keep the incomplete scan from running.
    pub(super) fn request<'a>(
        &self,
        files: impl Iterator<Item = (&'a SourceFile, Scope)>,
        reads_whole_directories: bool,
    ) -> Result<()> {
        let mut inner = self.0.lock();
        if !inner.accepts_requests {
            return Err(not_inspected());
        }
        for (file, scope) in files {
            if is_placeholder(file) {
                inner.remote.cache.lock().request(file, scope);
                inner.listings.retain(|_, listing| listing.unlisted.is_empty());
                inner.reusable_listings.retain(|_, listing| listing.unlisted.is_empty());
            }
            if !is_placeholder(file) || reads_whole_directories && scope == Scope::Recursive {
                inner.wanted.insert(hash_name(&file.name));
            }
        }
        inner.has_requests = true;
        Ok(())
    }

    /// Abandons the inspection of a partly listed dataset. From now on all directories are listed.
    pub(super) fn list_all_directories(&self, dataset: u64) {
        let mut inner = self.0.lock();
        inner.lists_all = true;
        inner.provisional.remove(&dataset);
    }

    /// From now on all files are inspected.
    pub fn select_all(&self) {
        self.0.lock().all = true;
    }

    /// Whether a scan of the current plan lacks files.
    pub fn has_requests(&self) -> bool {
        self.0.lock().has_requests
    }

    /// Whether only a sample was inspected, and the statement may need other files to run.
    pub fn is_partial(&self) -> bool {
        self.0.lock().is_partial
    }

    /// Lets scans request files until [`Self::end_plan`].
    pub fn begin_plan(&self) {
        let mut inner = self.0.lock();
        (inner.accepts_requests, inner.has_requests, inner.is_partial) = (true, false, false);
    }

    /// If the plan `is_discarded`, the next one reuses its listings.
    pub fn end_plan(&self, is_discarded: bool) {
        let mut inner = self.0.lock();
        inner.accepts_requests = false;
        let listings = std::mem::take(&mut inner.listings);
        inner.reusable_listings = if is_discarded { listings } else { HashMap::new() };
    }

    /// Discards the listings of object stores, because objects have changed.
    pub fn discard_remote_listings(&self) {
        let mut inner = self.0.lock();
        inner.remote = RemoteAccess::default();
        inner.samples.clear();
        inner.listed_reads.clear();
    }
}

/// Identifies a read of one URL, with the options that decide whether a table log is used.
fn read_key(request: &OpenRequest<'_>) -> Option<String> {
    let ([location], options) = (request.locations, &request.options) else { return None };
    let uses_log = (options.format.format, options.ignore_table_log, options.requires_log());
    is_url(location).then(|| format!("{location} {uses_log:?}"))
}

/// Why directories of a dataset may stay unlisted.
fn choose_deferral(request: &OpenRequest<'_>, limit: Option<usize>) -> Option<Deferral> {
    let OpenRequest { options, mentioned, hints, .. } = request;
    let is_mentioned = |key: &str| mentioned.contains(&key.to_lowercase());
    match request.locations {
        // With several locations, a sample of each would cost more than it saves.
        [only] if limit.is_some() && !only.contains('{') => Some(Deferral::Limit),
        _ if !hints.has_filter && !hints.has_extreme => None,
        _ if options.template_directory_keys().any(is_mentioned) => Some(Deferral::Template),
        _ if options.no_partitions || mentioned.is_empty() => None,
        _ => Some(Deferral::Filter(request.mentioned.clone())),
    }
}

/// Evenly spaced files, including the first and the last, that are few enough to inspect between
/// two keystrokes.
pub(super) fn sample_files(files: &[Arc<SourceFile>]) -> Vec<Arc<SourceFile>> {
    const LEN_MAX_BYTES: u64 = 384 * 1024;
    // The cost of a file is the length of its head, with a minimum for opening it.
    let len: u64 = files.iter().map(|file| file.identity.len.clamp(12 * 1024, 64 * 1024)).sum();
    let stride = len.div_ceil(LEN_MAX_BYTES) as usize;
    let chosen =
        (0..files.len()).filter(|idx| idx.is_multiple_of(stride) || idx + 1 == files.len());
    chosen.map(|idx| Arc::clone(&files[idx])).collect()
}

/// The error that takes the place of the layout of a file that was not inspected.
pub(super) fn not_inspected() -> Error {
    static ERROR: LazyLock<Error> =
        LazyLock::new(|| Error::internal("a scan would read a file that was not inspected"));
    ERROR.clone()
}
