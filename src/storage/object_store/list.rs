//! Listings of prefixes: recursive, or of one level with `/` as the delimiter.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ListResult, ObjectMeta, ObjectStore};
use swath_common::error::{Error, ErrorCode, ErrorKind, Place, Result};

use super::{Action, Object, Objects, bucket_and_key, failed, is_permanent, shown};

/// How many prefixes are listed at once.
const CONCURRENT_LISTINGS_MAX: usize = 32;
/// The timeout of an interactive listing.
const INTERACTIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// How much of a directory is listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Its own objects, and the names of its subdirectories.
    Children,
    /// The objects at every depth.
    Recursive,
}

/// The result of listing a directory.
#[derive(Debug)]
pub struct Entries {
    /// The names of the subdirectories. A recursive listing has none.
    pub directories: Vec<String>,
    pub objects: Vec<Object>,
}

/// The direct children of a prefix.
#[derive(Debug, Default)]
pub struct Directory {
    /// The names of the subdirectories.
    pub directories: Vec<String>,
    /// The names of the objects.
    pub objects: Vec<String>,
}

impl Objects {
    /// Lists the objects under a prefix recursively, up to `count_max` of them.
    ///
    /// # Errors
    /// When the request fails or is denied, or there are more objects.
    pub fn list(&self, url: &str, count_max: usize) -> Result<Vec<Object>> {
        let requests = [(url.trim_end_matches('/').to_string(), Scope::Recursive)];
        let listed = self.list_directories(url, &requests, count_max)?.pop().transpose()?;
        Ok(listed.map(|entries| entries.objects).unwrap_or_default())
    }

    /// Lists directories at or below `url` concurrently. The result for a directory is an error if
    /// its listing has a key that cannot be read.
    ///
    /// # Errors
    /// When a request fails or is denied, or there are more than `count_max` objects in total.
    pub fn list_directories(
        &self,
        url: &str,
        requests: &[(String, Scope)],
        count_max: usize,
    ) -> Result<Vec<Result<Entries>>> {
        let ((store, _), (bucket, _)) = (self.resolve(url)?, bucket_and_key(url)?);
        let count = Arc::new(AtomicUsize::new(0));
        let mut listings = Vec::with_capacity(requests.len());
        for (directory, scope) in requests {
            let prefix = Path::parse(bucket_and_key(directory)?.1);
            let (store, count) = (Arc::clone(&store), Arc::clone(&count));
            let (directory, scope) = (directory.clone(), *scope);
            listings.push(Box::pin(async move {
                let listed = match prefix {
                    Ok(prefix) => list_prefix(store, prefix, scope, &count, count_max).await,
                    Err(error) => Err(error.into()),
                };
                match listed {
                    Ok(_) if count.load(Ordering::Relaxed) > count_max => {
                        Err(too_many_objects(&directory, count_max))
                    }
                    Ok(listed) => Ok(Ok(listed)),
                    Err(object_store::Error::InvalidPath { source }) => {
                        Ok(Err(invalid_key(&directory, &source)))
                    }
                    Err(error) => Err(failed(Action::List, &directory, &error)),
                }
            }));
        }
        let all = futures::stream::iter(listings).buffered(CONCURRENT_LISTINGS_MAX);
        let listed: Vec<Result<ListResult>> = self.wait(all.try_collect())??;
        let object = |meta: ObjectMeta| {
            let url = format!("{bucket}/{}", meta.location);
            Object::new(url, Arc::clone(&store), meta, self)
        };
        let entries = |listed: ListResult| Entries {
            directories: listed.common_prefixes.iter().map(last_name).collect(),
            objects: listed.objects.into_iter().map(object).collect(),
        };
        Ok(listed.into_iter().map(|listed| listed.map(entries)).collect())
    }

    /// Empty objects that represent directories at or below `url`. Their URLs end with `/`.
    ///
    /// # Errors
    /// When there is no store for the URL.
    pub fn placeholders(&self, url: &str, directories: &[String]) -> Result<Vec<Object>> {
        let (store, _) = self.resolve(url)?;
        let meta = ObjectMeta {
            location: Path::default(),
            last_modified: chrono::DateTime::UNIX_EPOCH,
            size: 0,
            e_tag: None,
            version: None,
        };
        let object = |directory: &String| {
            Object::new(format!("{directory}/"), Arc::clone(&store), meta.clone(), self)
        };
        Ok(directories.iter().map(object).collect())
    }

