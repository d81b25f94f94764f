//! Finds the host that accepts a login, as libpq does: each address of each host is tried in turn,
//! with a timeout and a password of its own, and with or without TLS as `sslmode` allows.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::seq::SliceRandom;
use swath_common::error::{Error, ErrorCode, Result};
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslMode, SslNegotiation};
use tokio_postgres::error::SqlState;

use super::connection::{Connection, Route, describe};
use super::parameters::{Host, Server};
use super::password_file::{find_ignored_file, find_password};
use super::tls::{self, TlsMode};

/// Limit (Reading): Wait for a connection to PostgreSQL, unless `connect_timeout` is set
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// A silent server is given up after this time and three unanswered probes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// The server counts the connection of the previous statement until its process has ended, so a
/// login that exceeds a limit is repeated after these pauses.
const LIMIT_PAUSES_MS: [u64; 4] = [10, 40, 150, 600];

/// Why an address gave no connection.
struct Failure {
    cause: String,
    /// Set if the server itself has refused the login.
    state: Option<SqlState>,
}

impl Failure {
    fn new(cause: impl Into<String>) -> Self {
        Failure { cause: cause.into(), state: None }
    }

    /// After a refused login, no other host is tried.
    fn is_final(&self) -> bool {
        self.state.as_ref().is_some_and(|state| *state != SqlState::CANNOT_CONNECT_NOW)
    }
}

pub(crate) async fn log_in(server: &Server) -> Result<Connection> {
    let mut hosts = server.hosts.clone();
    if server.get("load_balance_hosts") == Some("random") {
        hosts.shuffle(&mut rand::rng());
    }
    let config = configure(server)?;
    let timeout = find_timeout(server)?;
    let passes = match server.get("target_session_attrs") {
        Some("prefer-standby") => vec!["standby", "any"],
        other => vec![other.unwrap_or("any")],
    };
    let mut causes = Vec::new();
    for (wanted, host) in passes.iter().flat_map(|it| hosts.iter().map(move |host| (*it, host))) {
        let login = Login { server, config: &config, host, wanted, timeout };
        let failure = match login.try_addresses().await {
            Ok(connection) => return Ok(connection),
            Err(failure) => failure,
        };
        let prefix = if hosts.len() > 1 { format!("{host}: ") } else { String::new() };
        causes.push(format!("{prefix}{}", failure.cause));
        if failure.is_final() {
            break;
        }
    }
    causes.dedup();
    Err(cannot_connect(server, &causes.join("; ")))
}

/// The attempt to log in at one host.
struct Login<'a> {
    server: &'a Server,
    config: &'a Config,
    host: &'a Host,
    /// A value of `target_session_attrs`.
    wanted: &'a str,
    timeout: Duration,
}

