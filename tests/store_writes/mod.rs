//! Multi-file writes to an object store in memory, whose requests fail or race as a test says.

mod delta;
mod plain;

use std::fmt;
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use swath::Engine;

/// What happens to a PUT.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Denied,
    /// It times out before it arrives.
    RequestLost,
    /// It takes effect, and then times out.
    ResponseLost,
    /// It takes effect, and the client's retry finds the object.
    Retried,
}

type Hook = Box<dyn Fn(&str) -> Option<Fault> + Send + Sync>;

/// The bucket `s3://b`.
#[derive(Clone, Default)]
struct Bucket(Arc<InMemory>);

impl Bucket {
    /// An engine that calls `hook` with the key of each PUT before it is sent.
    fn engine(&self, hook: impl Fn(&str) -> Option<Fault> + Send + Sync + 'static) -> Engine {
        let store = Hooked { store: Arc::clone(&self.0), hook: Box::new(hook) };
        Engine::builder().object_store("s3://b", Arc::new(store)).build().expect("an engine")
    }

    /// Runs a statement without faults. Returns its values, separated by spaces.
    fn run(&self, sql: &str) -> String {
        let answer = self.engine(|_| None).query(sql).unwrap_or_else(|error| panic!("{error}"));
        super::slt::rows(&answer).concat().join(" ")
    }

    fn keys(&self) -> Vec<String> {
        let keys = self.0.list(None).map(|meta| meta.expect("listed").location.to_string());
        keys.collect().now_or_never().expect("it is in memory")
    }
}

struct Hooked {
    store: Arc<InMemory>,
    hook: Hook,
}

impl fmt::Debug for Hooked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hooked")
    }
}

impl fmt::Display for Hooked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hooked")
    }
}

#[async_trait::async_trait]
impl ObjectStore for Hooked {
    async fn put_opts(&self, key: &Path, bytes: PutPayload, how: PutOptions) -> Result<PutResult> {
        // The hook may run a statement, which must not happen on a thread of a runtime.
        let fault = tokio::task::block_in_place(|| {
            std::thread::scope(|scope| scope.spawn(|| (self.hook)(key.as_ref())).join())
        });
        let Some(fault) = fault.expect("the hook succeeds") else {
            return self.store.put_opts(key, bytes, how).await;
        };
        if matches!(fault, Fault::ResponseLost | Fault::Retried) {
            self.store.put_opts(key, bytes, how).await?;
        }
        let (path, source) = (key.to_string(), "injected".into());
        Err(match fault {
            Fault::Denied => Error::PermissionDenied { path, source },
            Fault::Retried => Error::AlreadyExists { path, source },
            Fault::RequestLost | Fault::ResponseLost => Error::Generic { store: "test", source },
        })
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.store.put_multipart_opts(key, options).await
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        self.store.get_opts(key, options).await
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.store.delete_stream(keys)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store.copy_opts(from, to, options).await
    }
}
