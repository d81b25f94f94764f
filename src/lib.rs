//! swath: SQL over directories of CSV, Parquet, JSON and Arrow files.
//!
//! A statement gives the right result or an error. Notes report what was inferred or skipped.
//!
//! ```
//! # fn main() -> swath::Result<()> {
//! let engine = swath::Engine::open()?;
//! let answer = engine.query("SELECT sum(value) AS total FROM 'queries/classic/pairs.csv'")?;
//! println!("{answer}");
//! assert_eq!(answer.scalar::<i64>()?, 55);
//! # Ok(())
//! # }
//! ```
//!
//! The library prints only for a COPY to stdout and in a scheduler or an executor, and uses the allocator
//! of your program. Apart from the temporary directory, HTTP proxies and trusted certificates, it
//! takes configuration from environment variables only if you ask.
//!
//! # Features
//!
//! | Feature | Provides | Crates that it adds |
//! |---|---|--:|
//! | `cloud` | Object stores and HTTP | 71 |
//! | `cluster` | The cluster client, scheduler and executor | 73 |
//! | `databases` | Reading PostgreSQL and SQLite; implies `cloud` | 95 |
//! | `delta` | Delta Lake tables; implies `cloud` | 86 |
//! | `excel` | Reading and writing Excel workbooks | 13 |
//! | `iceberg` | Reading Iceberg tables and REST catalogs; implies `cloud` | 93 |
//! | `server` | `swath::server`, for PostgreSQL and Flight SQL clients | 67 |
//! | `shell` | The `swath` binary | 61 |
//!
//! All are enabled by default. Features share crates: on Linux, `cargo tree` lists 309 without
//! features and 561 with all. `examples/lean` is a crate that uses none.
//!
//! # Compatibility
//!
//! A program that follows this documentation, the README, the guide, the reference, the help and the
//! examples keeps working. A release breaks one only where users gain, and the changelog then has
//! the upgrade step. Everything else may change. A wrong result, lost data or a leak under default
//! settings is fixed, whatever was released or documented.
//!
//! What a release stored opens whole in every later one, unchanged or through a tested migration.
//! Caches may be discarded, but are never misread.
//!
//! The crate re-exports `arrow`, `chrono`, `datafusion` and `object_store`, so you need not match
//! their versions. Enums such as [`ErrorCode`] gain variants, so a `match` needs a default arm.
//!
//! # Examples
//!
//! `docs/guide/use-rust.md` covers queries, parameters, typed rows and errors. The directory
//! `examples` has whole programs.
//!
//! ## Configuration
//!
//! [`EngineBuilder`] sets limits, the sandbox, caches, credentials and defaults.
//!
//! ```rust
//! use std::time::Duration;
//!
//! fn main() -> swath::Result<()> {
//!     let engine = swath::Engine::builder()
//!         .memory("1GB")?
//!         .threads(2)
//!         .timeout(Duration::from_secs(60))
//!         .csv_option("delim", "|")?
//!         .build()?;
//!     assert_eq!(engine.query("FROM 'testdata/traps/pipes.txt'")?.row_count(), 2);
//!     Ok(())
//! }
//! ```
//!
//! ## Catalogs and transactions
//!
//! A catalog is a directory that keeps tables between runs. A [`Transaction`] rolls back when it is
//! dropped without a commit.
//!
//! ```rust
//! use swath::{Engine, TransactionStatus};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let directory = tempfile::tempdir()?;
//!     let engine = Engine::builder().catalog(directory.path()).build()?;
//!     engine.query("CREATE TABLE stock (item VARCHAR PRIMARY KEY, amount INTEGER)")?;
//!
//!     let session = engine.session();
//!     let transaction = session.transaction()?;
//!     transaction.query("INSERT INTO stock VALUES ('pen', 10), ('ink', 4)")?;
//!     assert_eq!(session.transaction_status(), TransactionStatus::Changed);
//!     assert_eq!(engine.query("FROM stock")?.row_count(), 0);
//!     transaction.commit()?;
//!
//!     let later = Engine::builder().catalog(directory.path()).build()?;
//!     assert_eq!(later.query("FROM stock")?.row_count(), 2);
//!     Ok(())
//! }
//! ```
//!
//! ## Sessions
//!
//! Each [`Session`] has its own registered tables, unless they are [shared](Engine::shared).
//!
//! ```rust
//! fn main() -> swath::Result<()> {
//!     let engine = swath::Engine::open()?;
//!     let session = engine.session();
//!     session.register("sales", "testdata/sales")?;
//!
//!     let regions = session.query("SELECT DISTINCT region FROM sales")?;
//!     session.register_batches("regions", regions.batches().to_vec())?;
//!     assert_eq!(session.query("FROM regions")?.row_count(), 4);
//!     assert!(engine.query("FROM regions").is_err());
//!     Ok(())
//! }
//! ```
//!
//! [`SessionOptions`] restrict what it may do.
//!
//! ```rust
//! fn main() -> swath::Result<()> {
//!     let options = swath::SessionOptions::default().read_only(true).memory_bytes(100_000_000);
//!     let session = swath::Engine::open()?.session_with(options.restricted(true));
//!     let refusal = session.query("COPY (SELECT 1) TO 'one.csv'").err();
//!     assert_eq!(refusal.map(|error| error.code()), Some(swath::ErrorCode::ReadOnlySession));
//!     Ok(())
//! }
//! ```
//!
//! ## Arrow
//!
//! A stream can become a `RecordBatchReader`, and a reader can become a table.
//!
//! ```rust
//! fn main() -> swath::Result<()> {
//!     let engine = swath::Engine::open()?;
//!     let reader = engine.query_stream("FROM range(10)")?.into_reader();
//!     engine.default_session().register_reader("numbers", reader)?;
//!     assert_eq!(engine.query("SELECT count(*) FROM numbers")?.scalar::<u64>()?, 10);
//!     Ok(())
//! }
//! ```
//!
//! Any statement can read registered batches, and a parameter can be a location.
//!
//! ```rust
//! use std::sync::Arc;
//! use swath::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
//! use swath::params;
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let ids: ArrayRef = Arc::new(Int64Array::from(vec![1, 2]));
//!     let names: ArrayRef = Arc::new(StringArray::from(vec!["pen", "ink"]));
//!     let batch = RecordBatch::try_from_iter([("id", ids), ("name", names)])?;
//!
//!     let session = swath::Engine::open()?.session();
//!     session.register_batches("new_items", vec![batch])?;
//!     let directory = tempfile::tempdir()?;
//!     let table = directory.path().join("items").display().to_string();
//!     let values = params! { "table" => table, "name" => "pad" };
//!
//!     session.query_with("COPY new_items TO $table (FORMAT delta, APPEND)", &values)?;
//!     session.query_with("INSERT INTO $table VALUES (3, $name)", &values)?;
//!     assert_eq!(session.query_with("FROM $table", &values)?.row_count(), 3);
//!     Ok(())
//! }
//! ```
//!
//! ## Positional parameters
//!
//! Their values are given in order.
//!
//! ```rust
//! use swath::{params, positional_params};
//!
//! fn main() -> swath::Result<()> {
//!     let engine = swath::Engine::open()?;
//!     let sql = "SELECT value FROM 'queries/classic/pairs.csv' WHERE id = $key";
//!     assert_eq!(engine.query_with(sql, &params! { "key" => 2 })?.row_count(), 4);
//!
//!     let sql = "FROM read_csv(?) WHERE id IN ? LIMIT ?";
//!     let values = positional_params!["queries/classic/pairs.csv", vec![1, 2], 3];
//!     assert_eq!(engine.query_with(sql, &values)?.row_count(), 3);
//!     Ok(())
//! }
//! ```
//!
//! ## Writing results
//!
//! A result can be written in any [`OutputFormat`].
//!
//! ```rust
//! use swath::OutputFormat;
//!
//! fn main() -> swath::Result<()> {
//!     let stream = swath::Engine::open()?.query_stream("SELECT 1 AS id, 'a,b' AS name")?;
//!     let mut csv = Vec::new();
//!     let report = stream.write_to(&mut csv, OutputFormat::Csv)?;
//!     assert_eq!(csv, b"id,name\n1,\"a,b\"\n");
//!     assert_eq!(report.row_count, 1);
//!     Ok(())
//! }
//! ```
//!
//! ## Describing a statement
//!
//! [`Session::describe`] gives the schema and the parameters without running the statement.
//!
//! ```rust
//! use swath::{Handle, Params, params};
//!
//! fn main() -> swath::Result<()> {
//!     let session = swath::Engine::open()?.session();
//!     let statement = session.parse("FROM 'queries/classic/pairs.csv' WHERE id = $key")?.remove(0);
//!     let description = session.describe(&statement, &Params::new())?;
//!     assert_eq!(description.parameters()[0].name, "key");
//!     assert_eq!(description.schema().field(1).name(), "value");
//!
//!     let statement = statement.with_expected_schema(description.schema().clone());
//!     let stream = session.run(&statement, &params! { "key" => 2 }, &Handle::default())?;
//!     assert_eq!(stream.schema(), description.schema());
//!     Ok(())
//! }
//! ```
//!
//! ## Functions
//!
//! Closures can be scalar and aggregate functions.
//!
//! ```rust
//! fn main() -> swath::Result<()> {
//!     let session = swath::Engine::open()?.session();
//!     session.register_function("from_radix", |digits: &str, radix: u32| {
//!         i64::from_str_radix(digits, radix)
//!     })?;
//!     session.register_aggregate(
//!         "sum_of_squares",
//!         || 0.0,
//!         |sum: &mut f64, value: f64| *sum += value * value,
//!         |sum, other| *sum += other,
//!         |sum| *sum,
//!     )?;
//!     println!("{}", session.query("SELECT sum_of_squares(from_radix('ff', 16))")?);
//!     Ok(())
//! }
//! ```
//!
//! ## Async
//!
//! The async methods work on any runtime, because the engine has its own threads. Dropping a future
//! cancels its statement.
//!
//! ```rust
//! use futures::TryStreamExt;
//!
//! #[tokio::main]
//! async fn main() -> swath::Result<()> {
//!     let engine = swath::Engine::open()?;
//!     println!("{}", engine.query_async("SELECT count(*) FROM 'testdata/sales'").await?);
//!
//!     let stream = engine.query_stream_async("FROM 'testdata/sales'").await?;
//!     let mut batches = std::pin::pin!(stream.into_stream());
//!     while let Some(batch) = batches.try_next().await? {
//!         println!("{} rows", batch.num_rows());
//!     }
//!     Ok(())
//! }
//! ```
//!
//! ## Cancellation and progress
//!
//! A [`Handle`] works from any thread.
//!
//! ```rust
//! use std::{thread, time::Duration};
//! use swath::{AnswerStream, Engine, ErrorCode, Handle, Params};
//!
//! fn main() -> swath::Result<()> {
//!     let engine = Engine::open()?;
//!     let handle = Handle::default();
//!     let monitor = handle.clone();
//!     thread::spawn(move || {
//!         thread::sleep(Duration::from_millis(200));
//!         if let Some(progress) = monitor.progress() {
//!             println!("{} of {} tasks done", progress.tasks_done, progress.task_count);
//!         }
//!         monitor.cancel();
//!     });
//!
//!     let sql = "SELECT sum(x % 7) FROM range(1000000000000) t(x)";
//!     let stream = engine.default_session().query_stream(sql, &Params::new(), &handle);
//!     let error = stream.and_then(AnswerStream::collect_all).unwrap_err();
//!     assert_eq!(error.code(), ErrorCode::QueryCanceled);
//!     Ok(())
//! }
//! ```

