//! Multi-file writes to an in-memory object store, whose requests fail or race as each test
//! specifies.

mod delta;
mod plain;
mod views;

use std::sync::Arc;

use futures::{FutureExt, StreamExt};
use object_store::ObjectStore;
use object_store::memory::InMemory;
use swath::Engine;

use crate::stores::mock_store::{Fault, MockStore};

/// The bucket `s3://b`.
#[derive(Clone, Default)]
struct Bucket(Arc<InMemory>);

impl Bucket {
    /// An engine that calls `hook` with the key of each PUT before it is sent.
    fn engine(&self, hook: impl Fn(&str) -> Option<Fault> + Send + Sync + 'static) -> Engine {
        let store = MockStore::new(Arc::clone(&self.0), hook);
        Engine::builder().object_store("s3://b", Arc::new(store)).build().expect("an engine")
    }

    /// Runs a statement without faults. Returns its values, separated by spaces.
    fn run(&self, sql: &str) -> String {
        let answer = self.engine(|_| None).query(sql).unwrap_or_else(|error| panic!("{error}"));
        crate::slt::rows(&answer).concat().join(" ")
    }

    fn keys(&self) -> Vec<String> {
        let keys = self.0.list(None).map(|meta| meta.expect("listed").location.to_string());
        keys.collect().now_or_never().expect("it is in memory")
    }
}
