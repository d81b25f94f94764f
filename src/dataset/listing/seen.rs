//! The files of local directories that a transaction has seen, to which its changes are limited.
//!
//! After `INSERT INTO lake FROM 'inbox'`, `DELETE FROM 'inbox'` must not delete a file that arrived
//! in between. The two statements may use different patterns, so the earlier locations are listed
//! again to find such files.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use swath_common::error::{ErrorCode, Result};
use swath_formats::source_file::{Identity, SourceFile};
use swath_storage::object_store::is_url;
use swath_storage::sandbox::resolve_links;

use super::repeatable::{Patterns, changed, committed_id, file_id};
use super::{Listing, StorageContext, is_stdin, list};
use crate::transaction::FileTransaction;

#[derive(Debug, Default)]
pub(crate) struct SeenFiles {
    listings: Mutex<Vec<SeenListing>>,
    /// The targets of the transaction. It knows a file that it has exported.
    targets: Mutex<HashSet<PathBuf>>,
}

#[derive(Debug)]
struct SeenListing {
    locations: Vec<String>,
    patterns: Patterns,
    files: HashSet<u64>,
    /// Whether a write has taken its rows. Otherwise a later listing replaces it.
    is_copied: bool,
}

impl SeenFiles {
    pub(crate) fn add_target(&self, path: PathBuf) {
        self.targets.lock().insert(path);
    }

    fn record(&self, locations: &[String], listing: &Listing, is_copied: bool) {
        let (files, mut all) = (local_ids(listing), self.listings.lock());
        let is_same = |seen: &SeenListing| seen.patterns.keys().eq(listing.patterns.keys());
        all.retain(|seen| seen.is_copied || !is_same(seen));
        if !all.iter().any(|seen| is_same(seen) && (!is_copied || seen.files == files)) {
            let local = locations.iter().filter(|it| !is_url(it) && !is_stdin(it));
            let (locations, patterns) = (local.cloned().collect(), listing.patterns.clone());
            all.push(SeenListing { locations, patterns, files, is_copied });
        }
    }

    /// The files in a directory that have arrived since it was read. Fails if they may have rows
    /// that were read, because they have replaced a file or a later write has copied them.
    pub(crate) fn find_unseen(
        &self,
        directory: &Path,
        storage: &StorageContext,
    ) -> Result<HashSet<PathBuf>> {
        let outside = StorageContext { transaction: None, ..storage.clone() };
        let overlaps = |(start, _): &(PathBuf, String)| {
            start.starts_with(directory) || directory.starts_with(start)
        };
        let (all, mut unseen) = (self.listings.lock(), HashSet::new());
        for seen in all.iter().filter(|seen| seen.patterns.keys().any(overlaps)) {
            let mut now = Listing::default();
            for location in seen.locations.chunks(1) {
                match list(location, &outside) {
                    Err(error) if error.code() == ErrorCode::UndefinedFile => {}
                    listed => now.files.extend(listed?.files),
                }
            }
            let has_all = seen.files.is_subset(&local_ids(&now));
            for file in &now.files {
                let id = file_id(&file.name, file.identity);
                if !seen.files.contains(&id)
                    && let Some(path) = canonical_path(file)
                    && path.starts_with(directory)
                    && !self.targets.lock().contains(&path)
                {
                    if !has_all || all.iter().any(|it| it.is_copied && it.files.contains(&id)) {
                        return Err(changed(directory));
                    }
                    unseen.insert(path);
                }
            }
        }
        Ok(unseen)
    }
}

impl FileTransaction {
    /// Reduces a listing to the files that the statement sees. It may have found none.
    pub(super) fn isolate(
        &self,
        locations: &[String],
        storage: &StorageContext,
        listing: &mut Listing,
    ) -> Result<()> {
        if listing.patterns.is_empty() {
            return Ok(());
        }
        let invisible = listing.directories.left_out();
        for (start, _) in listing.patterns.keys() {
            listing
                .staged
                .find_outdated(start, &invisible)
                .map_or(Ok(()), |it| Err(changed(it)))?;
        }
        if !self.reads_latest() {
            self.listings.repeat(listing)?;
        }
        skip_files(listing, &self.skipped);
        let is_listed =
            |target: &PathBuf| listing.patterns.keys().all(|it| it.0.starts_with(target));
        match self.target_directory().filter(is_listed) {
            Some(target) if self.access.removes_rows => {
                let unseen = self.seen.find_unseen(&target, storage)?;
                skip_files(listing, &unseen);
                if listing.files.is_empty() && !unseen.is_empty() {
                    return Err(changed(&target));
                }
            }
            None if self.access.copies_rows || !self.reads_latest() => {
                self.seen.record(locations, listing, self.access.copies_rows);
            }
            _ => {}
        }
        Ok(())
    }

    /// Lets a file of the transaction's own OPTIMIZE replace its origins, if all were read.
    pub fn follow_merge(&self, name: &str, identity: Identity, origins: &[&SourceFile]) {
        let merged = file_id(name, identity);
        let origins: HashSet<u64> =
            origins.iter().map(|it| file_id(&it.name, it.identity)).collect();
        self.listings.follow_merge(merged, &origins);
        for seen in self.seen.listings.lock().iter_mut().filter(|it| origins.is_subset(&it.files)) {
            for id in &origins {
                seen.files.remove(id);
            }
            seen.files.insert(merged);
        }
    }
}

fn local_ids(listing: &Listing) -> HashSet<u64> {
    let local = listing.files.iter().filter(|file| file.outermost().path().is_some());
    local.filter_map(|file| committed_id(file, listing)).collect()
}

/// The path of a file without links in its directory. The file itself may be one.
fn canonical_path(file: &SourceFile) -> Option<PathBuf> {
    let path = Path::new(".").join(file.outermost().path()?);
    Some(resolve_links(path.parent()?)?.join(path.file_name()?))
}

fn skip_files(listing: &mut Listing, paths: &HashSet<PathBuf>) {
    if !paths.is_empty() {
        listing.files.retain(|file| canonical_path(file).is_none_or(|path| !paths.contains(&path)));
    }
}
