//! The expressions that compare values.

use std::iter::once;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::{AggregateFunction, Between, Case, InList, ScalarFunction};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, Subquery, cast, lit};
use swath_common::comparison_key::{has_intervals, needs_equality_key};
use swath_common::nested_types::element_of;
use swath_common::units::HIDDEN;
use swath_common::values::canonical_nan::has_nan;
use swath_functions::comparison::keyed::{self, Comparison};
use swath_functions::comparison::keys::KeyFunction;
use swath_functions::registry::{Property, has_property};
use swath_plan::builders::{columns_of, projected};
use swath_plan::inspect::compares;
use swath_plan::outer_refs::subquery_from;

use super::{needs_key, needs_key_unless_float, use_key, use_keys, use_sort_keys};
use crate::analyzer::decorrelate::qualify_output;

/// Rewrites one expression, but not its operands.
pub(super) fn rewrite(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    use Comparison::{Equality, Order};
    let is_changed = match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if compares(*op) => {
            let comparison = comparison_of(*op);
            operand_needs_key(left, comparison, schema)
                && use_keys([&mut **left, &mut **right], comparison, schema)
        }
        Expr::Between(Between { expr, low, high, .. }) => {
            operand_needs_key(expr, Order, schema)
                && use_keys([&mut **expr, &mut **low, &mut **high], Order, schema)
        }
        Expr::InList(test) => rewrite_in_list(test, schema),
        Expr::InSubquery(test) => {
            rewrite_subquery(&mut test.expr, &mut test.subquery, Equality, schema)?
        }
        Expr::SetComparison(test) => {
            rewrite_subquery(&mut test.expr, &mut test.subquery, comparison_of(test.op), schema)?
        }
        Expr::Case(Case { expr: Some(value), when_then_expr, .. }) => {
            let candidates = when_then_expr.iter_mut().map(|(when, _)| &mut **when);
            use_keys(once(&mut **value).chain(candidates), Equality, schema)
        }
        Expr::ScalarFunction(call) if call.name() == "map" => check_map_keys(call, schema),
        Expr::ScalarFunction(call) => rewrite_scalar_call(call, schema),
        Expr::AggregateFunction(call) => rewrite_aggregate_call(call, schema),
        Expr::WindowFunction(call) => {
            let call = call.as_mut();
            let (name, params) = (call.fun.name(), &mut call.params);
            // The last sort key counts too, because it decides which rows are peers.
            let order = params.order_by.iter_mut().map(|key| &mut key.expr);
            use_keys(params.partition_by.iter_mut().chain(order), Order, schema)
                | rewrite_arguments(name, params.distinct, &mut params.args, schema)
        }
        _ => false,
    };
    Ok(Transformed::new_transformed(expr, is_changed))
}

fn comparison_of(op: Operator) -> Comparison {
    match op {
        Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq => Comparison::Order,
        _ => Comparison::Equality,
    }
}

fn operand_needs_key(operand: &Expr, comparison: Comparison, schema: &DFSchema) -> bool {
    operand.get_type(schema).is_ok_and(|data_type| needs_key_unless_float(&data_type, comparison))
}

/// A list of float literals gets both zeros instead of keys, so that it can still prune.
fn rewrite_in_list(test: &mut InList, schema: &DFSchema) -> bool {
    let InList { expr, list, .. } = test;
    match expr.get_type(schema) {
        Ok(data_type)
            if has_nan(&data_type) && list.iter().all(|item| matches!(item, Expr::Literal(..))) =>
        {
            let other = list.iter().find_map(other_zero);
            let is_changed = other.is_some();
            list.extend(other.map(lit));
            is_changed
        }
        Ok(data_type) if needs_key(&data_type, Comparison::Equality) => {
            use_keys(once(&mut **expr).chain(list), Comparison::Equality, schema)
        }
        _ => false,
    }
}

/// The zero of the other sign, if an expression is a literal zero.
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

fn rewrite_subquery(
    value: &mut Expr,
    subquery: &mut Subquery,
    comparison: Comparison,
    schema: &DFSchema,
) -> Result<bool> {
    if !operand_needs_key(value, comparison, schema) || !use_key(value, comparison, schema) {
        return Ok(false);
    }
    let rows = subquery.subquery.as_ref().clone();
    let mut member = columns_of(rows.schema()).swap_remove(0);
    use_key(&mut member, comparison, rows.schema());
    let keys = projected(rows, vec![member.alias(format!("{HIDDEN}member"))])?;
    *subquery = qualify_output(subquery_from(keys))?;
    Ok(true)
}

