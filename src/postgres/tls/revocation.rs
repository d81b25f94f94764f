//! The certificate revocation lists of `sslcrl` and `sslcrldir`.
//!
//! rustls reads only lists of version 2, and `openssl ca` writes version 1 by default. The lists
//! are the user's own files, like the root certificates, so their signatures are not checked.

use std::path::PathBuf;
use std::time::Duration;

use tokio_rustls::rustls::pki_types::CertificateRevocationListDer;
use x509_cert::Certificate;
use x509_cert::crl::RevokedCert;
use x509_cert::der::{self, AnyRef, Decode, Encode, Tag, Tagged};
use x509_cert::name::Name;
use x509_cert::time::Time;

use super::read_pem_file;
use crate::parameters::Server;

#[derive(Debug)]
pub(super) struct RevocationLists(Vec<List>);

#[derive(Debug)]
struct List {
    issuer: Name,
    next_update: Option<Time>,
    revoked: Vec<RevokedCert>,
}

impl RevocationLists {
    /// `None` unless a parameter names some.
    pub(super) fn read(server: &Server) -> Result<Option<Self>, String> {
        let mut paths = Vec::from_iter(server.get("sslcrl").map(PathBuf::from));
        if let Some(directory) = server.get("sslcrldir") {
            let entries = std::fs::read_dir(directory)
                .map_err(|error| format!("cannot read the directory {directory}: {error}"))?;
            paths.extend(entries.flatten().map(|entry| entry.path()).filter(|it| it.is_file()));
        } else if paths.is_empty() {
            return Ok(None);
        }
        let mut lists = Vec::new();
        for path in paths {
            for list in read_pem_file::<CertificateRevocationListDer<'_>>(&path)? {
                let invalid =
                    |error| format!("invalid revocation list {}: {error}", path.display());
                lists.push(List::parse(&list).map_err(invalid)?);
            }
        }
        Ok(Some(RevocationLists(lists)))
    }

    /// As in libpq, each certificate of a chain needs a current list from its issuer. `now` counts
    /// from 1970.
    pub(super) fn check(&self, certificate: &Certificate, now: Duration) -> Result<(), String> {
        let certificate = certificate.tbs_certificate();
        let issuer = certificate.issuer();
        let mut lists = self.0.iter().filter(|list| list.issuer == *issuer);
        let mut revoked = lists.clone().flat_map(|list| &list.revoked);
        if revoked.any(|entry| entry.serial_number == *certificate.serial_number()) {
            return Err(format!("the certificate of {} is revoked", certificate.subject()));
        }
        if !lists.any(|list| list.next_update.is_none_or(|end| now <= end.to_unix_duration())) {
            return Err(format!(
                "the certificate revocation list of {issuer} is missing or expired"
            ));
        }
        Ok(())
    }
}

impl List {
    /// The fields of a `TBSCertList` are an optional version, an algorithm, the issuer, one or two
    /// times, and the entries if there are any.
    fn parse(bytes: &[u8]) -> der::Result<Self> {
        let [signed, _algorithm, _signature] = Vec::<AnyRef<'_>>::from_der(bytes)?[..] else {
            return Err(der::ErrorKind::Failed.into());
        };
        let mut fields: Vec<AnyRef<'_>> = signed.decode_as()?;
        fields.retain(|field| field.tag() != Tag::Integer);
        let [_algorithm, issuer, _this_update, rest @ ..] = &fields[..] else {
            return Err(der::ErrorKind::Failed.into());
        };
        let issuer = Name::from_der(&issuer.to_der()?)?;
        let mut list = List { issuer, next_update: None, revoked: Vec::new() };
        for field in rest {
            match field.tag() {
                Tag::UtcTime | Tag::GeneralizedTime => {
                    list.next_update = Some(Time::from_der(&field.to_der()?)?);
                }
                Tag::Sequence => list.revoked = field.decode_as()?,
                _ => {}
            }
        }
        Ok(list)
    }
}
