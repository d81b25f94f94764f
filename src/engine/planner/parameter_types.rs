//! Type inference for parameters that have no value.
//!
//! The query is planned with its placeholders, and each takes the type of what it is compared with,
//! cast to or assigned to. A type stays unknown if planning fails.
//!
//! With `SessionOptions::infer_common_types`, the remaining ones take the type of the values beside
//! them. That is optional because a client that was told `text` sends text.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::NullEquality;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::binary::type_union_resolution;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Cast, Distinct, Expr as LogicalExpr, ExprSchemable, JoinType, LogicalPlan, TryCast,
};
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
    let all = planner.executor.runtime.options().infers_common_types;
    for (key, data_type) in table.iter().flat_map(|it| it.assigned_parameters(all)).flatten() {
        record(&mut types, key, data_type);
    }
    let Some(mut query) = query.cloned() else { return types };
    let lists = compare_with_items(&mut query, params);
    let plans = plan_for_types(planner, &query, table, request).await.unwrap_or_default();
    for (plan, _) in &plans {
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
    for (plan, targets) in plans.iter().filter(|_| all) {
        for (index, target) in targets.iter().enumerate() {
            if let (Some(target), Some(table)) = (target, table) {
                let data_type = table.definition.schema.field(*target).data_type();
                record_column(&mut types, plan, index, data_type);
            }
        }
        let _ = plan.apply_deep(|node| record_common_types(&mut types, node));
    }
    for (_, data_type) in types.iter_mut().filter(|(key, _)| lists.contains(key)) {
        *data_type = data_type.take().map(|item| match item.is_list() {
            true => item,
            false => DataType::new_list(item, true),
        });
    }
    types
}

