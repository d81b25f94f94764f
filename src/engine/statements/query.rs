//! Queries, and the statements that DataFusion's planner handles: DESCRIBE, CREATE TABLE, DROP
//! TABLE, INSERT into a table in memory, and SET.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{
    CreateMemoryTable, DdlStatement, LogicalPlan, LogicalPlanBuilder, Statement as LogicalStatement,
};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{CreateTable, ObjectType, Query, Statement as SqlStatement};

use super::dml::{check_not_null, is_in_memory, scan_of};
use super::set::TIME_ZONE;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::sql_type::sql_type_name;
use crate::common::zone::canonical_name;
use crate::engine::answer::AnswerKind;
use crate::engine::constraints::{Declarations, RowChecks, check_unique, remove_constraints};
use crate::engine::description::conform;
use crate::engine::executor::Executor;
use crate::engine::forward::relabel;
use crate::engine::names::relation_key;
use crate::engine::planner::logical::is_query;
use crate::engine::planner::rebind::Planning;
use crate::engine::planner::{Bound, Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::settings;
use crate::engine::statement::Mode;
use crate::engine::stored::SessionSchema;
use crate::engine::stored::ddl::drop_stored;
use crate::engine::stored::rows::{create_stored_table, plan_stored_table};
use crate::optimizer::logical::tie_break::{self, Ties};
use crate::optimizer::passes::with_partitions;
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::types::logical::LogicalTypes;

/// What the plan of a CREATE TABLE does not say.
#[derive(Debug, Default)]
pub(super) struct NewTable {
    pub(super) is_temporary: bool,
    /// Whether ALTER TABLE recreates it: the rows keep their order, and the plan lacks the defaults.
    pub(super) is_altered: bool,
    pub(super) declared: Declarations,
}

/// What remains to be done once a statement is planned.
enum Action {
    Return(Box<Planned>),
    CreateStoredTable(Box<CreateMemoryTable>, Arc<dyn ExecutionPlan>),
    /// A command for DataFusion, with the plan of its input if that must run first.
    Execute(Box<LogicalPlan>, Option<Arc<dyn ExecutionPlan>>),
}

pub(super) async fn plan_with_datafusion(
    planner: &mut Planner<'_>,
    mut statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    // Desugaring removes TEMP, and rewrites the defaults.
    let create = match identifiers::sql_of_mut(&mut statement) {
        Some(SqlStatement::CreateTable(table)) => Some(take_declarations(planner, table, request)?),
        Some(SqlStatement::Query(query)) => selects_into(query),
        _ => None,
    };
    if let Some(SqlStatement::Drop { object_type: ObjectType::Table, names, .. }) =
        identifiers::sql_of(&statement)
        && let [name] = &names[..]
        && let name = TableReference::parse_str(&name.to_string())
        && planner.catalog.is_stored(&name)
    {
        // Planning would open the table, which must not be needed to drop a damaged one.
        drop_stored(planner.catalog, &planner.executor, &[relation_key(&name)], false)?;
        return Ok(Planned::done());
    }
    plan_command(planner, statement, create.unwrap_or_default(), request).await
}

fn take_declarations(
    planner: &Planner<'_>,
    table: &mut CreateTable,
    request: Request<'_>,
) -> Result<NewTable> {
    let query = table.query.take();
    let mut definition = build::statement(table.clone());
    table.query = query;
    remove_constraints(table);
    // Later statements have other parameters.
    planner.resolver().bind_params(&mut definition, request.params, false)?;
    let Some(SqlStatement::CreateTable(definition)) = identifiers::sql_of(&definition) else {
        return Err(Error::internal("expected CREATE TABLE"));
    };
    let mut declared = Declarations::from_sql(definition, &planner.executor.notes)?;
    planner.catalog.pin_sequences(&mut declared)?;
    Ok(NewTable { is_temporary: table.temporary, is_altered: false, declared })
}

pub(super) async fn plan_command(
    planner: &mut Planner<'_>,
    statement: DfStatement,
    new_table: NewTable,
    request: Request<'_>,
) -> Result<Planned> {
    let (action, types) = planner
        .plan_with(&statement, request, async |planner, bound| {
            let (plan, types) = planner.logical_with_types(&bound.statement).await?;
            let mode = &request.statement.mode;
            Ok((plan_action(planner, plan, bound, &new_table, mode).await?, types))
        })
        .await?;
    let NewTable { is_altered, declared, .. } = new_table;
    match action {
        Action::Return(planned) => Ok(planner.embed_json(*planned, &types)),
        Action::CreateStoredTable(create, rows) => {
            if is_altered {
                declared.bind_defaults(planner, &rows.schema(), request).await?;
            }
            Box::pin(create_stored_table(planner, &create, &types, &declared, rows, request)).await
        }
        Action::Execute(mut command, input) => {
            match (command.as_mut(), input) {
                (LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)), input)
                    if !declared.columns.is_empty() =>
                {
                    let rows = checked_rows(planner, create, &types, &declared, input, request);
                    let rows = Box::pin(rows).await?;
                    if is_altered {
                        create.column_defaults =
                            declared.bind_defaults(planner, &rows.schema(), request).await?;
                    }
                    let scan = LogicalPlanBuilder::scan("rows", provider_as_source(rows), None)?;
                    create.input = Arc::new(scan.build()?);
                }
                (other, Some(input)) => materialize_input(&planner.executor, other, input).await?,
                (_, None) => {}
            }
            execute_command(planner.catalog, &planner.executor, *command, types, declared).await
        }
    }
}

