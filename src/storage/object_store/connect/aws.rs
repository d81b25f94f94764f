//! The client for Amazon S3 and compatible stores: its endpoint, region and identity.

use std::sync::Arc;

use object_store::aws::{
    AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, resolve_bucket_region,
};
use object_store::{Certificate, ClientOptions, ObjectStore};
use swath_common::error::{Error, Result};

use super::aws_credentials::{CredentialSource, Provider, check_header_safe};
use super::aws_profile::{PROFILE_NAMES, Profile};
use super::aws_region::{RegionConnector, is_region};
use super::settings::{Settings, endpoint_url};
use super::transport::{Transport, client_options};
use super::{environment, invalid_setting, misconfigured, unusable_credentials};
use crate::object_store::{Action, Inner, failed};

const DEFAULT_REGION: &str = "us-east-1";
const KEY_ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";
const TOKEN_NAMES: [&str; 2] = ["aws_session_token", "aws_token"];
const ROLE: &str = "aws_role_arn";
const WEB_TOKEN: &str = "aws_web_identity_token_file";
const CONTAINER_PATH: &str = "aws_container_credentials_relative_uri";
const CONTAINER_URL: &str = "aws_container_credentials_full_uri";
const CONTAINER_TOKEN: &str = "aws_container_authorization_token_file";
const INSTANCE_NAMES: [&str; 2] = ["aws_metadata_endpoint", "aws_instance_role"];
const SKIP_SIGNATURE: &str = "aws_skip_signature";

/// Who signs the requests.
enum Identity {
    Anonymous,
    /// object_store finds all it needs in the settings.
    Configured,
    Provided(CredentialSource),
}

pub(super) fn connect(root: &str, registry: &Inner) -> Result<Arc<dyn ObjectStore>> {
    Ok(Arc::new(build_store(root, registry, None)?.0))
}

/// The region of another service of AWS: the given one, or else the configured one.
#[cfg(feature = "iceberg")]
pub(super) fn service_region(registry: &Inner, given: Option<&str>) -> Result<String> {
    let (settings, profile) = load_settings(registry)?;
    Ok(choose_region(given, &settings, &profile)?.unwrap_or(DEFAULT_REGION).to_string())
}

/// The credentials that sign the requests to S3, for another service.
#[cfg(feature = "iceberg")]
pub(super) fn find_credentials(
    registry: &Inner,
    region: &str,
) -> Result<object_store::aws::AwsCredentialProvider> {
    // Building a store sends no request to its bucket.
    match build_store("s3://unused", registry, Some(region))? {
        (store, true) => Ok(Arc::clone(store.credentials())),
        (_, false) => Err(unusable_credentials("SigV4 needs AWS credentials")
            .hint(super::credentials_hint("s3://"))),
    }
}

fn load_settings(registry: &Inner) -> Result<(Settings, Profile)> {
    let settings = Settings::new(registry, "aws_", is_credential);
    let profile = match registry.reads_env || settings.first(&PROFILE_NAMES).is_some() {
        true => Profile::load(&settings)?,
        false => Profile::default(),
    };
    Ok((settings, profile))
}

fn choose_region<'a>(
    given: Option<&'a str>,
    settings: &'a Settings,
    profile: &'a Profile,
) -> Result<Option<&'a str>> {
    let configured =
        settings.first(&["aws_region", "aws_default_region"]).or(profile.get("region"));
    match given.or(configured) {
        Some(region) if !is_region(region) => {
            Err(invalid_setting(format!("invalid AWS region {region:?}"))
                .hint("set AWS_REGION to a name such as eu-west-1"))
        }
        region => Ok(region),
    }
}

/// The store of a bucket, and whether it signs its requests.
fn build_store(root: &str, registry: &Inner, region: Option<&str>) -> Result<(AmazonS3, bool)> {
    let (settings, profile) = load_settings(registry)?;
    let mut transport = Transport::new(registry)?;
    let identity = choose_identity(&settings, &profile)?;
    let endpoint = settings.first(&["aws_endpoint_url_s3", "aws_endpoint_url", "aws_endpoint"]);
    let endpoint = endpoint.or(profile.s3_endpoint()).map(endpoint_url).transpose()?;
    let region = choose_region(region, &settings, &profile)?;
    let mut options = client_options(endpoint.as_deref());
    if let Some(path) = settings.get("aws_ca_bundle").or(profile.get("ca_bundle")) {
        let (pem, certificates) = read_certificates(path)?;
        transport.ca_bundle = pem;
        options = certificates.into_iter().fold(options, ClientOptions::with_root_certificate);
    }
    let mut builder = AmazonS3Builder::new()
        .with_retry(transport.retry_config())
        .with_client_options(options.clone());
    for (key, value) in settings.known() {
        if let Key::Client(key) = key {
            options = options.with_config(key, value.clone());
        }
        builder = builder.with_config(key, value);
    }
    let (mut builder, is_signed) = match identity {
        Identity::Anonymous => (builder.with_skip_signature(true), false),
        Identity::Configured => (builder, true),
        Identity::Provided(source) => {
            let region = region.unwrap_or(DEFAULT_REGION);
            let create = || Provider::new(source, region, &options, transport.timeout);
            match registry.aws_credentials.get_or_load(&registry.requests, create)? {
                Some(provider) => (builder.with_credentials(provider), true),
                None => (builder.with_skip_signature(true), false),
            }
        }
    };
    let bucket = root.split_once("://").map_or("", |(_, bucket)| bucket);
    let region = match (region, &endpoint) {
        (Some(region), _) => region.to_string(),
        (None, Some(_)) => DEFAULT_REGION.to_string(),
        (None, None) => {
            find_region(root, bucket, options.with_timeout(transport.timeout), registry)?
        }
    };
    if let Some(endpoint) = endpoint {
        builder = builder.with_config(Key::S3Endpoint, endpoint);
    }
    let connector = RegionConnector::new(transport, &region);
    // The bucket is that of the URL, whichever one a setting names.
    let builder = builder.with_bucket_name(bucket).with_region(region);
    let store = builder.with_http_connector(connector.clone()).build();
    let store = store.map_err(|error| misconfigured(root, &error))?;
    connector.sign_with(store.credentials());
    Ok((store, is_signed))
}

