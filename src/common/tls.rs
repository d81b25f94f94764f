//! The cryptography of all TLS connections.

use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::crypto::ring::{self, kx_group};

/// It offers X25519 first. The default, P-384, takes milliseconds for each connection.
pub fn provider() -> CryptoProvider {
    #[expect(deprecated, reason = "ring is the one cryptography library that every client shares")]
    let mut provider = ring::default_provider();
    provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    provider
}

/// Makes other libraries use [`provider`]. Only a program may call it: a library leaves that choice
/// to its host.
pub fn install_provider() {
    // This fails only if the process has a provider already.
    let _ = provider().install_default();
}
