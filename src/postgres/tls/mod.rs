//! libpq's TLS parameters, with rustls.

mod revocation;
mod verifier;

use std::path::Path;
use std::sync::Arc;

use swath_common::tls::provider;
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, version};

use self::revocation::RevocationLists;
use self::verifier::{Trust, Verifier};
use super::parameters::Server;

/// The value of `sslrootcert` for the certificates of the operating system.
const SYSTEM: &str = "system";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TlsMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl TlsMode {
    pub(crate) fn of(server: &Server) -> Self {
        let roots = server.get("sslrootcert");
        match server.get("sslmode") {
            Some("disable") => TlsMode::Disable,
            // Anybody can get a certificate from those authorities, so its name must count.
            _ if roots == Some(SYSTEM) => TlsMode::VerifyFull,
            Some("verify-ca") if roots.is_some() => TlsMode::VerifyCa,
            Some("verify-ca" | "verify-full") => TlsMode::VerifyFull,
            Some("require") => TlsMode::Require,
            // There is no way back to plain text from it.
            _ if server.get("sslnegotiation") == Some("direct") => TlsMode::Require,
            Some("allow") => TlsMode::Allow,
            _ => TlsMode::Prefer,
        }
    }

    /// How to connect first, and how to try again if that fails.
    pub(crate) fn negotiations(self) -> (SslMode, Option<SslMode>) {
        match self {
            TlsMode::Disable => (SslMode::Disable, None),
            TlsMode::Allow => (SslMode::Disable, Some(SslMode::Prefer)),
            TlsMode::Prefer => (SslMode::Prefer, Some(SslMode::Disable)),
            _ => (SslMode::Require, None),
        }
    }
}

/// The error is a cause, for the message of a failed connection.
pub(crate) fn connector(server: &Server, mode: SslMode) -> Result<MakeRustlsConnect, String> {
    let provider = Arc::new(provider());
    let is_used = mode != SslMode::Disable;
    let trust = if is_used { find_trust(server)? } else { None };
    let verifier = Verifier { trust, algorithms: provider.signature_verification_algorithms };
    let mut versions = Vec::new();
    if server.get("ssl_max_protocol_version") != Some("TLSv1.2") {
        versions.push(&version::TLS13);
    }
    if server.get("ssl_min_protocol_version") != Some("TLSv1.3") {
        versions.push(&version::TLS12);
    }
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions)
        .map_err(|_| "ssl_min_protocol_version is above ssl_max_protocol_version")?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let sends_certificate = is_used && server.get("sslcertmode") != Some("disable");
    let mut config = match server.get("sslcert") {
        Some(chain) if sends_certificate && Path::new(chain).exists() => {
            let path = server.get("sslkey").ok_or("sslcert is set, but sslkey is not")?;
            let key = PrivateKeyDer::from_pem_file(path)
                .map_err(|error| format!("cannot read an unencrypted key in {path}: {error}"))?;
            let key = provider.key_provider.load_private_key(key);
            let key = key.map_err(|error| format!("cannot use the key in {path}: {error}"))?;
            // `with_client_auth_cert` would refuse a certificate of version 1.
            let certified = CertifiedKey::new(read_pem_file(Path::new(chain))?, key);
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified)))
        }
        _ => builder.with_no_client_auth(),
    };
    config.enable_sni = server.get("sslsni") != Some("0");
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

/// As in libpq, the certificate is verified in every mode if there is a root file.
fn find_trust(server: &Server) -> Result<Option<Trust>, String> {
    let mode = TlsMode::of(server);
    let file = server.get("sslrootcert").filter(|path| *path != SYSTEM).map(Path::new);
    let certificates = match file {
        Some(path) if mode >= TlsMode::Require || path.exists() => read_pem_file(path)?,
        None if mode == TlsMode::VerifyFull => rustls_native_certs::load_native_certs().certs,
        _ => return Ok(None),
    };
    Ok(Some(Trust {
        certificates,
        is_private: file.is_some(),
        checks_name: mode == TlsMode::VerifyFull,
        revocation_lists: RevocationLists::read(server)?,
    }))
}

fn read_pem_file<T: PemObject>(path: &Path) -> Result<Vec<T>, String> {
    let read = T::pem_file_iter(path).and_then(Iterator::collect);
    read.map_err(|error| format!("cannot read the PEM file {}: {error}", path.display()))
}
