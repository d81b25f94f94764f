//! A connection to a server. Dropping it stops whatever the server does for it.
//!
//! The task that waits for a response also reads the socket. A task of its own for that would hand
//! over every 8 KiB, which costs a context switch each time.

use std::fmt::Write;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use swath_common::error::{Error, ErrorCode};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, CopyOutStream, Row, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::parameters::Server;

type Response<T> = Result<T, tokio_postgres::Error>;

/// One address of a server, and how to log in there.
pub(crate) struct Route {
    pub(crate) server: Server,
    pub(crate) config: Config,
    pub(crate) tls: MakeRustlsConnect,
}

pub(crate) struct Connection {
    /// Dropped before the driver, which then tells the server that the session ends.
    client: Client,
    driver: Driver,
    pub(crate) route: Arc<Route>,
    /// Whether the server may be working on a request.
    is_busy: bool,
}

impl Connection {
    pub(crate) async fn open(route: &Arc<Route>) -> Response<Self> {
        let (client, driver) = route.config.connect(route.tls.clone()).await?;
        // The client learns of a failure from its next request.
        let driver = Driver(Some(driver.map(drop).boxed()));
        Ok(Connection { client, driver, route: Arc::clone(route), is_busy: false })
    }

    /// Runs statements, and discards their rows.
    pub(crate) async fn execute(&mut self, sql: &str) -> Response<()> {
        self.is_busy = true;
        let response = self.driver.wait_for(self.client.batch_execute(sql)).await;
        self.is_busy = false;
        response
    }

    pub(crate) async fn query(
        &mut self,
        sql: &str,
        parameters: &[(&(dyn ToSql + Sync), Type)],
    ) -> Response<Vec<Row>> {
        self.is_busy = true;
        let response = self.driver.wait_for(self.client.query_typed(sql, parameters)).await;
        self.is_busy = false;
        response
    }

    pub(crate) async fn prepare(&mut self, sql: &str) -> Response<Statement> {
        self.is_busy = true;
        let response = self.driver.wait_for(self.client.prepare(sql)).await;
        self.is_busy = false;
        response
    }

    pub(crate) async fn start_copy(&mut self, sql: &str) -> Response<Pin<Box<CopyOutStream>>> {
        self.is_busy = true;
        self.driver.wait_for(self.client.copy_out(sql)).await.map(Box::pin)
    }

    /// The next message of a COPY.
    pub(crate) async fn receive(
        &mut self,
        messages: &mut Pin<Box<CopyOutStream>>,
    ) -> Option<Response<bytes::Bytes>> {
        let message = self.driver.wait_for(messages.next()).await;
        self.is_busy = message.is_some();
        message
    }

    /// Discards the rest of a response that nobody has waited for.
    pub(crate) async fn wait_until_idle(&mut self) -> Response<()> {
        if self.is_busy { self.execute("").await } else { Ok(()) }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.is_busy
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let token = self.client.cancel_token();
            let tls = self.route.tls.clone();
            drop(runtime.spawn(async move { token.cancel_query(tls).await }));
        }
    }
}

/// Moves messages between the socket and the client. It is `None` once the connection has ended.
struct Driver(Option<BoxFuture<'static, ()>>);

impl Driver {
    async fn wait_for<T>(&mut self, response: impl Future<Output = T>) -> T {
        let mut response = pin!(response);
        std::future::poll_fn(|context| {
            // A task that wakes itself is scheduled again, perhaps on another thread. So its waker
            // is passed on only when the socket has nothing more.
            let silent = &mut Context::from_waker(Waker::noop());
            if let Poll::Ready(output) = response.as_mut().poll(silent) {
                return Poll::Ready(output);
            }
            self.poll(silent);
            if let Poll::Ready(output) = response.as_mut().poll(silent) {
                return Poll::Ready(output);
            }
            self.poll(context);
            response.as_mut().poll(context)
        })
        .await
    }

    fn poll(&mut self, context: &mut Context<'_>) {
        self.0.take_if(|driver| driver.poll_unpin(context).is_ready());
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// `action` is such as `read public.orders from`.
pub(crate) fn request_error(server: &Server, action: &str, error: &tokio_postgres::Error) -> Error {
    let failure = Error::data(format!("cannot {action} {server}: {}", describe(error)));
    let code = match error.code() {
        // A writer has locked the tables in another order.
        Some(&SqlState::T_R_DEADLOCK_DETECTED) => return failure.transient(),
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

pub(crate) fn describe(error: &tokio_postgres::Error) -> String {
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
