//! A server for the PostgreSQL wire protocol and Arrow Flight SQL.
//!
//! Each connection has a session of its own. Which files, stores and cluster the sessions can reach
//! is decided by the [`Engine`], so build it with [`roots`](swath_engine::EngineBuilder::roots).
//!
//! ```
//! # mod swath { pub use swath_engine::*; pub mod server { pub use swath_server::*; } }
//! # fn main() -> swath::Result<()> {
//! # std::env::set_current_dir("../..").expect("the repository");
//! use swath::server::{Access, Server, Users};
//!
//! let engine = swath::Engine::builder().roots(&["testdata".into()])?.thread_pools(8).build()?;
//! let mut users = Users::default();
//! users.add("analyst", "correct horse", Access::Read)?;
//! let server = Server::builder(engine, users).listen(([127, 0, 0, 1], 0).into()).start()?;
//! println!("postgresql://analyst@{}", server.address());
//! server.shutdown();
//! # Ok(())
//! # }
//! ```

#![forbid(unsafe_code)]

mod activity;
mod client;
mod error;
mod execution;
mod flight;
mod limits;
mod listener;
mod log;
mod postgres;
mod queue;
mod tables;
mod throttle;
mod tls;
mod users;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use swath_engine::binding::shut_down_runtime;
use swath_engine::{Engine, Error, ErrorKind, Result};
use tokio::runtime::Runtime;

use self::client::Shared;
pub use self::limits::Limits;
use self::log::Log;
#[cfg(any(test, fuzzing))]
pub use self::postgres::fuzzing::check_postgres;
use self::tls::Tls;
pub use self::users::{Access, Users};

/// The default port. PostgreSQL itself uses 5432.
pub const DEFAULT_PORT: u16 = 5433;

/// Copying and dropping a syntax tree is recursive.
const STACK_LEN_BYTES: usize = 64 << 20;

/// How long canceled statements have to report their errors and to delete their files.
const CANCEL_WAIT: Duration = Duration::from_secs(6);

/// Configures a [`Server`].
#[derive(Debug)]
pub struct ServerBuilder {
    engine: Engine,
    users: Users,
    administrators: Vec<String>,
    address: SocketAddr,
    flight_address: Option<SocketAddr>,
    allows_writes: bool,
    allows_plaintext: bool,
    tls: Option<Tls>,
    limits: Limits,
    log: Log,
}

impl ServerBuilder {
    /// Sets the address for the PostgreSQL protocol. The default is `127.0.0.1:5433`.
    #[must_use]
    pub fn listen(mut self, address: SocketAddr) -> Self {
        self.address = address;
        self
    }

    /// Also serves Arrow Flight SQL at this address.
    #[must_use]
    pub fn flight(mut self, address: SocketAddr) -> Self {
        self.flight_address = Some(address);
        self
    }

    /// Lets users with [`Access::Write`] write. By default, nobody can.
    #[must_use]
    pub fn allow_writes(mut self, is_on: bool) -> Self {
        self.allows_writes = is_on;
        self
    }

    /// Lets a user see and cancel the statements of all users, and connect to a full server. It
    /// gives no other rights.
    #[must_use]
    pub fn administrator(mut self, user: &str) -> Self {
        self.administrators.push(user.to_string());
        self
    }

    /// Permits addresses other than loopback without TLS.
    #[must_use]
    pub fn allow_plaintext(mut self, is_on: bool) -> Self {
        self.allows_plaintext = is_on;
        self
    }

    /// Requires TLS for all connections, with a certificate chain and a private key in PEM format.
    ///
    /// The key must be RSA of 2,048 to 4,096 bits, P-256, P-384 or Ed25519. SCRAM offers channel
    /// binding unless the certificate is signed with Ed25519 or Ed448. If it is signed with
    /// SHA-224, SHA-3, or RSA-PSS and a hash other than SHA-256, clients need
    /// `channel_binding=disable`.
    ///
    /// # Errors
    /// When either is invalid, or they do not belong together.
    pub fn tls(mut self, certificates: &[u8], key: &[u8]) -> Result<Self> {
        self.tls = Some(Tls::new(certificates, key)?);
        Ok(self)
    }