/// DataFusion's `map` finds only the repeated keys that have the same bits.
fn check_map_keys(call: &mut ScalarFunction, schema: &DFSchema) -> bool {
    let Some(keys) = call.args.first_mut() else { return false };
    let is_checked =
        matches!(keys, Expr::ScalarFunction(inner) if inner.name() == KeyFunction::Unique.name());
    let is_needed = !is_checked
        && keys
            .get_type(schema)
            .is_ok_and(|data_type| element_of(&data_type).is_some_and(needs_equality_key));
    if is_needed {
        *keys = KeyFunction::Unique.call(vec![std::mem::take(keys)]);
    }
    is_needed
}

fn rewrite_scalar_call(call: &mut ScalarFunction, schema: &DFSchema) -> bool {
    let Some(definition) = keyed::find(call.name()) else {
        return has_property(call.name(), Property::SearchesList) && rewrite_search(call, schema);
    };
    let Some(Ok(first)) = call.args.first().map(|arg| arg.get_type(schema)) else { return false };
    let compared = if definition.compares_elements { element_of(&first) } else { Some(&first) };
    let is_needed = compared.is_some_and(|data_type| match definition.comparison {
        // DataFusion has no reliable equality for nested elements.
        Comparison::Equality => needs_key(data_type, Comparison::Order),
        // Either zero may come first.
        Comparison::Order => needs_key_unless_float(data_type, Comparison::Order),
    });
    if is_needed {
        call.func = Arc::new(definition.function());
    }
    is_needed
}

/// Rewrites a function that looks for a value, or for the elements of a list, in a list.
fn rewrite_search(call: &mut ScalarFunction, schema: &DFSchema) -> bool {
    let takes_two_lists = matches!(call.name(), "array_has_all" | "array_has_any");
    let [list, wanted, ..] = &mut call.args[..] else { return false };
    let has_nested = |list: &Expr| {
        list.get_type(schema)
            .is_ok_and(|data_type| element_of(&data_type).is_some_and(DataType::is_nested))
    };
    // The second list may be an untyped NULL.
    if !has_nested(list) || takes_two_lists && !has_nested(wanted) {
        return use_keys([list, wanted], Comparison::Equality, schema);
    }
    *list = KeyFunction::Elements.call(vec![std::mem::take(list)]);
    if takes_two_lists {
        *wanted = KeyFunction::Elements.call(vec![std::mem::take(wanted)]);
    } else {
        use_key(wanted, Comparison::Order, schema);
    }
    true
}

fn rewrite_aggregate_call(call: &mut AggregateFunction, schema: &DFSchema) -> bool {
    let AggregateFunction { func, params } = call;
    // With DISTINCT, the sort keys must remain among the arguments.
    let order_changed = match params.distinct {
        true => use_value_keys(params.order_by.iter_mut().map(|key| &mut key.expr), schema),
        // The sort key of an ordered-set aggregate is its argument, and gives only a direction.
        false => {
            !func.supports_within_group_clause() && use_sort_keys(&mut params.order_by, schema)
        }
    };
    order_changed | rewrite_arguments(func.name(), params.distinct, &mut params.args, schema)
}

/// Rewrites the arguments of an aggregate that compares its values.
fn rewrite_arguments(name: &str, is_distinct: bool, args: &mut [Expr], schema: &DFSchema) -> bool {
    match (name, args) {
        ("approx_distinct", [value]) => {
            let is_changed = use_key(value, Comparison::Equality, schema);
            // It accepts no floats, but each float has its own bits and its own string.
            if is_changed && let Ok(data_type) = value.get_type(schema) {
                if data_type.is_floating() {
                    *value = KeyFunction::Bits.call(vec![std::mem::take(value)]);
                } else if has_nan(&data_type) {
                    *value = cast(std::mem::take(value), DataType::Utf8);
                }
            }
            is_changed
        }
        // A stored struct would keep its whole batch in memory, and its sort key does not.
        ("count", args) if is_distinct => use_keys(args, Comparison::Order, schema),
        (_, args) => is_distinct && use_value_keys(args, schema),
    }
}

/// Replaces values by their keys where those can take their place in a result.
/// [`super::aggregates`] handles the others.
fn use_value_keys<'a>(values: impl IntoIterator<Item = &'a mut Expr>, schema: &DFSchema) -> bool {
    let values = values.into_iter();
    let values = values
        .filter(|value| value.get_type(schema).is_ok_and(|data_type| !has_intervals(&data_type)));
    use_keys(values, Comparison::Equality, schema)
}
