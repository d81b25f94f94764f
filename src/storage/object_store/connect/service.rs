//! The HTTP client for services beside the stores, such as catalogs. It has the retries, the AWS
//! credentials and the sandbox of the stores, and follows no redirects.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use http::{HeaderValue, Method, StatusCode};
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{HttpClient, HttpRequest};
use reqwest::Url;
use reqwest::redirect::Policy;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::units::format_bytes;

use super::settings::endpoint_url;
use super::transport::{CONNECT_TIMEOUT, Transport, USER_AGENT};
use super::{aws, invalid_setting, unusable_credentials};
use crate::object_store::requests::Requests;
use crate::object_store::{Objects, causes, reason};
use crate::sandbox::Sandbox;

/// How often a request is repeated because its response broke off.
const TRUNCATIONS_MAX: usize = 3;

pub(crate) struct ServiceClient {
    client: HttpClient,
    requests: Requests,
    sandbox: Sandbox,
    response_len_max_bytes: u64,
    signer: Option<Arc<Signer>>,
}

struct Signer {
    credentials: AwsCredentialProvider,
    service: String,
    region: String,
}

pub(crate) struct ServiceRequest<'a> {
    pub method: Method,
    pub url: &'a str,
    /// The names are in lower case.
    pub headers: &'a [(&'static str, &'a str)],
    pub body: String,
}

impl Objects {
    pub(crate) fn service_client(&self, response_len_max_bytes: u64) -> Result<ServiceClient> {
        let client = reqwest::Client::builder()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .user_agent(USER_AGENT)
            .build()
            .map_err(|error| invalid_setting(format!("cannot start HTTP: {}", reason(&error))))?;
        let client = Transport::new(&self.0)?.wrap(HttpClient::new(client));
        let sandbox = self.0.sandbox.clone();
        Ok(ServiceClient {
            client,
            requests: self.0.requests.clone(),
            sandbox,
            response_len_max_bytes,
            signer: None,
        })
    }

    /// A configured endpoint as a URL.
    pub(crate) fn endpoint_url(endpoint: &str) -> Result<String> {
        endpoint_url(endpoint)
    }

    /// The given AWS region, or else the configured one.
    pub(crate) fn aws_region(&self, given: Option<&str>) -> Result<String> {
        aws::service_region(&self.0, given)
    }

    /// This registry with settings that a service has handed out. Their credentials replace the
    /// configured ones of the same kind of store.
    pub(crate) fn with_credentials(&self, vended: BTreeMap<String, String>) -> Result<Self> {
        if vended.is_empty() {
            return Ok(self.clone());
        }
        if !vended.values().all(|value| value.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(unusable_credentials("the vended credentials have invalid characters"));
        }
        // The catalog may hand out credentials without the endpoint.
        Ok(self.find_secret("s3://").as_ref().unwrap_or(self).with_overrides(vended))
    }
}

impl ServiceClient {
    /// Signs each request with AWS Signature Version 4.
    pub(crate) fn with_sigv4(
        self,
        service: &str,
        region: Option<&str>,
        objects: &Objects,
    ) -> Result<Self> {
        if service.is_empty() || !service.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
        {
            return Err(invalid_setting(format!("invalid AWS service {service:?}")));
        }
        let region = objects.aws_region(region)?;
        let credentials = aws::find_credentials(&objects.0, &region)?;
        let signer = Signer { credentials, service: service.to_string(), region };
        Ok(ServiceClient { signer: Some(Arc::new(signer)), ..self })
    }

    /// Sends a request, and returns the status and the body of the response.
    pub(crate) fn send(&self, request: ServiceRequest<'_>) -> Result<(StatusCode, Bytes)> {
        let address = request.url.split('?').next().unwrap_or_default();
        let invalid = || invalid_setting("invalid URL").at(Place::file(address));
        let url = Url::parse(request.url).map_err(|_| invalid())?;
        // The sandbox allows no control characters, and this one only separates names.
        self.sandbox.check_url(&address.replace("%1F", "/").replace("%1f", "/"))?;
        let mut sent = HttpRequest::new(request.body.into());
        *sent.method_mut() = request.method;
        *sent.uri_mut() = url.as_str().parse().map_err(|_| invalid())?;
        for (name, value) in request.headers {
            let mut value = HeaderValue::from_str(value).map_err(|_| {
                invalid_setting(format!("the {name} header has invalid characters"))
            })?;
            value.set_sensitive(true);
            sent.headers_mut().insert(*name, value);
        }
        let (client, signer) = (self.client.clone(), self.signer.clone());
        let exchange = exchange(client, signer, sent, self.response_len_max_bytes);
        self.requests.wait(exchange)?.map_err(|error| error.at(Place::file(address)))
    }
}

async fn exchange(
    client: HttpClient,
    signer: Option<Arc<Signer>>,
    mut request: HttpRequest,
    len_max_bytes: u64,
) -> Result<(StatusCode, Bytes)> {
    if let Some(signer) = signer {
        let credential = signer.credentials.get_credential().await.map_err(|it| failed(&it))?;
        AwsAuthorizer::new(&credential, &signer.service, &signer.region)
            .authorize(&mut request, None);
    }
    let mut truncation_count = 0;
    loop {
        let response = client.execute(request.clone()).await.map_err(|error| failed(&error))?;
        let (status, mut body) = (response.status(), Vec::new());
        let mut chunks = response.into_body().bytes_stream();
        let error = loop {
            match chunks.try_next().await {
                Ok(Some(chunk)) => body.extend_from_slice(&chunk),
                Ok(None) => return Ok((status, body.into())),
                Err(error) => break error,
            }
            if body.len() as u64 > len_max_bytes {
                let message =
                    format!("the response is larger than {}", format_bytes(len_max_bytes));
                return Err(Error::data(message).with_code(ErrorCode::LimitExceeded));
            }
        };
        truncation_count += 1;
        let has_timed_out = causes(&error).any(|cause| cause.is::<Error>());
        if has_timed_out || truncation_count > TRUNCATIONS_MAX {
            return Err(failed(&error));
        }
    }
}

fn failed(error: &(dyn std::error::Error + 'static)) -> Error {
    causes(error).find_map(|cause| cause.downcast_ref::<Error>()).cloned().unwrap_or_else(|| {
        Error::data(format!("the request failed: {}", reason(error)))
            .with_code(ErrorCode::ConnectionFailure)
    })
}
