//! All integration tests, in one binary.

mod agent;
/// Aggregates that spill to disk.
mod aggregate_spill;
/// Appended values keep the types of the stored columns.
mod append_types;
/// ZIP archives: damage, limits and where they can be read from.
mod archives;
/// The metadata cache, across processes.
mod cache;
mod cached_plans;
mod casts;
/// The persistent catalog.
mod catalog;
/// UPDATE, DELETE, MERGE and TRUNCATE of files.
mod change_files;
/// Charts in the terminal and as images.
mod charts;
/// The command line: what it prints, where, and with which exit code.
mod cli;
/// Statements give the same results on a cluster.
mod cluster;
/// Our operators, shuffles and broadcasts on executors.
mod cluster_operators;
/// The in-memory column cache.
mod column_cache;
/// Notes, standard input and appends that depend on how a statement uses its columns.
mod column_use;
/// Compaction keeps the rows, types and values.
mod compact;
/// Equality and order are the same wherever values are compared.
mod comparisons;
mod completion;
/// Titles, details, units and totals around a table, as CSV and as sheets.
mod composed_reports;
mod constant_rows;
/// COPY FROM loads files into tables.
mod copy_from;
/// Random CSV tables keep every row.
mod csv_rows;
mod csv_shape;
/// Maintenance of Delta tables.
mod delta_maintenance;
/// Reading Delta Lake tables.
mod delta_read;
/// Writes to local Delta tables.
mod delta_writes;
mod diagnostics;
mod docs;
/// Flags, commands and files that users of DuckDB's shell try.
mod duckdb_habits;
/// The programs in `examples/`.
mod examples;
mod expression_bounds;
/// The same rows give the same table however they are split into files, and wherever those are.
mod file_options;
mod file_splits;
mod file_transactions;
mod first_steps;
mod function_examples;
#[cfg(unix)]
mod hidden_files;
mod job_log;
mod join_spill;
mod json;
/// Which modules may use which, and where unsafe code may be.
mod layers;
/// The library as other programs use it.
mod library;
/// COPY INTO.
mod loading;
/// JSON, UUID and ENUM values from every source, through every construct, and in JSON output.
mod logical_types;
mod many_threads;
/// Materialized views equal their queries, and read only what has changed.
mod materialized_views;
mod mock_store;
mod nested_scans;
/// Inferred notations: their notes, and values beyond the sample.
mod notation;
/// The requests that list object stores.
mod object_listing;
/// Object stores, over their real protocol.
mod objects;
/// Files as other programs write and read them.
mod oracle;
/// Arithmetic and sums, compared with 256-bit arithmetic.
mod overflow;
/// Parameters, and the description of statements.
mod parameters;
/// Results do not depend on which statistics a Parquet file has.
mod parquet_statistics;
mod parquet_templates;
/// Parquet types that are read with a note.
mod parquet_types;
/// The units of timestamps and times in the Parquet files that we write.
mod parquet_units;
/// Partition keys read back as they were written.
mod partition_keys;
/// Writes with more partitions than open files.
mod partition_spill;
/// Optimized plans give the same results as plain ones.
mod plans;
/// The statements in `queries/`.
mod queries;
/// Range joins and ASOF joins give the same rows as joins that filter all pairs.
mod range_joins;
/// The hints of the readers give the right rows.
mod reader_hints;
mod regexp;
mod release;
/// The bytes that CSV and JSON scans fetch from an object store.
mod remote_scans;
/// Typed rows, serde, readers and writers of the library.
mod results;
/// The cache of partial aggregates.
mod reuse;
/// The sandbox.
#[cfg(unix)]
mod roots;
/// What scheduled scripts use: `-P` and `--fatal-notes`.
mod scripts;
/// Our Parquet scan and hash join against plain plans.
mod selective_scans;
/// The server, with clients in Rust. `.ci/server-clients` runs those in other languages.
mod server;
/// Sessions that share an engine: restrictions, memory limits and directory tables.
mod session_options;
/// The shell, in a pseudo-terminal.
#[cfg(unix)]
mod shell;
mod shorthands;
/// The sqllogictest files, under several settings.
mod slt;
mod sorts;
mod spellings;
mod spreadsheets;
/// Credentials, retries and web servers, against scripted servers.
mod store_client;
/// Multi-file writes to an object store, with faults and races.
mod store_writes;
mod support;
/// Plain reads and writes of Delta Lake, Iceberg and Hudi tables are refused.
mod table_formats;
/// Every statement that writes, on every kind of table.
mod table_kinds;
/// Fields of text files take the type of the column that they are assigned to or compared with.
mod text_fields;
/// Every kind of table is read and written in the session time zone.
mod time_zones;
/// Files that change, break or are truncated while they are read.
mod tpch_plans;
mod transactions;
mod trust;
/// Functions that a program registers.
mod udfs;
mod window_spill;
mod windows;
mod windows_paths;
mod workarounds;
/// Writes, and what is left when they fail.
mod writes;
