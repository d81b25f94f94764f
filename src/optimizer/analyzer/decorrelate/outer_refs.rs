//! Decides from the outer references of a subquery whether DataFusion (55) decorrelates it
//! correctly by itself.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, ExprSchemable, JoinType, LogicalPlan, Operator};
use swath_common::traverse::Traverse;
use swath_plan::inspect::{any_expr, schema_within};
use swath_plan::outer_refs::{lateral_of, outer_columns, subquery_of};

use crate::analyzer::comparison_keys::is_compared_directly;
use crate::analyzer::volatile_calls::contains_call;

/// Whether all outer references are in filters above inner joins, in conjuncts that `is_plain`
/// accepts.
pub(super) fn has_plain_filters(
    plan: &LogicalPlan,
    is_plain: &dyn Fn(&Expr, &DFSchema) -> bool,
) -> Result<bool> {
    if outer_columns(plan)?.is_empty() {
        return Ok(true);
    }
    Ok(match plan {
        LogicalPlan::Projection(projection) => {
            !has_outer_refs(plan)?
                && !has_name_clash(plan)?
                && has_plain_filters(&projection.input, is_plain)?
        }
        LogicalPlan::Filter(filter) => {
            let within = filter.input.schema();
            let is_nested = any_expr(plan, |part| {
                let Some(subquery) = subquery_of(part) else { return Ok(false) };
                Ok(outer_columns(&subquery.subquery)?
                    .iter()
                    .any(|outer_ref| !within.has_column(outer_ref)))
            })?;
            let conditions = split_conjunction(&filter.predicate);
            !is_nested
                && conditions.into_iter().all(|part| {
                    !part.contains_outer() || !contains_call(part) && is_plain(part, within)
                })
                && has_plain_filters(&filter.input, is_plain)?
        }
        LogicalPlan::Join(join) => {
            join.join_type == JoinType::Inner
                && !has_outer_refs(plan)?
                && lateral_of(&join.right).is_none()
                && has_plain_filters(&join.left, is_plain)?
                && has_plain_filters(&join.right, is_plain)?
        }
        _ => false,
    })
}

/// Whether a column of a correlated predicate has the name of another such column, or of an output
/// column. DataFusion adds them to the output and then finds them by name, without their tables.
/// The name of a cast is that of its operand.
fn has_name_clash(plan: &LogicalPlan) -> Result<bool> {
    let mut correlated: Vec<&Column> = Vec::new();
    plan.apply(|node| {
        if let LogicalPlan::Filter(filter) = node {
            let parts = split_conjunction(&filter.predicate).into_iter();
            correlated
                .extend(parts.filter(|part| part.contains_outer()).flat_map(Expr::column_refs));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let output = plan.schema().columns();
    if let LogicalPlan::Projection(projection) = plan {
        let items = projection.expr.iter().zip(&output);
        let mut computed = items.filter(|(item, _)| item.try_as_col().is_none());
        let is_taken = |name: &str| {
            correlated.iter().any(|column| column.name == name || column.flat_name() == name)
        };
        if computed.any(|(_, column)| is_taken(&column.name)) {
            return Ok(true);
        }
    }
    Ok(output.iter().chain(correlated.iter().copied()).any(|one| {
        correlated.iter().any(|other| one.name == other.name && one.relation != other.relation)
    }))
}

/// Whether the expressions of a node, including their subqueries, have outer references.
pub(super) fn has_outer_refs(node: &LogicalPlan) -> Result<bool> {
    let within = schema_within(node)?;
    any_expr(node, |part| {
        Ok(match subquery_of(part) {
            Some(subquery) => outer_columns(&subquery.subquery)?
                .iter()
                .any(|outer_ref| !within.has_column(outer_ref)),
            None => matches!(part, Expr::OuterReferenceColumn(..)),
        })
    })
}

/// Whether DataFusion decorrelates a scalar subquery correctly: an ungrouped aggregate whose
/// correlated predicates equate columns with outer values.
pub(super) fn is_simple_scalar_subquery(plan: &LogicalPlan) -> Result<bool> {
    let is_equality = |condition: &Expr, schema: &DFSchema| {
        let Expr::BinaryExpr(both) = condition else { return false };
        let is_column = |expr: &Expr| match expr {
            // DataFusion groups by the column, so a cast that merges values would repeat rows.
            Expr::Cast(cast) => {
                matches!(*cast.expr, Expr::Column(_))
                    && cast
                        .expr
                        .get_type(schema)
                        .is_ok_and(|from| is_widening(&from, cast.field.data_type()))
            }
            // A column that will be replaced by its comparison key does not count as a column.
            Expr::Column(_) => {
                expr.get_type(schema).is_ok_and(|data_type| is_compared_directly(&data_type))
            }
            _ => false,
        };
        let (left, right) = (&both.left, &both.right);
        both.op == Operator::Eq
            && (is_column(left) && !right.any_column_refs()
                || is_column(right) && !left.any_column_refs())
    };
    match plan {
        LogicalPlan::Projection(projection) => {
            // DataFusion does not derive the result of a NULL test for an outer row without
            // matches.
            let is_tested = |part: &Expr| Ok(matches!(part, Expr::IsNull(_) | Expr::IsNotNull(_)));
            Ok(!has_outer_refs(plan)?
                && !has_name_clash(plan)?
                && !any_expr(plan, is_tested)?
                && is_simple_scalar_subquery(&projection.input)?)
        }
        LogicalPlan::Aggregate(aggregate) => Ok(aggregate.group_expr.is_empty()
            && !has_outer_refs(plan)?
            && !has_name_clash(plan)?
            && has_plain_filters(&aggregate.input, &is_equality)?),
        _ => Ok(false),
    }
}

fn is_widening(from: &DataType, to: &DataType) -> bool {
    from.is_string() && to.is_string()
        || from.is_integer()
            && to.is_signed_integer()
            && from.primitive_width() < to.primitive_width()
}
