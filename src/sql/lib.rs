//! SQL front end: from the text of a statement to its logical plan. Nothing here reads data.
//!
//! ```text
//! parser -> unsupported (reject clauses that would be ignored) -> macros
//!        -> locations (views, parameters and locations) -> survey -> binder -> optimizer
//! ```

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod ast;
pub mod binder;
mod built_in;
pub mod complexity_limits;
pub mod desugar;
pub mod differences;
pub mod duckdb_names;
pub mod error_span;
pub mod locations;
pub mod macros;
#[warn(missing_docs, reason = "`swath` re-exports from it")]
pub mod params;
pub mod parser;
pub mod postgres_names;
pub mod statement;
pub mod survey;
pub mod types;
pub mod unsupported;
