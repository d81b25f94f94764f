//! Plans: what a statement means, before anything is read.
//!
//! ```text
//! parse -> refuse (clauses that would be ignored) -> bind (locations become tables)
//!       -> names (spelling) -> DataFusion's planner and optimiser with our rules -> explain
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
