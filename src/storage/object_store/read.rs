//! Object reads: range requests, pinned to one version of an object.

use std::fmt;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::{GetOptions, GetRange, GetResult, ObjectMeta, ObjectStore};
use parking_lot::Mutex;
use swath_common::error::{Error, Place, Result};
use tempfile::SpooledTempFile;

use super::blocks::Blocks;
use super::budget::ReadBudget;
use super::connect::is_azure;
use super::download::copy_body;
use super::requests::{AbortOnDrop, Requests};
use super::{Action, ObjectReader, Objects, changed, digest, failed, is_web, reason, shown};

/// A long range is fetched in requests of this length, ...
const BLOCK_LEN_BYTES: u64 = 4 << 20;
/// ... this many at a time.
const AHEAD_MAX: usize = 8;
/// Ranges with a smaller gap between them are coalesced into one request.
const GAP_LEN_MAX_BYTES: u64 = 1 << 20;

/// One version of an object: the one that a lookup or a listing found.
pub struct Object {
    /// Its URL.
    pub url: String,
    /// The URL for display, without credentials.
    pub name: String,
    store: Arc<dyn ObjectStore>,
    meta: ObjectMeta,
    /// The ETag of the first response, because not every store has ETags in its listings.
    first_tag: OnceLock<String>,
    /// A local copy of the whole object, if it cannot be read in ranges.
    local_copy: OnceLock<Mutex<SpooledTempFile>>,
    /// Where it was found.
    objects: Objects,
    fetching: tokio::sync::Mutex<()>,
    pub(super) blocks: Mutex<Blocks>,
    pub(super) budget: Arc<ReadBudget>,
    pub(super) requests: Requests,
}

impl fmt::Debug for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Object({})", self.name)
    }
}

impl Objects {
    /// The version of an object that another process has found, without a request. Reading it fails
    /// if the object has changed. `None` if the tag is too weak for that.
    ///
    /// # Errors
    /// When the URL is invalid or not allowed.
    pub fn assume(
        &self,
        url: &str,
        len_bytes: u64,
        modified_ns: i128,
        tag: &str,
    ) -> Result<Option<Object>> {
        let age = u64::try_from(modified_ns).ok().map(Duration::from_nanos);
        let Some(age) = age.filter(|_| is_strong(tag) && !is_web(url)) else { return Ok(None) };
        let (store, location) = self.resolve(url)?;
        let (last_modified, e_tag) = ((UNIX_EPOCH + age).into(), Some(tag.to_string()));
        let meta = ObjectMeta { location, last_modified, size: len_bytes, e_tag, version: None };
        Ok(Some(Object::new(url.to_string(), store, meta, self)))
    }
}

impl Object {
    pub(super) fn new(
        url: String,
        store: Arc<dyn ObjectStore>,
        meta: ObjectMeta,
        objects: &Objects,
    ) -> Self {
        let name = shown(&url);
        let (first_tag, local_copy, fetching, blocks) = Default::default();
        Object {
            url,
            name,
            store,
            meta,
            first_tag,
            local_copy,
            objects: objects.clone(),
            fetching,
            blocks,
            budget: objects.budget(),
            requests: objects.0.requests.clone(),
        }
    }

    /// Returns this object with a local copy of its bytes, from which all reads are served.
    pub(super) fn with_copy(self, copy: SpooledTempFile) -> Self {
        Object { local_copy: Mutex::new(copy).into(), ..self }
    }

    /// Its URL up to the end of the path, and the rest.
    pub fn split_url(&self) -> (&str, &str) {
        let query_start = if is_web(&self.url) { self.url.find(['?', '#']) } else { None };
        self.url.split_at(query_start.unwrap_or(self.url.len()))
    }

    /// Looks up another object with the credentials and the sandbox of this one.
    ///
    /// # Errors
    /// As [`Objects::find`].
    pub fn find_other(&self, url: &str) -> Result<Option<Object>> {
        self.objects.find(url)
    }

    /// Length in bytes.
    pub fn len_bytes(&self) -> u64 {
        self.meta.size
    }

    /// The modification time in nanoseconds since 1970, truncated to seconds.
    pub fn modified_ns(&self) -> i128 {
        modified_ns(&self.meta)
    }

