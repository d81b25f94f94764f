//! Lazy file inspection: chooses which files of a large location a statement has to inspect.
//!
//! ```text
//! inspect a sample -> plan the statement -> scans request the files that they would read
//!                  -> inspect those too  -> plan again and execute
//! ```
//!
//! It also tracks the provisional layouts of an attempt (see `formats::json::provisional`).
//!
//! Invariant: a file that was not inspected is never read. Which files are inspected depends only
//! on the statement and the listing, not on the contents of a cache.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::listing::{self, Listing, StorageContext};
use crate::common::error::{Error, ErrorKind, Result};
use crate::formats::json::{Confirmation, unconfirmed};
use crate::formats::source_file::SourceFile;

/// Locations of so many files are looked at whole: it takes no time, and shows every column.
const FILES_MAX: usize = 256;

/// What the attempts at one statement have found that they must see; all clones are one.
#[derive(Debug, Clone, Default)]
pub(crate) struct FileSelection(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    /// Files that scans have asked for, by name.
    wanted: HashSet<String>,
    /// Whether a scan has asked since the last attempt.
    has_asked: bool,
    /// Whether some location of this attempt was only sampled.
    is_partial: bool,
    /// Whether a sample would not do.
    all: bool,
    /// Whether the heads of a few files will do: only names are asked for.
    is_glance: bool,
    /// The large listings of this attempt, by their locations.
    listings: HashMap<Vec<String>, Listing>,
    /// Those of the previous attempt, if it ended only to inspect more files.
    reusable_listings: HashMap<Vec<String>, Listing>,
    /// Whether large JSON files may get provisional layouts.
    may_sample: bool,
    /// The datasets of this attempt that have provisional layouts, by their numbers.
    provisional: HashMap<u64, ProvisionalDataset>,
}

#[derive(Debug, Default)]
struct ProvisionalDataset {
    columns: Vec<String>,
    files: Vec<Arc<Confirmation>>,
}

impl FileSelection {
    /// For a statement that is run. If it `may_sample`, it must call [`Self::check_confirmed`]
    /// before it has any effect.
    pub(crate) fn new(may_sample: bool) -> Self {
        FileSelection(Arc::new(Mutex::new(Inner { may_sample, ..Inner::default() })))
    }

    pub(super) fn may_sample(&self) -> bool {
        let inner = self.0.lock();
        inner.may_sample && !inner.all
    }

    pub(crate) fn forbid_provisional_layouts(&self) {
        self.0.lock().may_sample = false;
    }

