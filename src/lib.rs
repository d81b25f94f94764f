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
#[forbid(unsafe_code)]
pub mod cluster;

#[forbid(unsafe_code)]
mod buffers;
#[cfg(feature = "shell")]
#[doc(hidden)]
#[forbid(unsafe_code)]
pub mod cli;
#[cfg(feature = "shell")]
#[forbid(unsafe_code)]
mod console;
#[forbid(unsafe_code)]
mod dataset;
#[forbid(unsafe_code)]
mod engine;
#[forbid(unsafe_code)]
mod error;
#[forbid(unsafe_code)]
mod exec;
// Holds the scanner of CSV; that nothing else in it is unsafe is for `tests/layers.rs` to see.
mod formats;
#[forbid(unsafe_code)]
mod gate;
#[forbid(unsafe_code)]
mod notes;
#[forbid(unsafe_code)]
mod objects;
#[forbid(unsafe_code)]
mod output;
#[forbid(unsafe_code)]
mod plan;
#[forbid(unsafe_code)]
mod roots;
#[cfg(feature = "shell")]
#[forbid(unsafe_code)]
mod shell;
#[forbid(unsafe_code)]
mod sql_type;
#[forbid(unsafe_code)]
mod store;
#[forbid(unsafe_code)]
mod units;

pub use engine::{
    Answer, AnswerKind, AnswerStream, Engine, EngineBuilder, Handle, Param, Params, Session,
    Statement, Watch,
};
pub use error::{Error, ErrorKind, Place, Result};
pub use exec::progress::Progress;
pub use exec::stage::StageGraph;
pub use notes::{Note, NoteKind, Notes};

/// What the program, tests and fuzzing look at by itself. It may change at any time.
#[doc(hidden)]
pub mod parts {
    pub use crate::dataset::location;
    pub use crate::engine::granted;
    pub use crate::formats::csv;
    pub use crate::objects::Objects;
    pub use crate::roots::Roots;
    pub use crate::store::Store;
}
