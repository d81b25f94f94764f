//! Physical expressions that wrap other expressions to evaluate them faster.

pub(crate) mod adaptive_filter;
pub(crate) mod conjunction;
pub(crate) mod date_cast;
mod decimal;
pub(crate) mod memoize;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;

use super::Expr;

/// The same expression with faster forms of its parts, for an operator of a finished plan.
///
/// # Errors
/// When a column is not of the schema.
pub(crate) fn accelerate(expr: &Expr, schema: &SchemaRef) -> Result<Expr> {
    decimal::with_fast_paths(memoize::memoize_expensive_parts(expr, schema)?, schema)
}
