//! An object store in memory that counts the bytes it returns, and whose PUTs can fail.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

/// What happens to a PUT.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fault {
    Denied,
    /// It times out before it arrives.
    RequestLost,
    /// It takes effect, and then times out.
    ResponseLost,
    /// It takes effect, and the client's retry finds the object.
    Retried,
}

type Hook = Box<dyn Fn(&str) -> Option<Fault> + Send + Sync>;

pub(crate) struct MockStore {
    store: Arc<InMemory>,
    hook: Hook,
    fetched_bytes: AtomicU64,
    /// The GET and HEAD requests.
    pub(crate) read_count: AtomicU64,
}

impl MockStore {
    /// Calls `hook` with the key of each PUT before it is sent to `store`.
    pub(crate) fn new(
        store: Arc<InMemory>,
        hook: impl Fn(&str) -> Option<Fault> + Send + Sync + 'static,
    ) -> Self {
        MockStore {
            store,
            hook: Box::new(hook),
            fetched_bytes: AtomicU64::new(0),
            read_count: AtomicU64::new(0),
        }
    }

    pub(crate) fn fetched_bytes(&self) -> u64 {
        self.fetched_bytes.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for MockStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MockStore")
    }
}

impl fmt::Display for MockStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MockStore")
    }
}

#[async_trait::async_trait]
impl ObjectStore for MockStore {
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
        self.read_count.fetch_add(1, Ordering::Relaxed);
        let has_body = !options.head;
        let result = self.store.get_opts(key, options).await?;
        if has_body {
            self.fetched_bytes.fetch_add(result.range.end - result.range.start, Ordering::Relaxed);
        }
        Ok(result)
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
