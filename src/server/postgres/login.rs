//! The start of a connection: TLS negotiation, cancel requests and SCRAM authentication.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use pgwire::api::auth::sasl::scram::{ScramSecret, ScramServerAuth};
use pgwire::error::PgWireError;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::startup::{
    Authentication, BackendKeyData, GssEncRequest, NegotiateProtocolVersion, PasswordMessageFamily,
    SecretKey, SslRequest, Startup,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use super::wire::{Wire, protocol_violation};
use crate::client::{Client, Login, Shared};
use crate::error::{ClientError, Result, sqlstate};
use crate::execution::Canceller;
use crate::listener::{Accepted, Socket};

const SCRAM: &str = "SCRAM-SHA-256";
const SCRAM_WITH_BINDING: &str = "SCRAM-SHA-256-PLUS";

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// The statement that a cancel request for a connection applies to.
pub(super) type CancelTarget = Mutex<Option<Canceller>>;

/// The connections by process id and secret key.
type CancelKeys = Mutex<HashMap<(i32, i32), Weak<CancelTarget>>>;

pub(super) struct Authenticator {
    server: Arc<Shared>,
    tls: Option<TlsAcceptor>,
    scram: ScramServerAuth,
    cancel_keys: CancelKeys,
}

/// A connection whose client has logged in.
pub(super) struct LoggedIn {
    pub wire: Wire,
    pub client: Client,
    pub parameters: BTreeMap<String, String>,
    pub key: BackendKeyData,
    pub cancel_target: Arc<CancelTarget>,
}

impl Authenticator {
    pub(super) fn new(server: Arc<Shared>) -> Self {
        let mut scram = ScramServerAuth::new();
        if let Some(tls) = &server.tls
            && !is_signed_with_eddsa(&tls.certificates)
        {
            // If this fails, channel binding is not offered.
            let _ = scram.configure_certificate(&tls.certificates);
        }
        let tls = server.tls.as_ref().map(|tls| tls.acceptor("postgresql"));
        Authenticator { server, tls, scram, cancel_keys: CancelKeys::default() }
    }

    /// Returns `None` if the connection has ended.
    pub(super) async fn log_in(&self, accepted: Accepted) -> Option<LoggedIn> {
        let Accepted { socket, peer, pending: _pending } = accepted;
        let (limits, draining) = (&self.server.limits, &self.server.draining);
        let deadline = Instant::now().checked_add(limits.login_timeout)?;
        let negotiate = draining.run_until_cancelled(self.negotiate_tls(socket));
        let (socket, is_encrypted) = timeout_at(deadline, negotiate).await.ok()??.ok()?;
        let mut wire = Wire::new(socket, limits.idle_timeout);
        let start = draining.run_until_cancelled(self.start(&mut wire, peer, is_encrypted));
        let started = match timeout_at(deadline, start).await {
            Ok(started) => started.unwrap_or_else(|| Err(ClientError::shutdown())),
            Err(_) => Err(ClientError::new(sqlstate::QUERY_CANCELED, "login timed out")),
        };
        let Ok(Some((client, startup))) = started else {
            wire.close(started.err()).await;
            return None;
        };
        wire.set_message_limit(limits.message_bytes);
        let (cancel_target, secret) = (Arc::default(), rand::random());
        let mut keys = self.cancel_keys.lock();
        keys.retain(|_, target| target.strong_count() > 0);
        keys.insert((client.id, secret), Arc::downgrade(&cancel_target));
        let key = BackendKeyData::new(client.id, SecretKey::I32(secret));
        Some(LoggedIn { wire, client, parameters: startup.parameters, key, cancel_target })
    }

    /// Handles requests for encryption. Nothing is read ahead, so no plaintext can be mistaken for
    /// a part of the encrypted stream.
    async fn negotiate_tls(
        &self,
        mut socket: TcpStream,
    ) -> std::io::Result<(Box<dyn Socket>, bool)> {
        let mut header = [0; 8];
        loop {
            socket.peek(&mut header[..1]).await?;
            if let (Some(tls), TLS_HANDSHAKE) = (&self.tls, header[0]) {
                return Ok((Box::new(tls.accept(socket).await?), true));
            }
            socket.read_exact(&mut header).await?;
            let asks_for_tls = SslRequest::is_ssl_request_packet(&header);
            if let (Some(tls), true) = (&self.tls, asks_for_tls) {
                socket.write_all(b"S").await?;
                return Ok((Box::new(tls.accept(socket).await?), true));
            }
            if !asks_for_tls && !GssEncRequest::is_gss_enc_request_packet(&header) {
                let (reader, writer) = socket.into_split();
                let reader = std::io::Cursor::new(header).chain(reader);
                return Ok((Box::new(tokio::io::join(reader, writer)), false));
            }
            socket.write_all(b"N").await?;
        }
    }

    /// Returns `None` for a cancel request.
    async fn start(
        &self,
        wire: &mut Wire,
        peer: SocketAddr,
        is_encrypted: bool,
    ) -> Result<Option<(Client, Startup)>> {
        let startup = match wire.receive().await?.message {
            Frontend::Startup(startup) => startup,
            Frontend::CancelRequest(request) => {
                let key = request.secret_key.as_i32().map(|secret| (request.pid, secret));
                let target = key.and_then(|key| self.cancel_keys.lock().get(&key)?.upgrade());
                target.and_then(|target| target.lock().clone()).inspect(Canceller::cancel);
                return Ok(None);
            }
            _ => return Err(protocol_violation("expected a startup message")),
        };
        if self.tls.is_some() && !is_encrypted {
            return Err(ClientError::new(
                sqlstate::INVALID_AUTHORIZATION,
                "the server requires TLS",
            )
            .hint("connect with sslmode=require"));
        }
        let extensions = startup.parameters.keys().filter(|name| name.starts_with("_pq_."));
        let extensions: Vec<String> = extensions.cloned().collect();
        if startup.protocol_number_minor > 0 || !extensions.is_empty() {
            wire.send(&NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, extensions))?;
        }
        let user = startup.parameters.get("user").map_or("", String::as_str);
        let login = Login { protocol: "postgres", peer, user };
        if let Some(delay) = self.server.throttle.delay(login) {
            tokio::time::sleep(delay).await;
        }
        let access = self.authenticate(wire, user).await?;
        let client = Client::log_in(&self.server, login, access)?;
        wire.send(&Authentication::Ok)?;
        Ok(Some((client, startup)))
    }

    async fn authenticate(&self, wire: &mut Wire, user: &str) -> Result<Option<crate::Access>> {
        let invalid = |error: PgWireError| protocol_violation(&error.to_string());
        let mut mechanisms = vec![SCRAM.to_string()];
        if self.scram.supports_channel_binding() {
            mechanisms.insert(0, SCRAM_WITH_BINDING.to_string());
        }
        let first = challenge(wire, Authentication::SASL(mechanisms.clone())).await?;
        let first = first.into_sasl_initial_response().map_err(invalid)?;
        if !mechanisms.contains(&first.auth_method) {
            return Err(protocol_violation("the authentication mechanism was not offered"));
        }
        let (verifier, access) = self.server.users.find(user);
        let secret = ScramSecret::Verifier {
            salt: verifier.salt,
            iterations: verifier.iterations.get() as usize,
            stored_key: verifier.stored_key,
            server_key: verifier.server_key,
        };
        let (answer, exchange) = self
            .scram
            .on_client_first_message_with_secret(&first.data.unwrap_or_default(), secret)
            .map_err(invalid)?;
        let last = challenge(wire, Authentication::SASLContinue(answer.into())).await?;
        match exchange.on_client_final_message(&last.into_sasl_response().map_err(invalid)?.data) {
            Ok(signature) => {
                wire.send(&Authentication::SASLFinal(signature.into()))?;
                Ok(Some(access))
            }
            Err(PgWireError::InvalidPassword(_)) => Ok(None),
            Err(error) => Err(invalid(error)),
        }
    }
}

/// Channel binding uses the hash function of the certificate's signature, and EdDSA names none.
fn is_signed_with_eddsa(certificates: &[u8]) -> bool {
    /// The identifiers of Ed25519 and Ed448 in DER, each followed by the header of a signature.
    const SIGNATURES: [&[u8]; 2] =
        [b"\x06\x03\x2b\x65\x70\x03\x41", b"\x06\x03\x2b\x65\x71\x03\x73"];
    CertificateDer::from_pem_slice(certificates)
        .is_ok_and(|der| SIGNATURES.iter().any(|start| memchr::memmem::find(&der, start).is_some()))
}

async fn challenge(wire: &mut Wire, message: Authentication) -> Result<PasswordMessageFamily> {
    wire.send(&message)?;
    wire.flush().await?;
    match wire.receive().await?.message {
        Frontend::PasswordMessageFamily(response) => Ok(response),
        _ => Err(protocol_violation("expected a SASL response")),
    }
}
