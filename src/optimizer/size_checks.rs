//! Adds size checks where DataFusion copies a value for each row outside of a function: the
//! operands of `||`, and large constants that become columns.
//!
//! It runs on the optimized plan, where constants are folded. A plan that has no source of large
//! values stays as it is.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_functions::bounds::estimates::amplifies;
use swath_functions::bounds::size::{Views, scalar_bytes};
use swath_functions::bounds::size_check::add_size_check;
use swath_functions::registry::{Property, has_property};
use swath_plan::inspect::{any_expr, any_node};

const LARGE_BYTES: usize = 1 << 10;

pub(super) fn add_size_checks(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_source = |expr: &Expr| match expr {
        Expr::ScalarFunction(call) => amplifies(call.name()),
        other => is_large_constant(other, Views::Copied),
    };
    if !any_node(&plan, |node| any_expr(node, |expr| Ok(is_source(expr))))? {
        return Ok(plan);
    }
    plan.transform_up_deep(|node| {
        if !matches!(
            node,
            LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::Aggregate(_)
        ) {
            return Ok(Transformed::no(node));
        }
        let names = NamePreserver::new(&node);
        node.map_expressions(|expr| {
            let name = names.save(&expr);
            let mut expr = expr.transform_up(check_operands)?.data;
            check_constant(&mut expr);
            Ok(Transformed::yes(name.restore(expr)))
        })
    })
    .data()
}

fn check_operands(mut expr: Expr) -> Result<Transformed<Expr>> {
    let varies = |part: &Expr| Ok(matches!(part, Expr::Column(_) | Expr::LambdaVariable(_)));
    // A concatenation of constants is computed once, not for each row.
    let concatenates = matches!(&expr, Expr::BinaryExpr(both) if both.op == Operator::StringConcat)
        && expr.exists(varies)?;
    match &mut expr {
        Expr::BinaryExpr(both) if concatenates => {
            for operand in [both.left.as_mut(), both.right.as_mut()] {
                if !matches!(operand, Expr::Literal(..))
                    || is_large_constant(operand, Views::Copied)
                {
                    add_size_check(operand);
                }
            }
        }
        Expr::Alias(alias) => check_constant(&mut alias.expr),
        Expr::Lambda(lambda) => check_constant(&mut lambda.body),
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
            for result in results.chain(&mut case.else_expr) {
                check_constant(result);
            }
        }
        Expr::HigherOrderFunction(call) => call.args.iter_mut().for_each(check_constant),
        Expr::ScalarFunction(call) if has_property(call.name(), Property::Constructor) => {
            call.args.iter_mut().for_each(check_constant);
        }
        // Further arguments may have to be literals.
        Expr::AggregateFunction(call) => {
            call.params.args.iter_mut().take(1).for_each(check_constant)
        }
        _ => return Ok(Transformed::no(expr)),
    }
    Ok(Transformed::yes(expr))
}

fn check_constant(expr: &mut Expr) {
    if is_large_constant(expr, Views::Shared) {
        add_size_check(expr);
    }
}

/// The value of a subquery is not known yet, so its type decides.
fn is_large_constant(expr: &Expr, views: Views) -> bool {
    match expr {
        Expr::Literal(value, _) => scalar_bytes(value, views) > LARGE_BYTES,
        Expr::ScalarSubquery(query) => match query.subquery.schema().field(0).data_type() {
            DataType::Utf8View | DataType::BinaryView => views == Views::Copied,
            other => other.is_nested() || other.is_string(),
        },
        _ => false,
    }
}