/// Runs the query of a new table in memory, if it has one, and checks its constraints.
async fn checked_rows(
    planner: &Planner<'_>,
    create: &CreateMemoryTable,
    types: &LogicalTypes,
    declared: &Declarations,
    input: Option<Arc<dyn ExecutionPlan>>,
    request: Request<'_>,
) -> Result<Arc<dyn TableProvider>> {
    let (schema, mut parts) = match input {
        Some(input) => (input.schema(), planner.executor.collect(input).await?),
        None => (Arc::clone(create.input.schema().inner()), Vec::new()),
    };
    let (name, schema) = (create.name.table(), Arc::new(declared.with_nullability(&schema)));
    let checks = RowChecks::compile_with_types(
        planner,
        name,
        &schema,
        types.clone(),
        &declared.checks,
        request,
    )
    .await?;
    for batch in parts.iter_mut().flatten() {
        for (field, column) in schema.fields().iter().zip(batch.columns()) {
            check_not_null(field, column)?;
        }
        checks.check(batch)?;
        *batch = relabel(batch, &schema)?;
    }
    parts.resize(parts.len().max(1), Vec::new());
    let rows: Arc<dyn TableProvider> = Arc::new(MemTable::try_new(schema, parts)?);
    check_unique(planner, name, &declared.keys, Arc::clone(&rows), None).await?;
    Ok(rows)
}

async fn plan_action(
    planner: &Planner<'_>,
    plan: LogicalPlan,
    bound: &Bound<'_>,
    new_table: &NewTable,
    mode: &Mode,
) -> Planning<Action> {
    let planned = match plan {
        LogicalPlan::DescribeTable(describe) => describe_columns(&describe.schema)?,
        query if is_query(&query) => {
            let query = tie_break::break_ties(query, planner.ties)?;
            let physical = planner.runnable(&query, bound.keeps_order).await?;
            let planned = Planned::from_plan(physical, bound.headers.clone());
            match mode {
                // Checked here too, because the expected schema may be that of all files.
                Mode::Expect(schema) if planner.executor.files.is_partial() => {
                    conform(planned, schema)?
                }
                _ => planned,
            }
        }
        LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create))
            if planner.catalog.has_catalog() && !new_table.is_temporary =>
        {
            match plan_stored_table(planner, &create, bound.keeps_order).await? {
                Some(rows) => return Ok(Action::CreateStoredTable(Box::new(create), rows)),
                None => Planned::done(),
            }
        }
        // A program's own table receives the rows as a stream.
        LogicalPlan::Dml(change) if !is_in_memory(&change.target) => {
            rows_or_nothing(planner.runnable(&LogicalPlan::Dml(change), false).await?)
        }
        mut command => {
            if let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) = &mut command
                && planner.catalog.is_stored(&create.name)
            {
                // A temporary table hides the stored one, which DataFusion cannot remove.
                (create.or_replace, create.if_not_exists) = (true, false);
            }
            if let Some(name) = check_setting(&command)? {
                planner.executor.runtime.check_setting_access(&name)?;
                if let LogicalPlan::Statement(LogicalStatement::SetVariable(set)) = &mut command
                    && name == TIME_ZONE
                {
                    set.value = canonical_name(&set.value).to_string();
                }
                if matches!(command, LogicalPlan::Statement(LogicalStatement::ResetVariable(_)))
                    && let Some(set) = settings::reset(&name, planner.executor.runtime.engine())
                {
                    command = LogicalPlan::Statement(LogicalStatement::SetVariable(set));
                }
            }
            let input = plan_input(planner, &command, bound, new_table.is_altered).await?;
            return Ok(Action::Execute(Box::new(command), input));
        }
    };
    Ok(Action::Return(Box::new(planned)))
}

