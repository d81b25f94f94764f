//! Who is logged in and what they run, for `pg_stat_activity` and `pg_cancel_backend`.
//!
//! Invariant: only an administrator sees or cancels the statements of another user, and nobody
//! sees their literals.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use parking_lot::Mutex;

use super::client::Login;
use super::error::{ClientError, sqlstate};
use super::execution::Canceller;
use super::log::{MaskedSql, shorten};

/// A client at one moment.
#[derive(Debug, Clone)]
pub(super) struct Backend {
    pub pid: i32,
    pub user: String,
    pub peer: SocketAddr,
    pub protocol: &'static str,
    pub application_name: String,
    pub connected_at: SystemTime,
    /// The current statement, or else the last one.
    pub query: String,
    masked_query: MaskedSql,
    pub query_started_at: Option<SystemTime>,
    /// Whether a statement is running or queued.
    pub is_active: bool,
    pub is_queued: bool,
    /// What `pg_stat_activity` calls it between statements.
    pub idle_state: &'static str,
}

/// What an execution shows to others. It is listed until it is dropped.
#[derive(Debug, Default)]
pub(super) struct Status {
    pub canceller: Canceller,
    /// Whether it waits for the next command of its client.
    pub is_suspended: AtomicBool,
    pub is_queued: AtomicBool,
}

/// The entry of one client. It is listed until it is dropped.
#[derive(Debug)]
pub(super) struct Entry {
    backend: Mutex<Backend>,
    statements: Mutex<Vec<Weak<Status>>>,
}

impl Entry {
    pub(super) fn set_application_name(&self, name: &str) {
        self.backend.lock().application_name = shorten(name);
    }

    pub(super) fn set_idle_state(&self, state: &'static str) {
        self.backend.lock().idle_state = state;
    }

    pub(super) fn set_query(&self, sql: &str, masked: MaskedSql) {
        let mut backend = self.backend.lock();
        backend.query = shorten(sql);
        backend.masked_query = masked;
        backend.query_started_at = Some(SystemTime::now());
    }

    pub(super) fn add_statement(&self) -> Arc<Status> {
        register(&self.statements, Status::default())
    }

    fn active_statements(&self) -> Vec<Arc<Status>> {
        let statements = self.statements.lock();
        let open = statements.iter().filter_map(Weak::upgrade);
        open.filter(|status| !status.is_suspended.load(Relaxed)).collect()
    }

    fn snapshot(&self) -> Backend {
        let active = self.active_statements();
        let is_queued = active.iter().any(|status| status.is_queued.load(Relaxed));
        Backend { is_active: !active.is_empty(), is_queued, ..self.backend.lock().clone() }
    }
}

/// The clients of a server. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity(Arc<Mutex<Vec<Weak<Entry>>>>);

impl Activity {
    pub(super) fn add_client(&self, pid: i32, login: Login<'_>) -> Arc<Entry> {
        let backend = Backend {
            pid,
            user: login.user.to_string(),
            peer: login.peer,
            protocol: login.protocol,
            application_name: String::new(),
            connected_at: SystemTime::now(),
            query: String::new(),
            masked_query: MaskedSql::default(),
            query_started_at: None,
            is_active: false,
            is_queued: false,
            idle_state: "idle",
        };
        register(&self.0, Entry { backend: Mutex::new(backend), statements: Mutex::default() })
    }

    pub(super) fn view(&self, user: &str, is_administrator: bool) -> ActivityView {
        ActivityView { activity: self.clone(), user: user.to_string(), is_administrator }
    }
}

/// The clients that one user may see. It keeps no session alive.
#[derive(Debug, Clone)]
pub(super) struct ActivityView {
    activity: Activity,
    user: String,
    is_administrator: bool,
}

impl ActivityView {
    pub(super) fn backends(&self) -> Vec<Backend> {
        let show = |entry: &Arc<Entry>| {
            let mut backend = entry.snapshot();
            if backend.user != self.user {
                backend.query = backend.masked_query.as_str().to_string();
            }
            backend
        };
        self.entries().iter().map(show).collect()
    }

    /// Cancels what a client is running, if anything. Returns whether there is such a client.
    pub(super) fn cancel(&self, pid: i32) -> bool {
        let entry = self.entries().into_iter().find(|entry| entry.backend.lock().pid == pid);
        let Some(entry) = entry else { return false };
        for status in entry.active_statements() {
            let message = format!("statement canceled by user \"{}\"", self.user);
            status.canceller.stop(ClientError::new(sqlstate::QUERY_CANCELED, message));
        }
        true
    }

    pub(super) fn is_administrator(&self) -> bool {
        self.is_administrator
    }

    fn entries(&self) -> Vec<Arc<Entry>> {
        let is_visible =
            |entry: &Arc<Entry>| self.is_administrator() || entry.backend.lock().user == self.user;
        self.activity.0.lock().iter().filter_map(Weak::upgrade).filter(is_visible).collect()
    }
}

fn register<T>(list: &Mutex<Vec<Weak<T>>>, item: T) -> Arc<T> {
    let (mut list, item) = (list.lock(), Arc::new(item));
    list.retain(|known| known.strong_count() > 0);
    list.push(Arc::downgrade(&item));
    item
}