/// Each plan comes with the columns of `table` that its columns are assigned to.
async fn plan_for_types(
    planner: &Planner<'_>,
    query: &SqlStatement,
    table: Option<ChangedTable<'_>>,
    request: Request<'_>,
) -> Result<Vec<(LogicalPlan, Vec<Option<usize>>)>> {
    // Placeholders must not influence the types that the statement chooses for columns.
    let mut planner = planner.with_inferred_types();
    planner.executor.notes = Notes::default();
    planner
        .plan_with(query, request, async |planner, bound| {
            Ok(match planner.bind_against(&bound.statement, table).await? {
                BoundStatement::Plan(query) => vec![(query.plan, Vec::new())],
                BoundStatement::Change(it) => {
                    let queries = it.queries.into_iter().chain(it.returning);
                    queries.map(|query| (query.plan, query.targets)).collect()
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

fn record_common_types(
    types: &mut ParameterTypes,
    node: &LogicalPlan,
) -> datafusion::common::Result<TreeNodeRecursion> {
    match node {
        LogicalPlan::Filter(it) => record_value(types, &it.predicate, &DataType::Boolean),
        _ if is_set_operation(node) || matches!(node, LogicalPlan::Values(_)) => {
            for (index, field) in node.schema().fields().iter().enumerate() {
                record_column(types, node, index, field.data_type());
            }
        }
        _ => {}
    }
    let schema = merge_schema(&node.inputs());
    let type_of = |expr: &LogicalExpr| expr.get_type(&schema).unwrap_or(DataType::Null);
    node.apply_expressions(|expr| {
        expr.apply(|expr| {
            let values = alternatives(expr);
            let known = values.iter().map(|it| type_of(it)).filter(|it| !it.is_null());
            if let Some(common) = type_union_resolution(&known.collect::<Vec<_>>()) {
                values.iter().for_each(|value| record_value(types, value, &common));
            }
            let mut expect = |expr: &LogicalExpr, of: &DataType| record_value(types, expr, of);
            match expr {
                LogicalExpr::Not(operand) => expect(operand, &DataType::Boolean),
                LogicalExpr::BinaryExpr(BinaryExpr { left, op, right })
                    if op.is_logic_operator() || op.supports_propagation() =>
                {
                    expect(left, &type_of(right));
                    expect(right, &type_of(left));
                }
                LogicalExpr::Case(case) => {
                    let compared = case.expr.as_deref().map_or(DataType::Boolean, type_of);
                    case.when_then_expr.iter().for_each(|(when, _)| expect(when, &compared));
                }
                LogicalExpr::ScalarFunction(call) if values.is_empty() => {
                    let field = |arg| Arc::new(Field::new("", type_of(arg), true));
                    let given: Vec<_> = call.args.iter().map(field).collect();
                    let coerced = fields_with_udf(&given, call.func.as_ref()).unwrap_or_default();
                    call.args.iter().zip(coerced).for_each(|(arg, to)| expect(arg, to.data_type()));
                }
                _ => {}
            }
            Ok(TreeNodeRecursion::Continue)
        })
    })
}

/// The operands that must have a common type.
fn alternatives(expr: &LogicalExpr) -> Vec<&LogicalExpr> {
    const FUNCTIONS: [&str; 6] = ["coalesce", "greatest", "least", "make_array", "nullif", "nvl"];
    match expr {
        LogicalExpr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then);
            results.chain(&case.else_expr).map(AsRef::as_ref).collect()
        }
        LogicalExpr::ScalarFunction(call) if FUNCTIONS.contains(&call.name()) => {
            call.args.iter().collect()
        }
        _ => Vec::new(),
    }
}

/// Gives a type to the parameters that can be the value of a column of a plan.
fn record_column(types: &mut ParameterTypes, plan: &LogicalPlan, index: usize, to: &DataType) {
    match plan {
        LogicalPlan::Projection(it) => {
            let (expr, input) = (it.expr[index].clone().unalias_nested().data, it.input.schema());
            // A set operation casts a column without a type to the type of the other side.
            let is_untyped = |expr: &LogicalExpr| expr.get_type(input).is_ok_and(|it| it.is_null());
            let (expr, to) = match &expr {
                LogicalExpr::Cast(it) if is_untyped(&it.expr) => (&*it.expr, it.field.data_type()),
                other => (other, to),
            };
            match expr.try_as_col().and_then(|column| input.maybe_index_of_column(column)) {
                Some(index) => record_column(types, &it.input, index, to),
                None => record_value(types, expr, to),
            }
        }
        LogicalPlan::Values(it) => {
            it.values.iter().for_each(|row| record_value(types, &row[index], to))
        }
        // With ALL, INTERSECT and EXCEPT number the rows of each side.
        LogicalPlan::Window(it) if index < it.input.schema().fields().len() => {
            record_column(types, &it.input, index, to);
        }
        _ if is_set_operation(plan)
            || matches!(
                plan,
                LogicalPlan::Distinct(Distinct::All(_)) | LogicalPlan::SubqueryAlias(_)
            ) =>
        {
            plan.inputs().into_iter().for_each(|input| record_column(types, input, index, to));
        }
        _ => {}
    }
}

/// INTERSECT and EXCEPT are bound as semi and anti joins of equal width in which NULLs are equal.
fn is_set_operation(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Union(_) => true,
        LogicalPlan::Join(join) => {
            matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
                && join.null_equality == NullEquality::NullEqualsNull
                && join.left.schema().fields().len() == join.right.schema().fields().len()
        }
        _ => false,
    }
}

/// Gives a type to the parameters that can be the value of an expression.
fn record_value(types: &mut ParameterTypes, expr: &LogicalExpr, to: &DataType) {
    record_placeholder(types, expr, to);
    let is_list = matches!(expr, LogicalExpr::ScalarFunction(call) if call.name() == "make_array");
    let to = match to {
        DataType::List(item) if is_list => item.data_type(),
        _ if is_list => return,
        other => other,
    };
    alternatives(expr).into_iter().for_each(|value| record_value(types, value, to));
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