impl Login<'_> {
    async fn try_addresses(&self) -> Result<Connection, Failure> {
        let mut last = Failure::new("the name of the host has no address");
        for address in self.resolve().await? {
            last = match tokio::time::timeout(self.timeout, self.try_address(address)).await {
                Ok(Ok(connection)) => return Ok(connection),
                Ok(Err(failure)) if failure.is_final() => return Err(failure),
                Ok(Err(failure)) => failure,
                Err(_) => {
                    Failure::new(format!("no answer within {} seconds", self.timeout.as_secs()))
                }
            };
        }
        Err(last)
    }

    /// A socket has no address.
    async fn resolve(&self) -> Result<Vec<Option<IpAddr>>, Failure> {
        let Host { name, address, port } = self.host;
        if address.is_some() || self.host.is_socket() {
            return Ok(vec![*address]);
        }
        match tokio::net::lookup_host((name.as_str(), *port)).await {
            Ok(found) => Ok(found.map(|socket| Some(socket.ip())).collect()),
            Err(error) => Err(Failure::new(error.to_string())),
        }
    }

    async fn try_address(&self, address: Option<IpAddr>) -> Result<Connection, Failure> {
        let mode = if self.host.is_socket() { TlsMode::Disable } else { TlsMode::of(self.server) };
        let (first, second) = mode.negotiations();
        let mut opened = self.open(address, first).await;
        if let (Err(failure), Some(second)) = (&opened, second) {
            opened = self.open(address, second).await.map_err(|later| {
                if later.cause == failure.cause {
                    return later;
                }
                let other = if second == SslMode::Disable { "without" } else { "with" };
                let cause = format!("{}; {other} TLS: {}", failure.cause, later.cause);
                Failure { cause, state: later.state.or(failure.state.clone()) }
            });
        }
        let mut connection = opened?;
        self.check_role(&mut connection).await?;
        Ok(connection)
    }

    async fn open(&self, address: Option<IpAddr>, mode: SslMode) -> Result<Connection, Failure> {
        let server = self.server;
        let mut config = self.config.clone();
        config.host(&self.host.name).port(self.host.port).ssl_mode(mode);
        if let Some(address) = address {
            config.hostaddr(address);
        }
        let given = server.get("password").map(String::from);
        if let Some(password) = given.or_else(|| find_password(server, self.host)) {
            config.password(password);
        }
        let tls = tls::connector(server, mode).map_err(Failure::new)?;
        let route = Arc::new(Route { server: server.clone(), config, tls });
        let mut pauses = LIMIT_PAUSES_MS.into_iter();
        loop {
            let error = match Connection::open(&route).await {
                Ok(connection) => return Ok(connection),
                Err(error) => error,
            };
            if error.code() == Some(&SqlState::TOO_MANY_CONNECTIONS)
                && let Some(pause_ms) = pauses.next()
            {
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                continue;
            }
            return Err(Failure { cause: describe(&error), state: error.code().cloned() });
        }
    }

    /// Fails unless the server is of the kind that `target_session_attrs` asks for.
    async fn check_role(&self, connection: &mut Connection) -> Result<(), Failure> {
        let is_read_only = "pg_catalog.current_setting('transaction_read_only') = 'on'";
        let is_standby = "pg_catalog.pg_is_in_recovery()";
        let (test, expected, problem) = match self.wanted {
            "read-write" => (is_read_only, false, "the session is read-only"),
            "read-only" => (is_read_only, true, "the session is not read-only"),
            "primary" => (is_standby, false, "the server is a standby"),
            "standby" => (is_standby, true, "the server is not a standby"),
            _ => return Ok(()),
        };
        let rows = connection.query(&format!("SELECT WHERE {test}"), &[]).await;
        let rows = rows.map_err(|error| Failure::new(describe(&error)))?;
        if rows.is_empty() == expected { Err(Failure::new(problem)) } else { Ok(()) }
    }
}

/// As in libpq, a `connect_timeout` that is not positive means no limit.
fn find_timeout(server: &Server) -> Result<Duration> {
    Ok(match server.get_number::<i32>("connect_timeout")? {
        None => CONNECT_TIMEOUT,
        Some(..=0) => Duration::MAX,
        Some(seconds) => Duration::from_secs(seconds.unsigned_abs().into()),
    })
}

/// The settings that all hosts share.
fn configure(server: &Server) -> Result<Config> {
    let mut config = Config::new();
    let name = server.get("application_name").or(server.get("fallback_application_name"));
    config.application_name(name.unwrap_or("swath")).dbname(server.database());
    if let Some(user) = server.get("user") {
        config.user(user);
    }
    if let Some(options) = server.get("options") {
        config.options(options);
    }
    config.channel_binding(match server.get("channel_binding") {
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        _ => ChannelBinding::Prefer,
    });
    if server.get("sslnegotiation") == Some("direct") {
        config.ssl_negotiation(SslNegotiation::Direct);
    }
    let positive = |name| Ok::<_, Error>(server.get_number::<u32>(name)?.filter(|it| *it > 0));
    let seconds = |count: u32| Duration::from_secs(count.into());
    config.keepalives(server.get_number::<i32>("keepalives")? != Some(0));
    config.keepalives_idle(positive("keepalives_idle")?.map_or(KEEPALIVE_IDLE, seconds));
    config
        .keepalives_interval(positive("keepalives_interval")?.map_or(KEEPALIVE_INTERVAL, seconds));
    config.keepalives_retries(positive("keepalives_count")?.unwrap_or(3));
    if let Some(millis) = positive("tcp_user_timeout")? {
        config.tcp_user_timeout(Duration::from_millis(millis.into()));
    }
    Ok(config)
}

fn cannot_connect(server: &Server, cause: &str) -> Error {
    let error = Error::data(format!("cannot connect to {server}: {cause}"))
        .with_code(ErrorCode::ConnectionFailure)
        .hint("parameters come from the connection string, CREATE SECRET (TYPE postgres, ...), variables such as PGPASSWORD, and ~/.pgpass");
    match find_ignored_file(server) {
        Some(path) => error.hint(format!(
            "the password file is ignored while other users have access to it: chmod 600 {path}"
        )),
        None => error,
    }
}
