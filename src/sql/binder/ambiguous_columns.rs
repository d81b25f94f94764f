//! Ambiguous column detection in subqueries. DataFusion 55 resolves a name that several tables of a
//! subquery have to a column of the outer query, instead of rejecting it.
//!
//! A plan does not show whether the user wrote `a` or `o.a`. Where that matters, the statement is
//! planned again with NULL in place of `o.a`: any outer reference that remains was written without
//! a qualifier.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr as LogicalExpr, LogicalPlan};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Expr, Ident, Value};

use super::identifiers::sql_of_mut;
use crate::common::error::{Error, Result};
use crate::optimizer::{any_expr, any_node};
use crate::sql::ast::build;
use crate::sql::ast::visit::{has, visit_expressions_mut};

/// Refuses such a name, as it is refused where there is no query around.
///
/// # Errors
/// When the statement of this plan has one.
pub(crate) async fn check(
    state: &SessionState,
    mut statement: Statement,
    plan: &LogicalPlan,
) -> Result<()> {
    let Some(sql) = sql_of_mut(&mut statement) else { return Ok(()) };
    let is = |ident: &Ident, name: &str| ident.value.eq_ignore_ascii_case(name);
    let mut suspects = ambiguous_outer_references(plan)?;
    suspects.retain(|(column, _)| {
        has(sql, |expr| matches!(expr, Expr::Identifier(name) if is(name, &column.name)))
    });
    if suspects.is_empty() {
        return Ok(());
    }
    let _ = visit_expressions_mut(sql, |expr| {
        let Expr::CompoundIdentifier(parts) = &*expr else {
            return ControlFlow::<()>::Continue(());
        };
        let is_named = |column: &Column| {
            let table = column.relation.as_ref().map_or("", |table| table.table());
            parts.windows(2).any(|pair| is(&pair[0], table) && is(&pair[1], &column.name))
        };
        if let Some((_, data_type)) = suspects.iter().find(|(column, _)| is_named(column)) {
            let args = vec![Expr::Value(Value::Null.into()), build::text(data_type.to_string())];
            *expr = Expr::Function(build::function("arrow_cast", args));
        }
        ControlFlow::Continue(())
    });
    let Ok(plan) = state.statement_to_plan(statement).await else { return Ok(()) };
    let left =
        ambiguous_outer_references(&plan)?.into_iter().find(|found| suspects.contains(found));
    left.map_or(Ok(()), |(column, _)| Err(Error::ambiguous(&column.name)))
}

/// Columns from outside that are named where several tables have one of their name.
fn ambiguous_outer_references(plan: &LogicalPlan) -> Result<Vec<(Column, DataType)>> {
    let mut found = Vec::new();
    any_node(plan, |node| {
        any_expr(node, |expr| {
            if let LogicalExpr::OuterReferenceColumn(field, column) = expr
                && is_ambiguous(node, &column.name)
            {
                found.push((column.clone(), field.data_type().clone()));
            }
            Ok(false)
        })
    })?;
    Ok(found)
}

/// Whether the FROM of the SELECT that a node is part of has a name more than once.
fn is_ambiguous(node: &LogicalPlan, name: &str) -> bool {
    match (node, &node.inputs()[..]) {
        (LogicalPlan::SubqueryAlias(_), _) => false,
        (LogicalPlan::Join(_), sides) => {
            let fields = sides.iter().flat_map(|side| side.schema().fields());
            fields.filter(|field| field.name() == name).count() > 1
        }
        (_, [input]) => is_ambiguous(input, name),
        _ => false,
    }
}
