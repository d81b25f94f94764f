//! The secrets of a session: settings for the stores of the URLs in their scope.
//!
//! Each secret has its own registry, so its credentials reach no other session. Invariants: no
//! message quotes a value, and in a confined session no option chooses where requests go.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};

use super::{Objects, Settings, connect};

/// Limit (Object stores): Secrets of one session
const SECRETS_MAX: usize = 100;
/// Limit (Object stores): Length of one value of a secret
const VALUE_LEN_MAX_BYTES: usize = 16 << 10;
/// The secret that `SET s3_...` changes. It comes last, and no statement can name it.
const FROM_SETTINGS: &str = "SET";

/// For each type, the options, their settings, and whether a confined session may give them.
const OPTIONS: [(&str, &str, &str, bool); 9] = [
    ("s3", "key_id", "aws_access_key_id", true),
    ("s3", "secret", "aws_secret_access_key", true),
    ("s3", "session_token", "aws_session_token", true),
    ("s3", "region", "aws_region", true),
    ("s3", "endpoint", "aws_endpoint_url_s3", false),
    ("s3", "profile", "aws_profile", false),
    ("azure", "connection_string", "azure_storage_connection_string", false),
    ("azure", "account_name", "azure_storage_account_name", false),
    ("azure", "endpoint", "azure_storage_endpoint", false),
];

const POSTGRES: &str = "postgres";
/// The options of a secret for PostgreSQL, and their connection parameters.
const POSTGRES_OPTIONS: [(&str, &str); 7] = [
    ("database", "dbname"),
    ("dbname", "dbname"),
    ("host", "host"),
    ("password", "password"),
    ("port", "port"),
    ("sslmode", "sslmode"),
    ("user", "user"),
];

/// By name. Sessions can share the inner map.
pub(super) type Secrets = Mutex<Arc<Mutex<BTreeMap<String, Secret>>>>;

/// The result of CREATE SECRET.
#[derive(Clone)]
pub struct Secret {
    /// As they were written.
    options: Settings,
    objects: Objects,
}

impl Secret {
    /// The name of a secret that was created without one.
    pub fn default_name(&self) -> String {
        format!("__default_{}", self.kind())
    }

    fn kind(&self) -> &str {
        self.options.get("type").map_or("", String::as_str)
    }

    /// The length of its scope, if a URL is in it.
    fn match_len(&self, url: &str) -> Option<usize> {
        let is_s3 = url.starts_with("s3://") || url.starts_with("s3a://");
        let is_own = match self.kind() {
            "s3" => is_s3,
            "azure" => connect::is_azure(url),
            _ => false,
        };
        let scope = self.options.get("scope").map_or("", String::as_str);
        let is_in_scope = url.starts_with(scope) || scope.strip_suffix('/') == Some(url);
        (is_own && is_in_scope).then_some(scope.len())
    }
}

impl Objects {
    /// The same stores, with secrets of their own.
    #[must_use]
    pub fn for_session(&self) -> Self {
        Objects(Arc::clone(&self.0), Arc::default())
    }

    /// From now on, both have the secrets of `other`.
    pub fn share_secrets(&self, other: &Objects) {
        let shared = other.secrets();
        *self.1.lock() = shared;
    }

    fn secrets(&self) -> Arc<Mutex<BTreeMap<String, Secret>>> {
        Arc::clone(&self.1.lock())
    }

    /// The registry of the secret whose scope has the longest match with a URL.
    pub(super) fn find_secret(&self, url: &str) -> Option<Objects> {
        let secrets = self.secrets();
        let secrets = secrets.lock();
        let matches = secrets.iter().filter_map(|(name, secret)| {
            Some(((secret.match_len(url)?, name != FROM_SETTINGS), secret))
        });
        matches.max_by_key(|(rank, _)| *rank).map(|(_, secret)| secret.objects.clone())
    }

    /// The name, the type and the scope of each secret that CREATE SECRET has made.
    pub fn list_secrets(&self) -> Vec<(String, String, Option<String>)> {
        let secrets = self.secrets();
        let secrets = secrets.lock();
        let created = secrets.iter().filter(|(name, _)| *name != FROM_SETTINGS);
        created
            .map(|(name, it)| {
                (name.clone(), it.kind().to_string(), it.options.get("scope").cloned())
            })
            .collect()
    }

    /// The connection parameters in a secret for PostgreSQL, by default the one without a name.
    pub fn postgres_secret(&self, name: Option<&str>) -> Option<BTreeMap<String, String>> {
        let name = name.map_or_else(|| format!("__default_{POSTGRES}"), str::to_lowercase);
        let secret = self.secrets().lock().get(&name).filter(|it| it.kind() == POSTGRES)?.clone();
        let given = POSTGRES_OPTIONS.iter().filter_map(|(option, parameter)| {
            Some((parameter.to_string(), secret.options.get(*option)?.clone()))
        });
        Some(given.collect())
    }

    /// Whether there is a secret of this name.
    pub fn has_secret(&self, name: &str) -> bool {
        self.secrets().lock().contains_key(name)
    }

