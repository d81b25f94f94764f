//! Type inference for parameters that have no value.
//!
//! The query is planned with its placeholders, and each takes the type of what it is compared with,
//! cast to or assigned to. A type stays unknown if planning fails.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Cast, Expr as LogicalExpr, LogicalPlan, TryCast};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    AssignmentTarget, Expr, SelectItem, SetExpr, Statement as SqlStatement, TableObject,
};

use super::{Planner, Request};
use crate::common::error::Result;
use crate::common::notes::Notes;
use crate::common::traverse::{Traverse, TraverseSubqueries};
use crate::engine::description::ParameterTypes;
use crate::engine::params::Params;
use crate::engine::statement::{Mode, Statement};
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_expressions_mut;
use crate::sql::binder::identifiers;
use crate::sql::binder::references::parameter_key;
use crate::sql::statement::leading_with::skip_with;

/// The types of the parameters that `params` lacks. `query` is the query within the statement.
pub(in crate::engine) async fn infer_parameter_types(
    planner: &Planner<'_>,
    statement: &Statement,
    query: Option<&DfStatement>,
    params: &Params,
) -> ParameterTypes {
    let open = Statement { mode: Mode::KeepPlaceholders, ..statement.clone() };
    let request = Request { statement: &open, params };
    let mut types = ParameterTypes::new();
    if let Some((columns, rows)) = assignments(&statement.parsed)
        && let Ok(plan) = plan_for_types(planner, columns, request).await
    {
        for row in rows {
            for (value, column) in row.into_iter().zip(plan.schema().fields().iter()) {
                if let Some(key) = parameter_key(value) {
                    record(&mut types, key, column.data_type());
                }
            }
        }
    }
    let mut query = query.cloned();
    let lists = query.as_mut().map(|query| compare_with_items(query, params)).unwrap_or_default();
    if let Some(query) = query
        && let Ok(plan) = plan_for_types(planner, query, request).await
    {
        // The closures do not fail.
        let _ = plan.apply_deep(|node| {
            node.apply_expressions(|expr| {
                if matches!(node, LogicalPlan::Limit(_)) {
                    record_placeholder(&mut types, expr, &DataType::Int64);
                }
                expr.apply(|expr| {
                    record_types_in(&mut types, expr);
                    Ok(TreeNodeRecursion::Continue)
                })
            })
        });
    }
    for (_, data_type) in types.iter_mut().filter(|(key, _)| lists.contains(key)) {
        *data_type = data_type.take().map(|item| match item.is_list() {
            true => item,
            false => DataType::new_list(item, true),
        });
    }
    types
}

async fn plan_for_types(
    planner: &Planner<'_>,
    mut query: DfStatement,
    request: Request<'_>,
) -> Result<LogicalPlan> {
    // Placeholders must not influence the types that the statement chooses for columns.
    let mut planner = planner.with_inferred_types();
    planner.executor.notes = Notes::default();
    planner.catalog.resolve_table_case(&mut query);
    planner
        .plan_with(&query, request, async |planner, bound| {
            Ok(planner.bind_plan(&bound.statement).await?.plan)
        })
        .await
}

/// Replaces `x = ANY($1)` by `x = $1`, which gives the type of the items. Returns the keys of such
/// parameters.
fn compare_with_items(query: &mut DfStatement, given: &Params) -> Vec<String> {
    let mut keys = Vec::new();
    let Some(sql) = identifiers::sql_of_mut(query) else { return keys };
    let _ = visit_expressions_mut(sql, |expr| {
        if let Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right } =
            expr
            && let Some(key) = parameter_key(right).filter(|key| !given.contains_key(*key))
        {
            keys.push(key.to_string());
            *expr =
                build::binary(left.as_ref().clone(), compare_op.clone(), right.as_ref().clone());
        }
        ControlFlow::<()>::Continue(())
    });
    keys
}

fn record_types_in(types: &mut ParameterTypes, expr: &LogicalExpr) {
    match expr {
        LogicalExpr::Cast(Cast { expr, field, .. })
        | LogicalExpr::TryCast(TryCast { expr, field, .. }) => {
            record_placeholder(types, expr, field.data_type());
        }
        LogicalExpr::Placeholder(placeholder) => {
            if let Some(field) = &placeholder.field {
                record_placeholder(types, expr, field.data_type());
            }
        }
        _ => {}
    }
}

fn record_placeholder(types: &mut ParameterTypes, expr: &LogicalExpr, data_type: &DataType) {
    if let LogicalExpr::Placeholder(placeholder) = expr {
        record(types, placeholder.id.get(1..).unwrap_or_default(), data_type);
    }
}

/// Keeps the first type that is found for a parameter.
fn record(types: &mut ParameterTypes, key: &str, data_type: &DataType) {
    if !data_type.is_null() {
        types.entry(key.to_string()).or_insert_with(|| Some(data_type.clone()));
    }
}

/// A query for the columns that an INSERT or UPDATE assigns, and the rows of values for them.
fn assignments(statement: &DfStatement) -> Option<(DfStatement, Vec<Vec<&Expr>>)> {
    let mut columns = Vec::new();
    let (table, rows) = match skip_with(identifiers::sql_of(statement)?) {
        SqlStatement::Insert(insert) => {
            let TableObject::TableName(name) = &insert.table else { return None };
            let SetExpr::Values(values) = insert.source.as_ref()?.body.as_ref() else {
                return None;
            };
            columns.extend(insert.columns.iter().map(build::column_reference));
            let rows = values.rows.iter().map(|row| row.iter().collect::<Vec<&Expr>>());
            (build::table(name.clone(), None, None), rows.collect::<Vec<_>>())
        }
        SqlStatement::Update(update) => {
            let mut row = Vec::new();
            for assignment in &update.assignments {
                if let AssignmentTarget::ColumnName(name) = &assignment.target {
                    columns.push(build::column_reference(name));
                    row.push(&assignment.value);
                }
            }
            (update.table.relation.clone(), vec![row])
        }
        _ => return None,
    };
    let query = match columns.is_empty() {
        true => build::select_all(table),
        false => build::select_from(columns.into_iter().map(SelectItem::UnnamedExpr), table),
    };
    Some((build::statement(query), rows))
}
