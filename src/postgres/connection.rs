//! A connection in a read-only transaction. Dropping it stops whatever the server does for it.

use std::fmt::Write;

use datafusion::common::runtime::SpawnedTask;
use swath_common::error::{Error, ErrorCode, Result};
use tokio_postgres::Client;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres_rustls::MakeRustlsConnect;

use super::parameters::Server;
use super::tls;

/// The settings make the text of a value exact, and independent of the user's preferences. A scan
/// that begins in the middle of a table would give its rows in another order each time.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;
    SET LOCAL DateStyle = 'ISO'; SET LOCAL IntervalStyle = 'postgres';
    SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = 'hex';
    SET LOCAL synchronize_seqscans = off; SET LOCAL idle_in_transaction_session_timeout = 0";
/// A process may end before its request to cancel is sent. Servers before version 14, and those on
/// Windows, reject this.
const WATCH_CLIENT: &str = "SET client_connection_check_interval = 1000";

pub(crate) struct Connection {
    pub(crate) client: Client,
    pub(crate) server: Server,
    /// Whether the server may be working on a query.
    pub(crate) is_busy: bool,
    tls: MakeRustlsConnect,
    _driver: SpawnedTask<()>,
}

impl Connection {
    pub(crate) async fn open(server: &Server) -> Result<Self> {
        let mut config = server.config()?;
        // As in libpq, a Unix socket has no TLS.
        let is_local = server.has_only_sockets();
        config.ssl_mode(if is_local { SslMode::Disable } else { server.tls_mode.negotiation() });
        let tls = tls::connector(server)?;
        let timeout = server.login_timeout(&config);
        let Ok(connected) = tokio::time::timeout(timeout, config.connect(tls.clone())).await else {
            let seconds = timeout.as_secs();
            return Err(cannot_connect(server, &format!("no answer within {seconds} seconds")));
        };
        let (client, driver) = connected.map_err(|error| {
            let failure = cannot_connect(server, &describe(&error));
            if error.code() == Some(&SqlState::TOO_MANY_CONNECTIONS) {
                return failure
                    .without_hints()
                    .hint("with --threads 1, each scan has one connection");
            }
            failure
        })?;
        // The client learns of a failure from its next request.
        let _driver = SpawnedTask::spawn(async move { drop(driver.await) });
        let connection =
            Connection { client, server: server.clone(), is_busy: false, tls, _driver };
        let _ = connection.client.batch_execute(WATCH_CLIENT).await;
        connection.execute(BEGIN).await?;
        Ok(connection)
    }

    pub(crate) async fn execute(&self, sql: &str) -> Result<()> {
        self.client.batch_execute(sql).await.map_err(|error| self.error("read from", &error))
    }

    /// `action` is such as `read public.orders from`.
    pub(crate) fn error(&self, action: &str, error: &tokio_postgres::Error) -> Error {
        let failure = Error::data(format!("cannot {action} {}: {}", self.server, describe(error)));
        let code = match error.code() {
            Some(&SqlState::INSUFFICIENT_PRIVILEGE) => ErrorCode::InsufficientPrivilege,
            Some(&SqlState::UNDEFINED_TABLE) => ErrorCode::UndefinedTable,
            Some(&SqlState::UNDEFINED_COLUMN) => ErrorCode::UndefinedColumn,
            Some(&SqlState::SYNTAX_ERROR) => ErrorCode::SyntaxError,
            None | Some(&SqlState::ADMIN_SHUTDOWN | &SqlState::CRASH_SHUTDOWN) => {
                ErrorCode::ConnectionFailure
            }
            Some(_) => failure.code(),
        };
        let hint = error.as_db_error().and_then(|error| error.hint());
        hint.into_iter().fold(failure.with_code(code), Error::hint)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.is_busy
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let token = self.client.cancel_token();
            let tls = self.tls.clone();
            drop(runtime.spawn(async move { token.cancel_query(tls).await }));
        }
    }
}

fn cannot_connect(server: &Server, cause: &str) -> Error {
    Error::data(format!("cannot connect to {server}: {cause}"))
        .with_code(ErrorCode::ConnectionFailure)
        .hint("parameters come from the connection string, CREATE SECRET (TYPE postgres, ...), variables such as PGPASSWORD, and ~/.pgpass")
}

fn describe(error: &tokio_postgres::Error) -> String {
    if let Some(error) = error.as_db_error() {
        return error.message().to_string();
    }
    let mut text = error.to_string();
    if let Some(cause) = std::error::Error::source(error) {
        let _ = write!(text, ": {cause}");
    }
    text
}

pub(crate) fn quote_name(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// This form does not depend on `standard_conforming_strings`. COPY takes no parameters.
pub(crate) fn quote_text(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}
