//! Planning for `Session::describe`: the result schema of any statement, with no side effect.
//!
//! Only statements that are known to change nothing go to their own handlers. Of the others, only
//! the query is planned, and the schema follows from the kind of the statement.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{SetExpr, Statement as SqlStatement};
use parking_lot::Mutex;

use super::copy::writer::result_schema;
use super::dispatch;
use super::insert::targets_files;
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::answer::AnswerKind;
use crate::engine::description::ParameterTypes;
use crate::engine::params::{Param, Params};
use crate::engine::planner::logical::is_query;
use crate::engine::planner::open::{reads_pipe, reads_stdin};
use crate::engine::planner::parameter_types::infer_parameter_types;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::remote::Remote;
use crate::engine::statement::{Mode, Statement};
use crate::engine::stored::enter_catalog;
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::statement::copy::from_create_table;
use crate::sql::statement::dml::target_relation;
use crate::sql::statement::leading_with::skip_with;
use crate::sql::statement::maintain::Command;
use crate::sql::statement::prepare::{self, PreparedAction};
use crate::sql::statement::returning::returning_query;

/// A plan without rows that has the schema of a statement's result.
pub(super) async fn plan_description(
    planner: &mut Planner<'_>,
    request: Request<'_>,
    types: &Mutex<ParameterTypes>,
) -> Result<Planned> {
    let mut statement = Statement { mode: Mode::Run, ..request.statement.clone() };
    if let Some(action @ PreparedAction::Run(..)) = prepare::action(&statement.parsed)
        && let Some(prepared) = planner.catalog.apply_prepared(action)?
    {
        statement.parsed = prepared;
    }
    enter_catalog(planner.catalog, &mut planner.executor)?;
    planner.resolver().bind_locations(&mut statement.parsed, request.params)?;
    planner.catalog.resolve_references(&mut statement.parsed)?;
    planner.executor.remote = Remote::default();
    // Materialized views are planned and not refreshed.
    planner.views.explain_only();
    let query = query_within(&statement.parsed);
    let (params, missing) =
        complete_params(planner, &statement, query.as_ref(), request.params, types).await?;
    let request = Request { statement: &statement, params: &params };
    let planned = plan_schema(planner, request, query).await.map_err(|error| {
        match missing.is_empty() || error.code() != ErrorCode::InvalidStatement {
            true => error,
            false => error.hint(format!("pass a value for ${}", missing.join(", $"))),
        }
    })?;
    Ok(Planned { plan: None, ready: Vec::new(), ..planned })
}

/// Finds the types of the parameters. Returns the values with a typed NULL for each that is
/// missing, and the keys of those.
async fn complete_params(
    planner: &Planner<'_>,
    statement: &Statement,
    query: Option<&DfStatement>,
    given: &Params,
    types: &Mutex<ParameterTypes>,
) -> Result<(Params, Vec<String>)> {
    let keys = statement.parameters();
    let (mut params, mut missing) = (given.clone(), keys.clone());
    missing.retain(|key| match given.get(key) {
        Some(param) => *param == Param::Null,
        None => planner.catalog.variable(key).is_none(),
    });
    params.extend(missing.iter().map(|key| (key.clone(), Param::Null)));
    if let Some(query) = query {
        let query = Statement::new(query.clone(), Arc::clone(&statement.text));
        let sources = planner.resolver().sources(&query, &params).unwrap_or_default();
        if reads_stdin(&sources) || reads_pipe(&sources) {
            return Err(Error::unsupported("describing a statement that reads a pipe")
                .hint("load the rows first: CREATE TABLE t AS FROM stdin"));
        }
    }
    let mut inferred = ParameterTypes::new();
    if !missing.is_empty() {
        // A filter on NULL would rule out the files that a real value selects.
        planner.executor.files.select_all();
        params.retain(|key, _| !missing.contains(key));
        inferred = infer_parameter_types(planner, statement, query, &params).await;
    }
    let state = planner.catalog.context().state();
    let mut types = types.lock();
    for key in keys {
        let data_type = match missing.contains(&key) {
            true => inferred.remove(&key).flatten(),
            false => params.get(&key).and_then(|param| param.data_type(&state)),
        };
        if missing.contains(&key) {
            let null = data_type.as_ref().and_then(|known| ScalarValue::try_from(known).ok());
            params.insert(key.clone(), null.map_or(Param::Null, Param::Value));
        }
        types.insert(key, data_type);
    }
    Ok((params, missing))
}

