//! Reads the tables and queries of PostgreSQL servers.
//!
//! ```text
//! parameters   a connection string, a secret and the environment, as libpq combines them
//! login        the host that accepts them, with `tls` and the `password_file`
//! connection   requests, errors and cancellation
//! snapshot     one transaction for each server, which all scans of a statement see
//! rewrites     the changes of tables from which a snapshot does not protect
//! table        the columns of a table or query, and the ranges in which it is read
//! filters      the conditions that mean the same on the server
//! comparisons  the comparisons that do not mean the same here
//! scan         `copy_out`, whose binary rows `types` and `decode` turn into batches
//! ```
//!
//! Invariants: every transaction is read-only, a value is exact or an error, and no message or
//! `Debug` output has a password.

#![forbid(unsafe_code)]

mod catalog;
mod comparisons;
mod connection;
mod connection_string;
mod copy_out;
mod decode;
mod filters;
mod findings;
mod login;
mod ordered_ranges;
mod parameters;
mod password_file;
mod rewrites;
mod scan;
mod snapshot;
mod table;
mod tls;
mod types;

pub use self::catalog::ListedTable;
pub use self::comparisons::Use;
pub use self::findings::Findings;
pub use self::parameters::{Defaults, Server, VARIABLES};
pub use self::scan::has_open_scales;
pub use self::snapshot::Snapshots;
pub use self::table::{PostgresTable, Relation};
