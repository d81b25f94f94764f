//! The options of ATTACH for a REST catalog. Their names are those of DuckDB.
//!
//! The settings `ICEBERG_<OPTION>` of the environment or the engine are defaults, but only for the
//! endpoint in `ICEBERG_ENDPOINT`. Otherwise a statement could have their secrets sent anywhere.

use std::collections::BTreeMap;

use reqwest::Url;
use swath_common::error::{Error, ErrorCode, Result, nearest};

use crate::object_store::Objects;

const SETTING_PREFIX: &str = "iceberg_";
const NAMES: [&str; 12] = [
    "access_delegation_mode",
    "authorization_type",
    "client_id",
    "client_secret",
    "endpoint",
    "endpoint_type",
    "oauth2_scope",
    "oauth2_server_uri",
    "prefix",
    "sigv4_region",
    "sigv4_service",
    "token",
];
/// These come from the statement or from the settings, and never from both.
const CREDENTIALS: [&str; 4] = ["client_id", "client_secret", "oauth2_server_uri", "token"];

pub(super) struct CatalogOptions {
    /// Without a trailing slash.
    pub endpoint: String,
    pub warehouse: String,
    /// The part of the URLs after `/v1/`, if not the one that the catalog names.
    pub prefix: Option<String>,
    pub authorization: Authorization,
    pub uses_vended_credentials: bool,
}

pub(super) enum Authorization {
    None,
    Token(String),
    OAuth2(ClientCredentials),
    SigV4 { service: String, region: Option<String> },
}

pub(super) struct ClientCredentials {
    pub server: String,
    pub id: String,
    pub secret: String,
    pub scope: String,
}

fn invalid_option(message: impl Into<String>) -> Error {
    Error::sql(message).with_code(ErrorCode::InvalidParameterValue)
}

impl CatalogOptions {
    pub(super) fn new(
        warehouse: &str,
        given: &[(String, String)],
        objects: &Objects,
    ) -> Result<Self> {
        let mut values = with_defaults(given, objects)?;
        let mut take = |name: &str| values.remove(name);
        let mut choose = |name: &str, words: &[&str]| match take(name).map(|it| it.to_lowercase()) {
            Some(word) if !words.contains(&word.as_str()) => Err(invalid_option(format!(
                "{} must be one of: {}",
                name.to_uppercase(),
                words.join(", ")
            ))),
            word => Ok(word),
        };
        let kind = choose("authorization_type", &["none", "oauth2", "sigv4"])?;
        let delegation = choose("access_delegation_mode", &["none", "vended_credentials"])?;
        let aws_service =
            choose("endpoint_type", &["glue", "s3_tables"])?.map(|it| it.replace('_', ""));
        // The warehouse of S3 Tables is an ARN.
        let in_arn = warehouse.strip_prefix("arn:").and_then(|rest| rest.split(':').nth(2));
        let region = take("sigv4_region").or(in_arn.map(str::to_string));
        let endpoint = match (take("endpoint"), &aws_service) {
            (Some(endpoint), _) => parse_url("ENDPOINT", &endpoint)?,
            (None, Some(service)) => {
                let region = objects.aws_region(region.as_deref())?;
                format!("https://{service}.{region}.amazonaws.com/iceberg")
            }
            (None, None) => {
                return Err(invalid_option("ATTACH needs the ENDPOINT of the Iceberg catalog")
                    .hint(
                        "use (TYPE iceberg, ENDPOINT 'https://host/path'), or set ICEBERG_ENDPOINT",
                    ));
            }
        };
        let default_kind = aws_service.as_ref().map(|_| "sigv4");
        let (token, id, secret) = (take("token"), take("client_id"), take("client_secret"));
        let authorization = match (kind.as_deref().or(default_kind), token, id, secret) {
            (Some("none"), ..) | (None, None, None, None) => Authorization::None,
            (Some("sigv4"), ..) => {
                let host = endpoint.split("://").nth(1).filter(|it| it.contains(".amazonaws.com"));
                let label = |idx: usize| Some(host?.split('.').nth(idx)?.to_string());
                let is_known = |name: &String| ["glue", "s3tables"].contains(&name.as_str());
                let in_host = label(0).filter(is_known);
                let region = region.or_else(|| in_host.as_ref().and(label(1)));
                let service = take("sigv4_service").or(aws_service).or(in_host);
                Authorization::SigV4 { service: service.unwrap_or("execute-api".into()), region }
            }
            (_, Some(token), None, None) => Authorization::Token(token),
            (_, None, Some(id), Some(secret)) => {
                let server =
                    take("oauth2_server_uri").map(|url| parse_url("OAUTH2_SERVER_URI", &url));
                Authorization::OAuth2(ClientCredentials {
                    server: server.unwrap_or_else(|| Ok(format!("{endpoint}/v1/oauth/tokens")))?,
                    id,
                    secret,
                    scope: take("oauth2_scope").unwrap_or("PRINCIPAL_ROLE:ALL".into()),
                })
            }
            _ => {
                return Err(invalid_option("specify either TOKEN, or CLIENT_ID and CLIENT_SECRET"));
            }
        };
        Ok(CatalogOptions {
            endpoint,
            warehouse: warehouse.to_string(),
            prefix: take("prefix"),
            authorization,
            uses_vended_credentials: delegation.as_deref() != Some("none"),
        })
    }
}

fn with_defaults(
    given: &[(String, String)],
    objects: &Objects,
) -> Result<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    for (name, value) in given {
        if !NAMES.contains(&name.as_str()) {
            let hint = match nearest(name, NAMES) {
                Some(nearest) => format!("did you mean {}?", nearest.to_uppercase()),
                None => format!("valid options: {}", NAMES.join(", ").to_uppercase()),
            };
            return Err(invalid_option(format!("unknown option `{name}` of ATTACH")).hint(hint));
        }
        if values.insert(name.clone(), value.clone()).is_some() {
            return Err(invalid_option(format!("option `{name}` is specified twice")));
        }
    }
    let mut defaults = objects.service_settings(SETTING_PREFIX, &NAMES);
    let endpoint =
        |all: &BTreeMap<String, String>| parse_url("ENDPOINT", all.get("endpoint")?).ok();
    let is_same_catalog = match values.contains_key("endpoint") {
        true => endpoint(&values) == endpoint(&defaults),
        false => !values.contains_key("endpoint_type"),
    };
    if is_same_catalog && defaults.contains_key("endpoint") {
        if CREDENTIALS.iter().any(|name| values.contains_key(*name)) {
            defaults.retain(|name, _| !CREDENTIALS.contains(&name.as_str()));
        }
        defaults.extend(values);
        return Ok(defaults);
    }
    Ok(values)
}

/// A URL without a trailing slash. Without a scheme, it uses HTTPS, or HTTP on loopback.
pub(super) fn parse_url(option: &str, text: &str) -> Result<String> {
    let url = Objects::endpoint_url(text).ok().filter(|url| {
        Url::parse(url).is_ok_and(|url| {
            !url.authority().contains('@') && url.query().is_none() && url.fragment().is_none()
        })
    });
    url.ok_or_else(|| {
        invalid_option(format!("{option} must be an HTTP(S) URL without a user name or a query"))
    })
}
