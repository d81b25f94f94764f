//! Lookup of files on web servers, and local copies of what cannot be read in ranges.
//!
//! The first request is a GET of one byte, because many servers answer HEAD wrongly or not at all.
//! If the server sends the whole file instead, that response is the file: it needs no length, and
//! content that is generated for each request is read in one version.
//!
//! Range reads need an `ETag`, or a `Last-Modified` that is not recent. A file without a strong
//! `ETag` is not cached, and the download of a whole file is not resumed.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{GetOptions, GetResult, ObjectMeta, ObjectStore};
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use tempfile::SpooledTempFile;

use super::{Action, Object, Objects, failed, find_swath_error, shown};

/// A copy up to this length stays in memory, so that many small files need no file descriptors.
const MEMORY_MAX_BYTES: usize = 64 << 10;
/// A more recent `Last-Modified` may be the time of the response, not of the content.
const RECENT: Duration = Duration::from_secs(60);

/// A request extension in which the HTTP client leaves a response that holds a whole file.
/// object_store would reject it if a range was requested or if it has no `Content-Length`.
#[derive(Clone, Default)]
pub(super) struct WholeResponse(pub(super) Arc<Mutex<Option<GetResult>>>);

enum Response {
    Whole(GetResult),
    Partial(ObjectMeta),
}

/// Finds the file at an HTTP(S) URL, and downloads it unless it can be read in ranges.
pub(super) async fn find(
    url: String,
    store: Arc<dyn ObjectStore>,
    key: Path,
    objects: Objects,
) -> Result<Option<Object>> {
    use object_store::Error::NotFound;
    let first = get(store.as_ref(), &key, Some(0..1)).await;
    let needs_whole = match &first {
        Ok(Response::Whole(_)) | Err(NotFound { .. }) => false,
        Ok(Response::Partial(meta)) => !identifies_version(meta),
        // Some servers reject every range, and all reject a range of an empty file.
        Err(error) => find_swath_error(error).is_none(),
    };
    let response = if needs_whole { get(store.as_ref(), &key, None).await } else { first };
    match response {
        Ok(Response::Partial(meta)) => Ok(Some(Object::new(url, store, meta, &objects))),
        Ok(Response::Whole(response)) => {
            let meta = response.meta.clone();
            let (copy, size) = copy_body(&url, response, &objects.temp_dir()).await?;
            let meta = ObjectMeta { location: key, size, ..meta };
            Ok(Some(Object::new(url, store, meta, &objects).with_copy(copy)))
        }
        Err(NotFound { .. }) => Ok(None),
        Err(error) => Err(failed(Action::ReadMetadata, &url, &error)),
    }
}

async fn get(
    store: &dyn ObjectStore,
    key: &Path,
    range: Option<Range<u64>>,
) -> object_store::Result<Response> {
    let is_partial = range.is_some();
    let whole = WholeResponse::default();
    let mut options = GetOptions::new().with_range(range);
    options.extensions.insert(whole.clone());
    let result = store.get_opts(key, options).await;
    let whole = whole.0.lock().take();
    Ok(match whole {
        Some(response) => Response::Whole(response),
        None if is_partial => Response::Partial(result?.meta),
        None => Response::Whole(result?),
    })
}

/// Whether later responses can be checked to be of the same version.
fn identifies_version(meta: &ObjectMeta) -> bool {
    let age = SystemTime::from(meta.last_modified).elapsed();
    meta.e_tag.is_some() || meta.last_modified.timestamp() != 0 && age.is_ok_and(|age| age > RECENT)
}

/// Copies the body of a response into a temporary file, and returns that with its length.
pub(super) async fn copy_body(
    url: &str,
    response: GetResult,
    temp_dir: &std::path::Path,
) -> Result<(SpooledTempFile, u64)> {
    let unwritable =
        |error: io::Error| Error::io("create a local copy of the object", &shown(url), &error);
    let mut copy = tempfile::spooled_tempfile_in(MEMORY_MAX_BYTES, temp_dir);
    let mut body = response.into_stream().map_err(|error| failed(Action::Read, url, &error));
    let mut len = 0;
    while let Some(bytes) = body.try_next().await? {
        len += bytes.len() as u64;
        copy.write_all(&bytes).map_err(unwritable)?;
    }
    Ok((copy, len))
}
