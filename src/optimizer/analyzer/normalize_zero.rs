//! Negative zero normalization: -0.0 becomes 0.0 wherever DataFusion would distinguish the two.
//!
//! `=`, GROUP BY, DISTINCT and hash joins treat them as one value. Distinct counts, `nullif`,
//! `CASE x WHEN`, long IN lists, windows and sorts compare bits instead. The rule
//! adds 0.0, which leaves every other value unchanged (IEEE 754). Runs after type coercion.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::{Case, InList};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, SortExpr, cast, lit,
};
use datafusion::optimizer::AnalyzerRule;

use crate::common::traverse::TraverseSubqueries;

/// The rule.
#[derive(Debug, Default)]
pub(crate) struct NormalizeZero;

impl AnalyzerRule for NormalizeZero {
    fn name(&self) -> &str {
        "normalize_zero"
    }

    fn analyze(&self, plan: LogicalPlan, _config: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|plan| {
            let schema = crate::optimizer::schema_within(&plan)?;
            let plan = match plan {
                LogicalPlan::Sort(mut sort) => {
                    normalize_sort_keys(&mut sort.expr, &schema);
                    LogicalPlan::Sort(sort)
                }
                plan => plan,
            };
            crate::optimizer::with_expressions(plan, |expr| Ok(within(expr, &schema)))
        })
        .data()
    }
}

/// Whether tables are joined by doubles: what a join tells its scans of the keys that it has names the
/// bits of each, if there are several columns.
///
/// # Errors
/// None of its own.
pub(crate) fn joins_doubles(plan: &LogicalPlan) -> Result<bool> {
    crate::optimizer::any_node(plan, |node| {
        let LogicalPlan::Join(join) = node else { return Ok(false) };
        let is_double = |(left, _): &(Expr, Expr)| {
            left.get_type(join.left.schema()).is_ok_and(|data_type| data_type.is_floating())
        };
        Ok(join.on.iter().any(is_double))
    })
}

/// Equal values may come in any order unless another key decides it, so the last key is skipped.
fn normalize_sort_keys(keys: &mut [SortExpr], schema: &DFSchema) -> bool {
    let last = keys.len().saturating_sub(1);
    one_zero(keys[..last].iter_mut().map(|key| &mut key.expr), schema)
}

/// Changes what an expression compares by bits.
fn within(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let has_new_order = match &mut expr {
        Expr::AggregateFunction(call) => normalize_sort_keys(&mut call.params.order_by, schema),
        _ => false,
    };
    let changed = match &mut expr {
        Expr::AggregateFunction(call)
            if call.params.distinct
                || ["entropy", "histogram", "mode"].contains(&call.func.name()) =>
        {
            one_zero(call.params.args.iter_mut(), schema)
        }
        Expr::AggregateFunction(call) if call.func.name() == "approx_distinct" => {
            let changed = one_zero(call.params.args.iter_mut(), schema);
            if changed && let [value] = &mut call.params.args[..] {
                // Its sketches know no doubles; each has a text of its own.
                *value = cast(std::mem::take(value), DataType::Utf8);
            }
            changed
        }
        Expr::ScalarFunction(call) if call.name() == "nullif" => {
            one_zero(call.args.iter_mut(), schema)
        }
        Expr::Case(Case { expr: Some(asked), when_then_expr, .. }) => {
            let values = when_then_expr.iter_mut().map(|(when, _)| &mut **when);
            one_zero(std::iter::once(&mut **asked).chain(values), schema)
        }
        Expr::WindowFunction(call) => {
            let is_distinct = call.params.distinct;
            let sorted = call.params.order_by.iter_mut().map(|key| &mut key.expr);
            let distinct = call.params.args.iter_mut().filter(|_| is_distinct);
            one_zero(call.params.partition_by.iter_mut().chain(sorted).chain(distinct), schema)
        }
        Expr::InList(InList { expr, list, .. }) => {
            let other = list.iter().find_map(other_zero);
            if list.iter().all(|value| matches!(value, Expr::Literal(..))) {
                let changed = other.is_some();
                list.extend(other.map(lit));
                changed
            } else {
                one_zero(std::iter::once(&mut **expr).chain(list), schema)
            }
        }
        _ => false,
    };
    Transformed::new_transformed(expr, changed || has_new_order)
}

/// The zero of the other sign, of a literal zero.
fn other_zero(value: &Expr) -> Option<ScalarValue> {
    match value {
        Expr::Literal(ScalarValue::Float64(Some(value)), _) if *value == 0.0 => {
            Some(ScalarValue::Float64(Some(-value)))
        }
        Expr::Literal(ScalarValue::Float32(Some(value)), _) if *value == 0.0 => {
            Some(ScalarValue::Float32(Some(-value)))
        }
        _ => None,
    }
}

/// Adds 0.0 to the expressions that are floating-point; says whether there were any.
fn one_zero<'a>(exprs: impl Iterator<Item = &'a mut Expr>, schema: &DFSchema) -> bool {
    let mut changed = false;
    for expr in exprs {
        let zero = match expr.get_type(schema) {
            Ok(DataType::Float64) => ScalarValue::Float64(Some(0.0)),
            Ok(DataType::Float32) => ScalarValue::Float32(Some(0.0)),
            _ => continue,
        };
        let plain = std::mem::take(expr);
        let sum = BinaryExpr::new(Box::new(plain), Operator::Plus, Box::new(lit(zero)));
        *expr = Expr::BinaryExpr(sum);
        changed = true;
    }
    changed
}
