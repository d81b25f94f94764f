//! Aggregates and windows, which compare keys but must return values.
//!
//! ```text
//! GROUP BY x                         GROUP BY key(x), returning the key or first_value(x)
//! min(x)                             decode(min(encode(x)))
//! list(DISTINCT x), ROLLUP (x)       of first_value(x) OVER (PARTITION BY key(x)),
//!                                    if x has intervals
//! ```
//!
//! A projection above the node restores its columns.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_aggregate::expr_fn::first_value;
use datafusion::functions_window::nth_value::first_value_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, LogicalPlan, Window, lit};
use swath_common::comparison_key::has_intervals;
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;
use swath_common::values::canonical_nan::has_nan;
use swath_functions::comparison::keyed::Comparison;
use swath_functions::comparison::keys::KeyFunction;
use swath_functions::registry::{Property, has_property, written_name};
use swath_plan::builders::{add_column, column, columns_of, projected};

use super::{is_compared_directly, nan, needs_key_unless_float, use_key, use_keys};

pub(super) fn rewrite_aggregate(mut aggregate: Aggregate) -> Result<Transformed<LogicalPlan>> {
    let mut outputs = columns_of(&aggregate.schema);
    let (call_count, first_call) =
        (aggregate.aggr_expr.len(), outputs.len() - aggregate.aggr_expr.len());
    let mut is_changed = rewrite_group_keys(&mut aggregate, &mut outputs)?;
    let groups = if has_grouping_sets(&aggregate) { &[][..] } else { &aggregate.group_expr[..] };
    for (call, at) in aggregate.aggr_expr[..call_count].iter_mut().zip(first_call..) {
        let output = (&mut outputs[at], aggregate.schema.field(at).data_type());
        is_changed |= rewrite_call(call, output, groups, &mut aggregate.input)?;
    }
    if !is_changed {
        return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
    }
    let aggregate = Aggregate::try_new(aggregate.input, aggregate.group_expr, aggregate.aggr_expr)?;
    projected(LogicalPlan::Aggregate(aggregate), outputs).map(Transformed::yes)
}

pub(super) fn rewrite_window(mut window: Window) -> Result<Transformed<LogicalPlan>> {
    let mut outputs = columns_of(&window.schema);
    let first_call = outputs.len() - window.window_expr.len();
    let mut is_changed = false;
    for (call, at) in window.window_expr.iter_mut().zip(first_call..) {
        let output = (&mut outputs[at], window.schema.field(at).data_type());
        is_changed |= rewrite_call(call, output, &[], &mut window.input)?;
    }
    if !is_changed {
        return Ok(Transformed::no(LogicalPlan::Window(window)));
    }
    let window = Window::try_new(window.window_expr, window.input)?;
    projected(LogicalPlan::Window(window), outputs).map(Transformed::yes)
}

fn has_grouping_sets(aggregate: &Aggregate) -> bool {
    matches!(aggregate.group_expr.first(), Some(Expr::GroupingSet(_)))
}

fn rewrite_group_keys(aggregate: &mut Aggregate, outputs: &mut [Expr]) -> Result<bool> {
    let schema = Arc::clone(&aggregate.schema);
    let key_count = schema.fields().len() - aggregate.aggr_expr.len();
    if schema.fields()[..key_count].iter().all(|key| is_compared_directly(key.data_type())) {
        return Ok(false);
    }
    let keys: Vec<Expr> =
        grouping_set_to_exprlist(&aggregate.group_expr)?.into_iter().cloned().collect();
    let (has_sets, mut replaced) = (has_grouping_sets(aggregate), Vec::new());
    for ((written, field), output) in keys.into_iter().zip(schema.fields().iter()).zip(outputs) {
        if is_compared_directly(field.data_type()) {
            continue;
        }
        let (value, loses_value) = (written.clone().unalias(), has_intervals(field.data_type()));
        let key = if loses_value && has_sets {
            // An aggregate would not be NULL in the sets that omit the key.
            add_representative(&mut aggregate.input, value.clone(), &[])?
        } else {
            let mut key = value.clone();
            use_key(&mut key, Comparison::Equality, aggregate.input.schema());
            add_column(&mut aggregate.input, key)?
        };
        if loses_value && !has_sets {
            let name = format!("{key}_value");
            aggregate.aggr_expr.push(first_value(value, Vec::new()).alias(&name));
            set_output(output, column(&name));
        } else {
            set_output(output, key.clone());
        }
        replaced.push((written, key));
    }
    let replace = |key: Expr| -> Result<Transformed<Expr>> {
        Ok(match replaced.iter().find(|(written, _)| *written == key) {
            Some((_, new)) => Transformed::yes(new.clone()),
            None => Transformed::no(key),
        })
    };
    for key in &mut aggregate.group_expr {
        let written = std::mem::take(key);
        *key = if has_sets { written.map_children(replace)? } else { replace(written)? }.data;
    }
    Ok(true)
}

