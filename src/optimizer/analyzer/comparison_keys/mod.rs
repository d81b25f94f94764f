//! Comparison keys: wherever a plan compares values, it compares their
//! [keys](swath_common::comparison_key) instead.
//!
//! | Comparison | What it uses | Module |
//! |---|---|---|
//! | `=`, `<`, BETWEEN, IN, ANY, ALL, `CASE x WHEN`, searches in lists | The keys of the operands | [`expressions`] |
//! | `nullif`, `greatest`, `array_sort`, `array_union` and the like | A keyed function | [`expressions`] |
//! | ORDER BY, PARTITION BY and DISTINCT in a call | Keys | [`expressions`] |
//! | ORDER BY, DISTINCT ON, join keys, INTERSECT, EXCEPT | Keys | [`operators`] |
//! | GROUP BY, grouping sets, DISTINCT, UNION | Keys, and one value of each group | [`aggregates`] |
//! | `min`, `max` | Each value appended to its key | [`aggregates`] |
//!
//! swath's own functions and operators, such as `mode`, the quantiles and recursive CTEs, compute
//! keys themselves.
//!
//! A plain DOUBLE or REAL needs no key in comparison operators, joins and GROUP BY, which keeps
//! filters usable for pruning: DataFusion treats the two zeros alike there, and [`nan`] leaves only
//! one NaN.
//!
//! The rule runs after type coercion, so operands have one type, and after decorrelation, which
//! adds comparisons. It may run again on its own result.

mod aggregates;
mod expressions;
pub(crate) mod nan;
mod operators;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TransformedResult;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, SortExpr};
use datafusion::optimizer::AnalyzerRule;
pub(crate) use operators::joins_floats;
use swath_common::comparison_key::needs_equality_key;
use swath_common::traverse::TraverseSubqueries;
use swath_common::values::canonical_nan::has_nan;
use swath_functions::comparison::keyed::Comparison;
use swath_functions::comparison::keys::KeyFunction;
use swath_plan::inspect::schema_within;

use crate::with_expressions;

/// The rule.
#[derive(Debug)]
pub(crate) struct ComparisonKeys;

impl AnalyzerRule for ComparisonKeys {
    fn name(&self) -> &str {
        "comparison_keys"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|node| {
            let schema = schema_within(&node)?;
            let rewrite = |expr: Expr| {
                expressions::rewrite(expr, &schema)?
                    .transform_data(|expr| Ok(nan::canonicalize(expr, &schema)))
            };
            with_expressions(node, rewrite)?.transform_data(operators::rewrite)
        })
        .data()
    }
}

/// Whether Arrow compares the values of a type differently from SQL.
fn needs_key(data_type: &DataType, comparison: Comparison) -> bool {
    needs_equality_key(data_type) || comparison == Comparison::Order && data_type.is_nested()
}

/// Like [`needs_key`], for the places in which DataFusion compares plain floats correctly.
fn needs_key_unless_float(data_type: &DataType, comparison: Comparison) -> bool {
    !has_nan(data_type) && needs_key(data_type, comparison)
}

/// Whether `=`, joins and GROUP BY compare the values of a type as they are.
pub(super) fn is_compared_directly(data_type: &DataType) -> bool {
    !needs_key_unless_float(data_type, Comparison::Equality)
}

/// Replaces an expression by its key, if it needs one. Returns whether it did.
fn use_key(expr: &mut Expr, comparison: Comparison, schema: &DFSchema) -> bool {
    if let Expr::Alias(alias) = expr {
        return use_key(&mut alias.expr, comparison, schema);
    }
    let function = match expr.get_type(schema) {
        Ok(data_type) if comparison == Comparison::Order && data_type.is_nested() => {
            KeyFunction::Sort
        }
        Ok(data_type) if needs_equality_key(&data_type) && !is_equality_key(expr) => {
            KeyFunction::Equality
        }
        _ => return false,
    };
    nan::strip_wrapper(expr);
    *expr = function.call(vec![std::mem::take(expr)]);
    true
}

fn is_equality_key(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == KeyFunction::Equality.name())
}

/// [`use_key`] for several expressions.
fn use_keys<'a>(
    exprs: impl IntoIterator<Item = &'a mut Expr>,
    comparison: Comparison,
    schema: &DFSchema,
) -> bool {
    exprs.into_iter().fold(false, |is_changed, expr| use_key(expr, comparison, schema) | is_changed)
}

/// [`use_keys`] for a sort in which ties may come in any order. If its last key is a float, the
/// order of the two zeros does not matter.
fn use_sort_keys(order: &mut [SortExpr], schema: &DFSchema) -> bool {
    let ends_with_float = order
        .last()
        .is_some_and(|key| key.expr.get_type(schema).is_ok_and(|data_type| has_nan(&data_type)));
    let count = order.len() - usize::from(ends_with_float);
    use_keys(order[..count].iter_mut().map(|key| &mut key.expr), Comparison::Order, schema)
}
