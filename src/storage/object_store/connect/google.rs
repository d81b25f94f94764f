//! The client for Google Cloud Storage.
//!
//! External accounts and the impersonation of service accounts are not supported.

use std::sync::Arc;

use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder, GoogleConfigKey as Key};
use object_store::{ObjectStore, StaticCredentialProvider};
use swath_common::error::Result;

use super::settings::{Settings, endpoint_url};
use super::transport::{Transport, client_options};
use super::{environment, misconfigured};
use crate::object_store::Inner;

/// Where `gcloud auth application-default login` writes, below the home directory.
const DEFAULT_CREDENTIALS: &str = match cfg!(windows) {
    true => "AppData/Roaming/gcloud/application_default_credentials.json",
    false => ".config/gcloud/application_default_credentials.json",
};

/// An OAuth2 access token, such as a catalog vends.
const BEARER_TOKEN: &str = "google_bearer_token";

pub(super) fn connect(root: &str, registry: &Inner) -> Result<Arc<dyn ObjectStore>> {
    let settings = Settings::new(registry, "google_", is_credential);
    let mut transport = Transport::new(registry)?;
    transport.accepts_gzip = true;
    let endpoint = settings.get("google_base_url").map(endpoint_url).transpose()?;
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_url(root)
        .with_retry(transport.retry_config())
        .with_http_connector(transport)
        .with_client_options(client_options(endpoint.as_deref()));
    let mut has_key = false;
    for (key, value) in settings.known() {
        has_key |= is_key(key);
        builder = builder.with_config(key, value);
    }
    if let Some(endpoint) = endpoint {
        builder = builder.with_config(Key::BaseUrl, endpoint);
    }
    if let Some(token) = settings.get(BEARER_TOKEN).filter(|_| !has_key) {
        if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(super::unusable_credentials("GOOGLE_BEARER_TOKEN has invalid characters"));
        }
        has_key = true;
        let credential = GcpCredential { bearer: token.to_string() };
        builder = builder.with_credentials(Arc::new(StaticCredentialProvider::new(credential)));
    }
    if settings.finds_credentials
        && !has_key
        && let Some(path) = environment::in_home(DEFAULT_CREDENTIALS).filter(|path| path.is_file())
    {
        has_key = true;
        builder = builder.with_application_credentials(path.to_string_lossy());
    }
    let is_unsigned = settings.flag("google_skip_signature")?.unwrap_or_else(|| {
        !(has_key
            || settings.has("google_instance_role")
            || settings.finds_credentials && environment::is_compute_engine())
    });
    if is_unsigned {
        // Without a provider, the builder would look for credentials by itself.
        let none = StaticCredentialProvider::new(GcpCredential { bearer: String::new() });
        builder = builder.with_credentials(Arc::new(none));
    }
    let store = builder.with_skip_signature(is_unsigned).build().map_err(|error| {
        misconfigured(root, &error).hint(
            "set GOOGLE_APPLICATION_CREDENTIALS to the key file of a service account, or run \
             `gcloud auth application-default login`; for public data, set \
             GOOGLE_SKIP_SIGNATURE=true",
        )
    })?;
    Ok(Arc::new(store))
}

fn is_key(key: Key) -> bool {
    matches!(key, Key::ServiceAccount | Key::ServiceAccountKey | Key::ApplicationCredentials)
}

pub(super) fn is_credential(name: &str) -> bool {
    matches!(name, BEARER_TOKEN | "google_instance_role" | "google_skip_signature")
        || name.parse().is_ok_and(is_key)
}
