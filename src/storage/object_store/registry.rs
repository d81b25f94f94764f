//! The stores as DataFusion's own table providers see them, which a program may register.

use std::fmt;
use std::sync::Arc;

use datafusion::execution::object_store::ObjectStoreRegistry;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use url::{Position, Url};

use super::Objects;
use crate::sandbox::Sandbox;

#[derive(Debug)]
struct Registry {
    objects: Objects,
    local: Arc<dyn ObjectStore>,
}

impl Objects {
    /// A registry with these stores and the local files, within the sandbox. There, a provider can
    /// use a store only if all of its bucket is allowed.
    pub fn for_datafusion(&self) -> Arc<dyn ObjectStoreRegistry> {
        let (files, sandbox) = (Arc::new(LocalFileSystem::new()), self.0.sandbox.clone());
        let local: Arc<dyn ObjectStore> =
            if sandbox.is_confined() { Arc::new(ConfinedFiles { files, sandbox }) } else { files };
        Arc::new(Registry { objects: self.clone(), local })
    }
}

impl ObjectStoreRegistry for Registry {
    fn register_store(
        &self,
        url: &Url,
        store: Arc<dyn ObjectStore>,
    ) -> Option<Arc<dyn ObjectStore>> {
        self.objects.register(url.as_str(), store);
        None
    }

    fn get_store(&self, url: &Url) -> datafusion::error::Result<Arc<dyn ObjectStore>> {
        if url.scheme() == "file" {
            return Ok(Arc::clone(&self.local));
        }
        let (store, _) = self.objects.resolve(&url[..Position::BeforePath])?;
        Ok(store)
    }
}

/// The local files of a sandbox.
#[derive(Debug, Clone)]
struct ConfinedFiles {
    files: Arc<LocalFileSystem>,
    sandbox: Sandbox,
}

impl ConfinedFiles {
    fn check(&self, key: &Path) -> Result<()> {
        let path = self.files.path_to_filesystem(key)?;
        self.sandbox.check(&path).map_err(|error| object_store::Error::PermissionDenied {
            path: key.to_string(),
            source: Box::new(error),
        })
    }
}

impl fmt::Display for ConfinedFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.fmt(f)
    }
}

#[async_trait::async_trait]
impl ObjectStore for ConfinedFiles {
    async fn put_opts(
        &self,
        key: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.check(key)?;
        self.files.put_opts(key, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.check(key)?;
        self.files.put_multipart_opts(key, options).await
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        self.check(key)?;
        self.files.get_opts(key, options).await
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let checked = keys.and_then(move |key| future::ready(store.check(&key).map(|()| key)));
        self.files.delete_stream(checked.boxed())
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        match self.check(&prefix.cloned().unwrap_or_default()) {
            Ok(()) => self.files.list(prefix),
            Err(error) => futures::stream::iter([Err(error)]).boxed(),
        }
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.check(&prefix.cloned().unwrap_or_default())?;
        self.files.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.check(from)?;
        self.check(to)?;
        self.files.copy_opts(from, to, options).await
    }
}
