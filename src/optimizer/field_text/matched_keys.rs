//! The groups whose keys a query matches with strings. In `t JOIN (SELECT DISTINCT code FROM f)
//! USING (code)`, one group for `1.1` and `1.10` would lose a row of `t`.
//!
//! Invariant: nothing in a select list changes the groups of its input.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, TableReference};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Operator, Subquery};
use swath_common::traverse::Traverse;
use swath_functions::cast::implicit::as_written;
use swath_plan::builders::columns_of;
use swath_plan::field_text::{Reach, ValueSource, trace};
use swath_plan::inspect::any_node;

use crate::tree::recurse;

/// A column of a table whose text is matched after it has passed a node that forms groups.
pub(super) struct MatchedKey {
    pub(super) node: LogicalPlan,
    pub(super) table: TableReference,
    pub(super) column: usize,
}

/// `outer` has the inputs of the enclosing queries, the innermost first.
pub(super) fn find_matched_keys(
    plan: &LogicalPlan,
    outer: &[&LogicalPlan],
) -> Result<Vec<MatchedKey>> {
    let inputs = plan.inputs();
    let (scope, mut found) = ([&inputs[..], outer].concat(), Vec::new());
    for expr in plan.expressions() {
        expr.apply(|part| {
            found.extend(find_in_operation(part, &scope)?);
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    match plan {
        LogicalPlan::Filter(_) => {}
        LogicalPlan::Join(join) => {
            for (left, right) in &join.on {
                found.extend(follow(left, &inputs[..1]));
                found.extend(follow(right, &inputs[1..]));
            }
        }
        LogicalPlan::Union(_) => found.extend(inputs.iter().copied().flat_map(follow_columns)),
        _ => found.retain(|key: &MatchedKey| {
            !inputs.iter().any(|it| any_node(it, |node| Ok(*node == key.node)).unwrap_or(true))
        }),
    }
    for (idx, input) in inputs.iter().enumerate() {
        // The right side of a lateral join refers to the left one.
        let outer = [&inputs[..idx.min(1)], outer].concat();
        found.extend(recurse(|| find_matched_keys(input, &outer))?);
    }
    Ok(found)
}

fn find_in_operation(expr: &Expr, scope: &[&LogicalPlan]) -> Result<Vec<MatchedKey>> {
    use Operator::{Eq, IsDistinctFrom, IsNotDistinctFrom, NotEq};
    let (mut operands, rows): (Vec<&Expr>, Option<&Subquery>) = match expr {
        Expr::ScalarSubquery(rows) => return find_matched_keys(&rows.subquery, scope),
        Expr::Exists(test) => return find_matched_keys(&test.subquery.subquery, scope),
        Expr::InSubquery(test) => (vec![test.expr.as_ref()], Some(&test.subquery)),
        Expr::SetComparison(test) => (vec![test.expr.as_ref()], Some(&test.subquery)),
        Expr::InList(test) => (test.list.iter().chain([test.expr.as_ref()]).collect(), None),
        Expr::BinaryExpr(it)
            if matches!(it.op, Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom) =>
        {
            (vec![it.left.as_ref(), it.right.as_ref()], None)
        }
        _ => return Ok(Vec::new()),
    };
    operands.retain(|operand| as_written(operand).as_literal().is_none());
    let mut found = rows.map_or(Ok(Vec::new()), |it| find_matched_keys(&it.subquery, scope))?;
    if operands.len() + usize::from(rows.is_some()) > 1 {
        found.extend(operands.into_iter().flat_map(|operand| follow(operand, scope)));
        found.extend(rows.into_iter().flat_map(|it| follow_columns(&it.subquery)));
    }
    Ok(found)
}

fn follow_columns(rows: &LogicalPlan) -> Vec<MatchedKey> {
    columns_of(rows.schema()).iter().flat_map(|column| follow(column, &[rows])).collect()
}

/// The groups that a value has passed, if it is a string.
fn follow(value: &Expr, scope: &[&LogicalPlan]) -> Vec<MatchedKey> {
    use LogicalPlan::{Aggregate, Distinct, RecursiveQuery, Window};
    let data_type = scope.iter().find_map(|rows| value.get_type(rows.schema()).ok());
    if !data_type.is_some_and(|it| it.is_string()) {
        return Vec::new();
    }
    let (mut passed, mut found) = (trace(value, scope, &[], Reach::Contents), Vec::new());
    passed
        .nodes
        .retain(|it| matches!(it, Aggregate(_) | Distinct(_) | RecursiveQuery(_) | Window(_)));
    for source in passed.sources {
        let ValueSource::Column(scan, column) = source else { continue };
        let key = |node| MatchedKey { node, table: scan.table_name.clone(), column };
        found.extend(passed.nodes.iter().copied().cloned().map(key));
    }
    found
}
