//! The message loop of a connection, and the simple query protocol.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::response::{EmptyQueryResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::ParameterStatus;

use super::catalog::Catalog;
use super::extended::Prepared;
use super::login::{CancelTarget, LoggedIn};
use super::portal::Portal;
use super::query::Script;
use super::settings::{IDLE_IN_TRANSACTION, REPORTED, Settings};
use super::transaction::Transaction;
use super::values::types::Column;
use super::wire::{FLUSH_BYTES, Received, Wire, protocol_violation};
use crate::client::Client;
use crate::error::{ClientError, Result, sqlstate};
use crate::execution::Execution;

pub(super) struct Connection {
    pub wire: Wire,
    pub client: Client,
    pub cancel_target: Arc<CancelTarget>,
    /// Shared with `current_setting` and `set_config`.
    pub settings: Arc<Mutex<Settings>>,
    /// The time zone that the session of the engine has.
    pub session_time_zone: String,
    /// Its search path, which is empty by default.
    pub session_search_path: Vec<String>,
    pub catalog: Catalog,
    pub transaction: Option<Transaction>,
    /// Whether a write of this request has committed by itself, before its rows were sent.
    pub has_committed_write: bool,
    pub statements: HashMap<String, Arc<Prepared>>,
    /// Includes the cursors that DECLARE has opened.
    pub portals: HashMap<String, Portal>,
    /// The text and the columns of the statement that was described last.
    pub last_described: Option<(String, Vec<Column>)>,
    reported_settings: BTreeMap<&'static str, String>,
    /// Whether the client has nothing outstanding.
    is_ready: bool,
}

impl Connection {
    pub(super) async fn serve(login: LoggedIn) {
        let LoggedIn { mut wire, client, parameters, key, cancel_target } = login;
        let settings = Settings::new(&client, &parameters);
        let settings = match settings.and_then(|settings| wire.send(&key).map(|()| settings)) {
            Ok(settings) => Arc::new(Mutex::new(settings)),
            Err(error) => return wire.close(Some(error)).await,
        };
        let database = parameters.get("database").unwrap_or(&client.user);
        let mut connection = Connection {
            catalog: Catalog::new(database, Arc::clone(&settings)),
            wire,
            client,
            cancel_target,
            settings,
            session_time_zone: "UTC".to_string(),
            session_search_path: Vec::new(),
            transaction: None,
            has_committed_write: false,
            statements: HashMap::new(),
            portals: HashMap::new(),
            last_described: None,
            reported_settings: BTreeMap::new(),
            is_ready: false,
        };
        let cause = connection.handle_messages().await.err();
        connection.client.log_lost_changes();
        // Its statements and its connection permit are released before the socket closes.
        let wire = { connection }.wire;
        wire.close(cause).await;
    }

    /// Returns when the client sends Terminate, or with the error that ends the connection.
    async fn handle_messages(&mut self) -> Result<()> {
        self.send_ready().await?;
        let mut skips_until_sync = false;
        loop {
            let Received { message, is_valid_text } = self.receive_request().await?;
            // A client may send them before it sees that its COPY has failed.
            if matches!(
                message,
                Frontend::CopyData(_) | Frontend::CopyDone(_) | Frontend::CopyFail(_)
            ) {
                continue;
            }
            self.is_ready = false;
            let ends_request = matches!(message, Frontend::Sync(_))
                || matches!(message, Frontend::Query(_)) && !skips_until_sync;
            let result = match message {
                Frontend::Terminate(_) => return Ok(()),
                Frontend::Sync(_) => Ok(()),
                Frontend::Flush(_) => self.wire.flush().await,
                _ if skips_until_sync => Ok(()),
                _ if !is_valid_text => Err(ClientError::new(
                    sqlstate::INVALID_ENCODING,
                    "the statement is not valid UTF-8",
                )),
                Frontend::Query(query) => self.run_script(&query.query).await,
                Frontend::Parse(parse) => self.prepare(parse).await,
                Frontend::Bind(bind) => self.bind(bind).await,
                Frontend::Describe(describe) => self.describe(describe).await,
                Frontend::Execute(execute) => self.execute(execute).await,
                Frontend::Close(close) => self.close(close),
                _ => Err(protocol_violation("unexpected message type")),
            };
            let result = match &result {
                Ok(()) if !ends_request => result,
                Err(error) if error.is_fatal => result,
                _ => self.end_implicit(result).await,
            };
            match result {
                Err(error) if error.is_fatal => return Err(error),
                Err(error) => {
                    self.wire.send_error(&self.with_committed_write(error));
                    self.fail_transaction();
                    skips_until_sync = true;
                }
                Ok(()) => {}
            }
            if ends_request {
                skips_until_sync = false;
                self.send_ready().await?;
            } else if skips_until_sync || self.wire.output.len() >= FLUSH_BYTES {
                self.release_slots();
                self.wire.flush().await?;
            }
        }
    }

