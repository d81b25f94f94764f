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

#[cfg(feature = "shell")]
#[doc(hidden)]
pub mod allocator;

#[cfg(feature = "shell")]
#[doc(hidden)]
pub use swath_cli as cli;
pub use swath_engine::{
    Answer, AnswerKind, AnswerReader, AnswerStream, ColumnIndex, CompactOptions, CompactReport,
    Description, Effect, Engine, EngineBuilder, Error, ErrorCode, ErrorKind, FromSql, Handle,
    IsolationLevel, Note, NoteKind, Notes, Param, Parameter, Params, Place, Result, Row, Session,
    SessionOptions, Statement, Transaction, TransactionStatus, ValueRef, Watch, WriteReport,
    params, positional_params,
};
#[doc(hidden)]
pub use swath_engine::{TransactionStep, UpdateCheck};
pub use swath_exec::progress::Progress;
pub use swath_exec::stage_graph::StageGraph;
pub use swath_functions::closure::aggregate::{AggregateState, AggregateUpdate};
pub use swath_functions::closure::scalar::ScalarFunction;
pub use swath_functions::closure::values::{FunctionArgument, FunctionResult};
pub use swath_output::OutputFormat;
#[cfg(feature = "server")]
#[doc(inline)]
pub use swath_server as server;
// The crates whose types appear in the API, so that programs need not match their versions.
pub use {arrow, chrono, datafusion, object_store};

/// The scheduler and the executors of a cluster, which are Apache Ballista's with swath's scans,
/// functions, notes and errors. [`EngineBuilder::cluster`] runs statements on them.
#[cfg(feature = "cluster")]
pub mod cluster {
    pub use swath_cluster::{
        ExecutorOptions, Key, Member, PORT_DEFAULT, Running, SchedulerOptions, configure,
        optimizer_rules, run_executor, run_executor_with_writes, run_scheduler,
    };
}

/// Internals for the binary, the tests and the fuzz targets. They may change in any release, except
/// for what the fields of `cluster::ExecutorOptions` need.
#[doc(hidden)]
pub mod parts {
    pub use swath_common::secrets::mask_secrets;
    pub use swath_common::values::canonical_nan::one_nan;
    pub use swath_common::zone::{Zone, array_formatter};
    pub use swath_engine::granted;
    pub use swath_formats::csv;
    pub use swath_storage::disk_cache::DiskCache as Store;
    pub use swath_storage::object_store::Objects;
    pub use swath_storage::sandbox::Sandbox as Roots;

    /// Parts of the shell whose tests need an engine, and so are integration tests.
    #[cfg(feature = "shell")]
    pub mod shell {
        pub use swath_cli::shell::{KEYWORDS, completions};

        /// The name and the example of each function that `.functions` lists.
        pub fn function_examples(session: &crate::Session) -> Vec<(String, String)> {
            session.function_docs().into_iter().map(|doc| (doc.name, doc.example)).collect()
        }
    }

    /// The fuzz targets of decoders. Each panics if its input shows a bug.
    #[cfg(fuzzing)]
    pub mod fuzzing {
        pub use swath_formats::json::fuzzing::check_json;
        pub use swath_formats::parquet::decode::fuzzing::pages::check_parquet_pages;
        pub use swath_formats::parquet::decode::fuzzing::snappy::check_snappy;
        pub use swath_functions::json::fuzzing::check_json_index;
        #[cfg(feature = "server")]
        pub use swath_server::check_postgres;
    }

    /// Listing of locations.
    pub mod location {
        pub use swath_dataset::listing::Listing;
        pub use swath_dataset::listing::places::{Places, list};
    }
}

/// Runs the examples of the manual as doctests.
#[cfg(doctest)]
#[doc = include_str!("../docs/guide/use-rust.md")]
struct LibraryManual;
