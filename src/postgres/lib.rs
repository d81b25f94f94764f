//! Reads the tables and queries of PostgreSQL servers.
//!
//! ```text
//! parameters  a connection string, a secret and the environment, as libpq combines them
//! connection  TLS, errors and cancellation
//! snapshot    one transaction for each server, which all scans of a statement see
//! table       the columns of a table or query, and the ranges in which it is read
//! filters     the conditions that mean the same on the server
//! scales      the decimal places of a `numeric` that declares none
//! scan        binary COPY, which `types` and `decode` turn into batches
//! ```
//!
//! Invariants: every transaction is read-only, a value is exact or an error, and no message or
//! `Debug` output has a password.

#![forbid(unsafe_code)]

mod connection;
mod decode;
mod filters;
mod parameters;
mod scales;
mod scan;
mod snapshot;
mod table;
mod tls;
mod types;

pub use self::parameters::{Defaults, Server, VARIABLES};
pub use self::scales::NumericScales;
pub use self::scan::has_open_scales;
pub use self::snapshot::Snapshots;
pub use self::table::{PostgresTable, Relation};
