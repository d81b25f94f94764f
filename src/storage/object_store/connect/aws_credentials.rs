//! AWS credentials from the providers of aws-config: profiles (keys, SSO, `role_arn`,
//! `credential_process`), web identity, containers and EC2 instances.
//!
//! The buckets of an engine share one set of credentials, which is renewed before it expires.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use aws_config::Region;
use aws_config::ecs::EcsCredentialsProvider;
use aws_config::imds::credentials::ImdsCredentialsProvider;
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_config::web_identity_token::WebIdentityTokenCredentialsProvider;
use aws_credential_types::provider::ProvideCredentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_smithy_runtime_api::box_error::BoxError;
use aws_smithy_runtime_api::client::http::{self as sdk, HttpConnectorFuture, SharedHttpConnector};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_types::body::SdkBody;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody, ReqwestConnector};
use object_store::{ClientOptions, CredentialProvider};
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::units::format_seconds;

use super::aws_profile::Profile;
use super::settings::Settings;
use super::{misconfigured, unusable_credentials};
use crate::object_store::causes;
use crate::object_store::requests::Requests;

/// Credentials are renewed this long before they expire, or after half their life if it is short.
const RENEWAL_MARGIN: Duration = Duration::from_secs(300);
/// After a failure, the waiting requests of a statement do not each ask the source again.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// Where credentials come from. aws-config reads the details from the environment.
pub(super) enum CredentialSource {
    Profile(Settings),
    WebIdentity,
    Container,
    Instance,
}

/// The provider that all buckets of a registry share, once it has worked.
#[derive(Default)]
pub(in crate::object_store) struct CredentialCache(Mutex<Option<Arc<Provider>>>);

impl CredentialCache {
    /// Returns the provider; `None` on an EC2 instance without a role.
    pub(super) fn get_or_load(
        &self,
        requests: &Requests,
        create: impl FnOnce() -> Result<Provider>,
    ) -> Result<Option<AwsCredentialProvider>> {
        let mut cached = self.0.lock();
        if cached.is_none() {
            let provider = Arc::new(create()?);
            let asked = Arc::clone(&provider);
            if requests.wait(async move { asked.current().await })??.is_some() {
                *cached = Some(provider);
            }
        }
        Ok(cached.clone().map(|provider| provider as AwsCredentialProvider))
    }
}

/// Loads credentials from one source, and keeps them until they are due for renewal.
pub(super) struct Provider {
    source: CredentialSource,
    config: ProviderConfig,
    timeout: Duration,
    state: tokio::sync::Mutex<State>,
}

#[derive(Default)]
struct State {
    lease: Option<Lease>,
    failure: Option<(Instant, Error)>,
}

struct Lease {
    credential: Arc<AwsCredential>,
    renewal: Option<SystemTime>,
    expiry: Option<SystemTime>,
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Provider").finish_non_exhaustive()
    }
}

impl Provider {
    pub(super) fn new(
        source: CredentialSource,
        region: &str,
        options: &ClientOptions,
        timeout: Duration,
    ) -> Result<Self> {
        // The endpoints of containers and instances use plain HTTP.
        let client = ReqwestConnector::default().connect(&options.clone().with_allow_http(true));
        let client = client.map_err(|error| misconfigured("AWS credentials", &error))?;
        let http = sdk::http_client_fn(move |settings, _| {
            let limits = settings.connect_timeout().zip(settings.read_timeout());
            let timeout = limits.map_or(timeout / 4, |(connect, read)| connect + read);
            SharedHttpConnector::new(SdkClient { client: client.clone(), timeout })
        });
        let config = ProviderConfig::without_region()
            .with_region(Some(Region::new(region.to_string())))
            .with_http_client(http);
        Ok(Provider { source, config, timeout, state: tokio::sync::Mutex::default() })
    }

    async fn current(&self) -> Result<Option<Arc<AwsCredential>>> {
        let is_ahead = |time: Option<SystemTime>| time.is_none_or(|time| SystemTime::now() < time);
        let mut state = self.state.lock().await;
        let is_due = state.lease.as_ref().is_none_or(|lease| !is_ahead(lease.renewal));
        if is_due && state.failure.as_ref().is_none_or(|(at, _)| at.elapsed() > FAILURE_PAUSE) {
            match self.load().await {
                Ok(lease) => *state = State { lease, failure: None },
                Err(error) => state.failure = Some((Instant::now(), error)),
            }
        }
        match (&state.lease, &state.failure) {
            (Some(lease), Some(_)) if is_ahead(lease.expiry) => {
                Ok(Some(Arc::clone(&lease.credential)))
            }
            (_, Some((_, error))) => Err(error.clone()),
            (lease, None) => Ok(lease.as_ref().map(|lease| Arc::clone(&lease.credential))),
        }
    }

