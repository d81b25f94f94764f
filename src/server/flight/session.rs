//! The sessions of Flight clients: authentication, prepared statements and running statements.
//!
//! A client sends its password with HTTP Basic authentication, and gets a bearer token. gRPC
//! closes idle sockets and reconnects unseen, so a session outlives its sockets. It is then
//! detached: it holds no results and does not count as a connection.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use swath_engine::{AnswerKind, Params, Statement};
use tokio::sync::{MutexGuard, OwnedSemaphorePermit, RwLock};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::connection::{CHECK_INTERVAL, Connection};
use super::login_delay::decode_credentials;
use super::results::OpenResult;
use crate::client::{Client, Login, Shared};
use crate::error::{ClientError, Result, sqlstate};
use crate::execution::{Canceller, Execution};
use crate::limits::{CURSORS_MAX, PREPARED_STATEMENTS_MAX};

pub(super) struct Sessions {
    server: Arc<Shared>,
    by_token: Mutex<HashMap<String, Arc<FlightSession>>>,
}

impl Sessions {
    pub(super) fn new(server: Arc<Shared>) -> Self {
        Sessions { server, by_token: Mutex::default() }
    }

    /// Keeps ending the sessions that are idle for too long, and detached ones that are too many.
    pub(super) async fn expire(&self) {
        let limits = &self.server.limits;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut by_token = self.by_token.lock();
            close_surplus(by_token.values(), limits.connections);
            by_token.retain(|_, session| session.check_idle(limits.idle_timeout));
        }
    }

    /// Attaches a [`Call`] to a request.
    pub(super) fn authenticate(&self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let connection = request.extensions().get::<Arc<Connection>>();
        let connection = connection.ok_or_else(|| Status::internal("the connection is unknown"))?;
        let header = request.metadata().get("authorization").and_then(|value| value.to_str().ok());
        let session = match header.and_then(|header| header.split_once(' ')) {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
                let session = self.by_token.lock().get(token).cloned();
                session.filter(|session| !session.state.lock().is_closed).ok_or_else(|| {
                    Status::unauthenticated(
                        "the session does not exist or has ended; connect again",
                    )
                })?
            }
            Some((scheme, credentials)) if scheme.eq_ignore_ascii_case("basic") => {
                self.log_in(connection, credentials)?
            }
            _ => return Err(Status::unauthenticated("a user name and a password are required")),
        };
        let mut known = connection.sessions.lock();
        if !known.iter().any(|known| Arc::ptr_eq(known, &session)) {
            *connection.permit.lock() = session.attach()?;
            known.push(Arc::clone(&session));
        }
        drop(known);
        request.extensions_mut().insert(Call::new(session));
        Ok(request)
    }

    fn log_in(&self, connection: &Connection, credentials: &str) -> Result<Arc<FlightSession>> {
        let (user, password) = decode_credentials(credentials);
        let (user, password) = (user.as_str(), password.as_str());
        let access = tokio::task::block_in_place(|| self.server.users.authenticate(user, password));
        let login = Login { protocol: "flight", peer: connection.peer, user };
        // Some clients send the password with every call.
        let is_own = |known: &&Arc<FlightSession>| {
            known.client.user == user && !known.state.lock().is_closed
        };
        if let Some(known) =
            access.and_then(|_| connection.sessions.lock().iter().find(is_own).cloned())
        {
            self.server.throttle.record(login, true);
            return Ok(known);
        }
        let mut client = Client::log_in(&self.server, login, access)?;
        let state = State { permit: client.connection.take(), ..State::default() };
        let session = Arc::new(FlightSession {
            client,
            token: format!("{:032x}", rand::random::<u128>()),
            transaction_id: Mutex::default(),
            batch_lock: Arc::default(),
            turn: tokio::sync::Mutex::default(),
            state: Mutex::new(state),
        });
        self.by_token.lock().insert(session.token.clone(), Arc::clone(&session));
        Ok(session)
    }
}

