//! swath: SQL over directories of CSV, Parquet, JSON and Arrow files.
//!
//! A statement gives the right result or an error. Notes report what was inferred or skipped.
//!
//! ```
//! # fn main() -> swath::Result<()> {
//! let engine = swath::Engine::open()?;
//! let answer = engine.query("SELECT sum(value) AS total FROM 'queries/seeds/pairs.csv'")?;
//! println!("{answer}");
//! assert_eq!(answer.scalar::<i64>()?, 55);
//! # Ok(())
//! # }
//! ```

// Some code is used only by optional features.
#![cfg_attr(
    not(all(feature = "shell", feature = "cluster", feature = "delta")),
    allow(dead_code, unused_imports)
)]

#[cfg(feature = "cluster")]
#[forbid(unsafe_code)]
pub mod cluster;

#[cfg(feature = "server")]
#[forbid(unsafe_code)]
pub mod server;

#[cfg(feature = "shell")]
#[doc(hidden)]
pub mod allocator;
#[cfg(feature = "shell")]
#[doc(hidden)]
#[forbid(unsafe_code)]
pub mod cli;
mod common;
#[cfg(feature = "shell")]
#[forbid(unsafe_code)]
mod console;
#[forbid(unsafe_code)]
mod dataset;
#[forbid(unsafe_code)]
mod engine;
#[forbid(unsafe_code)]
mod exec;
#[forbid(unsafe_code)]
mod explain;
// Holds the SIMD kernels of the CSV reader; `tests/layers.rs` checks that nothing else is unsafe.
mod formats;
#[forbid(unsafe_code)]
mod functions;
#[forbid(unsafe_code)]
mod optimizer;
#[forbid(unsafe_code)]
mod output;
#[forbid(unsafe_code)]
mod plan;
#[cfg(feature = "shell")]
#[forbid(unsafe_code)]
mod shell;
#[forbid(unsafe_code)]
mod sql;
#[forbid(unsafe_code)]
mod storage;
mod values;

pub use common::error::{Error, ErrorCode, ErrorKind, Place, Result};
pub use common::notes::{Note, NoteKind, Notes};
pub use engine::{
    Answer, AnswerKind, AnswerStream, CompactOptions, CompactReport, Engine, EngineBuilder, Handle,
    Param, Params, Session, Statement, Watch,
};
pub use engine::{AnswerReader, ColumnIndex, FromSql, Row, ValueRef, WriteReport};
pub use engine::{Description, Effect, Parameter, SessionOptions, TransactionStatus};
pub use exec::progress::Progress;
pub use exec::stage_graph::StageGraph;
pub use functions::closure::aggregate::{AggregateState, AggregateUpdate};
pub use functions::closure::scalar::ScalarFunction;
pub use functions::closure::values::{FunctionArgument, FunctionResult};
pub use output::OutputFormat;
// The crates whose types appear in the API, so that programs need not match their versions.
pub use {arrow, chrono, datafusion, object_store};

/// Internals for the binary, the tests and the fuzz targets. They may change in any release, except
/// for what the fields of `cluster::ExecutorOptions` need.
#[doc(hidden)]
pub mod parts {
    pub use crate::common::secrets::mask_secrets;
    pub use crate::common::zone::{Zone, array_formatter};
    pub use crate::engine::granted;
    pub use crate::formats::csv;
    pub use crate::storage::disk_cache::DiskCache as Store;
    pub use crate::storage::object_store::Objects;
    pub use crate::storage::sandbox::Sandbox as Roots;
    pub use crate::values::canonical_nan::one_nan;

    /// The notations of PostgreSQL that casts and the server share.
    pub mod postgres {
        pub use crate::engine::adapt_type_names;
        pub use crate::functions::cast::from_string::cast_input;
        pub use crate::values::postgres::{
            DIMENSIONS_MAX, array_dimensions, parse_bytea, split_array,
        };
    }

    /// Parts of the shell whose tests need an engine. They are integration tests, because an engine
    /// in any unit test would compile nearly all of the crate a second time.
    #[cfg(feature = "shell")]
    pub mod shell {
        pub use crate::shell::{KEYWORDS, completions};

        /// The name and the example of each function that `.functions` lists.
        pub fn function_examples(session: &crate::Session) -> Vec<(String, String)> {
            session.function_docs().into_iter().map(|doc| (doc.name, doc.example)).collect()
        }
    }

    /// The fuzz targets of decoders. Each panics if its input shows a bug.
    #[cfg(any(test, fuzzing))]
    pub mod fuzzing {
        pub use crate::formats::json::fuzzing::check_json;
        pub use crate::formats::parquet::decode::fuzzing::pages::check_parquet_pages;
        pub use crate::formats::parquet::decode::fuzzing::snappy::check_snappy;
        pub use crate::functions::json::fuzzing::check_json_index;
        #[cfg(feature = "server")]
        pub use crate::server::postgres::fuzzing::check_postgres;
    }

    /// Listing of locations.
    pub mod location {
        pub use crate::dataset::listing::Listing;
        pub use crate::dataset::listing::places::{Places, list};
    }
}

/// Runs the examples of the manual as doctests.
#[cfg(doctest)]
#[doc = include_str!("../docs/library.md")]
struct LibraryManual;
