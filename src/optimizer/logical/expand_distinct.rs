//! Expansion of DISTINCT aggregates: on a cluster, all tasks share the work of
//! `count(DISTINCT)`. Otherwise one task for each group would merge all sets of values.
//!
//! ```text
//! GROUP BY k: count(DISTINCT x), count(DISTINCT y), sum(z)
//!   becomes, with a copy of each row for each of the tags 0, 1 and 2,
//! GROUP BY k, (x if tag 0) AS a, (y if tag 1) AS b: sum(z if tag 2) AS s
//! GROUP BY k: count(a), count(b), max(s)
//! ```
//!
//! All rows of a key with the last tag are in one group, whose sum is therefore the total.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::functions_aggregate::min_max::max;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Projection, lit, when,
};
use swath_common::traverse::TraverseSubqueries;

use crate::cardinality::estimate;

/// Each DISTINCT argument costs a copy of the input.
const DISTINCT_VALUES_MAX: usize = 8;
/// This many groups keep all tasks busy.
const MANY_GROUPS: f64 = 256.0;
/// The aggregates that ignore NULL, and whose result `max` accepts.
const FUNCTIONS: [&str; 5] = ["count", "sum", "avg", "min", "max"];
const TAG: &str = "column1";

/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn expand(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| {
        let LogicalPlan::Aggregate(aggregate) = &node else { return Ok(Transformed::no(node)) };
        Ok(expand_aggregate(aggregate)?.map_or_else(|| Transformed::no(node), Transformed::yes))
    })
    .data()
}

/// A call, and its argument with NULL for the rows that its FILTER drops.
fn as_call<'a>(mut expr: &'a Expr, input: &LogicalPlan) -> Option<(&'a AggregateFunction, Expr)> {
    while let Expr::Alias(alias) = expr {
        expr = &alias.expr;
    }
    let Expr::AggregateFunction(call) = expr else { return None };
    let ([value], []) = (&call.params.args[..], &call.params.order_by[..]) else { return None };
    let data_type = value.get_type(input.schema()).ok()?;
    if !FUNCTIONS.contains(&call.func.name()) || data_type.is_nested() || data_type.is_null() {
        return None;
    }
    let filtered = |filter: &Expr| when(filter.clone(), value.clone()).end().ok();
    Some((call, call.params.filter.as_deref().map_or_else(|| Some(value.clone()), filtered)?))
}

fn has_many_groups(Aggregate { input, group_expr, .. }: &Aggregate) -> bool {
    let Some(rows) = estimate(input) else { return false };
    let keys = group_expr.iter().filter_map(Expr::try_as_col);
    rows.group_count(keys.filter(|key| rows.domains.contains_key(key))) >= MANY_GROUPS
}

fn column(kind: &str, idx: usize) -> Expr {
    Expr::Column(Column::from_name(format!("{kind} {idx}")))
}

fn named(kind: &str, exprs: impl IntoIterator<Item = Expr>) -> Vec<Expr> {
    exprs.into_iter().enumerate().map(|(idx, it)| it.alias(format!("{kind} {idx}"))).collect()
}

fn expand_aggregate(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let Aggregate { input, group_expr, aggr_expr, .. } = aggregate;
    let calls: Option<Vec<_>> = aggr_expr.iter().map(|expr| as_call(expr, input)).collect();
    let Some(calls) = calls else { return Ok(None) };
    let mut values: Vec<Expr> = Vec::new();
    for (call, value) in &calls {
        if call.params.distinct && !values.contains(value) {
            values.push(value.clone());
        }
    }
    if !(1..=DISTINCT_VALUES_MAX).contains(&values.len())
        || matches!(group_expr.first(), Some(Expr::GroupingSet(_)))
        || has_many_groups(aggregate)
    {
        return Ok(None);
    }
    let tag_of = |idx: usize| lit(idx as u8);
    let only_with = |tag: usize, value: Expr| {
        when(Expr::Column(Column::from_name(TAG)).eq(tag_of(tag)), value).end()
    };
    let (mut arguments, mut parts, mut totals) = (Vec::new(), Vec::new(), Vec::new());
    for (call, value) in &calls {
        let over = |argument: Expr| call.func.call(vec![argument]);
        match values.iter().position(|known| known == value).filter(|_| call.params.distinct) {
            Some(idx) => totals.push(over(column("distinct", idx))),
            None => {
                totals.push(max(column("part", parts.len())));
                parts.push(over(only_with(values.len(), column("argument", parts.len()))?));
                arguments.push(value.clone());
            }
        }
    }
    let keys = Vec::from_iter((0..group_expr.len()).map(|idx| column("key", idx)));
    let tags = (0..values.len() + usize::from(!parts.is_empty())).map(|idx| vec![tag_of(idx)]);
    let distinct = (0..values.len()).map(|idx| only_with(idx, column("value", idx)));
    let groups = [keys.clone(), named("distinct", distinct.collect::<Result<Vec<_>>>()?)].concat();
    let key_values = named("key", group_expr.iter().map(|key| key.clone().unalias()));
    let columns = [key_values, named("value", values), named("argument", arguments)].concat();
    let rows = LogicalPlan::Projection(Projection::try_new(columns, Arc::clone(input))?);
    let copies = LogicalPlanBuilder::values(tags.collect())?.cross_join(rows)?.build()?;
    let inner = Aggregate::try_new(Arc::new(copies), groups, named("part", parts))?;
    let inner = Arc::new(LogicalPlan::Aggregate(inner));
    let outer = Aggregate::try_new(inner, keys.clone(), named("total", totals))?;
    let results = calls.iter().enumerate().map(|(idx, (call, _))| {
        let total = column("total", idx);
        match call.func.name() {
            // Without keys, an empty input still has a result row.
            "count" if !call.params.distinct => {
                when(total.clone().is_not_null(), total).otherwise(lit(0_i64))
            }
            _ => Ok(total),
        }
    });
    let outputs = keys.into_iter().map(Ok).chain(results).zip(aggregate.schema.iter());
    let outputs = outputs.map(|(expr, (relation, field))| {
        let expr = expr?.cast_to(field.data_type(), &outer.schema)?;
        Ok(expr.alias_qualified(relation.cloned(), field.name().as_str()))
    });
    let outputs = outputs.collect::<Result<_>>()?;
    let outer = Arc::new(LogicalPlan::Aggregate(outer));
    Ok(Some(LogicalPlan::Projection(Projection::try_new(outputs, outer)?)))
}
