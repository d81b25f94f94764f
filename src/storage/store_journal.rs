//! The journal of a directory of plain files in an object store, which makes a write of several
//! objects atomic for readers that follow it. The names and the JSON are a stored format.
//!
//! ```text
//! .swath-write-ID.0     in the target: the entry, which lists the added and the removed objects
//! .swath-write-ID.N     empty, in each changed directory N levels below, whose readers list only that
//! .swath-outcome-ID     in the target: `committed` or `aborted`. Whoever creates it decides
//! ```
//!
//! Invariant: the markers exist before the first visible change and until the last one. The entry
//! is deleted after the other markers, and before the outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::parallel::map_in_parallel;

use crate::object_store::{Object, Objects, bucket_and_key, shown};

/// The object that marks a directory as complete, as in Hadoop.
pub const SUCCESS: &str = "_SUCCESS";
const MARKER: &str = ".swath-write-";
const OUTCOME: &str = ".swath-outcome-";
const COMMITTED: &[u8] = b"committed";
const ABORTED: &[u8] = b"aborted";
const CONCURRENT_MARKERS_MAX: usize = 32;
/// A write that has created no object for so long is taken for killed.
const IDLE_AGE: Duration = Duration::from_secs(60 * 60);

/// What a write changes. The names are relative to its target. The values tell its objects from
/// those that another writer gives the same names.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Entry {
    /// Each with its length.
    pub added: BTreeMap<String, u64>,
    /// Each with its [`version_of`].
    pub removed: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    Aborted,
}

/// A write whose entry is in the store, or is about to be.
#[derive(Debug)]
pub struct StoreWrite {
    /// The URL of the target, without a trailing slash.
    root: String,
    id: String,
    entry: Entry,
    /// As it was when the entry was read.
    outcome: Option<Outcome>,
    /// Whether its writer has shown no sign of life for a long time.
    is_idle: bool,
    objects: Objects,
}

/// Identifies the version of a listed object.
pub fn version_of(object: &Object) -> String {
    format!("{} {}", object.listed_tag().unwrap_or_default(), object.modified_ns())
}

/// Whether a URL is that of a marker or an outcome.
pub fn is_journal_object(url: &str) -> bool {
    let name = url.rsplit('/').next().unwrap_or_default();
    name.starts_with(MARKER) || name.starts_with(OUTCOME)
}

/// The target and the ID of the write that a marker belongs to.
pub fn parse_marker(url: &str) -> Option<(&str, &str)> {
    let (mut root, name) = url.rsplit_once('/')?;
    let (id, depth) = name.strip_prefix(MARKER)?.split_once('.')?;
    for _ in 0..depth.parse::<usize>().ok()? {
        root = root.rsplit_once('/')?.0;
    }
    bucket_and_key(root).is_ok().then_some((root, id))
}

impl StoreWrite {
    pub fn new(root: &str, id: &str, entry: Entry, objects: &Objects) -> Self {
        StoreWrite {
            root: root.to_string(),
            id: id.to_string(),
            entry,
            outcome: None,
            is_idle: false,
            objects: objects.clone(),
        }
    }

    /// Reads the writes that have a marker among the `listed` objects, and have not ended since.
    pub fn find(listed: &[&Object], objects: &Objects) -> Result<Vec<Self>> {
        let marked: BTreeSet<_> = listed.iter().filter_map(|it| parse_marker(&it.url)).collect();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let idle_since_ns = now.saturating_sub(IDLE_AGE).as_nanos().cast_signed();
        let mut writes = Vec::new();
        for (root, id) in marked {
            let Some(mut write) = StoreWrite::read(root, id, objects)? else { continue };
            let is_own = |object: &Object| {
                parse_marker(&object.url) == Some((root, id)) || write.hides(object)
            };
            let is_idle = listed.iter().all(|it| it.modified_ns() < idle_since_ns || !is_own(it));
            write.is_idle = is_idle;
            writes.push(write);
        }
        Ok(writes)
    }

