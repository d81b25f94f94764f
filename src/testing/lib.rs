//! Helpers that the unit tests of several crates share.

#![forbid(unsafe_code)]

pub mod generated_docs;
pub mod mutations;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use object_store::ObjectStoreExt;
use object_store::memory::InMemory;

/// The path of a file of the repository. Cargo runs a test in the directory of its crate, which is
/// the root or a directory of `src`.
pub fn repository_path(path: &str) -> PathBuf {
    let is_root = Path::new("Cargo.lock").exists();
    Path::new(if is_root { "." } else { "../.." }).join(path)
}

/// An in-memory store with these objects.
pub fn in_memory(objects: &[(&str, &[u8])]) -> Arc<InMemory> {
    let store = Arc::new(InMemory::new());
    for (key, bytes) in objects {
        let key = object_store::path::Path::parse(key).expect("a key");
        pollster::block_on(store.put(&key, bytes.to_vec().into())).expect("kept");
    }
    store
}