    /// A hash that identifies this version of the object, and is the same in every process.
    pub fn state(&self) -> (u64, u64) {
        match &self.meta.e_tag {
            Some(tag) => digest(unquote_tag(tag)),
            None => digest(&self.meta.version),
        }
    }

    /// Its URL as a listing spells it.
    pub fn listed_url(&self) -> String {
        match super::split(&self.url).filter(|_| !is_web(&self.url)) {
            Some((bucket, _)) => format!("{bucket}/{}", self.meta.location),
            None => self.url.clone(),
        }
    }

    /// The ETag with which it was found.
    pub fn listed_tag(&self) -> Option<&str> {
        self.meta.e_tag.as_deref().map(unquote_tag)
    }

    /// Whether the store gives each version a different ETag, however soon one follows another.
    pub fn has_tag(&self) -> bool {
        // A web server may derive its ETag from the length and the second of the last change. An
        // ETag that only a later response had is not part of `state`.
        self.meta.e_tag.as_deref().is_some_and(is_strong) && !is_web(&self.url)
    }

    /// Whether a later statement or another process can distinguish this version from others. On
    /// the web that takes a strong ETag, because many servers send a fixed date.
    pub fn has_state(&self) -> bool {
        match is_web(&self.url) {
            true => self.meta.e_tag.as_deref().is_some_and(is_strong),
            false => self.has_validator(),
        }
    }

    /// Whether responses have an ETag or a date by which a change between two of them is detected.
    pub fn has_validator(&self) -> bool {
        self.meta.e_tag.is_some() || self.meta.last_modified.timestamp() != 0
    }

    /// A hash of the strong ETag, as a fingerprint for stores that derive ETags from the content.
    pub fn content_fingerprint(&self) -> Option<u32> {
        // A web server may derive its ETag from the length and the second of the last change.
        let tag = self.strong_tag().filter(|_| !is_web(&self.url))?;
        Some(digest(tag).0 as u32)
    }

