//! The listings of a statement, which its plans and attempts reuse, and extend on request.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::{Scope, is_url};

use super::{Coverage, FileSelection, INSPECTED_FILES_MAX};
use crate::OpenRequest;
use crate::inspect::unlisted::is_placeholder;
use crate::listing::{self, Deferral, Listing, RemoteAccess};

#[derive(Debug, Default)]
pub(super) struct Listings {
    /// The large listings of the current plan, by their locations.
    current: HashMap<Vec<String>, Listing>,
    /// The listings of the previous plan, if it only lacked files or types.
    reusable: HashMap<Vec<String>, Listing>,
    /// The listings of object stores, which all attempts share.
    remote: RemoteAccess,
    /// The reads of object stores that have used a listing, by [`read_key`].
    listed_reads: HashSet<String>,
    /// By dataset, from its listing until its inspection.
    deferred: HashMap<u64, Deferred>,
    /// The names of the sampled files of partly listed locations.
    samples: HashMap<Vec<String>, HashSet<String>>,
}

/// What the listing of a dataset leaves to its inspection.
#[derive(Debug, Default)]
pub(crate) struct Deferred {
    /// Placeholders for the directories that were not listed.
    pub unlisted: Vec<Arc<SourceFile>>,
    /// The limit of [`ScanHints`], if files are to be inspected only until it is reached.
    pub limit: Option<usize>,
}

impl Listings {
    /// Makes the next plan list the directory of a placeholder.
    pub(super) fn request(&mut self, placeholder: &SourceFile, scope: Scope) {
        self.remote.cache.lock().request(placeholder, scope);
        self.current.retain(|_, listing| listing.unlisted.is_empty());
        self.reusable.retain(|_, listing| listing.unlisted.is_empty());
    }

    pub(super) fn end_plan(&mut self, is_discarded: bool) {
        let current = std::mem::take(&mut self.current);
        self.reusable = if is_discarded { current } else { HashMap::new() };
    }
}

impl FileSelection {
    /// Lists the locations of a dataset, as far as earlier attempts have not done so.
    pub(crate) fn list(&self, request: &OpenRequest<'_>) -> Result<Listing> {
        if let Some(subset) = &request.options.subset {
            let mut listing = Listing::default();
            listing.files = subset.to_vec();
            return Ok(listing);
        }
        let locations = request.locations;
        let (reused, remote, limit) = {
            let mut inner = self.0.lock();
            let may_skip = inner.coverage < Coverage::AllFiles && !inner.is_quick_sample;
            let is_remote = locations.iter().all(|one| is_url(one));
            let limit = request.hints.limit.filter(|_| may_skip && is_remote);
            let transaction = request.storage.transaction.as_ref();
            let may_defer = may_skip
                && inner.coverage < Coverage::AllDirectories
                && (is_remote || !transaction.is_some_and(|it| it.needs_whole_listings()));
            let deferral = choose_deferral(request, limit).filter(|_| may_defer);
            let reused = inner.listings.reusable.remove(locations);
            let reused = reused.filter(|known| known.unlisted.is_empty() || deferral.is_some());
            (reused, RemoteAccess { deferral, ..inner.listings.remote.clone() }, limit)
        };
        let mut listing = match reused {
            Some(listing) => listing,
            None => listing::list_with(locations, request.storage, &remote)?,
        };
        let mut inner = self.0.lock();
        let is_large = listing.files.len() + listing.unlisted.len() > INSPECTED_FILES_MAX;
        if is_large && !inner.is_quick_sample {
            inner.listings.current.insert(locations.to_vec(), listing.duplicate());
        }
        let unlisted = std::mem::take(&mut listing.unlisted);
        inner.listings.listed_reads.extend(read_key(request));
        inner.listings.deferred.insert(request.id, Deferred { unlisted, limit });
        Ok(listing)
    }

    /// Whether the same read of an object store has used a listing before, so that there is no need
    /// to look for a table log again.
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    pub fn was_listed(&self, request: &OpenRequest<'_>) -> bool {
        read_key(request).is_some_and(|key| self.0.lock().listings.listed_reads.contains(&key))
    }

    /// Starts the inspection of a dataset. Nothing is deferred unless [`Self::list`] found its
    /// files.
    pub(crate) fn take_deferred(&self, dataset: u64) -> Deferred {
        let mut inner = self.0.lock();
        inner.row_counts.remove(&dataset);
        inner.listings.deferred.remove(&dataset).unwrap_or_default()
    }

    /// The names of up to `count` + 1 evenly spaced files of a partly listed location. They are
    /// chosen once, so that no attempt inspects a new sample.
    pub(crate) fn fixed_sample(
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
        self.0.lock().listings.samples.entry(locations.to_vec()).or_insert_with(choose).clone()
    }

    /// Abandons the inspection of a partly listed dataset. From now on all directories are listed.
    pub(crate) fn list_all_directories(&self, dataset: u64) {
        let mut inner = self.0.lock();
        inner.coverage = inner.coverage.max(Coverage::AllDirectories);
        inner.provisional.remove_dataset(dataset);
    }

    /// Discards the listings of object stores, because objects have changed.
    pub fn discard_remote_listings(&self) {
        let mut inner = self.0.lock();
        inner.listings.remote = RemoteAccess::default();
        inner.listings.samples.clear();
        inner.listings.listed_reads.clear();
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