/// Takes the first source of credentials that is configured. There is no fallback from a source
/// that fails, because the next one would be another identity.
fn choose_identity(settings: &Settings, profile: &Profile) -> Result<Identity> {
    let skips_signature = settings.flag(SKIP_SIGNATURE)?;
    if skips_signature == Some(true) {
        return Ok(Identity::Anonymous);
    }
    let finds = settings.finds_credentials;
    if !finds {
        // The environment may hold a role that its keys already belong to, but options do not.
        require_together(settings, ROLE, WEB_TOKEN)?;
        require_together(settings, CONTAINER_URL, CONTAINER_TOKEN)?;
    }
    if require_together(settings, KEY_ID, SECRET)? {
        check_header_safe(settings.get(KEY_ID), settings.first(&TOKEN_NAMES))?;
        return Ok(Identity::Configured);
    }
    let from_profile = || Identity::Provided(CredentialSource::Profile(settings.clone()));
    let from = |source| if finds { Identity::Provided(source) } else { Identity::Configured };
    Ok(if settings.first(&PROFILE_NAMES).is_some() {
        profile.require_credentials()?;
        from_profile()
    } else if require_together(settings, ROLE, WEB_TOKEN)? {
        from(CredentialSource::WebIdentity)
    } else if finds && profile.has_credentials() {
        from_profile()
    } else if settings.has(CONTAINER_PATH) || settings.has(CONTAINER_URL) {
        from(CredentialSource::Container)
    } else if settings.flag("aws_ec2_metadata_disabled")? == Some(true) {
        Identity::Anonymous
    } else if finds && settings.has("aws_ec2_metadata_service_endpoint") {
        Identity::Provided(CredentialSource::Instance)
    } else if settings.first(&INSTANCE_NAMES).is_some() || skips_signature == Some(false) {
        Identity::Configured
    } else if finds && environment::is_ec2() {
        Identity::Provided(CredentialSource::Instance)
    } else {
        Identity::Anonymous
    })
}

/// Whether two settings are both present; an error if only one is.
fn require_together(settings: &Settings, one: &str, other: &str) -> Result<bool> {
    let (present, missing) = match (settings.has(one), settings.has(other)) {
        (true, false) => (one.to_uppercase(), other.to_uppercase()),
        (false, true) => (other.to_uppercase(), one.to_uppercase()),
        (both, _) => return Ok(both),
    };
    Err(unusable_credentials(format!("{present} is set, but {missing} is not"))
        .hint(format!("set {missing}, or unset {present}")))
}

pub(super) fn is_credential(name: &str) -> bool {
    let single = [
        KEY_ID,
        SECRET,
        ROLE,
        WEB_TOKEN,
        CONTAINER_PATH,
        CONTAINER_URL,
        CONTAINER_TOKEN,
        SKIP_SIGNATURE,
    ];
    single.contains(&name) || [TOKEN_NAMES, PROFILE_NAMES, INSTANCE_NAMES].concat().contains(&name)
}

/// The contents of a file, and the certificates in it.
fn read_certificates(path: &str) -> Result<(Vec<u8>, Vec<Certificate>)> {
    let unusable = |reason: String| -> Error {
        invalid_setting(format!("cannot use the CA bundle {path}: {reason}"))
            .hint("set AWS_CA_BUNDLE to a file of certificates in PEM format")
    };
    let pem = std::fs::read(path).map_err(|error| unusable(error.to_string()))?;
    let certificates = Certificate::from_pem_bundle(&pem).ok().filter(|all| !all.is_empty());
    let invalid = || unusable("it contains no valid certificate".to_string());
    Ok((pem, certificates.ok_or_else(invalid)?))
}

fn find_region(
    root: &str,
    bucket: &str,
    options: ClientOptions,
    registry: &Inner,
) -> Result<String> {
    let bucket = bucket.to_string();
    registry.requests.wait(async move { resolve_bucket_region(&bucket, &options).await })?.map_err(
        |error| {
            failed(Action::FindRegion, root, &error)
                .hint("set AWS_REGION, or set AWS_ENDPOINT_URL for an S3-compatible store")
        },
    )
}
