//! The limits of a server.

use std::time::Duration;

/// Limit (Server): Prepared statements of one connection
pub(super) const PREPARED_STATEMENTS_MAX: usize = 1000;

/// One more Flight result drops an older one.
///
/// Limit (Server): Open cursors or unread results of one connection
pub(super) const CURSORS_MAX: usize = 32;

/// Limit (Server): Length of the name of a prepared statement, a cursor or a savepoint
pub(super) const NAME_BYTES_MAX: usize = 1024;

/// The connections that administrators may have beyond [`Limits::connections`].
pub(super) const RESERVED_CONNECTIONS: usize = 3;

/// Limit (Server): Connections of one protocol that have not logged in
pub(super) const PENDING_LOGINS_MAX: usize = 256;

/// What clients may use. No statement can raise these limits.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Limits {
    /// The most clients that are logged in at once.
    ///
    /// The server also keeps up to this many Flight sessions whose clients have disconnected.
    pub connections: usize,
    /// The most statements that run at once. With several users, up to a quarter of them are
    /// reserved for users who have none running.
    pub running_statements: usize,
    /// The most statements that wait for one of those to end.
    pub queued_statements: usize,
    /// How long a statement may take, from its arrival to its last row.
    ///
    /// It covers the whole life of a cursor, whereas a client's `statement_timeout` applies to each
    /// command on the cursor. For `COPY FROM STDIN`, it applies separately to receiving and
    /// inserting.
    pub statement_timeout: Duration,
    /// The memory of the statements of one connection. The default is the engine's limit divided by
    /// [`Limits::running_statements`].
    pub statement_memory_bytes: Option<usize>,
    /// The size of the largest message from a client, and of all its prepared statements together.
    ///
    /// A larger row of `COPY FROM STDIN` may be refused.
    pub message_bytes: usize,
    /// How long a client may take to log in.
    pub login_timeout: Duration,
    /// How long a client may neither send nor read anything.
    pub idle_timeout: Duration,
    /// How long a shutdown waits for running statements.
    pub drain_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connections: 100,
            running_statements: 8,
            queued_statements: 64,
            statement_timeout: Duration::from_secs(10 * 60),
            statement_memory_bytes: None,
            message_bytes: 8_000_000,
            login_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(60 * 60),
            drain_timeout: Duration::from_secs(20),
        }
    }
}
