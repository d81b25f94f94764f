//! Workaround: an ORDER BY inside an aggregate makes DataFusion 55 panic or miscount.
//!
//! It passes the sort keys as further arguments to functions that do not expect any, so
//! `count(x ORDER BY y)` skips the rows where `y` is NULL. And it drops repeated and constant keys
//! from the ordering, but not from those arguments. The rule removes all keys that have no effect.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, SortExpr};
use swath_common::traverse::Traverse;
use swath_functions::registry::{Property, has_property, is_cacheable};

use crate::rule::AggregateRule;

/// The rule. It runs last, because simplification and the rewrite of DISTINCT ON make such keys.
pub(crate) const RULE: AggregateRule = AggregateRule { name: "aggregate_order_by", replacement };

fn replacement(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let has_idle_keys = |expr: &Expr| {
        Ok(matches!(expr, Expr::AggregateFunction(call)
            if effective_keys(call).len() < call.params.order_by.len()))
    };
    if !aggregate.aggr_expr.iter().any(|expr| expr.exists(has_idle_keys).unwrap_or(false)) {
        return Ok(None);
    }
    let names = NamePreserver::new_for_projection();
    let calls = aggregate.aggr_expr.iter().map(|expr| {
        let trimmed = expr.clone().transform_up(|part| {
            let Expr::AggregateFunction(mut call) = part else { return Ok(Transformed::no(part)) };
            call.params.order_by = effective_keys(&call);
            Ok(Transformed::yes(Expr::AggregateFunction(call)))
        });
        Ok(names.save(expr).restore(trimmed.data()?))
    });
    let (input, keys) = (Arc::clone(&aggregate.input), aggregate.group_expr.clone());
    let aggregate = Aggregate::try_new(input, keys, calls.collect::<Result<_>>()?)?;
    Ok(Some(LogicalPlan::Aggregate(aggregate)))
}

/// The sort keys that can affect the result of a call.
fn effective_keys(call: &AggregateFunction) -> Vec<SortExpr> {
    // There the key is an argument, and its direction matters.
    if call.func.supports_within_group_clause() {
        return call.params.order_by.clone();
    }
    let mut keys: Vec<SortExpr> = Vec::new();
    let name = call.func.name();
    // A UDF that the registry does not know may depend on the order.
    if is_cacheable(name) && !has_property(name, Property::OrderSensitive) {
        return keys;
    }
    for key in &call.params.order_by {
        if !matches!(key.expr, Expr::Literal(..))
            && keys.iter().all(|earlier| earlier.expr != key.expr)
        {
            keys.push(key.clone());
        }
    }
    keys
}