    /// Adds, replaces or removes a secret.
    ///
    /// # Errors
    /// When there would be too many.
    pub fn set_secret(&self, name: &str, secret: Option<Secret>) -> Result<()> {
        let secrets = self.secrets();
        let mut secrets = secrets.lock();
        secrets.remove(name);
        if secrets.len() >= SECRETS_MAX {
            return Err(invalid(format!("a session can have at most {SECRETS_MAX} secrets"))
                .with_code(ErrorCode::LimitExceeded)
                .hint("remove some with DROP SECRET"));
        }
        secrets.extend(secret.map(|secret| (name.to_string(), secret)));
        Ok(())
    }

    /// Changes options of the secret that `SET s3_...` defines. An empty value removes one.
    ///
    /// # Errors
    /// As [`Objects::new_secret`].
    pub fn change_store_settings(
        &self,
        options: &[(String, String)],
        is_confined: bool,
    ) -> Result<()> {
        let known = self.secrets().lock().get(FROM_SETTINGS).map(|it| it.options.clone());
        let known = known.unwrap_or_else(|| Settings::from([("type".into(), "s3".into())]));
        let all = Vec::from_iter(known.into_iter().chain(options.iter().cloned()));
        let secret = self.new_secret(&all, is_confined)?;
        self.set_secret(FROM_SETTINGS, Some(secret).filter(|it| it.options.len() > 1))
    }

    /// A secret from options with lower-case names. Later ones take precedence.
    ///
    /// # Errors
    /// When an option is invalid, or not allowed.
    pub fn new_secret(&self, options: &[(String, String)], is_confined: bool) -> Result<Secret> {
        let mut options = Settings::from_iter(options.iter().cloned());
        options.retain(|_, value| !value.is_empty());
        options.entry("type".into()).or_default().make_ascii_lowercase();
        let settings = translate(&options, is_confined)?;
        Ok(Secret { options, objects: self.with_overrides(settings) })
    }
}

/// The settings of the stores for the options of a secret.
fn translate(options: &Settings, is_confined: bool) -> Result<Settings> {
    let kind = options.get("type").map_or("", String::as_str);
    if kind == POSTGRES {
        return check_postgres_options(options).map(|()| Settings::new());
    }
    if !["s3", "azure"].contains(&kind) {
        return Err(invalid("the TYPE of a secret must be s3, azure or postgres")
            .hint("for Google Cloud Storage, set GOOGLE_APPLICATION_CREDENTIALS"));
    }
    let denied = |name: &str| {
        Error::sql(format!("permission denied to set the {} of a store", name.to_uppercase()))
            .with_code(ErrorCode::InsufficientPrivilege)
            .hint("in a sandbox or a server, a secret can have only KEY_ID, SECRET, SESSION_TOKEN, REGION and SCOPE")
    };
    let (mut settings, mut scheme) = (Settings::new(), None);
    for (name, value) in options {
        let known = OPTIONS.iter().find(|it| (it.0, it.1) == (kind, name));
        match (name.as_str(), value.to_lowercase().as_str(), known) {
            _ if value.len() > VALUE_LEN_MAX_BYTES => {
                return Err(invalid(format!("the value of `{name}` is too long")));
            }
            (_, _, Some((.., false))) if is_confined => return Err(denied(name)),
            (_, _, Some((_, _, setting, _))) => {
                drop(settings.insert(setting.to_string(), value.clone()))
            }
            ("type" | "scope", ..) | ("provider", "config" | "credential_chain", _) => {}
            // The bucket is always in the path, which reaches the same object.
            ("url_style", "path" | "vhost", _) => {}
            ("use_ssl", "true" | "1" | "on", _) => scheme = Some("https"),
            ("use_ssl", "false" | "0" | "off", _) => scheme = Some("http"),
            ("provider", ..) => return Err(invalid("PROVIDER must be config or credential_chain")),
            ("url_style", ..) => return Err(invalid("the URL style must be 'path' or 'vhost'")),
            ("use_ssl", ..) => return Err(invalid("USE_SSL must be true or false")),
            _ => {
                let own = OPTIONS.iter().filter(|it| it.0 == kind).map(|it| it.1.to_uppercase());
                let names = Vec::from_iter(own).join(", ");
                return Err(invalid(format!(
                    "unknown option `{name}` for a secret of type {kind}"
                ))
                .hint(format!("valid options: {names}, USE_SSL, SCOPE, PROVIDER")));
            }
        }
    }
    let endpoint =
        settings.iter_mut().find(|(name, it)| name.contains("endpoint") && !it.contains("://"));
    if let Some(((_, endpoint), scheme)) = endpoint.zip(scheme) {
        *endpoint = format!("{scheme}://{endpoint}");
    }
    Ok(settings)
}

fn check_postgres_options(options: &Settings) -> Result<()> {
    for (name, value) in options.iter().filter(|(name, _)| *name != "type") {
        if value.len() > VALUE_LEN_MAX_BYTES {
            return Err(invalid(format!("the value of `{name}` is too long")));
        }
        if !POSTGRES_OPTIONS.iter().any(|(known, _)| known == name) {
            let names = POSTGRES_OPTIONS.map(|(name, _)| name.to_uppercase()).join(", ");
            return Err(invalid(format!("unknown option `{name}` for a secret of type postgres"))
                .hint(format!("valid options: {names}")));
        }
    }
    Ok(())
}

fn invalid(message: impl Into<String>) -> Error {
    Error::sql(message).with_code(ErrorCode::InvalidParameterValue)
}
