//! Planning for `Session::describe`: the result schema of any statement, with no side effect.
//!
//! Only statements that are known to change nothing go to their own handlers. Of the others, only
//! the query is planned, and the schema follows from the kind of the statement.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::listing::STDIN;
use swath_sql::binder::change::ChangedTable;
use swath_sql::params::{Param, Params};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::{Change, ChangeKind, Insert, Verb};
use swath_sql::statement::prepare::PreparedAction;

use super::change::result::ReturnedRows;
use super::dispatch;
use super::find_table::names_files;
use super::open_change::OpenChange;
use crate::catalog::stored::enter_catalog;
use crate::planner::open::reads_pipe;
use crate::planner::parameter_types::infer_parameter_types;
use crate::planner::statement::{Mode, ParameterTypes, Statement};
use crate::planner::{Planned, Planner, Request};
use crate::results::answer::AnswerKind;
use crate::runtime::remote::Remote;
use crate::write::writer::result_schema;

/// The result of [`query_within`], and its table if it is a change.
type Within<'a> = (Option<&'a SqlStatement>, Option<ChangedTable<'a>>);

/// A plan without rows that has the schema of a statement's result.
pub(super) async fn plan_description(
    planner: &mut Planner<'_>,
    request: Request<'_>,
    types: &Mutex<ParameterTypes>,
) -> Result<Planned> {
    let mut statement = Statement { mode: Mode::Run, ..request.statement.clone() };
    if let SqlStatement::Prepared(action @ PreparedAction::Run(..)) = &statement.parsed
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
    let mut missing = statement.parameters();
    missing.retain(|key| match request.params.get(key) {
        Some(param) => *param == Param::Null,
        None => planner.catalog.variable(key).is_none(),
    });
    planner.inherited.is_dry_run = true;
    let mut open = None;
    if let Some(SqlStatement::Change(change)) = &query
        && (needs_plan(change) || !missing.is_empty())
    {
        // A count needs no table, which may yet be created or made writable.
        let needs_table = |error: &Error| {
            statement.has_returning()
                || matches!(change.kind, ChangeKind::Filtered(_))
                    && error.code() != ErrorCode::FeatureNotSupported
        };
        open = match OpenChange::new(planner, change).await {
            Err(error) if needs_table(&error) => return Err(error),
            opened => opened.ok(),
        };
    }
    let within = (query.as_ref(), open.as_ref().map(OpenChange::table));
    let params =
        complete_params(planner, &statement, within, (request.params, &missing[..]), types).await?;
    let request = Request { statement: &statement, params: &params };
    let planned = plan_schema(planner, request, within).await.map_err(|error| {
        match missing.is_empty() || error.code() != ErrorCode::InvalidStatement {
            true => error,
            false => error.hint(format!("pass a value for ${}", missing.join(", $"))),
        }
    })?;
    Ok(Planned { plan: None, ready: Vec::new(), ..planned })
}