    pub(super) fn add_provisional_layouts(&self, dataset: u64, files: Vec<Arc<Confirmation>>) {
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

    pub(crate) fn has_provisional_layouts(&self) -> bool {
        !self.0.lock().provisional.is_empty()
    }

    /// Records that the result depends on the column at a position in the schema of a dataset.
    pub(crate) fn require_confirmed(&self, dataset: u64, column: usize) {
        if let Some(dataset) = self.0.lock().provisional.get(&dataset)
            && let Some(name) = dataset.columns.get(column)
        {
            dataset.files.iter().for_each(|file| file.require([name.as_str()]));
        }
    }

    /// Fails unless scans have confirmed all provisional layouts of this attempt.
    pub(crate) fn check_confirmed(&self) -> Result<()> {
        let inner = self.0.lock();
        let mut files = inner.provisional.values().flat_map(|dataset| &dataset.files);
        if files.all(|file| file.is_complete()) { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Ends a failed attempt. Returns whether it had provisional layouts; later ones then have none.
    pub(crate) fn discard_provisional_layouts(&self) -> bool {
        let mut inner = self.0.lock();
        let had_any = !std::mem::take(&mut inner.provisional).is_empty();
        inner.may_sample &= !had_any;
        had_any
    }

    /// For statements that are planned only for the names of their columns.
    pub(crate) fn glance() -> Self {
        FileSelection(Arc::new(Mutex::new(Inner { is_glance: true, ..Inner::default() })))
    }

    pub(super) fn is_glance(&self) -> bool {
        self.0.lock().is_glance
    }

    /// Lists locations, unless the attempt that asked for more of their files has just done so.
    pub(super) fn list(&self, locations: &[String], places: &StorageContext) -> Result<Listing> {
        if let Some(listing) = self.0.lock().reusable_listings.remove(locations) {
            return Ok(listing);
        }
        let listing = listing::list(locations, places)?;
        if listing.files.len() > FILES_MAX && !self.is_glance() {
            self.0.lock().listings.insert(locations.to_vec(), listing.duplicate());
        }
        Ok(listing)
    }

    /// Whether to look at each file; the statement chooses among them by their paths.
    pub(super) fn choose(
        &self,
        names: &[&str],
        chooses_by_path: bool,
        is_sampled: impl Fn(usize) -> bool,
    ) -> Vec<bool> {
        let mut inner = self.0.lock();
        if inner.all || !chooses_by_path || names.len() <= FILES_MAX {
            return vec![true; names.len()];
        }
        let is_wanted =
            |(idx, name): (usize, &&str)| is_sampled(idx) || inner.wanted.contains(*name);
        let chosen: Vec<bool> = names.iter().enumerate().map(is_wanted).collect();
        inner.is_partial |= chosen.contains(&false);
        chosen
    }

    /// Asks for files that a scan would read; the error says that it cannot do so yet.
    pub(super) fn ask(&self, names: impl Iterator<Item = String>) -> Error {
        let mut inner = self.0.lock();
        inner.wanted.extend(names);
        inner.has_asked = true;
        unseen()
    }

    /// From now on all files are looked at.
    pub(crate) fn see_all(&self) {
        self.0.lock().all = true;
    }

    /// Asks for all files; the error says that this attempt has not seen them.
    pub(crate) fn ask_for_all(&self) -> Error {
        self.see_all();
        self.ask(std::iter::empty())
    }

    /// Whether a sample stands for files of this attempt that a statement to be run may need.
    pub(crate) fn is_partial(&self) -> bool {
        self.0.lock().is_partial
    }

    /// The statement is planned: what fails from now on has other reasons.
    pub(crate) fn settle(&self) {
        let mut inner = self.0.lock();
        inner.is_partial = false;
        inner.listings.clear();
        inner.reusable_listings.clear();
    }

    /// Whether another attempt would see files that this one, which failed, did not.
    pub(crate) fn sees_more_after(&self, error: &Error) -> bool {
        let mut inner = self.0.lock();
        let was_partial = std::mem::take(&mut inner.is_partial);
        let listings = std::mem::take(&mut inner.listings);
        inner.reusable_listings.clear();
        if std::mem::take(&mut inner.has_asked) {
            inner.reusable_listings = listings;
            return true;
        }
        // Perhaps a column is missing that another file has.
        let may_help = was_partial && matches!(error.kind(), ErrorKind::Sql | ErrorKind::Data);
        inner.all |= may_help;
        may_help
    }
}

/// As many files as are looked at between two keystrokes, evenly apart, the first and the last among them.
pub(super) fn sample_files(files: &[Arc<SourceFile>]) -> Vec<Arc<SourceFile>> {
    const LEN_MAX_BYTES: u64 = 384 * 1024;
    // A file costs as much as its head, and something in any case.
    let len: u64 = files.iter().map(|file| file.identity.len.clamp(12 * 1024, 64 * 1024)).sum();
    let stride = len.div_ceil(LEN_MAX_BYTES) as usize;
    let chosen =
        (0..files.len()).filter(|idx| idx.is_multiple_of(stride) || idx + 1 == files.len());
    chosen.map(|idx| Arc::clone(&files[idx])).collect()
}

/// What stands for the layout of a file that was not looked at.
pub(super) fn unseen() -> Error {
    Error::internal("a scan would read a file that was not inspected")
}
