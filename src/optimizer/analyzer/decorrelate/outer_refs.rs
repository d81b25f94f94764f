//! Outer references of correlated subqueries: finding them, and deciding whether DataFusion (55)
//! decorrelates a subquery correctly by itself.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, Result, TableReference};
use datafusion::logical_expr::expr::{Exists, InSubquery};
use datafusion::logical_expr::logical_plan::Subquery;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, ExprSchemable, JoinType, LogicalPlan, Operator};

use crate::common::traverse::Traverse;
use crate::optimizer::analyzer::comparison_keys::is_compared_directly;
use crate::optimizer::analyzer::volatile_calls::contains_call;
use crate::optimizer::{any_expr, schema_within};

/// A LATERAL query in a FROM, and its name.
pub(crate) fn lateral_of(table: &LogicalPlan) -> Option<(&LogicalPlan, Option<&TableReference>)> {
    match table {
        LogicalPlan::Subquery(lateral) => Some((&lateral.subquery, None)),
        LogicalPlan::SubqueryAlias(named) => match named.input.as_ref() {
            LogicalPlan::Subquery(lateral) => Some((&lateral.subquery, Some(&named.alias))),
            _ => None,
        },
        _ => None,
    }
}

/// The columns from outside that a plan names.
pub(crate) fn outer_columns(plan: &LogicalPlan) -> Result<Vec<Column>> {
    let mut found: Vec<Column> = Vec::new();
    let mut add = |given: Column| {
        if !found.contains(&given) {
            found.push(given);
        }
    };
    for input in plan.inputs() {
        outer_columns(input)?.into_iter().for_each(&mut add);
    }
    if let LogicalPlan::Join(join) = plan
        && lateral_of(&join.right).is_some()
    {
        // What stands before a LATERAL query is within the plan.
        let left = outer_columns(&join.left)?;
        found.retain(|given| left.contains(given) || !join.left.schema().has_column(given));
    }
    let within = schema_within(plan)?;
    plan.apply_expressions(|expr| {
        expr.apply(|part| {
            if let Expr::OuterReferenceColumn(_, given) = part {
                found.extend((!found.contains(given)).then(|| given.clone()));
            } else if let Some(subquery) = subquery_of(part) {
                for given in outer_columns(&subquery.subquery)? {
                    if !within.has_column(&given) && !found.contains(&given) {
                        found.push(given);
                    }
                }
            }
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

/// Whether only filters above inner joins name columns from outside, in conditions of a kind.
pub(super) fn has_plain_filters(
    plan: &LogicalPlan,
    is_plain: &dyn Fn(&Expr, &DFSchema) -> bool,
) -> Result<bool> {
    if outer_columns(plan)?.is_empty() {
        return Ok(true);
    }
    Ok(match plan {
        LogicalPlan::Projection(projection) => {
            !names_outside(plan)?
                && !has_name_clash(plan)?
                && has_plain_filters(&projection.input, is_plain)?
        }
        LogicalPlan::Filter(filter) => {
            let within = filter.input.schema();
            let is_nested = any_expr(plan, |part| {
                let Some(subquery) = subquery_of(part) else { return Ok(false) };
                Ok(outer_columns(&subquery.subquery)?.iter().any(|given| !within.has_column(given)))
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
                && !names_outside(plan)?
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

/// Whether expressions of a node itself name columns from outside it, those of subqueries included.
pub(super) fn names_outside(node: &LogicalPlan) -> Result<bool> {
    let within = schema_within(node)?;
    any_expr(node, |part| {
        Ok(match subquery_of(part) {
            Some(subquery) => {
                outer_columns(&subquery.subquery)?.iter().any(|given| !within.has_column(given))
            }
            None => matches!(part, Expr::OuterReferenceColumn(..)),
        })
    })
}

/// Whether DataFusion joins a subquery of one row rightly: an aggregate of all rows for which columns are equal to those outside.
pub(super) fn is_plain_value(plan: &LogicalPlan) -> Result<bool> {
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
            // A column that will be compared by its key is then no column.
            Expr::Column(_) => expr.get_type(schema).is_ok_and(|own| is_compared_directly(&own)),
            _ => false,
        };
        let (left, right) = (&both.left, &both.right);
        both.op == Operator::Eq
            && (is_column(left) && !right.any_column_refs()
                || is_column(right) && !left.any_column_refs())
    };
    match plan {
        LogicalPlan::Projection(projection) => {
            // Of what a value is without rows it knows too little.
            let is_tested = |part: &Expr| Ok(matches!(part, Expr::IsNull(_) | Expr::IsNotNull(_)));
            Ok(!names_outside(plan)?
                && !has_name_clash(plan)?
                && !any_expr(plan, is_tested)?
                && is_plain_value(&projection.input)?)
        }
        LogicalPlan::Aggregate(aggregate) => Ok(aggregate.group_expr.is_empty()
            && !names_outside(plan)?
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

pub(crate) fn subquery_of(expr: &Expr) -> Option<&Subquery> {
    match expr {
        Expr::Exists(exists) => Some(&exists.subquery),
        Expr::InSubquery(within) => Some(&within.subquery),
        Expr::ScalarSubquery(subquery) => Some(subquery),
        _ => None,
    }
}

pub(crate) fn with_subquery(expr: Expr, plan: LogicalPlan) -> Expr {
    let subquery = subquery_from(plan);
    match expr {
        Expr::Exists(Exists { negated, .. }) => Expr::Exists(Exists { subquery, negated }),
        Expr::InSubquery(InSubquery { expr, negated, .. }) => {
            Expr::InSubquery(InSubquery { expr, subquery, negated })
        }
        _ => Expr::ScalarSubquery(subquery),
    }
}

pub(crate) fn subquery_from(plan: LogicalPlan) -> Subquery {
    let outer_ref_columns = plan.all_out_ref_exprs();
    Subquery { subquery: Arc::new(plan), outer_ref_columns, spans: Default::default() }
}