    /// Replaces the default limits.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Receives one line for each statement, without its literals, and for each rejected login.
    #[must_use]
    pub fn log(mut self, write: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.log = Log::new(write);
        self
    }

    /// Starts to accept connections, on threads of its own.
    ///
    /// # Errors
    /// When there is no user, an administrator is not a user, or an address cannot be used or needs
    /// TLS.
    pub fn start(self) -> Result<Server> {
        if self.users.count() == 0 {
            return Err(Error::usage("the server has no users"));
        }
        if let Some(name) = self.administrators.iter().find(|name| !self.users.contains(name)) {
            return Err(Error::usage(format!("the administrator `{name}` is not a user"))
                .hint("add the user to the file given with --users"));
        }
        let addresses = [Some(self.address), self.flight_address].into_iter().flatten();
        let mut exposed = addresses.filter(|address| !address.ip().to_canonical().is_loopback());
        if let Some(address) = exposed.next()
            && self.tls.is_none()
            && !self.allows_plaintext
        {
            return Err(Error::usage(format!("listening on {address} requires TLS"))
                .hint("add --tls-cert FILE --tls-key FILE")
                .hint("if the network is trusted or a proxy encrypts, add --allow-plaintext"));
        }
        let (postgres, address) = listener::bind(self.address)?;
        let flight = self.flight_address.map(listener::bind).transpose()?;
        let flight_address = flight.as_ref().map(|(_, address)| *address);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .thread_name("swath-server")
            .thread_stack_size(STACK_LEN_BYTES)
            .enable_all()
            .build()
            .map_err(|error| {
                Error::new(ErrorKind::Limit, format!("cannot start threads: {error}"))
            })?;
        let shared = Arc::new(Shared::new(self));
        let serve = postgres::serve(postgres, Arc::clone(&shared));
        shared.tasks.spawn_on(serve, runtime.handle());
        if let Some((flight, _)) = flight {
            shared.tasks.spawn_on(flight::serve(flight, Arc::clone(&shared)), runtime.handle());
        }
        shared.tasks.close();
        Ok(Server { shared, runtime: Some(runtime), address, flight_address })
    }
}

/// A running server. Dropping it cancels all statements and closes all connections.
#[derive(Debug)]
pub struct Server {
    shared: Arc<Shared>,
    runtime: Option<Runtime>,
    address: SocketAddr,
    flight_address: Option<SocketAddr>,
}

impl Server {
    /// Configures a server that runs the statements of these users on an engine.
    pub fn builder(engine: Engine, users: Users) -> ServerBuilder {
        ServerBuilder {
            engine,
            users,
            administrators: Vec::new(),
            address: ([127, 0, 0, 1], DEFAULT_PORT).into(),
            flight_address: None,
            allows_writes: false,
            allows_plaintext: false,
            tls: None,
            limits: Limits::default(),
            log: Log::default(),
        }
    }

    /// The address of the PostgreSQL protocol, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address of Arrow Flight SQL, if it is served.
    pub fn flight_address(&self) -> Option<SocketAddr> {
        self.flight_address
    }

    /// Stops accepting connections and statements, and waits for the running statements. After
    /// [`Limits::drain_timeout`], it cancels them.
    pub fn shutdown(self) {
        let Some(runtime) = &self.runtime else { return };
        let shared = Arc::clone(&self.shared);
        let _ = pollster::block_on(runtime.spawn(async move {
            shared.draining.cancel();
            let _ = tokio::time::timeout(shared.limits.drain_timeout, shared.tasks.wait()).await;
            shared.stopped.cancel();
            let _ = tokio::time::timeout(CANCEL_WAIT, shared.tasks.wait()).await;
        }));
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            shut_down_runtime(runtime, Duration::ZERO);
        }
    }
}
