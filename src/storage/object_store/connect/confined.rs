//! The HTTP client of a store in a sandbox. That of object_store follows every redirect and has no
//! option against it, so this one is built from the same settings.

use std::time::Duration;

use object_store::{ClientConfigKey as Key, ClientOptions};
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, NoProxy, Proxy};
use swath_common::units::parse_duration;

use super::transport::USER_AGENT;
use crate::sandbox::Sandbox;

/// `ca_bundle` has further trusted certificates in PEM format, which `options` do not disclose.
pub(super) fn build_client(
    options: &ClientOptions,
    ca_bundle: &[u8],
    sandbox: Sandbox,
) -> reqwest::Result<Client> {
    let get = |key: Key| options.get_config_value(&key);
    let is_on = |key: Key| {
        get(key).is_some_and(|it| ["1", "on", "true", "y", "yes"].contains(&&*it.to_lowercase()))
    };
    let duration = |key: Key| -> Option<Duration> {
        let text = get(key)?;
        let parts = text.split(' ').map(|part| parse_duration(part).ok());
        parse_duration(&text).ok().or_else(|| parts.sum())
    };
    // The response is kept, because it may name the region of the bucket.
    let redirects = Policy::custom(move |next| match sandbox.check_url(next.url().as_str()) {
        Ok(()) => Policy::default().redirect(next),
        Err(_) => next.stop(),
    });
    let mut client = Client::builder()
        .redirect(redirects)
        .user_agent(get(Key::UserAgent).and_then(|it| it.parse().ok()).unwrap_or(USER_AGENT))
        .https_only(!is_on(Key::AllowHttp))
        .danger_accept_invalid_certs(is_on(Key::AllowInvalidCertificates));
    if is_on(Key::Http2Only) {
        client = client.http2_prior_knowledge();
    } else if is_on(Key::Http1Only) {
        client = client.http1_only();
    }
    if let Some(timeout) = duration(Key::Timeout) {
        client = client.timeout(timeout);
    }
    if let Some(timeout) = duration(Key::ConnectTimeout) {
        client = client.connect_timeout(timeout);
    }
    if let Some(timeout) = duration(Key::PoolIdleTimeout) {
        client = client.pool_idle_timeout(timeout);
    }
    if let Some(count) = get(Key::PoolMaxIdlePerHost).and_then(|it| it.parse().ok()) {
        client = client.pool_max_idle_per_host(count);
    }
    if let Some(url) = get(Key::ProxyUrl) {
        let excluded = get(Key::ProxyExcludes).and_then(|hosts| NoProxy::from_string(&hosts));
        client = client.proxy(Proxy::all(url)?.no_proxy(excluded));
        if let Some(pem) = get(Key::ProxyCaCertificate) {
            client = client.add_root_certificate(Certificate::from_pem(pem.as_bytes())?);
        }
    }
    for certificate in Certificate::from_pem_bundle(ca_bundle)? {
        client = client.add_root_certificate(certificate);
    }
    client.no_brotli().no_deflate().no_gzip().no_zstd().build()
}