/// Rewrites an aggregate or window call, and the column that returns its result.
fn rewrite_call(
    call: &mut Expr,
    (output, output_type): (&mut Expr, &DataType),
    groups: &[Expr],
    input: &mut Arc<LogicalPlan>,
) -> Result<bool> {
    let schema = Arc::clone(input.schema());
    let (name, is_distinct, args, order, groups) = match without_aliases(call) {
        Expr::AggregateFunction(call) => {
            let params = &mut call.params;
            (call.func.name(), params.distinct, &mut params.args, &mut params.order_by[..], groups)
        }
        Expr::WindowFunction(call) => {
            let WindowFunction { fun, params } = call.as_mut();
            let order = Default::default();
            (fun.name(), params.distinct, &mut params.args, order, &params.partition_by[..])
        }
        _ => return Ok(false),
    };
    // The value is also the last argument of a general window call.
    if matches!(written_name(name), "min" | "max")
        && let Some(value) = args.last_mut()
        && let Ok(data_type) = value.get_type(&schema)
        && needs_key_unless_float(&data_type, Comparison::Order)
    {
        *value = KeyFunction::Encode.call(vec![std::mem::take(value)]);
        let encoded = format!("{HIDDEN}{}", output.qualified_name().1);
        *call = std::mem::take(call).unalias().alias(&encoded);
        let null = lit(ScalarValue::try_from(&data_type)?);
        set_output(output, KeyFunction::Decode.call(vec![column(&encoded), null]));
        return Ok(true);
    }
    let may_create_nan = !has_property(name, Property::KeepsCanonicalNan);
    let mut is_changed = false;
    for value in args.iter_mut().filter(|_| is_distinct) {
        if has_intervals(&value.get_type(&schema)?) {
            let representative = add_representative(input, value.clone(), groups)?;
            for key in order.iter_mut().filter(|key| key.expr == *value) {
                key.expr = representative.clone();
            }
            (*value, is_changed) = (representative, true);
        }
    }
    if is_changed {
        let (table, name) = output.qualified_name();
        *call = std::mem::take(call).unalias().alias_qualified(table, name);
    }
    if may_create_nan && has_nan(output_type) {
        let result = nan::wrap(output.clone());
        set_output(output, result);
        is_changed = true;
    }
    Ok(is_changed)
}

fn without_aliases(expr: &mut Expr) -> &mut Expr {
    match expr {
        Expr::Alias(alias) => without_aliases(&mut alias.expr),
        other => other,
    }
}

/// Gives a column of the result another value, under the same name.
fn set_output(output: &mut Expr, value: Expr) {
    let (table, name) = output.qualified_name();
    *output = value.alias_qualified(table, name);
}

/// Adds a column in which the equal values of a group all have the bits of one of them.
fn add_representative(input: &mut Arc<LogicalPlan>, value: Expr, groups: &[Expr]) -> Result<Expr> {
    let mut keys: Vec<Expr> = groups.iter().cloned().map(Expr::unalias).collect();
    keys.push(value.clone());
    use_keys(&mut keys, Comparison::Order, input.schema());
    let mut first = WindowFunction::new(first_value_udwf(), vec![value]);
    first.params.partition_by = keys;
    let first = Expr::from(first);
    // DataFusion cannot plan the same call in adjacent window nodes.
    let mut node = input.as_ref();
    while let LogicalPlan::Window(window) = node {
        if let Some(known) =
            window.window_expr.iter().find(|existing| (*existing).clone().unalias() == first)
        {
            return Ok(column(&known.qualified_name().1));
        }
        node = window.input.as_ref();
    }
    add_column(input, first)
}
