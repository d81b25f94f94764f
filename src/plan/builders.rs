//! Shorthand constructors for the plan nodes and expressions that rewrites build.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, ExprSchema, NullEquality, Result};
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Expr, Filter, Join, JoinConstraint, JoinType, LogicalPlan, Operator, Projection, Window,
    binary_expr, lit,
};

use crate::common::traverse::Traverse;
use crate::common::units::HIDDEN;

/// `count(*)`
pub(crate) fn all_rows() -> Expr {
    count(lit(1_i64))
}

pub(crate) fn same(one: Expr, other: Expr) -> Expr {
    binary_expr(one, Operator::IsNotDistinctFrom, other)
}

pub(crate) fn column(name: &str) -> Expr {
    Expr::Column(Column::new_unqualified(name))
}

pub(crate) fn columns_of(schema: &DFSchema) -> Vec<Expr> {
    schema.columns().into_iter().map(Expr::Column).collect()
}

/// A column as a subquery names it.
pub(crate) fn outer(column: &Column, schema: &DFSchema) -> Result<Expr> {
    let field = schema.field_from_column(column)?;
    Ok(Expr::OuterReferenceColumn(Arc::clone(field), column.clone()))
}

/// An expression over rows as a subquery of theirs says it.
pub(crate) fn seen_from_within(expr: Expr, rows: &DFSchema) -> Result<Expr> {
    expr.transform_up(|part| match &part {
        Expr::Column(given) if rows.has_column(given) => outer(given, rows).map(Transformed::yes),
        _ => Ok(Transformed::no(part)),
    })
    .data()
}

pub(crate) fn projected(rows: LogicalPlan, items: Vec<Expr>) -> Result<LogicalPlan> {
    Projection::try_new(items, Arc::new(rows)).map(LogicalPlan::Projection)
}

pub(crate) fn filter(rows: LogicalPlan, conditions: Vec<Expr>) -> Result<LogicalPlan> {
    match conjunction(conditions) {
        Some(condition) => Filter::try_new(condition, Arc::new(rows)).map(LogicalPlan::Filter),
        None => Ok(rows),
    }
}

pub(crate) fn joined(
    left: LogicalPlan,
    right: LogicalPlan,
    join_type: JoinType,
    conditions: Vec<Expr>,
) -> Result<LogicalPlan> {
    let (left, right) = (Arc::new(left), Arc::new(right));
    let filter = conjunction(conditions);
    let null_equality = NullEquality::NullEqualsNothing;
    let constraint = JoinConstraint::On;
    Join::try_new(left, right, Vec::new(), filter, join_type, constraint, null_equality, false)
        .map(LogicalPlan::Join)
}

/// Adds a column to the input of a node, and returns a reference to it.
pub(crate) fn add_column(input: &mut Arc<LogicalPlan>, value: Expr) -> Result<Expr> {
    let mut name = format!("{HIDDEN}key{}", input.schema().fields().len());
    while input.schema().has_column_with_unqualified_name(&name) {
        name.insert_str(0, HIDDEN);
    }
    let plan = if matches!(value, Expr::WindowFunction(_)) {
        LogicalPlan::Window(Window::try_new(vec![value.alias(&name)], Arc::clone(input))?)
    } else {
        let mut items = columns_of(input.schema());
        items.push(value.unalias().alias(&name));
        projected(input.as_ref().clone(), items)?
    };
    *input = Arc::new(plan);
    Ok(column(&name))
}