    /// Its ETag, if that has the form of the MD5 checksum of its content or of its parts.
    pub fn checksum(&self) -> Option<&str> {
        let tag = unquote_tag(self.strong_tag().filter(|_| !is_web(&self.url))?);
        let digits = tag.split('-').next()?;
        (digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(tag)
    }

    fn strong_tag(&self) -> Option<&str> {
        self.tag().filter(|tag| is_strong(tag))
    }

    /// Formats an ETag for `If-Match`.
    fn condition(&self, tag: &str) -> String {
        // Azure requires the quotes that its listings omit.
        match is_azure(&self.url) {
            true => format!("\"{}\"", unquote_tag(tag)),
            false => tag.to_string(),
        }
    }

    /// The ETag of this version, if the store has reported one.
    pub fn tag(&self) -> Option<&str> {
        self.meta.e_tag.as_deref().or_else(|| self.first_tag.get().map(String::as_str))
    }

    /// Fills `buffer` with the bytes from `offset` on.
    ///
    /// # Errors
    /// When the object was deleted or replaced, or the store fails.
    pub fn read_exact_at(self: &Arc<Self>, buffer: &mut [u8], offset: u64) -> Result<()> {
        let end = offset.saturating_add(buffer.len() as u64);
        let (mut reader, mut filled) = (ObjectReader::eager(Arc::clone(self), offset, end), 0);
        while let Some(chunk) = reader.next_chunk()? {
            buffer[filled..filled + chunk.len()].copy_from_slice(&chunk);
            filled += chunk.len();
        }
        Ok(())
    }

    /// The bytes of a range.
    ///
    /// # Errors
    /// As [`Object::read_exact_at`].
    pub fn bytes(self: &Arc<Self>, range: Range<u64>) -> Result<Bytes> {
        let object = Arc::clone(self);
        self.requests.wait(async move { object.fetch_range(range).await })?
    }

    /// Reads several ranges, and coalesces nearby ones into one request.
    ///
    /// # Errors
    /// As [`Object::read_exact_at`].
    pub async fn ranges(self: &Arc<Self>, ranges: Vec<Range<u64>>) -> Result<Vec<Bytes>> {
        let object = Arc::clone(self);
        let read = self.requests.spawn(async move {
            let fetch = |range| object.fetch_range(range);
            object_store::coalesce_ranges(&ranges, fetch, GAP_LEN_MAX_BYTES).await
        })?;
        let _abort = AbortOnDrop(read.abort_handle());
        read.await.map_err(|_| Error::internal("an object store request was aborted"))?
    }

    /// Fetches a range. A long one is split into concurrent requests, because each has a timeout.
    async fn fetch_range(&self, range: Range<u64>) -> Result<Bytes> {
        if range.end.saturating_sub(range.start) <= 2 * BLOCK_LEN_BYTES {
            return self.range_chunks(range).await.map(join_chunks);
        }
        let starts = range.clone().step_by(BLOCK_LEN_BYTES as usize);
        let blocks = starts.map(|start| start..range.end.min(start + BLOCK_LEN_BYTES));
        let blocks: Vec<Vec<Bytes>> = futures::stream::iter(blocks)
            .map(|block| self.range_chunks(block))
            .buffered(AHEAD_MAX)
            .try_collect()
            .await?;
        Ok(join_chunks(blocks.into_iter().flatten().collect()))
    }

    /// Fetches a range with one request, and returns it in the chunks in which it arrived.
    pub(super) async fn range_chunks(&self, range: Range<u64>) -> Result<Vec<Bytes>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        if range.end > self.meta.size {
            return Err(Error::data("the requested byte range extends past the end of the object")
                .at(Place::file(&self.name)));
        }
        if !self.has_validator() {
            // Separate ranges could come from different versions without being detected.
            self.fetch().await?;
        }
        if self.local_copy.get().is_some() {
            return Ok(vec![self.read_local_copy(range)?]);
        }
        match self.get(Some(range.clone())).await {
            Err(error) if lacks_range_support(&error) => {
                self.fetch().await?;
                Ok(vec![self.read_local_copy(range)?])
            }
            Err(error) => Err(failed(Action::Read, &self.url, &error)),
            Ok(response) => {
                self.check(&response.meta)?;
                let len = range.end - range.start;
                let parts = response.into_stream().try_collect::<Vec<Bytes>>().await;
                let parts = parts.map_err(|error| failed(Action::Read, &self.url, &error))?;
                let found: usize = parts.iter().map(Bytes::len).sum();
                if found as u64 != len {
                    let message =
                        format!("the object store returned {found} bytes, expected {len}");
                    return Err(Error::data(message).at(Place::file(&self.name)).transient());
                }
                Ok(parts)
            }
        }
    }

    async fn get(&self, range: Option<Range<u64>>) -> object_store::Result<GetResult> {
        let options = GetOptions {
            range: range.map(GetRange::Bounded),
            if_match: self.strong_tag().map(|tag| self.condition(tag)),
            ..GetOptions::default()
        };
        self.store.get_opts(&self.meta.location, options).await
    }

    /// Rejects a response for another version, because not every server honors `If-Match`.
    fn check(&self, now: &ObjectMeta) -> Result<()> {
        let is_same = now.size == self.meta.size
            && is_same_version(
                (self.tag(), self.modified_ns()),
                (now.e_tag.as_deref(), modified_ns(now)),
            )
            // If concurrent responses each bring the first ETag, they must agree.
            && now.e_tag.as_ref().is_none_or(|tag| {
                unquote_tag(self.first_tag.get_or_init(|| tag.clone())) == unquote_tag(tag)
            });
        if is_same { Ok(()) } else { Err(changed(&self.url)) }
    }

    /// Downloads the whole object into an anonymous temporary file.
    async fn fetch(&self) -> Result<()> {
        // Concurrent readers share one download.
        let _guard = self.fetching.lock().await;
        if self.local_copy.get().is_some() {
            return Ok(());
        }
        let response =
            self.get(None).await.map_err(|error| failed(Action::Read, &self.url, &error))?;
        self.check(&response.meta)?;
        let (file, len) = copy_body(&self.url, response, &self.objects.temp_dir()).await?;
        if len != self.meta.size {
            let message = format!("the server returned {len} bytes, expected {}", self.meta.size);
            return Err(Error::data(message).at(Place::file(&self.name)).transient());
        }
        let _ = self.local_copy.set(Mutex::new(file));
        Ok(())
    }