#[cfg(feature = "shell")]
#[doc(hidden)]
pub mod allocator;

#[cfg(feature = "shell")]
#[doc(hidden)]
pub use swath_cli as cli;
#[doc(inline)]
pub use swath_engine::binding;
#[doc(hidden)]
pub use swath_engine::binding::{TransactionStep, UpdateCheck};
pub use swath_engine::{
    Answer, AnswerKind, AnswerReader, AnswerStream, ColumnIndex, CompactOptions, CompactReport,
    Description, Effect, Engine, EngineBuilder, Error, ErrorCode, ErrorKind, FromSql, Handle,
    IsolationLevel, LoadState, LoadedFile, Note, NoteKind, Notes, Param, Parameter, Params, Place,
    Restart, Result, Row, Session, SessionOptions, Statement, Transaction, TransactionStatus,
    ValueRef, Watch, WriteReport, params, positional_params,
};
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
        optimizer_rules, run_executor, run_scheduler,
    };
}

/// Internals for the binary, the tests and the fuzz targets. They may change in any release, except
/// for `Objects`, which `cluster::ExecutorOptions` needs.
#[doc(hidden)]
pub mod parts {
    pub use swath_common::secrets::mask_secrets;
    pub use swath_common::values::canonical_nan::one_nan;
    pub use swath_common::zone::{Zone, array_formatter};
    pub use swath_engine::granted;
    pub use swath_formats::csv;
    pub use swath_storage::disk_cache::DiskCache;
    pub use swath_storage::object_store::Objects;
    pub use swath_storage::sandbox::Sandbox;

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
        pub use swath_dataset::listing::{Listing, StorageContext, list};
    }
}

/// Runs the examples of the manual as doctests.
#[cfg(doctest)]
#[doc = include_str!("../docs/guide/use-rust.md")]
struct LibraryManual;