/// The table that a command is going to create or replace.
fn new_table_name(
    catalog: &SessionCatalog,
    command: &LogicalPlan,
) -> Result<Option<TableReference>> {
    let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) = command else {
        return Ok(None);
    };
    let is_kept = create.if_not_exists && catalog.context().table_exist(create.name.clone())?;
    Ok((!is_kept).then(|| create.name.clone()))
}

/// Executes a statement that changes the tables or the settings of the session.
async fn execute_command(
    catalog: &SessionCatalog,
    executor: &Executor,
    logical: LogicalPlan,
    types: LogicalTypes,
    declared: Declarations,
) -> Result<Planned> {
    executor.files.check_confirmed()?;
    let created = new_table_name(catalog, &logical)?;
    executor.commit()?;
    let (state, logical) = catalog.context().execute_logical_plan(logical).await?.into_parts();
    SessionSchema::replace_new_schemas(catalog.context())?;
    let plan = with_partitions(state, 1).create_physical_plan(&logical).await?;
    if let Some(name) = created {
        let table = catalog.context().table_provider(name).await?;
        catalog.default_schema().logical_types.set(&table, types);
        catalog.default_schema().declared.set(&table, declared);
    }
    Ok(rows_or_nothing(plan))
}

/// Plans the query of a CREATE TABLE or INSERT like any other. DataFusion would drop the old table
/// first, and would apply neither swath's operators nor its limits.
async fn plan_input(
    planner: &Planner<'_>,
    command: &LogicalPlan,
    bound: &Bound<'_>,
    keeps_order: bool,
) -> Planning<Option<Arc<dyn ExecutionPlan>>> {
    let sql = identifiers::sql_of(&bound.statement);
    let has_query = !matches!(sql, Some(SqlStatement::CreateTable(table)) if table.query.is_none());
    let rows = match command {
        LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(table))
            if has_query
                && (table.or_replace
                    || !planner.catalog.context().table_exist(table.name.clone())?) =>
        {
            &table.input
        }
        LogicalPlan::Dml(insertion) => &insertion.input,
        _ => return Ok(None),
    };
    let query = tie_break::break_ties(rows.as_ref().clone(), planner.ties)?;
    // The order of the rows is visible when the table is read later.
    let keeps_order = keeps_order || bound.keeps_order || planner.ties == Ties::All;
    planner.runnable(&query, keeps_order).await.map(Some)
}

/// Runs the query of a CREATE TABLE or INSERT, and replaces it by its rows.
async fn materialize_input(
    executor: &Executor,
    command: &mut LogicalPlan,
    input: Arc<dyn ExecutionPlan>,
) -> Result<()> {
    let (schema, parts) = (input.schema(), executor.collect(input).await?);
    let (rows, parts) = match command {
        LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(table)) => (&mut table.input, parts),
        LogicalPlan::Dml(insertion) => (&mut insertion.input, vec![parts.concat()]),
        _ => return Err(Error::internal("expected CREATE TABLE or INSERT")),
    };
    *rows = Arc::new(scan_of(&schema, &parts)?);
    Ok(())
}

/// The table of `SELECT ... INTO`.
fn selects_into(query: &Query) -> Option<NewTable> {
    let into = query.body.as_select()?.into.as_ref()?;
    Some(NewTable { is_temporary: into.temporary, ..NewTable::default() })
}

/// Returns the lower-case name of the setting that a plan changes. Resource limits are set by whoever
/// starts the process, never by a statement.
fn check_setting(plan: &LogicalPlan) -> Result<Option<String>> {
    let name = match plan {
        LogicalPlan::Statement(LogicalStatement::SetVariable(set)) => {
            settings::check_size(&set.variable.to_lowercase(), &set.value)?;
            &set.variable
        }
        LogicalPlan::Statement(LogicalStatement::ResetVariable(reset)) => &reset.variable,
        _ => return Ok(None),
    };
    let name = name.to_lowercase();
    if !name.starts_with("datafusion.runtime.") {
        return Ok(Some(name));
    }
    Err(Error::sql(format!("{name} cannot be changed by a statement"))
        .with_code(ErrorCode::InsufficientPrivilege)
        .hint("start swath with --memory 4GB or --spill-dir DIR"))
}

fn describe_columns(schema: &Schema) -> Result<Planned> {
    let names = schema.fields().iter().map(|field| field.name().clone()).collect();
    let types = schema.fields().iter().map(|field| sql_type_name(field.data_type())).collect();
    Planned::from_strings([("column_name", names), ("column_type", types)])
}

fn rows_or_nothing(plan: Arc<dyn ExecutionPlan>) -> Planned {
    let kind = if plan.schema().fields().is_empty() { AnswerKind::Done } else { AnswerKind::Rows };
    Planned { kind, ..Planned::from_plan(plan, None) }
}