    fn read(root: &str, id: &str, objects: &Objects) -> Result<Option<Self>> {
        let mut write = StoreWrite::new(root, id, Entry::default(), objects);
        // In this order: while the entry exists, a missing outcome has not been decided.
        write.outcome = write.read_outcome()?;
        let url = write.entry_url();
        let Some(bytes) = objects.get_bytes(&url, None)? else { return Ok(None) };
        write.entry = serde_json::from_slice(&bytes).map_err(|error| {
            Error::data(format!("the journal of an unfinished write is invalid: {error}"))
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(shown(&url)))
                .hint("delete this object, and check the directory for missing or doubled rows")
        })?;
        Ok(Some(write))
    }

    fn read_outcome(&self) -> Result<Option<Outcome>> {
        let bytes = self.objects.get_bytes(&self.outcome_url(), None)?;
        Ok(bytes.map(|it| if it == COMMITTED { Outcome::Committed } else { Outcome::Aborted }))
    }

    fn entry_url(&self) -> String {
        format!("{}/{MARKER}{}.0", self.root, self.id)
    }

    fn outcome_url(&self) -> String {
        format!("{}/{OUTCOME}{}", self.root, self.id)
    }

    /// The markers in the changed directories below the target.
    fn marker_urls(&self) -> Vec<String> {
        let names = self.entry.added.keys().chain(self.entry.removed.keys());
        let directories: BTreeSet<&str> =
            names.filter_map(|name| Some(name.rsplit_once('/')?.0)).collect();
        let marker = |directory: &str| {
            let depth = directory.split('/').count();
            format!("{}/{directory}/{MARKER}{}.{depth}", self.root, self.id)
        };
        directories.into_iter().map(marker).collect()
    }

    /// The URLs of the objects that it adds or removes.
    pub fn changed_urls(&self) -> impl Iterator<Item = String> {
        let names = self.entry.added.keys().chain(self.entry.removed.keys());
        names.map(|name| format!("{}/{name}", self.root))
    }

    /// Whether it adds or removes the object at a URL.
    pub fn changes(&self, url: &str) -> bool {
        self.relative_name(url).is_some_and(|name| {
            self.entry.added.contains_key(name) || self.entry.removed.contains_key(name)
        })
    }

    fn relative_name<'a>(&self, url: &'a str) -> Option<&'a str> {
        url.strip_prefix(self.root.as_str())?.strip_prefix('/')
    }

    /// Whether readers skip an object: an added one until the commit, and a removed one after it.
    pub fn hides(&self, object: &Object) -> bool {
        let Some(name) = self.relative_name(&object.url) else { return false };
        if self.outcome == Some(Outcome::Committed) {
            self.entry.removed.get(name).is_some_and(|version| *version == version_of(object))
        } else {
            self.entry.added.get(name) == Some(&object.len_bytes())
        }
    }

    /// Writes the entry and the markers.
    pub fn begin(&self) -> Result<()> {
        let json = serde_json::to_vec(&self.entry).map_err(|it| Error::internal(it.to_string()))?;
        self.objects.put_bytes(&self.entry_url(), json.into())?;
        let put = |url: String| self.objects.put_bytes(&url, Bytes::new());
        map_in_parallel(self.marker_urls(), CONCURRENT_MARKERS_MAX, put).into_iter().collect()
    }

    /// Commits, unless another writer has aborted the write. After an error the outcome is unknown.
    pub fn commit(&self) -> Result<Outcome> {
        // The second request finds out whether the first has arrived.
        self.decide(Outcome::Committed).or_else(|_| self.decide(Outcome::Committed))
    }

    /// Stores an outcome unless there is one, and returns the one that holds.
    fn decide(&self, outcome: Outcome) -> Result<Outcome> {
        let url = self.outcome_url();
        let text = if outcome == Outcome::Committed { COMMITTED } else { ABORTED };
        match self.objects.put_bytes_if_absent(&url, Bytes::from_static(text)) {
            Ok(true) => Ok(outcome),
            // Other writers delete only the outcome of a write that has committed.
            Ok(false) => Ok(self.read_outcome()?.unwrap_or(Outcome::Committed)),
            // Without conditional writes, the check and the upload are separate steps.
            Err(error) if error.code() == ErrorCode::FeatureNotSupported => {
                self.objects.put_bytes(&url, Bytes::from_static(text)).map(|()| outcome)
            }
            Err(error) => Err(error),
        }
    }

    /// Deletes the markers, the entry and the outcome. The objects that it hides must be gone.
    pub fn end(&self) -> Result<()> {
        self.delete_markers()?;
        self.objects.delete_all(&[self.outcome_url()])
    }

    fn delete_markers(&self) -> Result<()> {
        self.objects.delete_all(&self.marker_urls())?;
        self.objects.delete_all(&[self.entry_url()])
    }

    /// Finishes or undoes the write of another process. One that may still run is aborted only if it
    /// `is_in_the_way`, and the result is false if it has committed first.
    pub fn recover(&self, is_in_the_way: bool) -> Result<bool> {
        if self.outcome.is_none() {
            if !is_in_the_way && !self.is_idle {
                return Ok(true);
            }
            // Without its entry, the write had ended and deleted its outcome.
            if self.decide(Outcome::Aborted)? == Outcome::Committed
                || self.objects.find(&self.entry_url())?.is_none()
            {
                return Ok(!is_in_the_way);
            }
        }
        // Readers skip what this leaves, and the next writer tries again.
        let _ = self.clean_up();
        Ok(true)
    }

    fn clean_up(&self) -> Result<()> {
        let listed = self.objects.list(&self.root, usize::MAX)?;
        // After its end, other writers may have used its names.
        let entry_url = self.entry_url();
        if listed.iter().all(|object| object.url != entry_url) {
            return Ok(());
        }
        let hidden = listed.into_iter().filter(|object| self.hides(object));
        self.objects.delete_all(&hidden.map(|object| object.url).collect::<Vec<_>>())?;
        if self.outcome == Some(Outcome::Committed) {
            return self.end();
        }
        // A writer that is alive uploads more objects, and must then find its outcome.
        if self.is_idle { self.delete_markers() } else { Ok(()) }
    }
}
