//! Workaround: comparisons in join conditions are not canonicalized, and look like contradictions.
//!
//! DataFusion 55 moves the literal to the right in filters but not in join conditions. When a
//! filter meets the same condition the other way round, it takes the two for a contradiction: `ON 3
//! = b.x WHERE b.x = 3` returns no rows. The rule rewrites `3 = x` to `x = 3`, and `3 BETWEEN x AND
//! y` to `x <= 3 AND y >= 3`. It runs after type coercion.

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};
use datafusion::optimizer::AnalyzerRule;
use swath_common::traverse::TraverseSubqueries;

/// The rule.
#[derive(Debug, Default)]
pub(crate) struct JoinLiteralOrder;

impl AnalyzerRule for JoinLiteralOrder {
    fn name(&self) -> &str {
        "join_literal_order"
    }

    fn analyze(&self, plan: LogicalPlan, _config: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|plan| {
            crate::with_expressions(plan, |expr| Ok(move_literal_right(expr)))
        })
        .data()
    }
}

fn move_literal_right(expr: Expr) -> Transformed<Expr> {
    if let Expr::Between(between) = &expr
        && !between.expr.any_column_refs()
        && (between.low.any_column_refs() || between.high.any_column_refs())
    {
        let side = |side: &Expr, op| {
            let compared = BinaryExpr::new(Box::new(side.clone()), op, between.expr.clone());
            move_literal_right(Expr::BinaryExpr(compared)).data
        };
        let (low, high) = (between.low.as_ref(), between.high.as_ref());
        return Transformed::yes(match between.negated {
            false => side(low, Operator::LtEq).and(side(high, Operator::GtEq)),
            true => side(low, Operator::Gt).or(side(high, Operator::Lt)),
        });
    }
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = &expr else {
        return Transformed::no(expr);
    };
    let is_literal_left = !left.any_column_refs() && right.any_column_refs();
    match op.swap().filter(|_| is_literal_left) {
        Some(op) => {
            let swapped = BinaryExpr::new(right.clone(), op, left.clone());
            Transformed::yes(Expr::BinaryExpr(swapped))
        }
        None => Transformed::no(expr),
    }
}
