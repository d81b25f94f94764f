//! TLS for both protocols.

use std::sync::Arc;

use swath_engine::{Error, Result};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

#[derive(Debug)]
pub(super) struct Tls {
    config: ServerConfig,
    /// In PEM format, for the channel binding of SCRAM.
    pub certificates: Vec<u8>,
}

impl Tls {
    pub(super) fn new(certificates: &[u8], key: &[u8]) -> Result<Self> {
        let chain = CertificateDer::pem_slice_iter(certificates).collect::<Result<Vec<_>, _>>();
        let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| {
            Error::usage("the TLS certificate is not in PEM format")
                .hint("the file must contain a line -----BEGIN CERTIFICATE-----")
        })?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| {
            Error::usage("the TLS key is not an unencrypted private key in PEM format")
                .hint("to decrypt or convert it: openssl pkey -in FILE -out key.pem")
        })?;
        #[expect(
            deprecated,
            reason = "ring is the one cryptography library that every client shares"
        )]
        let provider = Arc::new(ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| {
                Error::usage(format!("cannot use the TLS certificate with this key: {error}"))
            })?;
        Ok(Tls { config, certificates: certificates.to_vec() })
    }

    /// An acceptor for the protocol with this ALPN name.
    pub(super) fn acceptor(&self, protocol: &str) -> TlsAcceptor {
        let mut config = self.config.clone();
        config.alpn_protocols = vec![protocol.into()];
        Arc::new(config).into()
    }
}
