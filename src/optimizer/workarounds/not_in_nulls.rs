//! Workaround: `decorrelate_predicate_subquery` plans NOT IN as an anti join that ignores NULLs.
//!
//! DataFusion 55 does so in two cases:
//!
//! - A value without columns is no join key (apache/datafusion#25348). The analyzer handles values
//!   that are written as constants. This handles those that simplification makes constant, such as
//!   `coalesce(9, x)`.
//! - It asks whether the columns of the condition can be NULL, not whether the value can, as
//!   `nullif(x, 1)` can (apache/datafusion#25474).

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::expr::InSubquery;
use datafusion::logical_expr::utils::{split_conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Projection, try_cast};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::Traverse;
use swath_plan::builders::filter;

use crate::analyzer::decorrelate::rewrite_in_as_counts;

/// Applies the rule after such conditions are rewritten.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    // The rule descends into subqueries by itself, so they must be rewritten before it runs.
    plan.map_subqueries(|subquery| subquery.transform_down(|node| rewrite(rule, node, config)))?
        .transform_data(|plan| rewrite_node(rule, plan, config))
}

fn rewrite_node(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(filter_node) = &plan else { return rule.rewrite(plan, config) };
    let schema = filter_node.input.schema();
    let is_affected = |condition: &Expr| matches!(condition, Expr::InSubquery(test) if is_constant(test) || hides_nulls(test, schema));
    if !split_conjunction(&filter_node.predicate).into_iter().any(is_affected) {
        return rule.rewrite(plan, config);
    }
    crate::trace::record_rule("not_in_nulls");
    let rewrite_condition = |condition: Expr| match condition {
        Expr::InSubquery(ref test) if is_constant(test) => {
            rewrite_in_as_counts(condition, schema, &mut 0)
        }
        Expr::InSubquery(test) if hides_nulls(&test, schema) => with_nullable_subquery(test),
        other => Ok(other),
    };
    let conditions = split_conjunction_owned(filter_node.predicate.clone()).into_iter();
    let conditions = conditions.map(rewrite_condition).collect::<Result<_>>()?;
    let plan = filter(filter_node.input.as_ref().clone(), conditions)?;
    Ok(Transformed::yes(rule.rewrite(plan, config)?.data))
}

fn is_constant(test: &InSubquery) -> bool {
    test.negated && !test.expr.any_column_refs()
}

/// Whether the value of NOT IN can be NULL, although no column of the condition can.
fn hides_nulls(test: &InSubquery, schema: &DFSchema) -> bool {
    let is_required = |column: &Column| {
        schema.qualified_field_from_column(column).is_ok_and(|(_, field)| !field.is_nullable())
    };
    test.negated
        && test.subquery.subquery.schema().fields().iter().all(|field| !field.is_nullable())
        && test.expr.column_refs().into_iter().all(is_required)
        && test.expr.nullable(schema).unwrap_or(true)
}

/// Declares the column of the subquery nullable, so that the join becomes null-aware.
fn with_nullable_subquery(mut test: InSubquery) -> Result<Expr> {
    let rows = test.subquery.subquery;
    let (qualifier, field) = rows.schema().qualified_field(0);
    let column = Expr::Column(Column::new(qualifier.cloned(), field.name()));
    let nullable = try_cast(column, field.data_type().clone()).alias("nullable");
    test.subquery.subquery =
        Arc::new(LogicalPlan::Projection(Projection::try_new(vec![nullable], rows)?));
    Ok(Expr::InSubquery(test))
}
