//! Writes to plain files in an object store, as a reader meets them: running, or killed.
//!
//! Their markers are among the listed objects, so a directory without one costs no request for its
//! journal. A listing of several requests can also miss the markers, which sort first. Each write
//! changes `_SUCCESS`, so such a listing looks that up again.
//!
//! Invariant: a listing that has met a write counts only if the next one finds the same files.

use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::{Object, Objects, is_same_version};
use swath_storage::store_journal::{SUCCESS, StoreWrite, parse_marker};

use super::Listing;

/// The signs of writes that a listing has found.
#[derive(Debug, Default)]
pub(super) struct RemoteWrites {
    markers: Vec<Arc<Object>>,
    has_changed_directory: bool,
}

impl Listing {
    /// Records the signs of writes among all objects that were listed below `root`.
    pub(super) fn detect_remote_writes(
        &mut self,
        root: &str,
        files: &[Arc<SourceFile>],
        objects: &Objects,
    ) {
        let mut listed = files.iter().filter_map(|file| file.as_object());
        let markers = listed.clone().filter(|object| parse_marker(&object.url).is_some());
        self.remote_writes.markers.extend(markers.cloned());
        let needs_confirmation = self.remote.cache.lock().take_unconfirmed(root);
        let url = format!("{root}/{SUCCESS}");
        if needs_confirmation && let Some(then) = listed.find(|object| object.url == url) {
            let is_same = |now: Object| {
                let version = (now.listed_tag(), now.modified_ns());
                is_same_version((then.listed_tag(), then.modified_ns()), version)
            };
            // A policy may deny the lookup, in which case a second listing takes its place.
            let is_unchanged = objects.find(&url).is_ok_and(|now| now.is_some_and(is_same));
            self.remote_writes.has_changed_directory |= !is_unchanged;
        }
    }

    /// Removes the objects that unfinished writes hide. Returns false if the locations must be
    /// listed again. `previous` has the names that the last attempt has found.
    pub(super) fn settle_remote_writes(
        &mut self,
        previous: &mut Option<Vec<String>>,
        objects: &Objects,
    ) -> Result<bool> {
        let RemoteWrites { markers, has_changed_directory } = &self.remote_writes;
        if markers.is_empty() && !has_changed_directory {
            return Ok(true);
        }
        let markers: Vec<&Object> = markers.iter().map(Arc::as_ref).collect();
        let writes = StoreWrite::find(&markers, objects)?;
        let is_hidden = |object: &Arc<Object>| writes.iter().any(|write| write.hides(object));
        self.files.retain(|file| !file.outermost().as_object().is_some_and(is_hidden));
        let names = self.files.iter().chain(&self.unlisted).map(|file| file.name.clone());
        let names = Some(names.collect());
        if *previous == names {
            return Ok(true);
        }
        *previous = names;
        self.remote.cache.lock().discard_listings();
        Ok(false)
    }
}
