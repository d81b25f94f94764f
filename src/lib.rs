//! swath: SQL over directories of CSV, Parquet, JSON and Arrow files.
//!
//! Answers are right or errors, and what was guessed on the way is said in the notes.
//!
//! ```
//! # fn main() -> swath::Result<()> {
//! let engine = swath::Engine::open()?;
//! let answer = engine.query("SELECT sum(value) AS total FROM 'queries/seeds/pairs.csv'")?;
//! println!("{answer}");
//! # Ok(())
//! # }
//! ```

// What only the shell and clusters use is not missed without them.
#![cfg_attr(not(all(feature = "shell", feature = "cluster")), allow(dead_code, unused_imports))]

#[cfg(feature = "cluster")]
pub mod cluster;

mod buffers;
#[cfg(feature = "shell")]
#[doc(hidden)]
pub mod cli;
#[cfg(feature = "shell")]
mod console;
mod dataset;
mod engine;
mod error;
mod exec;
mod formats;
mod gate;
mod notes;
mod objects;
mod output;
mod plan;
mod roots;
#[cfg(feature = "shell")]
mod shell;
mod sql_type;
mod store;
mod units;

pub use engine::{
    Answer, AnswerKind, AnswerStream, Engine, EngineBuilder, Handle, Param, Params, Session,
    Statement, Watch,
};
pub use error::{Error, ErrorKind, Place, Result};
pub use exec::progress::Progress;
pub use exec::stage::StageGraph;
pub use notes::{Note, NoteKind, Notes};

/// What tests and fuzzing look at by itself. It may change at any time.
#[doc(hidden)]
pub mod parts {
    pub use crate::dataset::location;
    pub use crate::formats::csv;
    pub use crate::objects::Objects;
    pub use crate::roots::Roots;
    pub use crate::store::Store;
}
