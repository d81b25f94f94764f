//! Helpers that the unit tests of several crates share.

#![forbid(unsafe_code)]

pub mod generated_docs;
pub mod mutations;
pub mod operators;
pub mod rules;

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use object_store::ObjectStoreExt;
use object_store::memory::InMemory;
use tokio::runtime::Runtime;

/// The path of a file of the repository. Cargo runs a test in the directory of its crate, which is
/// the root or a directory of `src`.
pub fn repository_path(path: &str) -> PathBuf {
    let is_root = Path::new("Cargo.lock").exists();
    Path::new(if is_root { "." } else { "../.." }).join(path)
}

/// A directory of test data that is not part of the repository, such as `corpora/delta-golden`,
/// below `$SWATH_TEST_DATA`. If it is absent, this reports that the test skips it.
#[expect(clippy::print_stderr, reason = "says why the test is skipped")]
pub fn outside_data(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("SWATH_TEST_DATA").map(|root| Path::new(&root).join(name));
    let path = path.filter(|path| path.is_dir());
    if path.is_none() {
        eprintln!("skipped: $SWATH_TEST_DATA/{name} is absent");
    }
    path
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

/// The rows as text, as the CSV format shows them but with NULL spelled out.
pub fn rows_of(batches: &[RecordBatch]) -> Vec<Vec<String>> {
    let options = FormatOptions::default()
        .with_null("NULL")
        .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));
    let mut rows = Vec::new();
    for batch in batches {
        let columns: Vec<_> = batch
            .columns()
            .iter()
            .map(|column| ArrayFormatter::try_new(column, &options).expect("a printable type"))
            .collect();
        for row in 0..batch.num_rows() {
            rows.push(columns.iter().map(|column| column.value(row).to_string()).collect());
        }
    }
    rows
}

/// Runs a future on a runtime that all tests of a process share.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));
    RUNTIME.block_on(future)
}
