//! SQL front end: from the text of a statement to its logical plan. Nothing here reads data.
//!
//! ```text
//! parser -> unsupported (reject clauses that would be ignored) -> macros
//!        -> locations (locations become tables) -> desugar (shorthand syntax)
//!        -> binder (names and types) -> optimizer
//! ```

pub(crate) mod ast;
pub(crate) mod binder;
pub(crate) mod complexity_limits;
pub(crate) mod desugar;
pub(crate) mod error_span;
pub(crate) mod locations;
pub(crate) mod macros;
pub(crate) mod params;
pub(crate) mod parser;
pub(crate) mod statement;
pub(crate) mod types;
pub(crate) mod unsupported;