    async fn receive_request(&mut self) -> Result<Received> {
        let is_idle = self.is_ready && self.transaction.is_some();
        let limit = self.settings.lock().timeout(IDLE_IN_TRANSACTION).filter(|_| is_idle);
        let Some(limit) = limit else { return self.receive().await };
        tokio::time::timeout(limit, self.receive()).await.map_err(|_| {
            let message = format!("the transaction was idle for {limit:?}");
            ClientError::new(sqlstate::IDLE_IN_TRANSACTION, message)
                .hint(format!("the limit is the setting {IDLE_IN_TRANSACTION}"))
        })?
    }

    pub(super) async fn receive(&mut self) -> Result<Received> {
        if let Some(received) = futures::FutureExt::now_or_never(self.wire.receive()) {
            return self.reject_new_request(received?);
        }
        self.release_slots();
        let server = &self.client.server;
        let shutdown = if self.is_busy() { &server.stopped } else { &server.draining };
        let receive = tokio::time::timeout(server.limits.idle_timeout, self.wire.receive());
        shutdown.run_until_cancelled(receive).await.ok_or_else(ClientError::shutdown)?.map_err(
            |_| {
                let message =
                    format!("the connection was idle for {:?}", server.limits.idle_timeout);
                ClientError::new(sqlstate::IDLE_TIMEOUT, message)
                    .hint("the limit is set with --idle-timeout when the server starts")
            },
        )?
    }

    /// Whether a shutdown waits for it.
    fn is_busy(&self) -> bool {
        !self.is_ready || self.portals.values().any(Portal::is_open)
    }

    fn reject_new_request(&self, received: Received) -> Result<Received> {
        match !self.is_busy() && self.client.server.draining.is_cancelled() {
            true => Err(ClientError::shutdown()),
            false => Ok(received),
        }
    }

    async fn send_ready(&mut self) -> Result<()> {
        let (status, state) = match &self.transaction {
            Some(open) if open.is_failed => {
                (TransactionStatus::Error, "idle in transaction (aborted)")
            }
            Some(_) => (TransactionStatus::Transaction, "idle in transaction"),
            None => {
                self.end_transaction();
                (TransactionStatus::Idle, "idle")
            }
        };
        self.client.entry.set_idle_state(state);
        for name in REPORTED {
            let value = self.settings.lock().get(name).to_string();
            if self.reported_settings.insert(name, value.clone()).as_ref() != Some(&value) {
                self.wire.send(&ParameterStatus::new(name.to_string(), value))?;
            }
        }
        self.wire.send(&ReadyForQuery::new(status))?;
        *self.cancel_target.lock() = None;
        self.client.entry.set_application_name(self.settings.lock().get("application_name"));
        self.has_committed_write = false;
        self.is_ready = true;
        self.release_slots();
        self.wire.flush().await
    }

    /// Runs the statements of a simple query, until one fails.
    async fn run_script(&mut self, text: &str) -> Result<()> {
        self.statements.remove("");
        self.portals.remove("");
        let session = self.client.session.clone();
        let is_from_fdw = self.settings.lock().is_postgres_fdw();
        let script = Script { session: &session, text, is_from_fdw };
        let commands = self.client.parse(text, || script.parse()).await?;
        if commands.is_empty() {
            return self.wire.send(&EmptyQueryResponse::new());
        }
        let last = commands.len() - 1;
        for (idx, (sql, command)) in commands.into_iter().enumerate() {
            self.begin_implicit(idx == last);
            let prepared = Arc::new(Prepared::new(sql, command, Vec::new()));
            let mut portal = Portal::new(prepared, self.client.log(sql));
            portal.sends_description = true;
            self.run_portal(&mut portal, u64::MAX).await?;
            if self.wire.output.len() >= FLUSH_BYTES {
                self.wire.flush().await?;
            }
        }
        Ok(())
    }

    /// Begins a statement that a cancel request applies to.
    pub(super) fn new_execution(&mut self) -> Execution {
        // It must not wait for a slot that its own connection holds.
        self.release_slots();
        let execution = Execution::new(&self.client, self.settings.lock().statement_timeout());
        *self.cancel_target.lock() = Some(execution.canceller());
        execution
    }

    fn release_slots(&mut self) {
        let open = self.portals.values_mut().filter_map(|portal| portal.rows.as_mut());
        open.for_each(|rows| rows.execution.release_slot());
    }

    pub(super) fn warn(&mut self, message: &str) {
        self.notify("WARNING", &ClientError::new(sqlstate::WARNING, message));
    }

    pub(super) fn inform(&mut self, message: &str) {
        self.notify("NOTICE", &ClientError::new(sqlstate::SUCCESS, message));
    }

    /// Sends the new notes of a statement as notices.
    pub(super) fn send_notes(&mut self, execution: &mut Execution) {
        for note in execution.take_notes() {
            self.inform(&note.message);
        }
    }

    fn notify(&mut self, severity: &str, notice: &ClientError) {
        if self.settings.lock().shows(severity) {
            self.wire.send_notice(severity, notice);
        }
    }
}
