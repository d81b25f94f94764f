//! Mutual TLS with a shared cluster key: only holders of the key can connect, and all traffic is
//! encrypted.
//!
//! The key is one file with a self-signed certificate and its private key, which every process has.
//! Both ends of a connection present that certificate and trust no other, regardless of host names.

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ballista_core::extension::EndpointOverrideFn;
use ballista_core::utils::{GrpcClientConfig, create_grpc_client_endpoint};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::{create_private_file, sync_file};
use swath_common::platform::paths::canonicalize;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity, Server, ServerTlsConfig};

use super::version;

/// The server name in the certificate, which is the same for all hosts.
const SERVER_NAME: &str = "swath";
/// This is long because a task on the peer may run for a long time before the response begins.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3600);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// A request sends a ping after this much silence.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Limit (Cluster): Wait of a request for a peer that does not answer a ping
const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// A cluster key for mutual TLS. The default is no key: no authentication and no encryption.
#[derive(Debug, Clone, Default)]
pub struct Key(Option<Arc<Pem>>);

struct Pem {
    path: PathBuf,
    text: Vec<u8>,
}

impl std::fmt::Debug for Pem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Pem({})", self.path.display())
    }
}

impl Key {
    /// Generates a key and writes it to a new file that only its owner can read.
    ///
    /// # Errors
    /// When the file already exists or cannot be written.
    pub fn create(path: &Path) -> Result<()> {
        let generated = rcgen::generate_simple_self_signed([SERVER_NAME.to_string()]);
        let generated =
            generated.map_err(|error| Error::data(format!("cannot generate a key: {error}")))?;
        let text = generated.cert.pem() + &generated.signing_key.serialize_pem();
        let written = create_private_file(path).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            sync_file(&file)
        });
        written.map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => {
                Error::usage(format!("{} already exists", path.display())).with_code(ErrorCode::DuplicateFile)
                    .hint("choose another file name; replacing the key would lock out processes that use it")
            }
            _ => Error::cannot_write(path, &error),
        })
    }

    /// Reads the key that [`create`](Self::create) has written.
    ///
    /// # Errors
    /// When the file cannot be read or is not a cluster key.
    pub fn read(path: &Path) -> Result<Self> {
        let read = canonicalize(path).and_then(|path| Ok((std::fs::read(&path)?, path)));
        let (text, path) = read.map_err(|error| {
            Error::usage(format!("cannot read the cluster key {}: {error}", path.display()))
                .with_code(ErrorCode::IoError)
                .hint(
                    "to generate one: swath cluster key FILE; all processes must use the same key",
                )
        })?;
        let shown = path.display().to_string();
        let key = Key(Some(Arc::new(Pem { path, text })));
        key.configure_server(Server::builder()).map_err(|error| {
            let cause = std::error::Error::source(&error).unwrap_or(&error);
            Error::usage(format!("{shown} is not a valid cluster key: {cause}"))
                .with_code(ErrorCode::BadFileFormat)
                .hint("to generate one: swath cluster key FILE")
        })?;
        Ok(key)
    }

    /// Whether this is a key, as opposed to the default of none.
    pub fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// The file that the key was read from.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.0.as_ref().map(|pem| pem.path.as_path())
    }

    /// The URL scheme of gRPC endpoints.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.is_set() { "https" } else { "http" }
    }

    /// Makes a client endpoint name our version, give up on a frozen server, and if there is a key,
    /// present it and require it of the server.
    pub(crate) fn configure_client(
        &self,
        endpoint: Endpoint,
    ) -> Result<Endpoint, tonic::transport::Error> {
        let endpoint = endpoint
            .user_agent(version::user_agent())?
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(false);
        let Some(pem) = &self.0 else { return Ok(endpoint) };
        let config = ClientTlsConfig::new()
            .domain_name(SERVER_NAME)
            .timeout(HANDSHAKE_TIMEOUT)
            .ca_certificate(Certificate::from_pem(&pem.text))
            .identity(Identity::from_pem(&pem.text, &pem.text));
        endpoint.tls_config(config)
    }

    /// The hook that configures Ballista's client endpoints, which always use `http`.
    pub(crate) fn endpoint_override(&self) -> EndpointOverrideFn {
        let key = self.clone();
        Arc::new(move |mut endpoint: Endpoint| {
            if key.is_set()
                && let Some(address) = endpoint.uri().authority()
            {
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
        let Some(pem) = &self.0 else { return Ok(server) };
        let config = ServerTlsConfig::new()
            .identity(Identity::from_pem(&pem.text, &pem.text))
            .client_ca_root(Certificate::from_pem(&pem.text));
        server.tls_config(config)
    }
}
