//! The client for web servers. It follows redirects only within the sandbox, and accepts responses
//! without a length.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chrono::DateTime;
use futures::{StreamExt, TryStreamExt};
use http::header::{CONTENT_LENGTH, ETAG, HeaderName, LAST_MODIFIED};
use http::{HeaderValue, StatusCode};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::http::HttpBuilder;
use object_store::path::Path;
use object_store::{
    Attributes, ClientOptions, GetResult, GetResultPayload, ObjectMeta, ObjectStore,
};
use reqwest::redirect::Policy;
use swath_common::error::Result;

use super::misconfigured;
use super::transport::{CONNECT_TIMEOUT, Transport, USER_AGENT, store_error};
use crate::object_store::Inner;
use crate::object_store::download::WholeResponse;

/// For one request with all its bytes, which may be a whole file.
/// Limit (Object stores): Duration of one request to a web server
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) fn connect(root: &str, registry: &Inner) -> Result<Arc<dyn ObjectStore>> {
    let mut transport = Transport::new(registry)?;
    // A server that generates the file would start over if the request were repeated.
    transport.first_wait = transport.timeout;
    let store = HttpBuilder::new()
        .with_url(root)
        .with_retry(transport.retry_config())
        .with_http_connector(Connector { transport, is_plain: root.starts_with("http://") })
        .build();
    Ok(Arc::new(store.map_err(|error| misconfigured(root, &error))?))
}

#[derive(Debug)]
struct Connector {
    transport: Transport,
    is_plain: bool,
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let sandbox = self.transport.sandbox.clone();
        let redirects = Policy::custom(move |next| match sandbox.check_url(next.url().as_str()) {
            Ok(()) => Policy::default().redirect(next),
            Err(error) => next.error(format!("cannot follow the redirect: {}", error.message())),
        });
        let client = reqwest::Client::builder()
            .redirect(redirects)
            .https_only(!self.is_plain)
            .http1_only()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(TRANSFER_TIMEOUT.max(self.transport.timeout))
            .user_agent(USER_AGENT);
        // Lengths and ranges are those of the file, whichever features another crate switches on.
        let client = client.no_brotli().no_deflate().no_gzip().no_zstd().build();
        let client = HttpClient::new(client.map_err(store_error)?);
        Ok(HttpClient::new(Lenient(self.transport.wrap(client))))
    }
}

/// Passes on the valid HTTP responses that object_store would reject.
#[derive(Debug)]
struct Lenient(HttpClient);

#[async_trait::async_trait]
impl HttpService for Lenient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let whole = request.extensions().get::<WholeResponse>().cloned();
        let mut response = self.0.execute(request).await?;
        if let (StatusCode::OK, Some(whole)) = (response.status(), whole) {
            *whole.0.lock() = Some(into_result(response));
            response = HttpResponse::new(Bytes::new().into());
        } else if response.status() != StatusCode::PARTIAL_CONTENT {
            return Ok(response);
        }
        // object_store requires the header, but takes the length of a range from `Content-Range`.
        response.headers_mut().entry(CONTENT_LENGTH).or_insert(HeaderValue::from_static("0"));
        Ok(response)
    }
}

/// A response with a whole file, whose length is known only when it has been read.
fn into_result(response: HttpResponse) -> GetResult {
    let header = |name: HeaderName| response.headers().get(name)?.to_str().ok();
    let modified = header(LAST_MODIFIED).and_then(|date| DateTime::parse_from_rfc2822(date).ok());
    let meta = ObjectMeta {
        location: Path::default(),
        last_modified: modified.map_or(DateTime::UNIX_EPOCH, |date| date.to_utc()),
        size: 0,
        e_tag: header(ETAG).map(str::to_string),
        version: None,
    };
    let body = response.into_body().bytes_stream().map_err(store_error).boxed();
    let payload = GetResultPayload::Stream(body);
    GetResult { payload, meta, range: 0..0, attributes: Attributes::new() }
}
