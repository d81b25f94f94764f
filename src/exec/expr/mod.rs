//! Physical expressions that wrap other expressions to evaluate them faster.

pub(crate) mod cancelable;
mod case;
mod compare;
pub mod conjunction;
mod decimal;
mod distance;
pub mod field_usage;
mod float_remainder;
mod greatest_least;
mod kernel;
mod labels;
pub(crate) mod memoize;
pub(crate) mod per_dictionary;
mod range_codes;
mod strings;
mod subscript;
mod substring_search;
mod temporal;

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::physical_expr::ScalarFunctionExpr;
use swath_common::traverse::Traverse;
use swath_functions::registry::{Property, has_property};

use self::substring_search::SubstringSearchExpr;
use super::Expr;

/// Whether an expression always has the value of its only child, and hashes as that does.
pub(crate) fn is_wrapper(expr: &Expr) -> bool {
    expr.is::<conjunction::ConjunctionExpr>()
        || expr.is::<kernel::KernelExpr>()
        || expr.is::<memoize::MemoizedExpr>()
        || expr.is::<SubstringSearchExpr>()
}

/// The same expression with faster forms of its parts, for an operator of a finished plan.
///
/// # Errors
/// When a column is not in the schema.
pub fn accelerate(expr: &Expr, schema: &SchemaRef) -> Result<Expr> {
    if expr.children().is_empty() {
        return Ok(Arc::clone(expr));
    }
    with_fast_parts(memoize::memoize_expensive_parts(expr, schema)?, schema)
}

/// [`accelerate`] for each of several expressions.
pub(crate) fn accelerate_all(exprs: &[Expr], schema: &SchemaRef) -> Result<Vec<Expr>> {
    exprs.iter().map(|expr| accelerate(expr, schema)).collect()
}

/// [`accelerate`] for the filter of a join, whose conjuncts are also ordered.
pub(crate) fn accelerate_predicate(predicate: &Expr, schema: &SchemaRef) -> Result<Expr> {
    match conjunction::ConjunctionExpr::new(predicate, schema)? {
        Some(ordered) => accelerate(&(Arc::new(ordered) as Expr), schema),
        None => accelerate(predicate, schema),
    }
}

/// Adds substring searches and kernels.
pub(crate) fn with_fast_parts(expr: Expr, schema: &SchemaRef) -> Result<Expr> {
    let searching = expr.transform_down(|expr| {
        Ok(match SubstringSearchExpr::new(&expr, schema) {
            Some(search) => {
                Transformed::new(Arc::new(search) as Expr, true, TreeNodeRecursion::Jump)
            }
            // Replacing a part of it would remove it.
            None if expr.is::<memoize::MemoizedExpr>() => {
                Transformed::new(expr, false, TreeNodeRecursion::Jump)
            }
            None => Transformed::no(expr),
        })
    })?;
    kernel::with_kernels(searching.data, schema)
}

/// Whether an expression calls a function that takes much longer than decoding its arguments.
pub fn has_expensive_call(expr: &Expr) -> bool {
    let is_expensive = |part: &Expr| {
        let call = part.downcast_ref::<ScalarFunctionExpr>();
        Ok(call.is_some_and(|call| has_property(call.name(), Property::Expensive)))
    };
    expr.exists(is_expensive).unwrap_or_default()
}