/// Closes the detached sessions beyond a count. The user with the most loses the oldest, so that
/// one user's abandoned sessions do not displace those of another.
fn close_surplus<'a>(sessions: impl Iterator<Item = &'a Arc<FlightSession>>, count_max: usize) {
    let mut detached: Vec<_> = sessions.filter(|one| one.state.lock().permit.is_none()).collect();
    detached.sort_by_cached_key(|session| std::cmp::Reverse(session.state.lock().last_call));
    let mut counts: HashMap<&str, usize> = HashMap::new();
    let mut ranked = Vec::new();
    for session in detached {
        let count = counts.entry(session.client.user.as_str()).or_default();
        *count += 1;
        ranked.push((*count, session));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.iter().skip(count_max).for_each(|(_, session)| session.close());
}

pub(super) struct FlightSession {
    pub client: Client,
    pub token: String,
    /// Set while a transaction that BeginTransaction has started is open.
    pub transaction_id: Mutex<Option<Bytes>>,
    /// Held exclusively while an update runs for several rows of parameters, so that no other call
    /// joins its transaction.
    pub batch_lock: Arc<RwLock<()>>,
    /// Held while a statement starts, so that one client cannot fill the queue.
    turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    prepared: HashMap<Bytes, Prepared>,
    /// The results that have not been read yet, oldest first.
    unread: Vec<(Bytes, OpenResult)>,
    /// The results that are being read, by ticket.
    streaming: HashMap<Bytes, Canceller>,
    /// Its permit under the connection limit, unless it is detached.
    permit: Option<OwnedSemaphorePermit>,
    socket_count: usize,
    call_count: usize,
    last_call: Option<Instant>,
    is_closed: bool,
}

#[derive(Clone)]
pub(super) struct Prepared {
    pub sql: Arc<str>,
    pub statement: Statement,
    /// The keys of the parameters, in the order of the columns that bind them.
    pub parameter_keys: Vec<String>,
    pub params: Params,
    /// Whether the client has sent it with the ID of a transaction.
    pub is_transactional: bool,
    /// The size of the text and of the bound values.
    pub len_bytes: usize,
}

/// A call in progress, which keeps its session from being idle.
#[derive(Clone)]
pub(super) struct Call(Arc<CallGuard>);

struct CallGuard(Arc<FlightSession>);

impl Call {
    fn new(session: Arc<FlightSession>) -> Self {
        session.state.lock().call_count += 1;
        Call(Arc::new(CallGuard(session)))
    }

    pub(super) fn from_request<T>(request: &Request<T>) -> Result<Call, Status> {
        request.extensions().get().cloned().ok_or_else(|| Status::unauthenticated("no session"))
    }
}

impl std::ops::Deref for Call {
    type Target = FlightSession;

    fn deref(&self) -> &FlightSession {
        &self.0.0
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.call_count -= 1;
        state.last_call = Some(Instant::now());
    }
}

impl Drop for FlightSession {
    fn drop(&mut self) {
        self.client.log_lost_changes();
    }
}

impl FlightSession {
    /// Adds a socket. A session counts as one connection, and so does each further socket that uses
    /// it, whose permit is returned.
    fn attach(&self) -> Result<Option<OwnedSemaphorePermit>> {
        let admit = || self.client.server.admit_connection(&self.client.user);
        let mut state = self.state.lock();
        if state.permit.is_none() {
            state.permit = Some(admit()?);
        }
        let further = (state.socket_count > 0).then(admit).transpose()?;
        state.socket_count += 1;
        Ok(further)
    }

    /// Removes a socket that has closed.
    pub(super) fn detach(&self) {
        let mut state = self.state.lock();
        state.socket_count -= 1;
        if state.socket_count == 0 {
            state.permit = None;
            state.unread.clear();
        }
    }

    /// Closes the session if it has been idle for too long. Returns whether it is still open.
    pub(super) fn check_idle(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        state.is_closed |=
            state.call_count == 0 && state.last_call.is_some_and(|last| last.elapsed() > timeout);
        !state.is_closed
    }

    pub(super) fn is_busy(&self) -> bool {
        let state = self.state.lock();
        state.call_count > 0 || state.unread.iter().any(|(_, result)| result.is_running())
    }

    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
    }

    pub(super) async fn parse(&self, sql: &str, transaction: Option<Bytes>) -> Result<Prepared> {
        let transaction = transaction.filter(|id| !id.is_empty());
        transaction.iter().try_for_each(|id| self.check_transaction_id(id))?;
        let session = &self.client.session;
        let parse = || {
            let statements = session.parse(sql).map_err(ClientError::from)?;
            <[Statement; 1]>::try_from(statements).map_err(|_| {
                ClientError::new(sqlstate::SYNTAX_ERROR, "expected exactly one statement")
            })
        };
        let [statement] = self.client.parse(sql, parse).await?;
        let mut parameter_keys = statement.parameters();
        parameter_keys.retain(|key| !session.has_variable(key));
        parameter_keys.sort_by_key(|key| key.parse().unwrap_or(usize::MAX));
        Ok(Prepared {
            sql: sql.into(),
            statement,
            parameter_keys,
            params: Params::new(),
            is_transactional: transaction.is_some(),
            len_bytes: sql.len(),
        })
    }

    /// Stores a prepared statement under a handle, replacing any that had it.
    pub(super) fn keep(&self, handle: Bytes, prepared: Prepared) -> Result<()> {
        let bytes_max = self.client.server.limits.message_bytes;
        let mut state = self.state.lock();
        let others = state.prepared.iter().filter(|(known, _)| **known != handle);
        let sizes: Vec<usize> = others.map(|(_, known)| known.len_bytes).collect();
        if sizes.len() >= PREPARED_STATEMENTS_MAX
            || sizes.iter().sum::<usize>() + prepared.len_bytes > bytes_max
        {
            let limit = format!("{PREPARED_STATEMENTS_MAX} statements or {bytes_max} bytes");
            let message = format!("too many prepared statements (limit: {limit})");
            return Err(
                ClientError::new(sqlstate::LIMIT_EXCEEDED, message).hint("close some of them")
            );
        }
        state.prepared.insert(handle, prepared);
        Ok(())
    }

    pub(super) fn prepared(&self, handle: &Bytes) -> Result<Prepared> {
        self.state.lock().prepared.get(handle).cloned().ok_or_else(|| {
            ClientError::new(sqlstate::UNDEFINED_STATEMENT, "the prepared statement does not exist")
        })
    }

    pub(super) fn forget(&self, handle: &Bytes) {
        self.state.lock().prepared.remove(handle);
    }

    /// Begins a statement, once the one before it has started.
    pub(super) async fn new_execution(&self) -> Result<(Execution, MutexGuard<'_, ()>)> {
        if self.client.server.draining.is_cancelled() {
            return Err(ClientError::shutdown());
        }
        let execution = Execution::new(&self.client, None);
        Ok((execution, self.turn.lock().await))
    }

    /// Starts a statement. One that has no rows to stream runs to its end.
    pub(super) async fn start(&self, prepared: &Prepared, params: Params) -> Result<OpenResult> {
        let _shared = self.batch_lock.read().await;
        self.start_locked(prepared, params).await
    }

    /// [`Self::start`] for a caller that holds `batch_lock`.
    pub(super) async fn start_locked(
        &self,
        prepared: &Prepared,
        params: Params,
    ) -> Result<OpenResult> {
        let log = self.client.log(&prepared.sql);
        let start = async {
            let effect = self.client.authorize(&prepared.statement)?;
            let (mut execution, _turn) = self.new_execution().await?;
            self.check_transaction(prepared, effect)?;
            let stream = execution.start(&self.client.session, &prepared.statement, params).await?;
            let is_query =
                effect == swath_engine::Effect::Read && stream.kind() != AnswerKind::Done;
            let schema = Arc::clone(stream.schema());
            if is_query {
                execution.reserve_memory()?;
            }
            Ok((execution, schema, is_query))
        };
        let started = start.await;
        self.follow_transaction();
        match started {
            Ok((execution, schema, true)) => Ok(OpenResult::running(execution, &schema, log)),
            Ok((execution, schema, false)) => OpenResult::finished(execution, &schema, log).await,
            Err(error) => log.finish(Err(error)),
        }
    }

    /// Keeps a result until its ticket is redeemed. Clients need not redeem it, so the oldest
    /// result is dropped to make room.
    pub(super) fn issue_ticket(&self, result: OpenResult) -> Bytes {
        let ticket = new_handle();
        let mut state = self.state.lock();
        if state.unread.len() >= CURSORS_MAX {
            let finished = state.unread.iter().position(|(_, result)| !result.is_running());
            state.unread.remove(finished.unwrap_or(0));
        }
        state.unread.push((ticket.clone(), result));
        ticket
    }

    pub(super) fn redeem(&self, ticket: &Bytes) -> Result<OpenResult> {
        let mut state = self.state.lock();
        let idx = state.unread.iter().position(|(known, _)| known == ticket).ok_or_else(|| {
            ClientError::new(
                sqlstate::UNDEFINED_CURSOR,
                "the result was already read, canceled or dropped",
            )
            .hint(format!(
                "run the statement again; a session keeps its last {CURSORS_MAX} unread results"
            ))
        })?;
        let (ticket, result) = state.unread.remove(idx);
        state.streaming.extend(result.canceller().map(|canceller| (ticket, canceller)));
        Ok(result)
    }

    pub(super) fn end_stream(&self, ticket: &Bytes) {
        self.state.lock().streaming.remove(ticket);
    }

    pub(super) fn cancel(&self, ticket: &Bytes) {
        let mut state = self.state.lock();
        state.unread.retain(|(known, _)| known != ticket);
        state.streaming.get(ticket).inspect(|canceller| canceller.cancel());
    }
}

pub(super) fn new_handle() -> Bytes {
    Bytes::copy_from_slice(&rand::random::<[u8; 16]>())
}
