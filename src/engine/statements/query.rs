//! Queries, DESCRIBE, and the statements that DataFusion plans, such as SET of its own settings.

use datafusion::arrow::datatypes::Schema;
use datafusion::logical_expr::{LogicalPlan, Statement as LogicalStatement};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;
use swath_common::sql_type::sql_type_name;
use swath_common::units::format_bytes;
use swath_common::zone::canonical_name;
use swath_optimizer::logical::tie_break;
use swath_optimizer::passes::set_partitions;
use swath_sql::duckdb_names::find_description;
use swath_sql::statement::Statement as SqlStatement;

use crate::catalog::schema::SessionSchema;
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::expected_schema::conform_result;
use crate::planner::logical::is_query;
use crate::planner::statement::Mode;
use crate::planner::{Planned, Planner, Request, duckdb_metadata};
use crate::results::answer::AnswerKind;
use crate::runtime::executor::Executor;
use crate::runtime::settings;

/// What remains to be done once a statement is planned.
enum Action {
    Return(Planned),
    /// A command for DataFusion.
    Execute(Box<LogicalPlan>),
}

pub(super) async fn plan_query(
    planner: &mut Planner<'_>,
    statement: &SqlStatement,
    request: Request<'_>,
) -> Result<Planned> {
    let duckdb_form = match statement {
        SqlStatement::Describe(query) => find_description(query),
        _ => None,
    };
    let action = planner
        .plan_with(statement, request, async |planner, bound| {
            let (plan, types) = planner.logical_with_types(&bound.statement).await?;
            let mut query = match plan {
                LogicalPlan::DescribeTable(describe) => {
                    let schema = &describe.schema;
                    return Ok(Action::Return(match duckdb_form {
                        Some(form) => {
                            duckdb_metadata::describe_columns(planner, form, schema, &types).await?
                        }
                        None => describe_columns(schema)?,
                    }));
                }
                command if !is_query(&command) => return Ok(Action::Execute(Box::new(command))),
                query => tie_break::break_ties(query, planner.ties)?,
            };
            if planner.shows_result {
                query = Box::pin(planner.use_decoded_tables(query)).await?;
            }
            let physical = planner.runnable(&query, false).await?;
            let mut planned = Planned::from_plan(physical, bound.headers.clone());
            // Checked here too, because the expected schema may be that of all files.
            if let Mode::Expect(schema) = &request.statement.mode
                && planner.executor.files.is_partial()
            {
                planned = conform_result(planned, schema)?;
            }
            Ok(Action::Return(planner.with_types(planned, &types)))
        })
        .await?;
    match action {
        Action::Return(planned) => Ok(planned),
        Action::Execute(command) => {
            execute_command(planner.catalog, &planner.executor, *command).await
        }
    }
}

/// Executes a statement that changes the settings, the functions or the databases of the session.
async fn execute_command(
    catalog: &SessionCatalog,
    executor: &Executor,
    mut command: LogicalPlan,
) -> Result<Planned> {
    if let Some(name) = check_setting(&command)? {
        executor.runtime.check_setting_access(&name)?;
        if let LogicalPlan::Statement(LogicalStatement::SetVariable(set)) = &mut command
            && name == settings::TIME_ZONE
        {
            set.value = canonical_name(&set.value).to_string();
        }
        if let LogicalPlan::Statement(LogicalStatement::SetVariable(set)) = &command
            && name == "swath.max_scan_bytes"
        {
            note_scan_limit(executor, &set.value);
        }
        if matches!(command, LogicalPlan::Statement(LogicalStatement::ResetVariable(_)))
            && let Some(set) = settings::reset(&name, executor.runtime.engine())
        {
            command = LogicalPlan::Statement(LogicalStatement::SetVariable(set));
        }
    }
    executor.commit()?;
    let (mut state, logical) = catalog.context().execute_logical_plan(command).await?.into_parts();
    SessionSchema::replace_new_schemas(catalog.context())?;
    set_partitions(&mut state, 1);
    let plan = state.create_physical_plan(&logical).await?;
    let kind = if plan.schema().fields().is_empty() { AnswerKind::Done } else { AnswerKind::Rows };
    Ok(Planned { kind, ..Planned::from_plan(plan, None) })
}

/// Reports a scan limit above that of the engine, which a session can only lower.
fn note_scan_limit(executor: &Executor, value: &str) {
    let Some(limit) = executor.runtime.engine().options.max_scan_bytes else { return };
    if settings::parse_scan_limit(value).is_ok_and(|wanted| wanted.is_none_or(|len| len > limit)) {
        let message = format!(
            "swath.max_scan_bytes is {}, because SET cannot raise the limit of --max-scan-bytes",
            format_bytes(limit)
        );
        executor.notes.add(NoteKind::NoEffect, message);
    }
}

/// Returns the lower-case name of the setting that a plan changes. Resource limits are set by
/// whoever starts the process, never by a statement.
fn check_setting(plan: &LogicalPlan) -> Result<Option<String>> {
    let name = match plan {
        LogicalPlan::Statement(LogicalStatement::SetVariable(set)) => {
            settings::check_value(&set.variable.to_lowercase(), &set.value)?;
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
