//! What a write other than a load must know of the files that it reads, to keep a load record right.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use swath_common::platform::paths::path_text;
use swath_output::commit::origin_key;
use swath_storage::load_record::{Trace, hash};

use super::file_entry::find_stamp;
use super::loadable::find_address;
use super::{StorageContext, list};
use crate::Dataset;

impl Dataset {
    /// The traces by which a load recognizes its files. A stream has none.
    pub fn file_traces(&self) -> Vec<Trace> {
        let (mut traces, mut directories) = (Vec::new(), HashMap::new());
        for file in &self.files {
            if let Ok(address) = find_address(&file.source, &mut directories) {
                traces.push(Trace(hash(address.as_os_str().as_encoded_bytes())));
                traces.push(Trace(origin_key(&address, find_stamp(&file.source))));
            }
        }
        traces
    }

    /// Whether it has every file that a canonical directory has now, and so the rows of every load
    /// that was committed there before this call.
    pub fn has_all_files_of(&self, directory: &Path, storage: &StorageContext) -> bool {
        let transaction = storage.transaction.as_ref();
        if transaction.is_some_and(|it| it.listings.check_unchanged(Some(directory)).is_err()) {
            return false;
        }
        let read: HashSet<_> = self.files.iter().map(|file| file.source.identity).collect();
        list(&[path_text(directory)], storage)
            .is_ok_and(|now| now.files.iter().all(|file| read.contains(&file.identity)))
    }
}
