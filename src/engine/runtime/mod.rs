//! What runs statements: the threads, limits and settings of an engine and of a session, and the
//! executor of one attempt at a statement. Nothing here knows SQL or tables.

pub(super) mod added_keys;
pub(super) mod allocations;
pub(super) mod batches;
pub(super) mod borrowed_state;
pub(super) mod builder;
pub(super) mod cancel;
pub(super) mod config;
pub(super) mod databases;
pub(super) mod direct;
pub(super) mod executor;
pub(super) mod handle;
pub(super) mod idle;
pub(super) mod moment;
pub(super) mod parse_cache;
pub(super) mod planning_timeout;
#[cfg(feature = "databases")]
pub(super) mod postgres;
pub(super) mod read_set;
pub(super) mod remote;
#[cfg(feature = "cluster")]
pub(super) mod remote_writes;
pub(super) mod sampling;
mod scanned_files;
pub(super) mod session_options;
pub(super) mod session_runtime;
pub(super) mod settings;
pub(super) mod shared;
pub(super) mod statement_order;
mod stealable;
pub(super) mod table_directory;
pub(super) mod update_check;
pub(super) mod watchdog;
pub(super) mod workers;