    /// Lists the direct children of a prefix, for completion and suggestions, with a short timeout.
    ///
    /// # Errors
    /// When the request fails, is denied or times out.
    pub fn list_children(&self, url: &str) -> Result<Directory> {
        let (store, prefix) = self.resolve(url)?;
        let request = async move {
            let listing = store.list_with_delimiter(Some(&prefix));
            tokio::time::timeout(INTERACTIVE_TIMEOUT, listing).await
        };
        let listed = self
            .wait(request)?
            .map_err(|_| {
                Error::data("the request to the object store timed out")
                    .with_code(ErrorCode::ConnectionFailure)
                    .at(Place::file(shown(url)))
            })?
            .map_err(|error| failed(Action::List, url, &error))?;
        Ok(Directory {
            directories: listed.common_prefixes.iter().map(last_name).collect(),
            objects: listed.objects.iter().map(|meta| last_name(&meta.location)).collect(),
        })
    }

    /// Lists the first `count_max` keys under each of some prefixes in the bucket of `url`,
    /// concurrently and without the prefix. A prefix that may not be listed is empty.
    ///
    /// # Errors
    /// When the store fails or cannot be reached.
    pub fn probe_prefixes(
        &self,
        url: &str,
        prefixes: &[String],
        count_max: usize,
    ) -> Result<Vec<Vec<String>>> {
        let ((store, _), (bucket, _)) = (self.resolve(url)?, bucket_and_key(url)?);
        let probe = |prefix: &String| {
            let is_allowed = self.0.sandbox.check_url(&format!("{bucket}/{prefix}")).is_ok();
            let path = Path::parse(prefix).ok().filter(|_| is_allowed);
            let store = Arc::clone(&store);
            async move {
                let Some(path) = path else { return Ok(Vec::new()) };
                let mut listing = store.list(Some(&path)).take(count_max);
                let mut names = Vec::new();
                while let Some(listed) = listing.next().await {
                    match listed {
                        Ok(meta) => {
                            let key: &str = meta.location.as_ref();
                            let name = key.get(path.as_ref().len() + 1..).unwrap_or_default();
                            names.push(name.to_string());
                        }
                        Err(error) if is_permanent(&error) => break,
                        Err(error) => return Err(error),
                    }
                }
                Ok(names)
            }
        };
        let probes: Vec<_> = prefixes.iter().map(probe).collect();
        self.wait(futures::future::try_join_all(probes))?
            .map_err(|error| failed(Action::List, url, &error))
    }
}

/// Lists one prefix and adds its objects to `count`. It stops early once that exceeds `count_max`.
async fn list_prefix(
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    scope: Scope,
    count: &AtomicUsize,
    count_max: usize,
) -> object_store::Result<ListResult> {
    if scope == Scope::Children {
        let listed = store.list_with_delimiter(Some(&prefix)).await?;
        count.fetch_add(listed.objects.len(), Ordering::Relaxed);
        return Ok(listed);
    }
    let (mut listing, mut objects) = (store.list(Some(&prefix)), Vec::new());
    while let Some(meta) = listing.try_next().await? {
        objects.push(meta);
        if count.fetch_add(1, Ordering::Relaxed) >= count_max {
            break;
        }
    }
    Ok(ListResult { common_prefixes: Vec::new(), objects })
}

fn last_name(path: &Path) -> String {
    path.filename().unwrap_or_default().to_string()
}

fn too_many_objects(url: &str, count_max: usize) -> Error {
    Error::new(ErrorKind::Limit, format!("the location contains more than {count_max} objects"))
        .at(Place::file(shown(url)))
        .hint("specify a subdirectory")
}

/// object_store fails a whole page of a listing if one key has `//`, `..` or a control character.
fn invalid_key(url: &str, error: &object_store::path::Error) -> Error {
    use object_store::path::Error::{BadSegment, EmptySegment};
    let message = match error {
        EmptySegment { path } | BadSegment { path, .. } => {
            format!("cannot list objects: the key {path:?} is not a valid path")
        }
        other => format!("cannot list objects: {other}"),
    };
    Error::data(message)
        .with_code(ErrorCode::IoError)
        .at(Place::file(shown(url)))
        .hint("rename the objects whose keys have `//`, `/./`, `/../` or a control character")
        .hint("or use a location or a glob that excludes this directory")
}
