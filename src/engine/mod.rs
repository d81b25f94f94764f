//! The public library: [`Engine`], [`Session`], [`Answer`].
//!
//! ```text
//! Engine (runtime, limits) -> Session (tables, views, what was learned) -> Statement
//!        -> AnswerStream (batches as they come) -> Answer (all of them)
//! ```

mod answer;
mod attempt;
mod builder;
mod cancel;
mod params;
mod planner;
mod planning_timeout;
mod preserve_order;
mod remote;
mod runtime;
mod session;
mod settings;
pub(crate) mod statements;
mod watch;

pub use self::answer::{Answer, AnswerKind, AnswerStream, Handle};
pub use self::params::{Param, Params};
pub use self::session::{Session, Statement};
pub use self::watch::Watch;
pub use builder::{Engine, EngineBuilder};
pub use runtime::granted;
