//! S3 region redirects: a request that reaches the wrong region is signed again for the region
//! that the response names, and so is every later request to that bucket.

use std::sync::{Arc, OnceLock, Weak};

use http::header::AUTHORIZATION;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, CredentialProvider};

use super::transport::Transport;

type WeakProvider = Weak<dyn CredentialProvider<Credential = AwsCredential>>;

/// Whether a name can safely be part of a host name and of a signature.
pub(super) fn is_region(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte))
}

/// Makes clients that follow region redirects.
#[derive(Debug, Clone)]
pub(super) struct RegionConnector {
    transport: Transport,
    /// The region for which object_store addresses and signs requests.
    configured: String,
    credentials: Arc<OnceLock<WeakProvider>>,
}

impl RegionConnector {
    pub(super) fn new(transport: Transport, region: &str) -> Self {
        RegionConnector { transport, configured: region.to_string(), credentials: Arc::default() }
    }

    /// Supplies the credentials of the store, which exist only once it has been built.
    pub(super) fn sign_with(&self, credentials: &AwsCredentialProvider) {
        let _ = self.credentials.set(Arc::downgrade(credentials));
    }

    async fn redirect(
        &self,
        mut request: HttpRequest,
        region: &str,
    ) -> Result<HttpRequest, HttpError> {
        let moved = move_host(request.uri(), &self.configured, region);
        *request.uri_mut() = moved.parse().map_err(|error: http::uri::InvalidUri| {
            HttpError::new(HttpErrorKind::Unknown, error)
        })?;
        if request.headers_mut().remove(AUTHORIZATION).is_some()
            && let Some(provider) = self.credentials.get().and_then(Weak::upgrade)
        {
            let credential = provider.get_credential().await;
            let credential =
                credential.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
            let digest = payload_digest(&request);
            AwsAuthorizer::new(&credential, "s3", region)
                .with_sign_payload(digest.is_some())
                .authorize(&mut request, digest.as_deref());
        }
        Ok(request)
    }
}

impl HttpConnector for RegionConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = self.transport.connect(options)?;
        Ok(HttpClient::new(Redirecting {
            client,
            connector: self.clone(),
            actual: OnceLock::new(),
        }))
    }
}

#[derive(Debug)]
struct Redirecting {
    client: HttpClient,
    connector: RegionConnector,
    /// The region of the bucket, if it is not the configured one.
    actual: OnceLock<String>,
}

#[async_trait::async_trait]
impl HttpService for Redirecting {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let region = match self.actual.get() {
            Some(region) => region,
            None => {
                let response = self.client.execute(request.clone()).await?;
                let other = named_region(&response).filter(|to| *to != self.connector.configured);
                let Some(other) = other else { return Ok(response) };
                self.actual.get_or_init(|| other)
            }
        };
        self.client.execute(self.connector.redirect(request, region).await?).await
    }
}

/// The region of the bucket, from a response that rejects a request.
fn named_region(response: &HttpResponse) -> Option<String> {
    let region = response.headers().get("x-amz-bucket-region")?.to_str().ok()?;
    let is_rejection = matches!(response.status().as_u16(), 301 | 307 | 400);
    (is_rejection && !region.is_empty() && is_region(region)).then(|| region.to_string())
}

/// The same URL in another region. Only Amazon's own host names contain a region.
fn move_host(uri: &http::Uri, from: &str, to: &str) -> String {
    let (url, suffix) = (uri.to_string(), format!(".{from}.amazonaws.com"));
    let host = uri.host().unwrap_or_default();
    match host.strip_suffix(&suffix) {
        Some(prefix) => url.replacen(host, &format!("{prefix}.{to}.amazonaws.com"), 1),
        None => url,
    }
}

/// The SHA-256 of the body that the first signature covered, if it covered the body.
fn payload_digest(request: &HttpRequest) -> Option<Vec<u8>> {
    let hex = request.headers().get("x-amz-content-sha256")?.to_str().ok()?;
    let byte = |start: usize| u8::from_str_radix(hex.get(start..start + 2)?, 16).ok();
    (0..hex.len()).step_by(2).map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_host_moves() {
        for (url, moved) in [
            ("https://s3.a-1.amazonaws.com/b/k?x=1", "https://s3.b-2.amazonaws.com/b/k?x=1"),
            ("https://b.s3.a-1.amazonaws.com/k", "https://b.s3.b-2.amazonaws.com/k"),
            ("http://host/s3.a-1.amazonaws.com", "http://host/s3.a-1.amazonaws.com"),
        ] {
            assert_eq!(move_host(&url.parse().expect("a URL"), "a-1", "b-2"), moved);
        }
    }
}
