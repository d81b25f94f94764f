//! The public library: [`Engine`], [`Session`], [`Answer`].
//!
//! An engine owns threads, limits and caches; a session owns tables, views and settings. The files
//! here, `binding/` and `insert_rows/` are the methods of those two. Each directory uses only those below it:
//!
//! ```text
//! runner/      starts a statement under its limits, and retries it
//! statements/  one handler for each kind of statement
//! table/       the `Table` trait and its four kinds; constraints
//! write/       rows to files              compact/  merges small files
//! planner/     from a statement to a plan
//! catalog/     tables, views, macros and their names
//! results/     streams, rows and exports
//! runtime/     threads, limits, settings and the executor
//! ```

#![forbid(unsafe_code)]

pub mod binding;
mod catalog;
mod compact;
mod description;
mod insert_rows;
mod instance;
mod param_macros;
mod planner;
mod results;
mod runner;
mod runtime;
mod scope;
mod session;
mod session_tables;
mod statements;
mod table;
mod transaction_guard;
mod udfs;
mod watch;
pub mod write;

pub use swath_common::error::{Error, ErrorCode, ErrorKind, Place, Result};
pub use swath_common::loaded_file::{LoadState, LoadedFile};
pub use swath_common::notes::{Note, NoteKind, Notes};
pub use swath_sql::params::{Param, Params};
pub use swath_sql::statement::transaction::IsolationLevel;

pub use self::catalog::transaction::TransactionStatus;
pub use self::compact::{CompactOptions, CompactReport};
pub use self::description::{Description, Parameter};
pub use self::instance::Engine;
#[doc(hidden)]
pub use self::planner::statement::OutcomeKind;
pub use self::planner::statement::Statement;
pub use self::results::answer::{Answer, AnswerKind, AnswerStream};
pub use self::results::export::{AnswerReader, WriteReport};
pub use self::results::restart::Restart;
pub use self::results::rows::{ColumnIndex, FromSql, Row, ValueRef};
pub use self::runtime::allocations::{count_allocation, follow_tasks, granted};
pub use self::runtime::builder::EngineBuilder;
#[doc(hidden)]
pub use self::runtime::builder::OpenOutput;
pub use self::runtime::handle::Handle;
pub use self::runtime::session_options::SessionOptions;
pub use self::session::Session;
pub use self::statements::effect::Effect;
pub use self::transaction_guard::Transaction;
pub use self::watch::Watch;