/// Finds the types of the parameters. Returns the values with a typed NULL for each missing key.
async fn complete_params(
    planner: &Planner<'_>,
    statement: &Statement,
    (query, table): Within<'_>,
    (given, missing): (&Params, &[String]),
    types: &Mutex<ParameterTypes>,
) -> Result<Params> {
    let mut params = given.clone();
    params.extend(missing.iter().map(|key| (key.clone(), Param::Null)));
    if let Some(query) = query {
        let query = Statement::new(query.clone(), Arc::clone(&statement.text));
        let sources = planner.resolver().sources(&query, &params).unwrap_or_default();
        // A statement that reads `-` is described from the buffered start of the stream.
        let mut locations = sources.iter().flat_map(|source| &source.locations);
        if locations.any(|location| location == STDIN) || reads_pipe(&sources) {
            return Err(Error::unsupported("describing a statement that reads a pipe")
                .hint("load the rows first: CREATE TABLE t AS FROM stdin"));
        }
    }
    let mut inferred = ParameterTypes::new();
    if !missing.is_empty() {
        // A filter on NULL would rule out the files that a real value selects.
        planner.executor.files.select_all();
        params.retain(|key, _| !missing.contains(key));
        inferred = infer_parameter_types(planner, statement, (query, table), &params).await;
    }
    let state = planner.catalog.context().state();
    let mut types = types.lock();
    for key in statement.parameters() {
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
    Ok(params)
}

async fn plan_schema(
    planner: &mut Planner<'_>,
    request: Request<'_>,
    (query, table): Within<'_>,
) -> Result<Planned> {
    let statement = request.statement;
    match &statement.parsed {
        SqlStatement::Maintenance(it) => {
            return Ok(super::maintain::describe_maintenance(&it.command));
        }
        other if statement.is_summary() || other.only_inspects() => {
            return Box::pin(dispatch(planner, statement, request.params)).await;
        }
        _ => {}
    }
    let mut rows = None;
    if let Some(table) = table.filter(|table| needs_plan(table.written)) {
        let mut change = planner.plan_change(table, request, async |_, it| Ok(it)).await?;
        if let Some(returned) = ReturnedRows::take(planner, &mut change, table.definition)
            && statement.has_returning()
        {
            return returned.plan(planner).await;
        }
    } else if let Some(query) = query.filter(|it| !matches!(it, SqlStatement::Change(_))) {
        rows = planner
            .plan_with(query, request, async |planner, bound| {
                let (logical, types) = planner.logical_with_types(&bound.statement).await?;
                let physical = planner.runnable(&logical, false).await?;
                Ok(Some(Planned { types, ..Planned::from_plan(physical, bound.headers.clone()) }))
            })
            .await?;
    }
    let count = |data_type| Schema::new(vec![Field::new("count", data_type, false)]);
    let schema = match &statement.parsed {
        SqlStatement::Explain(explain) => {
            let mut columns = vec![Field::new("plan", DataType::Utf8, false)];
            if !explain.is_drawn_by_datafusion() {
                let planned = without_rows(Schema::new(columns));
                return Ok(Planned { kind: AnswerKind::Text, ..planned });
            }
            columns.insert(0, Field::new("plan_type", DataType::Utf8, false));
            Schema::new(columns)
        }
        SqlStatement::Query(_) => return Ok(rows.unwrap_or_else(Planned::done)),
        SqlStatement::CopyInto(copy) if copy.is_dry_run() => {
            return super::load::describe_files(&[])
                .map(|it| without_rows(Schema::clone(&it.schema)));
        }
        SqlStatement::CopyTo(_) | SqlStatement::CopyInto(_) => {
            result_schema(!statement.gives_count())?
        }
        SqlStatement::ExportDatabase(_) => super::export::result_schema(),
        SqlStatement::CreateTable(table) if table.as_copy()?.is_some() => count(DataType::Int64),
        SqlStatement::Change(change)
            if change.verb() == Verb::Insert && names_files(planner, &change.table) =>
        {
            count(DataType::Int64)
        }
        SqlStatement::Change(_) => count(DataType::UInt64),
        _ => return Ok(Planned::done()),
    };
    Ok(without_rows(schema))
}

fn without_rows(schema: Schema) -> Planned {
    Planned::from_batch(RecordBatch::new_empty(Arc::new(schema)))
}

/// The query or the change that a statement is, explains, or takes its rows from.
fn query_within(statement: &SqlStatement) -> Option<SqlStatement> {
    match statement {
        SqlStatement::Explain(explain) => query_within(&explain.statement),
        SqlStatement::Summarize(query) => Some(SqlStatement::Query(query.clone())),
        SqlStatement::Change(_) | SqlStatement::Describe(_) => Some(statement.clone()),
        other if other.only_inspects() => None,
        other => Some(other.reading_part().ok()?.0),
    }
}

/// Whether a change is planned to describe it. VALUES and the source of a MERGE often consist of
/// parameters, which may be invalid as NULL.
fn needs_plan(change: &Change) -> bool {
    change.returning.is_some()
        || change.verb() != Verb::Merge && change.as_insert().and_then(Insert::values).is_none()
}
