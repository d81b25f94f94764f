//! A struct or map of which a projection reads several fields is computed once.
//!
//! ```text
//! SELECT s.a, s.b FROM (SELECT from_json(j, ...) AS s FROM t)
//! ```
//!
//! DataFusion's `push_down_leaf_projections` copies the definition of `s` into each field access,
//! and runs after its elimination of common subexpressions. This pass splits such a projection in
//! two. The lower one keeps all other expressions, so scans still see which leaves are read.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, HashMap, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use swath_common::traverse::TraverseSubqueries;
use swath_common::units::STRUCT_FIELD;

/// Splits the projections that compute a struct or map repeatedly.
///
/// # Errors
/// When traversing the plan fails.
pub(crate) fn compute_once(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| {
        let LogicalPlan::Projection(projection) = &node else { return Ok(Transformed::no(node)) };
        Ok(match split_projection(projection)? {
            Some(split) => Transformed::yes(LogicalPlan::Projection(split)),
            None => Transformed::no(node),
        })
    })
    .data()
}

fn split_projection(projection: &Projection) -> Result<Option<Projection>> {
    let sources: Vec<_> = projection.expr.iter().map(computed_source).collect();
    let mut first_uses = HashMap::new();
    let positions: Vec<usize> = (0..sources.len())
        .map(|at| sources[at].map_or(at, |source| *first_uses.entry(source).or_insert(at)))
        .collect();
    if positions.iter().copied().eq(0..sources.len()) {
        return Ok(None);
    }
    let (mut lower, mut upper) = (Vec::new(), Vec::new());
    for (at, (qualifier, field)) in projection.schema.iter().enumerate() {
        let (expr, name) = (&projection.expr[at], format!("__common_expr_s{}", positions[at]));
        if positions[at] == at {
            lower.push(sources[at].unwrap_or(expr).clone().alias(&name));
        }
        let column = Expr::Column(Column::new_unqualified(name));
        let value = if sources[at].is_some() { replace_source(expr, column) } else { column };
        upper.push(value.alias_qualified(qualifier.cloned(), field.name()));
    }
    let lower = Projection::try_new(lower, Arc::clone(&projection.input))?;
    let upper = Projection::try_new(upper, Arc::new(LogicalPlan::Projection(lower)))?;
    // An alias may have carried metadata.
    Ok((upper.schema.fields() == projection.schema.fields()).then_some(upper))
}

fn without_aliases(mut expr: &Expr) -> &Expr {
    while let Expr::Alias(alias) = expr {
        expr = &alias.expr;
    }
    expr
}

/// The `x` of `x.a` or `x['a']`.
fn accessed_value(expr: &Expr) -> Option<&Expr> {
    let Expr::ScalarFunction(call) = without_aliases(expr) else { return None };
    let (value, keys) = call.args.split_first()?;
    let is_access = matches!(call.name(), STRUCT_FIELD | "get_field")
        && keys.iter().all(|key| matches!(key, Expr::Literal(..)));
    is_access.then(|| without_aliases(value))
}

/// The `f(x)` of `f(x).a.b`.
fn computed_source(expr: &Expr) -> Option<&Expr> {
    let source = std::iter::successors(accessed_value(expr), |it| accessed_value(it)).last()?;
    (!matches!(source, Expr::Column(_)) && !source.is_volatile()).then_some(source)
}

fn replace_source(expr: &Expr, source: Expr) -> Expr {
    match (without_aliases(expr), accessed_value(expr)) {
        (Expr::ScalarFunction(call), Some(value)) => {
            let mut args = vec![replace_source(value, source)];
            args.extend_from_slice(&call.args[1..]);
            call.func.call(args)
        }
        _ => source,
    }
}
