//! SQL front end: everything between the text of a statement and the DataFusion planner. Nothing
//! here reads data.
//!
//! ```text
//! parser -> unsupported (reject clauses that would be ignored) -> macros
//!        -> binder (locations become tables; identifiers are resolved) -> desugar
//!        -> DataFusion planner -> optimizer
//! ```

pub(crate) mod ast;
pub(crate) mod binder;
pub(crate) mod complexity_limits;
pub(crate) mod desugar;
pub(crate) mod error_span;
pub(crate) mod macros;
pub(crate) mod parser;
pub(crate) mod statement;
pub(crate) mod type_planner;
pub(crate) mod unsupported;
pub(crate) mod window_frames;
