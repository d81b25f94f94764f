//! Authorized requests to a REST catalog. The transport retries them.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, StatusCode};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::options::{Authorization, ClientCredentials};
use crate::iceberg::source::METADATA_LEN_MAX_BYTES;
use crate::object_store::{Objects, ServiceClient, ServiceRequest};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// The status with which the protocol reports an expired token, besides 401.
const TOKEN_EXPIRED: u16 = 419;
const MESSAGE_CHARS_MAX: usize = 500;

pub(super) fn encode(part: &str) -> String {
    utf8_percent_encode(part, RESERVED).to_string()
}

pub(super) struct CatalogClient {
    http: ServiceClient,
    authorization: Authorization,
    /// The last OAuth2 token, and when it is due for renewal.
    token: Mutex<Option<(String, Option<Instant>)>>,
    /// A server that the catalog tells its clients to use instead.
    pub(super) other_endpoint: Option<String>,
}

impl CatalogClient {
    pub(super) fn new(authorization: Authorization, objects: &Objects) -> Result<Self> {
        let mut http = objects.service_client(METADATA_LEN_MAX_BYTES)?;
        if let Authorization::SigV4 { service, region } = &authorization {
            http = http.with_sigv4(service, region.as_deref(), objects)?;
        }
        Ok(CatalogClient { http, authorization, token: Mutex::default(), other_endpoint: None })
    }

    /// Gets a JSON document. The error has the code `UndefinedObject` if it does not exist.
    pub(super) fn get<T: DeserializeOwned>(
        &self,
        url: &str,
        headers: &[(&'static str, &str)],
    ) -> Result<T> {
        let send = || {
            let bearer = self.current_token()?.map(|token| format!("Bearer {token}"));
            let authorization = bearer.as_deref().map(|bearer| ("authorization", bearer));
            let headers = Vec::from_iter(headers.iter().copied().chain(authorization));
            self.http.send(ServiceRequest {
                method: Method::GET,
                url,
                headers: &headers,
                body: String::new(),
            })
        };
        let mut response = send()?;
        let is_expired =
            [StatusCode::UNAUTHORIZED.as_u16(), TOKEN_EXPIRED].contains(&response.0.as_u16());
        if is_expired && self.token.lock().take().is_some() {
            response = send()?;
        }
        self.decode(url, response).map_err(|error| match &self.other_endpoint {
            Some(other) => error.hint(format!(
                "the catalog refers its clients to another server; to use that, ATTACH with ENDPOINT '{other}'"
            )),
            None => error,
        })
    }

    fn current_token(&self) -> Result<Option<String>> {
        let credentials = match &self.authorization {
            Authorization::None | Authorization::SigV4 { .. } => return Ok(None),
            Authorization::Token(token) => return Ok(Some(token.clone())),
            Authorization::OAuth2(credentials) => credentials,
        };
        let known = self.token.lock().clone();
        let token = match known.filter(|(_, due)| due.is_none_or(|due| Instant::now() < due)) {
            Some(token) => token,
            None => self.request_token(credentials)?,
        };
        Ok(Some(self.token.lock().insert(token).0.clone()))
    }

    /// The client credentials flow of OAuth2.
    fn request_token(&self, credentials: &ClientCredentials) -> Result<(String, Option<Instant>)> {
        let ClientCredentials { server, id, secret, scope } = credentials;
        let [id, secret, scope] = [id, secret, scope].map(|value| encode(value));
        let response = self.http.send(ServiceRequest {
            method: Method::POST,
            url: server,
            headers: &[("content-type", "application/x-www-form-urlencoded")],
            body: format!(
                "grant_type=client_credentials&client_id={id}&client_secret={secret}&scope={scope}"
            ),
        })?;
        let grant: Value = self.decode(server, response)?;
        let token = grant["access_token"].as_str().ok_or_else(|| malformed(server))?;
        let half_life =
            grant["expires_in"].as_u64().map(|seconds| Duration::from_secs(seconds) / 2);
        Ok((token.to_string(), half_life.and_then(|it| Instant::now().checked_add(it))))
    }

    fn decode<T: DeserializeOwned>(
        &self,
        url: &str,
        (status, body): (StatusCode, Bytes),
    ) -> Result<T> {
        if status.is_success() {
            // The error of the parser may quote a vended secret.
            return serde_json::from_slice(&body).map_err(|_| malformed(url));
        }
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let reasons = [
            &json["error"]["message"],
            &json["error_description"],
            &json["error"],
            &json["message"],
        ];
        let reason = reasons.into_iter().find_map(Value::as_str).map(|it| self.mask_secrets(it));
        let reason =
            reason.map(|it| format!(": {}", String::from_iter(it.chars().take(MESSAGE_CHARS_MAX))));
        let message =
            format!("the Iceberg catalog responded with {status}{}", reason.unwrap_or_default());
        let error = Error::data(message).at(place_of(url));
        Err(match status.as_u16() {
            401 | 403 | TOKEN_EXPIRED => error.with_code(ErrorCode::InsufficientPrivilege).hint(
                "check TOKEN, or CLIENT_ID and CLIENT_SECRET, or AUTHORIZATION_TYPE 'sigv4' in ATTACH",
            ),
            404 => error.with_code(ErrorCode::UndefinedObject),
            300..=399 => error.with_code(ErrorCode::IoError).hint("redirects are not followed; check ENDPOINT"),
            _ => error.with_code(ErrorCode::IoError),
        })
    }

    /// A server may quote the credentials that it rejects.
    fn mask_secrets(&self, message: &str) -> String {
        let configured = match &self.authorization {
            Authorization::Token(token) => Some(token.clone()),
            Authorization::OAuth2(credentials) => Some(credentials.secret.clone()),
            // AWS quotes the request that it expected to be signed, with the session token.
            Authorization::SigV4 { .. } => {
                return message.lines().next().unwrap_or_default().into();
            }
            Authorization::None => None,
        };
        let secrets =
            configured.into_iter().chain(self.token.lock().clone().map(|(token, _)| token));
        let spellings = secrets.filter(|it| !it.is_empty()).flat_map(|it| [encode(&it), it]);
        spellings.fold(message.to_string(), |message, secret| message.replace(&secret, "***"))
    }
}

fn place_of(url: &str) -> Place {
    Place::file(url.split('?').next().unwrap_or(url))
}

pub(super) fn malformed(url: &str) -> Error {
    Error::data("the response is not that of an Iceberg REST catalog")
        .with_code(ErrorCode::BadFileFormat)
        .at(place_of(url))
        .hint("ENDPOINT is the part of the URL before /v1/config")
}
