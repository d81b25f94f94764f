//! Object store clients: builds the store for a URL such as `s3://bucket` from the settings.
//!
//! Without credentials, requests are unsigned, so public data needs no account. The exception is a
//! machine that is configured to use an instance role. Credentials that are named but unusable are
//! an error: a request is never signed as another identity.

#[cfg(feature = "cloud")]
mod aws;
#[cfg(feature = "cloud")]
mod aws_credentials;
#[cfg(feature = "cloud")]
mod aws_profile;
#[cfg(feature = "cloud")]
mod aws_region;
#[cfg(feature = "cloud")]
mod azure;
#[cfg(feature = "cloud")]
mod confined;
#[cfg(feature = "cloud")]
mod environment;
#[cfg(feature = "cloud")]
mod google;
#[cfg(feature = "iceberg")]
pub(super) mod service;
#[cfg(feature = "cloud")]
mod settings;
#[cfg(feature = "cloud")]
mod transport;
#[cfg(feature = "cloud")]
mod web;

use std::sync::Arc;

#[cfg(feature = "cloud")]
pub(super) use aws_credentials::CredentialCache;
use object_store::ObjectStore;
use swath_common::error::{Error, ErrorCode, Result};

use super::Inner;

/// For each kind of store, whether a setting chooses an identity.
#[cfg(feature = "cloud")]
pub(super) const CREDENTIAL_TESTS: [fn(&str) -> bool; 3] =
    [aws::is_credential, azure::is_credential, google::is_credential];

/// Whether a URL has one of the schemes of Azure Storage.
pub(super) fn is_azure(url: &str) -> bool {
    let scheme = url.split_once("://").map(|(scheme, _)| scheme);
    matches!(scheme, Some("az" | "azure" | "abfs" | "abfss" | "adl"))
}

/// The hint for a request that the store has denied.
pub(super) fn credentials_hint(url: &str) -> &'static str {
    match url.split_once("://").map(|(scheme, _)| scheme) {
        Some("s3" | "s3a") => {
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or set AWS_PROFILE to a profile in \
             ~/.aws"
        }
        Some("gs") => "set GOOGLE_APPLICATION_CREDENTIALS to the path of the key file",
        _ if is_azure(url) => {
            "set AZURE_STORAGE_ACCOUNT_NAME with AZURE_STORAGE_ACCOUNT_KEY or \
             AZURE_STORAGE_SAS_TOKEN, or set AZURE_STORAGE_AUTH_MODE=login after `az login`"
        }
        _ => "HTTP authentication is not supported; download the file first",
    }
}

#[cfg(not(feature = "cloud"))]
pub(super) fn connect(root: &str, _registry: &Inner) -> Result<Arc<dyn ObjectStore>> {
    Err(Error::sql(format!(
        "cannot read {root}: this build of swath does not support object stores"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("build swath with the `cloud` feature, or copy the files to a local directory"))
}

/// Builds the store for the URLs that begin with `root`.
#[cfg(feature = "cloud")]
pub(super) fn connect(root: &str, registry: &Inner) -> Result<Arc<dyn ObjectStore>> {
    let scheme = root.split_once("://").map_or(root, |(scheme, _)| scheme);
    // These characters pass URL parsing, but object_store 0.13 panics on them in a request.
    let host = root.split(['/', '?', '#']).nth(2).unwrap_or_default();
    if let Some(odd) = host.chars().find(|letter| "\"%`{}".contains(*letter)) {
        return Err(Error::sql(format!("invalid character '{odd}' in the host or bucket name"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("use s3://bucket/path or https://host/path"));
    }
    match scheme {
        "s3" | "s3a" => aws::connect(root, registry),
        "gs" => google::connect(root, registry),
        _ if is_azure(root) => azure::connect(root, registry),
        "http" | "https" => web::connect(root, registry),
        "postgres" | "postgresql" => Err(Error::unsupported("a database as a location")
            .hint("to read its tables: ATTACH 'postgresql://user@host/database' AS db; SHOW TABLES FROM db")),
        _ => Err(Error::unsupported(format!("URL scheme {scheme}://"))
            .hint("supported schemes: s3://, gs://, az://, abfss://, https://, http://, file://")),
    }
}

/// The error for settings that the builder of a store rejects.
#[cfg(feature = "cloud")]
fn misconfigured(root: &str, error: &object_store::Error) -> Error {
    let (root, reason) = (super::shown(root), super::reason(error));
    invalid_setting(format!("cannot configure the object store for {root}: {reason}"))
}

#[cfg(feature = "cloud")]
fn invalid_setting(message: impl Into<String>) -> Error {
    Error::sql(message).with_code(ErrorCode::InvalidParameterValue)
}

/// The error for credentials that are named but cannot be used.
#[cfg(feature = "cloud")]
fn unusable_credentials(message: impl Into<String>) -> Error {
    Error::data(message).with_code(ErrorCode::InsufficientPrivilege)
}
