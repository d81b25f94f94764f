//! Building and traversing syntax trees.

pub mod build;
pub(crate) mod call_clauses;
pub(crate) mod call_sites;
pub mod inspect;
pub(crate) mod sort_keys;
pub mod visit;
pub(crate) mod window_call;

// The nodes that the layers above hold and pass back. Only this layer looks inside them.
pub use datafusion::sql::sqlparser::ast::{DataType, Expr, Ident, ObjectName, Query, TableFactor};
