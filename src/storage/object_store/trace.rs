//! Request tracing for object stores: `--trace-requests` logs one line per request to stderr.
//!
//! ```text
//! GET s3://bucket/day=1/a.parquet, bytes 65536 to 131071: 64 kB after 23 ms
//! ```

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetRange, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};
use swath_common::units::format_bytes;

/// The number of objects in a page of a listing, in S3 and Google Cloud Storage.
const PAGE_OBJECTS: usize = 1000;

/// Receives one line for each request.
pub(crate) type Trace = fn(&str);

/// A store that logs each request.
#[derive(Debug)]
pub(super) struct Traced {
    pub(super) store: Arc<dyn ObjectStore>,
    /// The prefix of its URLs.
    pub(super) root: String,
    pub(super) trace: Trace,
}

/// A multipart upload that logs each request.
#[derive(Debug)]
struct TracedUpload {
    upload: Box<dyn MultipartUpload>,
    /// `s3://bucket/key`
    name: String,
    trace: Trace,
    part_count: usize,
}

/// A request in flight.
struct Request {
    trace: Trace,
    /// `GET s3://bucket/key, bytes 0 to 99`
    text: String,
    since: Instant,
}

impl Traced {
    fn name(&self, key: &Path) -> String {
        format!("{}/{key}", super::shown(&self.root))
    }

    fn start_request(&self, method: &str, key: &Path, details: &str) -> Request {
        Request::new(self.trace, format!("{method} {}{details}", self.name(key)))
    }
}

impl Request {
    fn new(trace: Trace, text: String) -> Self {
        Request { trace, text, since: Instant::now() }
    }

    fn finish<T>(self, response: Result<T>, len: impl Fn(&T) -> Option<u64>) -> Result<T> {
        let found = match &response {
            Ok(found) => len(found).map_or("done".to_string(), format_bytes),
            Err(error) => super::reason(error),
        };
        let waited = self.since.elapsed().as_millis();
        (self.trace)(&format!("{}: {found} after {waited} ms", self.text));
        response
    }
}

impl fmt::Display for Traced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.fmt(f)
    }
}

#[async_trait::async_trait]
impl ObjectStore for Traced {
    async fn put_opts(
        &self,
        key: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let len = payload.content_length() as u64;
        let request = self.start_request("PUT", key, "");
        request.finish(self.store.put_opts(key, payload, options).await, |_| Some(len))
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let request = self.start_request("POST", key, ", start multipart upload");
        let upload = self.store.put_multipart_opts(key, options).await;
        let upload = request.finish(upload, |_| None)?;
        let (name, trace) = (self.name(key), self.trace);
        Ok(Box::new(TracedUpload { upload, name, trace, part_count: 0 }))
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        let details = match &options.range {
            Some(GetRange::Bounded(range)) => {
                format!(", bytes {} to {}", range.start, range.end.saturating_sub(1))
            }
            Some(range) => format!(", {range}"),
            None => String::new(),
        };
        let request = self.start_request(if options.head { "HEAD" } else { "GET" }, key, &details);
        let len = |found: &GetResult| Some(found.range.end - found.range.start);
        request.finish(self.store.get_opts(key, options).await, len)
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let (root, trace) = (super::shown(&self.root).to_string(), self.trace);
        let since = Instant::now();
        let deleted = self.store.delete_stream(keys).map(move |deleted| {
            let key = deleted.as_ref().map_or_else(|_| "..".to_string(), ToString::to_string);
            Request { trace, text: format!("DELETE {root}/{key}"), since }.finish(deleted, |_| None)
        });
        deleted.boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let Request { trace, text, mut since } =
            self.start_request("LIST", &prefix.cloned().unwrap_or_default(), "");
        trace(&text);
        // The stream hides its pages, so each is reported when its first object arrives.
        let listed = self.store.list(prefix).enumerate().map(move |(idx, listed)| {
            if !idx.is_multiple_of(PAGE_OBJECTS) && listed.is_ok() {
                return listed;
            }
            let text = format!("{text}, page {}", idx / PAGE_OBJECTS + 1);
            let since = std::mem::replace(&mut since, Instant::now());
            Request { trace, text, since }.finish(listed, |_| None)
        });
        listed.boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let request =
            self.start_request("LIST", &prefix.cloned().unwrap_or_default(), ", non-recursive");
        request.finish(self.store.list_with_delimiter(prefix).await, |_| None)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let request = self.start_request("COPY", from, &format!(" to {to}"));
        request.finish(self.store.copy_opts(from, to, options).await, |()| None)
    }
}

#[async_trait::async_trait]
impl MultipartUpload for TracedUpload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        self.part_count += 1;
        let len = data.content_length() as u64;
        let text = format!("PUT {}, part {}", self.name, self.part_count);
        let request = Request::new(self.trace, text);
        let part = self.upload.put_part(data);
        part.map(move |response| request.finish(response, |()| Some(len))).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let request =
            Request::new(self.trace, format!("POST {}, complete multipart upload", self.name));
        request.finish(self.upload.complete().await, |_| None)
    }

    async fn abort(&mut self) -> Result<()> {
        let request =
            Request::new(self.trace, format!("DELETE {}, abort multipart upload", self.name));
        request.finish(self.upload.abort().await, |()| None)
    }
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt;
    use parking_lot::Mutex;
    use swath_testing::in_memory;

    use crate::object_store::Objects;

    static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

    #[test]
    fn each_request_is_a_line() {
        let objects = Objects::default();
        objects.set_trace(|line| LINES.lock().push(line.to_string()));
        objects.register("s3://bucket", in_memory(&[("a/b.csv", b"x\n1\n")]));
        let found = objects.find("s3://bucket/a/b.csv").expect("asked").expect("there");
        std::sync::Arc::new(found).bytes(2..4).expect("read");
        let (store, key) = objects.resolve("s3://bucket/a/b.csv").expect("registered");
        let copy = "c.csv".into();
        pollster::block_on(async {
            store.copy(&key, &copy).await?;
            store.delete(&copy).await?;
            let mut upload = store.put_multipart(&key).await?;
            upload.put_part(b"y\n".to_vec().into()).await?;
            upload.complete().await
        })
        .expect("asked");
        let log = LINES.lock().join("\n");
        for request in [
            "GET s3://bucket/a/b.csv, bytes 2 to 3: 2 B after ",
            "COPY s3://bucket/a/b.csv to c.csv: done after ",
            "DELETE s3://bucket/c.csv: done after ",
            "PUT s3://bucket/a/b.csv, part 1: 2 B after ",
            "POST s3://bucket/a/b.csv, complete multipart upload: done after ",
        ] {
            assert!(log.contains(request), "{request}: {log}");
        }
    }
}
