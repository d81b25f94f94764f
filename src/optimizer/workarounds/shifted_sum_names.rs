//! Workaround: rewriting `sum(x + 1), sum(x + 2)` in terms of `sum(x)` loses the aliases of an
//! aggregate.
//!
//! DataFusion 55 builds the new aggregate from the bare calls, and names them by their display
//! names. Those omit casts, so `sum(x)` and `sum(x::DOUBLE)` collide. It rewrites no call that has
//! an alias.

use std::collections::HashMap;

use datafusion::logical_expr::{Expr, LogicalPlan};

/// Gives each call of an aggregate an alias, if the rewrite would make two names collide.
pub(crate) fn protect(mut plan: LogicalPlan) -> LogicalPlan {
    if let LogicalPlan::Aggregate(aggregate) = &mut plan
        && would_collide(&aggregate.aggr_expr)
    {
        crate::trace::record_rule("shifted_sum_names");
        for call in &mut aggregate.aggr_expr {
            let (table, name) = call.qualified_name();
            *call = std::mem::take(call).unalias().alias_qualified(table, name);
        }
    }
    plan
}

fn would_collide(calls: &[Expr]) -> bool {
    let shifted: Vec<&Expr> = calls.iter().filter_map(shifted_value).collect();
    if shifted.len() < 2 {
        return false;
    }
    // Two calls have the same name only if their arguments do.
    let calls: Vec<Expr> = calls.iter().map(|call| call.clone().unalias_nested().data).collect();
    let arguments = calls.iter().flat_map(|call| match call {
        Expr::AggregateFunction(call) => &call.params.args[..],
        _ => &[],
    });
    let mut by_name: HashMap<String, &Expr> = HashMap::new();
    let mut parts = shifted.into_iter().chain(arguments).chain(&calls);
    parts.any(|part| *by_name.entry(part.schema_name().to_string()).or_insert(part) != part)
}

/// The `x` of a call without an alias whose argument is `x op literal` or `literal op x`.
fn shifted_value(call: &Expr) -> Option<&Expr> {
    let Expr::AggregateFunction(call) = call else { return None };
    let [Expr::BinaryExpr(both)] = &call.params.args[..] else { return None };
    match (&*both.left, &*both.right) {
        (Expr::Literal(..), value) | (value, Expr::Literal(..)) => Some(value),
        _ => None,
    }
}
