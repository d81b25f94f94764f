//! Object reads: range requests, pinned to one version of an object.

use std::fmt;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::{GetOptions, GetRange, GetResult, ObjectMeta, ObjectStore};
use parking_lot::Mutex;
use tempfile::SpooledTempFile;

use super::blocks::Blocks;
use super::budget::ReadBudget;
use super::connect::is_azure;
use super::download::copy_body;
use super::{Action, GivenUp, ObjectReader, changed, digest, failed, is_web, reason, shown, wait};
use crate::common::error::{Error, Place, Result};

/// A long range is fetched in requests of this length, ...
const BLOCK_LEN_BYTES: u64 = 4 << 20;
/// ... this many at a time.
const AHEAD_MAX: usize = 8;
/// Ranges that lie nearer to one another are read as one.
const GAP_LEN_MAX_BYTES: u64 = 1 << 20;

/// An object as it was when it was found.
pub struct Object {
    /// Its URL.
    pub url: String,
    /// What the user knows it by: the URL, without what may be secret.
    pub name: String,
    store: Arc<dyn ObjectStore>,
    meta: ObjectMeta,
    /// The tag of the first answer: not every store lists them.
    first_tag: OnceLock<String>,
    /// All of it, where a server cannot give parts.
    whole: OnceLock<Mutex<SpooledTempFile>>,
    fetching: tokio::sync::Mutex<()>,
    pub(super) blocks: Mutex<Blocks>,
    pub(super) budget: Arc<ReadBudget>,
}

impl fmt::Debug for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Object({})", self.name)
    }
}

impl Object {
    pub(super) fn new(
        url: String,
        store: Arc<dyn ObjectStore>,
        meta: ObjectMeta,
        budget: Arc<ReadBudget>,
    ) -> Self {
        let name = shown(&url);
        let (first_tag, whole, fetching, blocks) = Default::default();
        Object { url, name, store, meta, first_tag, whole, fetching, blocks, budget }
    }

    /// Returns this object with a local copy of its bytes, from which all reads are served.
    pub(super) fn with_copy(self, copy: SpooledTempFile) -> Self {
        Object { whole: Mutex::new(copy).into(), ..self }
    }

    /// Length in bytes.
    pub fn len_bytes(&self) -> u64 {
        self.meta.size
    }

    /// Time of modification in nanoseconds since 1970, as far as the store tells.
    pub fn modified_ns(&self) -> i128 {
        modified_ns(&self.meta)
    }

    /// A number for its state: the same state, the same number, in any process.
    pub fn state(&self) -> (u64, u64) {
        match &self.meta.e_tag {
            Some(tag) => digest(bare(tag)),
            None => digest(&self.meta.version),
        }
    }

    /// Its URL as a listing spells it.
    pub(crate) fn listed_url(&self) -> String {
        match super::split(&self.url).filter(|_| !is_web(&self.url)) {
            Some((bucket, _)) => format!("{bucket}/{}", self.meta.location),
            None => self.url.clone(),
        }
    }

    /// The ETag with which it was found.
    pub(crate) fn listed_tag(&self) -> Option<&str> {
        self.meta.e_tag.as_deref().map(bare)
    }

    /// Whether the store names each state differently, however soon one follows another.
    pub fn has_tag(&self) -> bool {
        // On the web a tag may be a length and a second; one that came later is not in `state`.
        self.meta.e_tag.as_deref().is_some_and(is_strong) && !is_web(&self.url)
    }

    /// Whether a later statement or another process can tell this version from others. On the web
    /// that takes a strong ETag, because many servers send a fixed date.
    pub fn has_state(&self) -> bool {
        match is_web(&self.url) {
            true => self.meta.e_tag.as_deref().is_some_and(is_strong),
            false => self.has_validator(),
        }
    }

    /// Whether responses carry anything by which a change between two of them is noticed.
    pub(crate) fn has_validator(&self) -> bool {
        self.meta.e_tag.is_some() || self.meta.last_modified.timestamp() != 0
    }

    /// A number for its content, where the store tells states apart by what they hold.
    pub fn content_print(&self) -> Option<u32> {
        // On the web a tag may be a length and a second.
        let tag = self.strong_tag().filter(|_| !is_web(&self.url))?;
        Some(digest(tag).0 as u32)
    }

    /// Its ETag, if that has the form of the MD5 checksum of its content or of its parts.
    pub(crate) fn checksum(&self) -> Option<&str> {
        let tag = bare(self.strong_tag().filter(|_| !is_web(&self.url))?);
        let digits = tag.split('-').next()?;
        (digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(tag)
    }

    fn strong_tag(&self) -> Option<&str> {
        self.tag().filter(|tag| is_strong(tag))
    }

    /// A tag as a condition is written with it.
    fn condition(&self, tag: &str) -> String {
        // Azure wants the quotes that its lists leave out.
        match is_azure(&self.url) {
            true => format!("\"{}\"", bare(tag)),
            false => tag.to_string(),
        }
    }

    /// What the store calls this state, if it says.
    pub fn tag(&self) -> Option<&str> {
        self.meta.e_tag.as_deref().or_else(|| self.first_tag.get().map(String::as_str))
    }

    /// Fills `buffer` from `offset` on.
    ///
    /// # Errors
    /// When the object is gone, or another one, or the store fails.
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
        wait(async move { object.long_range(range).await })?
    }

