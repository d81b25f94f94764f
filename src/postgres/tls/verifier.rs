//! Verifies the certificate of a server by libpq's rules. They differ from those of the web in
//! three ways: a certificate may be its own authority, an authority expires too, and the common
//! name counts if there is no alternative name.

use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{self, DigitallySignedStruct, OtherError, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::revocation::RevocationLists;

#[derive(Debug)]
pub(super) struct Verifier {
    /// `None` accepts any certificate.
    pub(super) trust: Option<Trust>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
pub(super) struct Trust {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// Whether they come from the user's file rather than from the system.
    pub(super) is_private: bool,
    pub(super) checks_name: bool,
    pub(super) revocation_lists: Option<RevocationLists>,
}

impl Verifier {
    /// The error is a cause, for the message of a failed connection.
    fn verify(
        &self,
        trust: &Trust,
        (leaf, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), String> {
        let end_entity = EndEntityCert::try_from(leaf).map_err(explain)?;
        let mut chain = vec![parse(leaf)?];
        let since_epoch = Duration::from_secs(now.as_secs());
        // A self-signed certificate, as PostgreSQL's manual makes one, is its own authority.
        if !trust.certificates.contains(leaf) {
            let (roots, intermediates) = trust.split_roots(intermediates, since_epoch);
            let anchors = Vec::from_iter(roots.into_iter().flat_map(anchor_from_trusted_cert));
            let algorithms = self.algorithms.all;
            let usage = KeyUsage::server_auth();
            let path = end_entity
                .verify_for_usage(algorithms, &anchors, &intermediates, now, usage, None, None)
                .map_err(explain)?;
            for intermediate in path.intermediate_certificates() {
                chain.push(parse(&intermediate.der())?);
            }
        }
        if !is_current(&chain[0], since_epoch) {
            return Err(NOT_CURRENT.into());
        }
        if let Some(lists) = &trust.revocation_lists {
            chain.iter().try_for_each(|certificate| lists.check(certificate, since_epoch))?;
        }
        let is_named = || {
            end_entity.verify_is_valid_for_subject_name(name).is_ok()
                || trust.is_private && has_plain_name(&chain[0], name)
        };
        if trust.checks_name && !is_named() {
            return Err(format!("the certificate is not for the host {}", name.to_str()));
        }
        Ok(())
    }
}

impl Trust {
    /// The authorities that have not expired, and all intermediate certificates. One in the file
    /// whose issuer is there too is an intermediate, so that its revocation counts.
    fn split_roots<'a>(
        &'a self,
        sent: &[CertificateDer<'a>],
        now: Duration,
    ) -> (Vec<&'a CertificateDer<'static>>, Vec<CertificateDer<'a>>) {
        let parsed = self.certificates.iter().filter_map(|it| Some((it, parse(it).ok()?)));
        let parsed = Vec::from_iter(parsed);
        let mut roots = Vec::new();
        let mut intermediates = sent.to_vec();
        for (bytes, certificate) in &parsed {
            let own = certificate.tbs_certificate();
            let mut subjects = parsed.iter().map(|(_, other)| other.tbs_certificate().subject());
            if own.issuer() != own.subject() && subjects.any(|subject| subject == own.issuer()) {
                intermediates.push((*bytes).clone());
            } else if is_current(certificate, now) {
                roots.push(*bytes);
            }
        }
        (roots, intermediates)
    }
}

const NOT_CURRENT: &str = "the certificate has expired, or is not valid yet";

fn parse(bytes: &CertificateDer<'_>) -> Result<Certificate, String> {
    Certificate::from_der(bytes).map_err(|error| format!("the certificate is invalid: {error}"))
}

fn is_current(certificate: &Certificate, now: Duration) -> bool {
    let validity = certificate.tbs_certificate().validity();
    (validity.not_before.to_unix_duration()..=validity.not_after.to_unix_duration()).contains(&now)
}

/// Whether the text of the host is among the DNS names of a certificate, or is its common name
/// while it has no alternative name of the host's kind.
fn has_plain_name(certificate: &Certificate, host: &ServerName<'_>) -> bool {
    let certificate = certificate.tbs_certificate();
    let Ok(extension) = certificate.get_extension::<SubjectAltName>() else { return false };
    let is_address = matches!(host, ServerName::IpAddress(_));
    let mut names = Vec::new();
    let mut has_same_kind = false;
    for alternative in extension.iter().flat_map(|(_, alternatives)| &alternatives.0) {
        match alternative {
            GeneralName::DnsName(name) => {
                names.push(name.to_string());
                has_same_kind |= !is_address;
            }
            GeneralName::IpAddress(_) => has_same_kind |= is_address,
            _ => {}
        }
    }
    if !has_same_kind && let Ok(Some(common)) = certificate.subject().common_name() {
        names.push(common.value().into_owned());
    }
    let host = host.to_str();
    names.iter().any(|name| match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => !is_address && domain.eq_ignore_ascii_case(rest),
        _ => name.eq_ignore_ascii_case(&host),
    })
}

fn explain(error: webpki::Error) -> String {
    match error {
        webpki::Error::CertExpired { .. }
        | webpki::Error::CertNotValidYet { .. }
        | webpki::Error::InvalidCertValidity => NOT_CURRENT.into(),
        webpki::Error::UnknownIssuer => {
            "the certificate is not signed by a current root certificate; check sslrootcert".into()
        }
        webpki::Error::UnsupportedCertVersion => "a certificate of X.509 version 1 cannot be \
            verified; sign it again with a subjectAltName, as `openssl x509 -req -extfile` does"
            .into(),
        other => format!("the certificate is invalid: {other}"),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(trust) = &self.trust
            && let Err(cause) = self.verify(trust, (leaf, intermediates), name, now)
        {
            return Err(rustls::Error::Other(OtherError(Arc::new(std::io::Error::other(cause)))));
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self.trust {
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
        match self.trust {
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
