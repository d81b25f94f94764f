//! Several quantiles of one value are selected from one list of its values.
//!
//! ```text
//! SELECT median(x), quantile_cont(x, 0.95), quantile_cont(x, 0.99) FROM t
//! ```
//!
//! Each of these aggregates would keep all values. They become fields of one [`quantiles`] call.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, LogicalPlan, lit};
use swath_common::traverse::TraverseSubqueries;
use swath_common::units::HIDDEN;
use swath_functions::aggregate::quantiles;
use swath_plan::builders::{column, projected};
use swath_plan::inspect::unaliased;

/// Merges the quantiles in each aggregate of an optimized plan.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn select_together(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| {
        let LogicalPlan::Aggregate(aggregate) = &node else { return Ok(Transformed::no(node)) };
        Ok(merge_calls(aggregate)?.map_or(Transformed::no(node), Transformed::yes))
    })
    .data()
}

fn merge_calls(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let schema = aggregate.input.schema();
    let mut found = Vec::from_iter(aggregate.aggr_expr.iter().map(|it| quantile(it, schema)));
    let values = Vec::from_iter(found.iter().flatten().map(|(value, _)| *value));
    for candidate in &mut found {
        candidate.take_if(|(value, _)| values.iter().filter(|other| *other == value).count() == 1);
    }
    if found.iter().all(Option::is_none) {
        return Ok(None);
    }
    let columns = aggregate.schema.columns();
    let (keys, results) = columns.split_at(columns.len() - found.len());
    let mut outputs = Vec::from_iter(keys.iter().cloned().map(Expr::Column));
    // The arguments of each merged call: a value and its fractions.
    let (mut calls, mut merged) = (Vec::new(), Vec::<Vec<Expr>>::new());
    for ((call, candidate), result) in aggregate.aggr_expr.iter().zip(found).zip(results) {
        let Some((value, fraction)) = candidate else {
            calls.push(call.clone());
            outputs.push(Expr::Column(result.clone()));
            continue;
        };
        let idx = merged.iter().position(|args| args[0] == *value).unwrap_or_else(|| {
            merged.push(vec![value.clone()]);
            merged.len() - 1
        });
        let field =
            get_field(column(&call_name(idx)), quantiles::field_name(merged[idx].len() - 1));
        outputs.push(field.alias_qualified(result.relation.clone(), result.name.as_str()));
        merged[idx].push(lit(fraction));
    }
    let merged = merged.into_iter().enumerate();
    calls.extend(merged.map(|(idx, args)| quantiles::function().call(args).alias(call_name(idx))));
    let groups =
        Aggregate::try_new(Arc::clone(&aggregate.input), aggregate.group_expr.clone(), calls)?;
    projected(LogicalPlan::Aggregate(groups), outputs).map(Some)
}

fn call_name(idx: usize) -> String {
    format!("{HIDDEN}quantiles{idx}")
}

/// The value and the fraction of an interpolated quantile of all DOUBLE values of a group.
fn quantile<'a>(call: &'a Expr, input: &DFSchema) -> Option<(&'a Expr, f64)> {
    let Expr::AggregateFunction(call) = unaliased(call) else { return None };
    let (params, value) = (&call.params, unaliased(call.params.args.first()?));
    let fraction = match (call.func.name(), &params.args[1..]) {
        ("median", []) => 0.5,
        ("percentile_cont", [fraction]) => match unaliased(fraction).as_literal()? {
            ScalarValue::Float64(fraction) => fraction.filter(|it| (0.0..=1.0).contains(it))?,
            _ => return None,
        },
        _ => return None,
    };
    let is_plain =
        !params.distinct && params.filter.is_none() && params.order_by.iter().all(|key| key.asc);
    (is_plain && !value.is_volatile() && value.get_type(input).ok()? == DataType::Float64)
        .then_some((value, fraction))
}
