//! Shorthand constructors for the plan nodes and expressions that rewrites build.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, ExprSchema, NullEquality, Result};
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Filter, Join, JoinConstraint, JoinType, LogicalPlan, Operator, Projection,
    Window, binary_expr, lit,
};
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;

/// From this many columns on, searching a schema for each of them dominates planning.
pub const WIDE_COLUMN_COUNT: usize = 500;

/// `count(*)`
pub fn count_star() -> Expr {
    count(lit(1_i64))
}

pub fn same(one: Expr, other: Expr) -> Expr {
    binary_expr(one, Operator::IsNotDistinctFrom, other)
}

pub fn column(name: &str) -> Expr {
    Expr::Column(Column::new_unqualified(name))
}

pub fn columns_of(schema: &DFSchema) -> Vec<Expr> {
    schema.columns().into_iter().map(Expr::Column).collect()
}

/// An outer reference to a column.
pub fn outer(column: &Column, schema: &DFSchema) -> Result<Expr> {
    let field = schema.field_from_column(column)?;
    Ok(Expr::OuterReferenceColumn(Arc::clone(field), column.clone()))
}

/// Replaces the columns of `rows` in an expression by outer references, for use in a subquery.
pub fn to_outer_refs(expr: Expr, rows: &DFSchema) -> Result<Expr> {
    expr.transform_up(|part| match &part {
        Expr::Column(source) if rows.has_column(source) => {
            outer(source, rows).map(Transformed::yes)
        }
        _ => Ok(Transformed::no(part)),
    })
    .data()
}

pub fn projected(rows: LogicalPlan, items: Vec<Expr>) -> Result<LogicalPlan> {
    let projection = match wide_schema(&items, rows.schema())? {
        Some(schema) => Projection::try_new_with_schema(items, Arc::new(rows), Arc::new(schema)),
        None => Projection::try_new(items, Arc::new(rows)),
    };
    projection.map(LogicalPlan::Projection)
}

/// The schema of a projection of many columns. DataFusion would search its input for each of them.
fn wide_schema(items: &[Expr], input: &DFSchema) -> Result<Option<DFSchema>> {
    if items.len() < WIDE_COLUMN_COUNT || !input.functional_dependencies().is_empty() {
        return Ok(None);
    }
    let known: HashMap<_, _> =
        input.iter().map(|(table, field)| ((table, field.name()), field)).collect();
    let fields = items.iter().map(|item| {
        let source = item.try_as_col().filter(|source| source.relation.is_some());
        match source.and_then(|source| {
            Some((source, known.get(&(source.relation.as_ref(), &source.name))?))
        }) {
            Some((source, field)) => Ok((source.relation.clone(), Arc::clone(field))),
            None => item.to_field(input),
        }
    });
    DFSchema::new_with_metadata(fields.collect::<Result<_>>()?, input.metadata().clone()).map(Some)
}

pub fn filter(rows: LogicalPlan, conditions: Vec<Expr>) -> Result<LogicalPlan> {
    match conjunction(conditions) {
        Some(condition) => Filter::try_new(condition, Arc::new(rows)).map(LogicalPlan::Filter),
        None => Ok(rows),
    }
}

pub fn joined(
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
pub fn add_column(input: &mut Arc<LogicalPlan>, value: Expr) -> Result<Expr> {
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