    fn read_local_copy(&self, range: Range<u64>) -> Result<Bytes> {
        let fail =
            |error: io::Error| Error::io("read the local copy of the object", &self.name, &error);
        let local_copy =
            self.local_copy.get().ok_or_else(|| fail(io::ErrorKind::NotFound.into()))?;
        let mut bytes = vec![0; usize::try_from(range.end - range.start).unwrap_or(usize::MAX)];
        let mut file = local_copy.lock();
        file.seek(SeekFrom::Start(range.start)).map_err(fail)?;
        file.read_exact(&mut bytes).map_err(fail)?;
        Ok(bytes.into())
    }
}

/// Whether an ETag is strong. A weak one does not promise identical bytes.
fn is_strong(tag: &str) -> bool {
    !tag.starts_with("W/")
}

/// An ETag without its quotes, which some listings omit.
fn unquote_tag(tag: &str) -> &str {
    tag.trim_matches('"')
}

/// Truncated to seconds, because listings report the time more precisely than other responses.
fn modified_ns(meta: &ObjectMeta) -> i128 {
    i128::from(meta.last_modified.timestamp()) * 1_000_000_000
}

/// Whether two pairs of an ETag and a modification time identify the same version.
pub fn is_same_version(one: (Option<&str>, i128), other: (Option<&str>, i128)) -> bool {
    match (one.0, other.0) {
        (Some(one), Some(other)) => unquote_tag(one) == unquote_tag(other),
        _ => one.1 == other.1,
    }
}

/// Whether a server responded to a range request with the whole object.
pub(super) fn lacks_range_support(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::NotSupported { .. })
        || reason(error).contains("non-partial response")
}

fn join_chunks(mut chunks: Vec<Bytes>) -> Bytes {
    match &mut chunks[..] {
        [one] => std::mem::take(one),
        chunks => chunks.concat().into(),
    }
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt;
    use object_store::memory::InMemory;
    use swath_testing::in_memory;

    use super::*;
    use crate::object_store::Objects;

    fn stored(bytes: &[u8]) -> (Arc<InMemory>, Arc<Object>) {
        let (store, objects) = (in_memory(&[("a/x", bytes)]), Objects::default());
        objects.register("s3://b", store.clone());
        let object = objects.find("s3://b/a/x").expect("asked").expect("there");
        (store, Arc::new(object))
    }

    #[test]
    fn reads_in_blocks_return_the_stored_bytes() {
        let bytes: Vec<u8> = (0..5_000_000_u32).map(|at| (at % 251) as u8).collect();
        let (_store, object) = stored(&bytes);
        let _leases = [150..160, 900_000..1_100_000, 155..300].map(|range| object.prefetch(range));
        for (start, likely_end, end) in [
            (0, 5_000_000, 5_000_000),
            (7, 1_000_000, 5_000_000),
            (4_999_999, 4_999_999, 5_000_000),
            (100, 100, 200),
            (5, 3, 5),
        ] {
            let mut found = Vec::new();
            let mut reader = ObjectReader::new(Arc::clone(&object), start, likely_end, end);
            reader.read_to_end(&mut found).expect("read");
            assert!(found == bytes[start as usize..end as usize], "{start} {likely_end} {end}");
        }
        let ranges = vec![0..3, 10..20, 4_000_000..4_000_001];
        let found = pollster::block_on(object.ranges(ranges.clone())).expect("read");
        for (range, found) in ranges.iter().zip(&found) {
            assert_eq!(found[..], bytes[range.start as usize..range.end as usize]);
        }
    }

    #[test]
    fn an_object_that_is_replaced_is_an_error() {
        let (store, object) = stored(b"old");
        let key = "a/x".into();
        pollster::block_on(store.put(&key, "new".into())).expect("kept");
        let error = object.read_exact_at(&mut [0; 3], 0).expect_err("another");
        assert!(error.to_string().contains("changed while it was read"), "{error}");
        assert!(error.is_transient());
    }
}
