//! libpq's `sslmode`, with rustls. `verify-ca` checks who signed the certificate of the server, and
//! `verify-full` also its name. The lower modes check nothing, unless a root certificate is given.

use std::collections::BTreeMap;
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use super::parameters::Server;

/// The value of `sslrootcert` for the certificates of the operating system.
const SYSTEM: &str = "system";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TlsMode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl TlsMode {
    pub(crate) fn parse(parameters: &BTreeMap<String, String>) -> Result<Self> {
        let roots = parameters.get("sslrootcert").map(String::as_str);
        Ok(match parameters.get("sslmode").map(String::as_str) {
            Some("disable") => TlsMode::Disable,
            // Anybody can get a certificate from those authorities, so its name must count.
            None | Some("require" | "verify-ca") if roots == Some(SYSTEM) => TlsMode::VerifyFull,
            Some("verify-ca") if roots.is_none() => TlsMode::VerifyFull,
            None | Some("allow" | "prefer") => TlsMode::Prefer,
            Some("require") if roots.is_none() => TlsMode::Require,
            Some("require" | "verify-ca") => TlsMode::VerifyCa,
            Some("verify-full") => TlsMode::VerifyFull,
            Some(_) => {
                return Err(Error::sql("invalid value of the connection parameter `sslmode`")
                    .with_code(ErrorCode::InvalidParameterValue)
                    .hint("use disable, allow, prefer, require, verify-ca or verify-full"));
            }
        })
    }

    pub(crate) fn negotiation(self) -> SslMode {
        match self {
            TlsMode::Disable => SslMode::Disable,
            TlsMode::Prefer => SslMode::Prefer,
            _ => SslMode::Require,
        }
    }
}

pub(crate) fn connector(server: &Server) -> Result<MakeRustlsConnect> {
    #[expect(deprecated, reason = "ring is the one cryptography library that every client shares")]
    let provider = Arc::new(crypto::ring::default_provider());
    let is_verified = server.tls_mode >= TlsMode::VerifyCa;
    let verifier = Verifier {
        trusted: if is_verified { Some(trusted_certificates(server)?) } else { None },
        checks_name: server.tls_mode == TlsMode::VerifyFull,
        algorithms: provider.signature_verification_algorithms,
    };
    let failed = |error: rustls::Error| Error::data(format!("cannot set up TLS: {error}"));
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(failed)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let config = match server.get("sslcert").zip(server.get("sslkey")) {
        Some((chain, key)) => {
            let key = PrivateKeyDer::from_pem_file(key).map_err(|error| unreadable(key, &error))?;
            builder.with_client_auth_cert(read_certificates(chain)?, key).map_err(failed)?
        }
        None => builder.with_no_client_auth(),
    };
    Ok(MakeRustlsConnect::new(config))
}

fn trusted_certificates(server: &Server) -> Result<Vec<CertificateDer<'static>>> {
    match server.get("sslrootcert") {
        None | Some(SYSTEM) => Ok(rustls_native_certs::load_native_certs().certs),
        Some(path) => read_certificates(path),
    }
}

fn read_certificates(path: &str) -> Result<Vec<CertificateDer<'static>>> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    read.map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &str, error: &dyn std::error::Error) -> Error {
    Error::data(format!("cannot read the PEM file {path}: {error}")).with_code(ErrorCode::IoError)
}

#[derive(Debug)]
struct Verifier {
    /// `None` accepts any certificate.
    trusted: Option<Vec<CertificateDer<'static>>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        let parsed = ParsedCertificate::try_from(certificate)?;
        // A self-signed certificate, as PostgreSQL's manual makes one, is its own authority.
        if !trusted.contains(certificate) {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(trusted.iter().cloned());
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &roots,
                intermediates,
                now,
                algorithms,
            )?;
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self.trusted {
            Some(_) => {
                crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
            }
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self.trusted {
            Some(_) => {
                crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
            }
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