    /// Reads ranges, those that lie near to one another with one request.
    ///
    /// # Errors
    /// As [`Object::read_exact_at`].
    pub async fn ranges(self: &Arc<Self>, ranges: Vec<Range<u64>>) -> Result<Vec<Bytes>> {
        let object = Arc::clone(self);
        let read = super::requests()?.spawn(async move {
            let fetch = |range| object.long_range(range);
            object_store::coalesce_ranges(&ranges, fetch, GAP_LEN_MAX_BYTES).await
        });
        let _given_up = GivenUp(read.abort_handle());
        read.await.map_err(|_| Error::internal("an object store request was aborted"))?
    }

    /// The bytes of a range, a long one with several requests at once: each has to end in time.
    async fn long_range(&self, range: Range<u64>) -> Result<Bytes> {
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
            // Parts of it might belong to different states.
            self.fetch().await?;
        }
        if self.whole.get().is_some() {
            return Ok(vec![self.of_whole(range)?]);
        }
        match self.get(Some(range.clone())).await {
            Err(error) if has_no_parts(&error) => {
                self.fetch().await?;
                Ok(vec![self.of_whole(range)?])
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

    /// Refuses another state than the one that was found: not every server heeds conditions.
    fn check(&self, now: &ObjectMeta) -> Result<()> {
        let is_same = now.size == self.meta.size
            && is_same_state(
                (self.tag(), self.modified_ns()),
                (now.e_tag.as_deref(), modified_ns(now)),
            )
            // Of two answers at once that bring the first tag, one is the first.
            && now.e_tag.as_ref().is_none_or(|tag| {
                bare(self.first_tag.get_or_init(|| tag.clone())) == bare(tag)
            });
        if is_same { Ok(()) } else { Err(changed(&self.url)) }
    }

    /// Fetches all of it into a file without a name.
    async fn fetch(&self) -> Result<()> {
        // Readers of its parts want it all at once.
        let _one = self.fetching.lock().await;
        if self.whole.get().is_some() {
            return Ok(());
        }
        let response =
            self.get(None).await.map_err(|error| failed(Action::Read, &self.url, &error))?;
        self.check(&response.meta)?;
        let (file, len) = copy_body(&self.url, response, &std::env::temp_dir()).await?;
        if len != self.meta.size {
            let message = format!("the server returned {len} bytes, expected {}", self.meta.size);
            return Err(Error::data(message).at(Place::file(&self.name)).transient());
        }
        let _ = self.whole.set(Mutex::new(file));
        Ok(())
    }

    fn of_whole(&self, range: Range<u64>) -> Result<Bytes> {
        let fail =
            |error: io::Error| Error::io("read the local copy of the object", &self.name, &error);
        let whole = self.whole.get().ok_or_else(|| fail(io::ErrorKind::NotFound.into()))?;
        let mut bytes = vec![0; usize::try_from(range.end - range.start).unwrap_or(usize::MAX)];
        let mut file = whole.lock();
        file.seek(SeekFrom::Start(range.start)).map_err(fail)?;
        file.read_exact(&mut bytes).map_err(fail)?;
        Ok(bytes.into())
    }
}

/// Whether a tag is of the bytes, and not only of what they mean.
fn is_strong(tag: &str) -> bool {
    !tag.starts_with("W/")
}

/// A tag without its quotes: not every list has them.
fn bare(tag: &str) -> &str {
    tag.trim_matches('"')
}

/// A time in nanoseconds, but whole seconds: lists tell it more finely than other answers do.
fn modified_ns(meta: &ObjectMeta) -> i128 {
    i128::from(meta.last_modified.timestamp()) * 1_000_000_000
}

/// Whether two states, by their tags and their times of modification, are one.
pub(crate) fn is_same_state(one: (Option<&str>, i128), other: (Option<&str>, i128)) -> bool {
    match (one.0, other.0) {
        (Some(one), Some(other)) => bare(one) == bare(other),
        _ => one.1 == other.1,
    }
}

/// Whether a server gave all of an object where a part of it was asked for.
fn has_no_parts(error: &object_store::Error) -> bool {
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

    use super::*;
    use crate::storage::object_store::{Objects, in_memory};

    fn stored(bytes: &[u8]) -> (Arc<InMemory>, Arc<Object>) {
        let (store, objects) = (in_memory(&[("a/x", bytes)]), Objects::default());
        objects.register("s3://b", store.clone());
        let object = objects.find("s3://b/a/x").expect("asked").expect("there");
        (store, Arc::new(object))
    }

    #[test]
    fn an_object_is_read_in_blocks_as_it_is() {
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
