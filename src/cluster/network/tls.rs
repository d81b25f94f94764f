//! Mutual TLS with a shared cluster key: only holders of the key can connect, and all traffic is
//! encrypted.
//!
//! Both ends of a connection present the certificate of the key and trust no other, regardless of
//! host names.

use std::sync::Arc;
use std::time::Duration;

use ballista_core::extension::EndpointOverrideFn;
use ballista_core::utils::{GrpcClientConfig, create_grpc_client_endpoint};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity, Server, ServerTlsConfig};

use super::key::Key;
use super::version;

/// The server name in the certificate, which is the same for all hosts.
pub(super) const SERVER_NAME: &str = "swath";
/// This is long because a task on the peer may run for a long time before the response begins.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3600);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// A request sends a ping after this much silence.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Limit (Cluster): Wait of a request for a peer that does not answer a ping
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// The hint for a server that fails the handshake for another reason than its key.
pub(crate) const NOT_A_PEER_HINT: &str =
    "check that this is the address of a scheduler of the same version of swath";

impl Key {
    /// Makes a client endpoint name our version, give up on a frozen server, present the key and
    /// require it of the server.
    pub(crate) fn configure_client(
        &self,
        endpoint: Endpoint,
    ) -> Result<Endpoint, tonic::transport::Error> {
        let endpoint = endpoint
            .user_agent(version::user_agent())?
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(false);
        let text = self.text();
        let config = ClientTlsConfig::new()
            .domain_name(SERVER_NAME)
            .timeout(HANDSHAKE_TIMEOUT)
            .ca_certificate(Certificate::from_pem(text))
            .identity(Identity::from_pem(text, text));
        endpoint.tls_config(config)
    }

    /// The hook that configures Ballista's client endpoints, which always use `http`.
    pub(crate) fn endpoint_override(&self) -> EndpointOverrideFn {
        let key = self.clone();
        Arc::new(move |mut endpoint: Endpoint| {
            if let Some(address) = endpoint.uri().authority() {
                let config = GrpcClientConfig::default();
                endpoint =
                    create_grpc_client_endpoint(format!("https://{address}"), Some(&config))?
                        .timeout(REQUEST_TIMEOUT);
            }
            Ok(key.configure_client(endpoint.connect_timeout(HANDSHAKE_TIMEOUT))?)
        })
    }

    /// Makes a server present the key, and require it of clients.
    pub(crate) fn configure_server(
        &self,
        server: Server,
    ) -> Result<Server, tonic::transport::Error> {
        server.tls_config(server_config(self.text()))
    }
}

pub(super) fn server_config(key_text: &[u8]) -> ServerTlsConfig {
    ServerTlsConfig::new()
        .identity(Identity::from_pem(key_text, key_text))
        .client_ca_root(Certificate::from_pem(key_text))
}

/// Whether the cause of a failed connection is that the server has another key. The transport
/// reports it only as text.
pub(crate) fn is_key_mismatch(cause: &str) -> bool {
    cause.contains("invalid peer certificate")
}
