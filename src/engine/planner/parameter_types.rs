//! Type inference for parameters that have no value.
//!
//! The query is planned with its placeholders, and each takes the type of what it is compared with,
//! cast to or assigned to. A type stays unknown if planning fails.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Cast, Expr as LogicalExpr, LogicalPlan, TryCast};
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_sql::binder::references::{compare_with_items, parameter_key};
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;

use super::statement::{Mode, ParameterTypes, Statement};
use super::{Planner, Request};

/// The types of the parameters that `params` lacks. `query` is the query within the statement.
pub(crate) async fn infer_parameter_types(
    planner: &Planner<'_>,
    statement: &Statement,
    query: Option<&SqlStatement>,
    params: &Params,
) -> ParameterTypes {
    let open = Statement { mode: Mode::KeepPlaceholders, ..statement.clone() };
    let request = Request { statement: &open, params };
    let mut types = ParameterTypes::new();
    let inner = match &statement.parsed {
        SqlStatement::Explain(explain) => &explain.statement,
        other => other,
    };
    if let SqlStatement::Change(change) = inner
        && let Some((columns, rows)) = change.assigned_values()
        && let Ok(plan) = plan_for_types(planner, columns.into(), request).await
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
    query: SqlStatement,
    request: Request<'_>,
) -> Result<LogicalPlan> {
    // Placeholders must not influence the types that the statement chooses for columns.
    let mut planner = planner.with_inferred_types();
    planner.executor.notes = Notes::default();
    planner
        .plan_with(&query, request, async |planner, bound| {
            Ok(planner.bind_plan(&bound.statement).await?.plan)
        })
        .await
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
