//! The public library: [`Engine`], [`Session`], [`Answer`].
//!
//! An engine owns threads, limits and caches; a session owns tables, views and settings. A
//! statement goes from `session` (parsing) through `runner` to its handler in `statements`, which
//! plans it with `planner` and runs it with `executor`. Its result is an [`AnswerStream`], or
//! collected, an [`Answer`].

mod allocations;
mod answer;
mod builder;
mod cancel;
mod catalog;
mod client_input;
mod compact;
mod config;
mod constraints;
mod description;
mod directory_tables;
mod effect;
mod executor;
mod export;
mod forward;
mod instance;
mod logical_types;
mod materialized_view;
mod names;
mod opener;
mod params;
mod planner;
mod planning_timeout;
mod preserve_order;
mod read_set;
mod remote;
mod rows;
mod runner;
mod runtime;
mod sampling;
mod scope;
mod session;
mod session_catalog;
mod session_options;
mod session_runtime;
mod settings;
mod statement;
pub(crate) mod statements;
mod stored;
mod udfs;
mod watch;
mod watchdog;
mod zoned_table;

pub use self::answer::{Answer, AnswerKind, AnswerStream, Handle};
pub use self::builder::EngineBuilder;
pub use self::client_input::adapt_type_names;
pub use self::compact::{CompactOptions, CompactReport};
pub use self::description::{Description, Parameter};
pub use self::effect::Effect;
pub use self::export::{AnswerReader, WriteReport};
pub use self::instance::Engine;
use self::instance::{Inner, done};
pub use self::params::{Param, Params};
pub use self::rows::{ColumnIndex, FromSql, Row, ValueRef};
pub use self::session::Session;
pub use self::session_options::SessionOptions;
pub use self::statement::Statement;
pub use self::watch::Watch;
pub use allocations::granted;
#[cfg(feature = "shell")]
pub(crate) use allocations::{RELEASE_FREE_MEMORY, count_allocation, follow_tasks};
