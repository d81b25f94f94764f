//! The settings of one kind of store: the caller's options, over the environment if it is enabled.
//!
//! Credentials come from one of the two, never from a mix: a key from an option must not be paired
//! with a session token from the environment.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;

use swath_common::error::Result;

use super::{environment, invalid_setting};
use crate::object_store::{Inner, lowercase_names};

/// Values by their names in lower case. They may be secret.
#[derive(Clone)]
pub(super) struct Settings {
    options: BTreeMap<String, String>,
    variables: BTreeMap<String, String>,
    /// Whether credentials may come from the environment, configuration files or the machine.
    pub(super) finds_credentials: bool,
}

impl Settings {
    /// Collects the settings whose names start with `prefix`. `is_credential` selects those that
    /// choose an identity.
    pub(super) fn new(registry: &Inner, prefix: &str, is_credential: fn(&str) -> bool) -> Self {
        let mut options =
            lowercase_names(registry.lookup.map(|lookup| lookup()).unwrap_or_default());
        options.extend(registry.settings.clone());
        options.retain(|name, _| name.starts_with(prefix));
        let has_credentials = options.keys().any(|name| is_credential(name));
        let mut variables =
            if registry.reads_env { environment::variables(prefix) } else { BTreeMap::new() };
        variables.retain(|name, _| !(has_credentials && is_credential(name)));
        Settings { options, variables, finds_credentials: registry.reads_env && !has_credentials }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.first(&[name])
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// The value of a setting that has several names, in the order of their precedence.
    pub(super) fn first(&self, names: &[&str]) -> Option<&str> {
        [&self.options, &self.variables]
            .into_iter()
            .find_map(|values| names.iter().find_map(|name| values.get(*name)))
            .map(String::as_str)
    }

    /// The value of a Boolean setting.
    pub(super) fn flag(&self, name: &str) -> Result<Option<bool>> {
        match self.get(name).map(str::to_lowercase).as_deref() {
            None => Ok(None),
            Some("true" | "1" | "on" | "yes" | "y") => Ok(Some(true)),
            Some("false" | "0" | "off" | "no" | "n") => Ok(Some(false)),
            Some(_) => {
                Err(invalid_setting(format!("{} must be true or false", name.to_uppercase())))
            }
        }
    }

    /// The settings that object_store knows as keys of type `K`. Later ones take precedence.
    pub(super) fn known<K: FromStr>(&self) -> Vec<(K, String)> {
        let all = self.variables.iter().chain(&self.options);
        all.filter_map(|(name, value)| Some((name.parse().ok()?, value.clone()))).collect()
    }
}

impl crate::object_store::Objects {
    /// The settings that have one of these names after a prefix, without it. They all come from the
    /// options, or all from the environment.
    pub fn service_settings(&self, prefix: &str, names: &[&str]) -> BTreeMap<String, String> {
        let settings = Settings::new(&self.0, prefix, |_| true);
        let find = |name: &&str| {
            Some((name.to_string(), settings.get(&format!("{prefix}{name}"))?.into()))
        };
        names.iter().filter_map(find).collect()
    }
}

/// Turns a configured endpoint into a URL. Without a scheme it uses HTTPS, or HTTP on loopback.
pub(super) fn endpoint_url(endpoint: &str) -> Result<String> {
    let invalid = || {
        invalid_setting("the endpoint of the object store is not a valid HTTP(S) URL")
            .hint("write it as https://host or http://host:port")
    };
    let endpoint = endpoint.trim();
    let has_scheme = endpoint.contains("://");
    let text = if has_scheme { endpoint.to_string() } else { format!("https://{endpoint}") };
    let mut url = reqwest::Url::parse(&text).map_err(|_| invalid())?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    if !has_scheme && is_loopback {
        url = reqwest::Url::parse(&format!("http://{endpoint}")).map_err(|_| invalid())?;
    }
    // object_store panics on a URL that is not also a valid URI.
    if !matches!(url.scheme(), "http" | "https") || url.as_str().parse::<http::Uri>().is_err() {
        return Err(invalid());
    }
    Ok(url.as_str().trim_end_matches('/').to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_get_a_scheme() {
        for (endpoint, url) in [
            ("127.0.0.1:9000", Some("http://127.0.0.1:9000")),
            ("localhost:9000/", Some("http://localhost:9000")),
            ("[::1]:9000", Some("http://[::1]:9000")),
            ("https://localhost:9000", Some("https://localhost:9000")),
            ("store.example", Some("https://store.example")),
            ("HTTP://store.example/base/", Some("http://store.example/base")),
            ("ftp://store.example", None),
            ("http://a b", None),
            ("http://{a}", None),
            ("", None),
        ] {
            assert_eq!(endpoint_url(endpoint).ok().as_deref(), url, "{endpoint}");
        }
    }
}