async fn plan_schema(
    planner: &mut Planner<'_>,
    request: Request<'_>,
    query: Option<DfStatement>,
) -> Result<Planned> {
    let statement = request.statement;
    if let Some((command, _)) = Command::of(&statement.parsed) {
        return Ok(super::maintain::describe_maintenance(command));
    }
    if statement.summarize || only_inspects(&statement.parsed) {
        return Box::pin(dispatch(planner, statement, request.params)).await;
    }
    let returning = identifiers::sql_of(&statement.parsed)
        .and_then(|sql| returning_query(sql, target_relation(sql)?, &build::text("")));
    if let Some(query) = returning.map(build::statement) {
        let statement = &Statement { parsed: query.clone(), ..statement.clone() };
        return Box::pin(plan_schema(planner, Request { statement, ..request }, Some(query))).await;
    }
    let mut rows = None;
    if let Some(mut query) = query.filter(|_| !inserts_values(&statement.parsed)) {
        planner.catalog.resolve_table_case(&mut query);
        rows = planner
            .plan_with(&query, request, async |planner, bound| {
                let logical = planner.logical(&bound.statement).await?;
                // SELECT INTO is not a query.
                if !is_query(&logical) {
                    return Ok(None);
                }
                let physical = planner.runnable(&logical, bound.keeps_order).await?;
                Ok(Some(Planned::from_plan(physical, bound.headers.clone())))
            })
            .await?;
    }
    let count = |data_type| Schema::new(vec![Field::new("count", data_type, false)]);
    let schema = match &statement.parsed {
        DfStatement::Explain(explain) => {
            let mut columns = vec![Field::new("plan", DataType::Utf8, false)];
            if !explain.options.verbose && explain.options.format.is_none() {
                let planned = without_rows(Schema::new(columns));
                return Ok(Planned { kind: AnswerKind::Text, ..planned });
            }
            columns.insert(0, Field::new("plan_type", DataType::Utf8, false));
            Schema::new(columns)
        }
        DfStatement::CopyTo(_) => result_schema(!statement.gives_count())?,
        other if from_create_table(other)?.is_some() => count(DataType::Int64),
        other => match identifiers::sql_of(other).map(skip_with) {
            Some(SqlStatement::Query(_)) => return Ok(rows.unwrap_or_else(Planned::done)),
            Some(SqlStatement::Insert(insert)) if targets_files(planner.resolver(), insert) => {
                count(DataType::Int64)
            }
            _ if statement.gives_count() => count(DataType::UInt64),
            _ => return Ok(Planned::done()),
        },
    };
    Ok(without_rows(schema))
}

fn without_rows(schema: Schema) -> Planned {
    Planned::from_batch(RecordBatch::new_empty(Arc::new(schema)))
}

/// The query that a statement is, explains, or takes its rows from.
fn query_within(statement: &DfStatement) -> Option<DfStatement> {
    let mut query = match statement {
        DfStatement::Explain(explain) => explain.statement.as_ref().clone(),
        other => other.clone(),
    };
    crate::explain::unwrap_write_statement(&mut query).ok()?;
    let has_query = matches!(
        identifiers::sql_of(&query),
        Some(SqlStatement::Query(_) | SqlStatement::ExplainTable { .. })
    );
    has_query.then_some(query)
}

/// Whether a statement is a DESCRIBE or a SHOW.
pub(in crate::engine) fn only_inspects(statement: &DfStatement) -> bool {
    let DfStatement::Statement(sql) = statement else { return false };
    matches!(
        sql.as_ref(),
        SqlStatement::ExplainTable { .. }
            | SqlStatement::Explain { analyze: false, .. }
            | SqlStatement::ShowColumns { .. }
            | SqlStatement::ShowCreate { .. }
            | SqlStatement::ShowFunctions { .. }
            | SqlStatement::ShowTables { .. }
            | SqlStatement::ShowVariable { .. }
    )
}

/// The VALUES of an INSERT may be invalid on their own: they take their types from the table.
fn inserts_values(statement: &DfStatement) -> bool {
    matches!(identifiers::sql_of(statement), Some(SqlStatement::Insert(insert))
        if insert.source.as_ref().is_some_and(|query| matches!(*query.body, SetExpr::Values(_))))
}
