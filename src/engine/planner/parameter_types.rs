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
use swath_sql::binder::BoundStatement;
use swath_sql::binder::change::ChangedTable;
use swath_sql::binder::references::compare_with_items;
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;

use super::statement::{Mode, ParameterTypes, Statement};
use super::{Planner, Request};

/// The types of the parameters that `params` lacks. `query` is the query within the statement, or
/// the change of `table`.
pub(crate) async fn infer_parameter_types(
    planner: &Planner<'_>,
    statement: &Statement,
    (query, table): (Option<&SqlStatement>, Option<ChangedTable<'_>>),
    params: &Params,
) -> ParameterTypes {
    let open = Statement { mode: Mode::KeepPlaceholders, ..statement.clone() };
    let request = Request { statement: &open, params };
    let mut types = ParameterTypes::new();
    for (key, data_type) in table.iter().flat_map(|it| it.assigned_parameters()).flatten() {
        record(&mut types, key, data_type);
    }
    let Some(mut query) = query.cloned() else { return types };
    let lists = compare_with_items(&mut query, params);
    for plan in plan_for_types(planner, &query, table, request).await.unwrap_or_default() {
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
    query: &SqlStatement,
    table: Option<ChangedTable<'_>>,
    request: Request<'_>,
) -> Result<Vec<LogicalPlan>> {
    // Placeholders must not influence the types that the statement chooses for columns.
    let mut planner = planner.with_inferred_types();
    planner.executor.notes = Notes::default();
    planner
        .plan_with(query, request, async |planner, bound| {
            Ok(match planner.bind_against(&bound.statement, table).await? {
                BoundStatement::Plan(query) => vec![query.plan],
                BoundStatement::Change(it) => {
                    it.queries.into_iter().chain(it.returning).map(|query| query.plan).collect()
                }
            })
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
