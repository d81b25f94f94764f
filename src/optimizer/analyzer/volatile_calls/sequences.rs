//! Calls of `nextval` that stay where they are written. A hoisted call draws a value for every row,
//! also for those that take another branch of CASE or `coalesce`, which leaves gaps in the
//! sequence.

use std::collections::HashMap;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::traverse::Traverse;
use swath_functions::annotation::{self, CALL_SITE};
use swath_plan::inspect::{any_expr, any_node};

/// The site and the call, if an expression is an annotated call of `nextval`. No other call with
/// arguments has a site.
pub(super) fn sequence_call(expr: &Expr) -> Option<(i64, &Expr)> {
    let (site, args) = annotation::parts(expr, CALL_SITE)?;
    matches!(&args[0], Expr::ScalarFunction(call) if !call.args.is_empty())
        .then(|| (site, &args[0]))
}

/// Removes the annotation of each call that has no copy, and that no later rule will copy.
pub(super) fn keep_in_place(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut counts = HashMap::new();
    any_node(&plan, |node| {
        any_expr(node, |expr| {
            if let Some((site, _)) = sequence_call(expr) {
                *counts.entry(site).or_default() += 1;
            }
            Ok(false)
        })
    })?;
    if counts.is_empty() {
        return Ok(plan);
    }
    plan.transform_up(|node| {
        if !matches!(node, LogicalPlan::Projection(_) | LogicalPlan::Values(_)) {
            return Ok(Transformed::no(node));
        }
        let names = NamePreserver::new(&node);
        let is_named = matches!(node, LogicalPlan::Projection(_));
        node.map_expressions(|mut expr| {
            let name = names.save(&expr);
            remove_annotations(&mut expr, &counts);
            Ok(Transformed::yes(if is_named { name.restore(expr) } else { expr }))
        })
    })
    .data()
}

fn remove_annotations(expr: &mut Expr, counts: &HashMap<i64, usize>) {
    if let Some((site, call)) = sequence_call(expr) {
        if counts.get(&site) == Some(&1) {
            *expr = call.clone();
        }
        return;
    }
    let operands: Vec<&mut Expr> = match expr {
        Expr::Alias(alias) => vec![&mut alias.expr],
        Expr::Cast(cast) => vec![&mut cast.expr],
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
            results.chain(&mut case.else_expr).map(Box::as_mut).collect()
        }
        Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "nvl") => {
            call.args.last_mut().into_iter().collect()
        }
        _ => Vec::new(),
    };
    operands.into_iter().for_each(|operand| remove_annotations(operand, counts));
}