    async fn load(&self) -> Result<Option<Lease>> {
        let (provider, origin, hint) = self.open_source()?;
        let fail = |cause: String| {
            unusable_credentials(format!("cannot get AWS credentials from {origin}: {cause}"))
                .hint(hint.as_str())
        };
        let loaded = tokio::time::timeout(self.timeout, provider.provide_credentials()).await;
        let credentials = match loaded {
            Ok(Ok(credentials)) => credentials,
            Ok(Err(CredentialsError::CredentialsNotLoaded(_)))
                if matches!(self.source, CredentialSource::Instance) =>
            {
                return Ok(None);
            }
            Ok(Err(error)) => return Err(fail(describe(&error))),
            Err(_) => {
                return Err(fail(format!("no response after {}", format_seconds(self.timeout))));
            }
        };
        check_header_safe(Some(credentials.access_key_id()), credentials.session_token())?;
        let expiry = credentials.expiry();
        let renewal = expiry.map(|expiry| {
            let life = expiry.duration_since(SystemTime::now()).unwrap_or_default();
            expiry - RENEWAL_MARGIN.min(life / 2)
        });
        let credential = Arc::new(AwsCredential {
            key_id: credentials.access_key_id().to_string(),
            secret_key: credentials.secret_access_key().to_string(),
            token: credentials.session_token().map(str::to_string),
        });
        Ok(Some(Lease { credential, renewal, expiry }))
    }

    /// The provider of the source, its name in messages, and the hint for its failures.
    fn open_source(&self) -> Result<(Box<dyn ProvideCredentials>, String, String)> {
        let config = &self.config;
        let (provider, origin, hint): (Box<dyn ProvideCredentials>, _, _) = match &self.source {
            CredentialSource::Profile(settings) => {
                let profile = Profile::load(settings)?;
                let name = &profile.name;
                let provider = ProfileFileCredentialsProvider::builder()
                    .configure(config)
                    .profile_files(profile.files.clone())
                    .profile_name(name);
                let hint = match profile.is_sso() {
                    true => format!("run `aws sso login --profile {name}`"),
                    false => format!(
                        "correct the profile; if it works in the AWS CLI, run `eval \"$(aws \
                         configure export-credentials --profile {name} --format env)\"`"
                    ),
                };
                return Ok((Box::new(provider.build()), format!("the profile '{name}'"), hint));
            }
            CredentialSource::WebIdentity => (
                Box::new(WebIdentityTokenCredentialsProvider::builder().configure(config).build()),
                "the web identity token",
                "check AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE",
            ),
            CredentialSource::Container => (
                Box::new(EcsCredentialsProvider::builder().configure(config).build()),
                "the container",
                "check the role of the container and the AWS_CONTAINER_* variables",
            ),
            CredentialSource::Instance => (
                Box::new(ImdsCredentialsProvider::builder().configure(config).build()),
                "the instance metadata service",
                "check the role of the instance; for public data, set AWS_SKIP_SIGNATURE=true",
            ),
        };
        Ok((provider, origin.to_string(), hint.to_string()))
    }
}

#[async_trait::async_trait]
impl CredentialProvider for Provider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let lost = || unusable_credentials("the role of the instance is no longer available");
        let credential = self.current().await.and_then(|current| current.ok_or_else(lost));
        credential
            .map_err(|error| object_store::Error::Generic { store: "S3", source: Box::new(error) })
    }
}

/// Rejects credentials that cannot be sent in a header, on which object_store would panic.
pub(super) fn check_header_safe(key_id: Option<&str>, token: Option<&str>) -> Result<()> {
    if key_id.into_iter().chain(token).any(|text| text.contains(char::is_control)) {
        let message = "the AWS access key ID or session token contains a control character";
        return Err(unusable_credentials(message).hint("remove line breaks from the value"));
    }
    Ok(())
}

/// The causes of an error on one line, without the generic wrappers.
fn describe(error: &CredentialsError) -> String {
    let specific = causes(error).filter(|cause| !cause.is::<CredentialsError>());
    let mut strings: Vec<String> = specific.map(|cause| cause.to_string()).collect();
    strings.dedup();
    let text = if strings.is_empty() { error.to_string() } else { strings.join(": ") };
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Sends the requests of aws-config with the HTTP client of object_store.
#[derive(Debug, Clone)]
struct SdkClient {
    client: HttpClient,
    timeout: Duration,
}

impl SdkClient {
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, BoxError> {
        let copy = |body: SdkBody| HttpRequestBody::from(body.bytes().unwrap_or_default().to_vec());
        let request = request.try_into_http1x()?.map(copy);
        // The client panics on a URI that is not also a valid URL.
        reqwest::Url::parse(&request.uri().to_string())?;
        let (head, body) = self.client.execute(request).await?.into_parts();
        let body = SdkBody::from(body.bytes().await?);
        Ok(HttpResponse::try_from(http::Response::from_parts(head, body))?)
    }
}

impl sdk::HttpConnector for SdkClient {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let this = self.clone();
        HttpConnectorFuture::new(async move {
            match tokio::time::timeout(this.timeout, this.send(request)).await {
                Ok(response) => response.map_err(ConnectorError::io),
                Err(elapsed) => Err(ConnectorError::timeout(Box::new(elapsed))),
            }
        })
    }
}
