//! Multi-file cache entries (bundles): several files whose aggregate states are stored together.
//!
//! A sketch is as large for one file as for forty, and storing and loading one per file costs half
//! as much as reading the files. So files are read and cached in bundles when the states contain
//! sketches that are large relative to the files. New files do not affect existing bundles. If a
//! file of a bundle changes or is deleted, the others are read again and cached individually.
//!
//! Invariant: each file of a statement is in exactly one bundle. The index is only a hint, because
//! the key of a bundle names all of its files.

use std::collections::{HashMap, HashSet};

use datafusion::datasource::listing::PartitionedFile;
use parking_lot::Mutex;
use swath_storage::disk_cache::{DiskCache, hash};

use super::key::CacheKey;

/// The index drops the oldest bundles beyond this number.
const BUNDLES_MAX: usize = 4096;

/// Files whose states may be cached under one key; usually a single file.
#[derive(Clone)]
pub(super) struct Bundle {
    pub(super) files: Vec<PartitionedFile>,
    /// Whether the files were part of a bundle before. If their states are missing now, bundling
    /// them did not pay off.
    pub(super) was_bundled: bool,
}

/// The bundles of a fragment, newest first, each as the hashes of its files' keys.
pub(super) struct Index {
    name: String,
    bundles: Mutex<Vec<Vec<u128>>>,
}

impl Index {
    pub(super) fn load(store: &DiskCache, key: &CacheKey) -> Self {
        let name = format!("bundles\n{}", key.common);
        let bundles = store.load(&name).and_then(|bytes| postcard::from_bytes(&bytes).ok());
        Index { name, bundles: Mutex::new(bundles.unwrap_or_default()) }
    }

    pub(super) fn add(&self, files: &[PartitionedFile], key: &CacheKey, store: &DiskCache) {
        let Some(bundle) = files.iter().map(|file| id(file, key)).collect() else { return };
        let mut bundles = self.bundles.lock();
        bundles.insert(0, bundle);
        bundles.truncate(BUNDLES_MAX);
        if let Ok(bytes) = postcard::to_vec(&*bundles) {
            store.insert(&self.name, bytes);
        }
    }
}

fn id(file: &PartitionedFile, key: &CacheKey) -> Option<u128> {
    Some(hash(&key.file_key(file)?))
}

/// Groups the files of each task into bundles. A bundle goes to the task of its first file.
pub(super) fn group_into_bundles(
    tasks: &[Vec<PartitionedFile>],
    index: Option<&Index>,
    key: &CacheKey,
) -> Vec<Vec<Bundle>> {
    let known = index.map(|index| index.bundles.lock().clone()).unwrap_or_default();
    let files: Vec<(usize, &PartitionedFile)> = (tasks.iter().enumerate())
        .flat_map(|(task, files)| files.iter().map(move |file| (task, file)))
        .collect();
    let id = |file| if known.is_empty() { None } else { id(file, key) };
    let ids: Vec<_> = files.iter().map(|(_, file)| id(file)).collect();
    let bundled: HashSet<&u128> = known.iter().flatten().collect();
    let mut bundles = vec![Vec::new(); tasks.len()];
    for positions in cover(&ids, &known) {
        let first = positions[0];
        bundles[files[first].0].push(Bundle {
            files: positions.iter().map(|&position| files[position].1.clone()).collect(),
            was_bundled: ids[first].is_some_and(|id| bundled.contains(&id)),
        });
    }
    bundles
}

/// Assigns each position of `ids` to the first known bundle that is complete, or else to a bundle
/// of its own.
fn cover(ids: &[Option<u128>], known: &[Vec<u128>]) -> Vec<Vec<usize>> {
    let position_by_id: HashMap<_, _> = ids.iter().copied().zip(0..).collect();
    let mut is_free = vec![true; ids.len()];
    let mut cover = Vec::new();
    for bundle in known.iter().filter(|bundle| !bundle.is_empty()) {
        let positions: Vec<usize> = (bundle.iter())
            .map_while(|id| position_by_id.get(&Some(*id)).copied())
            .take_while(|&position: &usize| std::mem::take(&mut is_free[position]))
            .collect();
        match positions.len() == bundle.len() {
            true => cover.push(positions),
            false => positions.into_iter().for_each(|position| is_free[position] = true),
        }
    }
    cover.extend(
        (0..ids.len()).filter(|&position| is_free[position]).map(|position| vec![position]),
    );
    cover
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_in_one_bundle_whatever_the_index_contains() {
        let ids = [Some(10), Some(11), Some(12), None, Some(14), Some(14), Some(16)];
        let (broken, twice, overlapping) = (vec![10, 99], vec![14, 14], vec![12, 11]);
        let known = [broken, twice, vec![], vec![11, 10], overlapping, vec![12, 16]];
        assert_eq!(cover(&ids, &known), [&[1, 0][..], &[2, 6], &[3], &[4], &[5]]);
    }
}
