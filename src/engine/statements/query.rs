//! Queries, and the statements that DataFusion's planner handles: DESCRIBE, CREATE TABLE, DROP
//! TABLE, INSERT into a table in memory, and SET.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::TableReference;
use datafusion::logical_expr::{DdlStatement, LogicalPlan, Statement as LogicalStatement};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{ColumnDef, ObjectType, Query, Statement as SqlStatement};

use super::dml::{is_in_memory, scan_of};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::sql_type::sql_type_name;
use crate::engine::answer::AnswerKind;
use crate::engine::attempt::Attempt;
use crate::engine::names::relation_key;
use crate::engine::planner::logical::is_query;
use crate::engine::planner::{Bound, Planned, Request};
use crate::engine::session::Session;
use crate::engine::settings;
use crate::engine::stored::SessionSchema;
use crate::optimizer::logical::tie_break;
use crate::optimizer::logical::tie_break::Ties;
use crate::optimizer::passes::with_partitions;
use crate::sql::binder::identifiers;

/// What the plan of a CREATE TABLE does not say.
#[derive(Debug, Default)]
struct NewTable {
    is_temporary: bool,
    columns: Vec<ColumnDef>,
}

impl Session {
    pub(super) async fn plan_with_datafusion(
        &self,
        statement: DfStatement,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        // Desugaring removes TEMP, and rewrites the defaults.
        let create = match identifiers::sql_of(&statement) {
            Some(SqlStatement::CreateTable(table)) => {
                Some(NewTable { is_temporary: table.temporary, columns: table.columns.clone() })
            }
            Some(SqlStatement::Query(query)) => selects_into(query),
            _ => None,
        };
        if let Some(SqlStatement::Drop { object_type: ObjectType::Table, names, .. }) =
            identifiers::sql_of(&statement)
            && let [name] = &names[..]
            && let name = TableReference::parse_str(&name.to_string())
            && self.is_stored(&name)
        {
            // Planning would open the table, which must not be needed to drop a damaged one.
            self.drop_stored(&[relation_key(&name)], false, attempt)?;
            return Ok(Planned::done());
        }
        let bound = self.bind_statement(statement, request, attempt).await?;
        self.plan_command_or_query(bound, create.unwrap_or_default(), attempt).await
    }

    pub(super) async fn plan_bound(&self, bound: Bound<'_>, attempt: &Attempt) -> Result<Planned> {
        self.plan_command_or_query(bound, NewTable::default(), attempt).await
    }

    async fn plan_command_or_query(
        &self,
        bound: Bound<'_>,
        new_table: NewTable,
        attempt: &Attempt,
    ) -> Result<Planned> {
        let Bound { statement, headers, keeps_order, tables: _tables, timer } = bound;
        let has_query = !matches!(identifiers::sql_of(&statement),
            Some(SqlStatement::CreateTable(table)) if table.query.is_none());
        let (plan, types) = self.logical_with_types(statement, attempt).await?;
        match plan {
            LogicalPlan::DescribeTable(describe) => describe_columns(&describe.schema),
            query if is_query(&query) => {
                let query = tie_break::break_ties(query, attempt.ties)?;
                Ok(Planned::from_plan(self.runnable(&query, keeps_order, attempt).await?, headers))
            }
            LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create))
                if self.has_catalog() && !new_table.is_temporary =>
            {
                self.create_stored_table(&create, &types, &new_table.columns, keeps_order, attempt)
                    .await
            }
            mut command => {
                if let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) = &mut command
                    && self.is_stored(&create.name)
                {
                    // A temporary table hides the stored one, which DataFusion cannot remove.
                    (create.or_replace, create.if_not_exists) = (true, false);
                }
                if let Some(name) = check_setting(&command)? {
                    self.check_setting_access(&name)?;
                }
                let command =
                    self.materialize_input(command, has_query, keeps_order, attempt).await?;
                drop(timer);
                attempt.seen.check_confirmed()?;
                let created = self.new_table_name(&command)?;
                let done = self.execute_command(command, attempt).await?;
                if let Some(name) = created {
                    self.shared
                        .schema
                        .logical_types
                        .set(&self.shared.context.table_provider(name).await?, types);
                }
                Ok(done)
            }
        }
    }

    /// The table that a command is going to create or replace.
    fn new_table_name(&self, command: &LogicalPlan) -> Result<Option<TableReference>> {
        let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) = command else {
            return Ok(None);
        };
        let is_kept =
            create.if_not_exists && self.shared.context.table_exist(create.name.clone())?;
        Ok((!is_kept).then(|| create.name.clone()))
    }

    /// Executes a statement that changes the tables or the settings of the session.
    async fn execute_command(&self, logical: LogicalPlan, attempt: &Attempt) -> Result<Planned> {
        attempt.clock.check()?;
        if matches!(&logical, LogicalPlan::Dml(change) if !is_in_memory(&change.target)) {
            // A program's own table receives the rows as a stream.
            return Ok(rows_or_nothing(self.runnable(&logical, false, attempt).await?));
        }
        attempt.stop.gate.pass()?;
        let (state, logical) =
            self.shared.context.execute_logical_plan(logical).await?.into_parts();
        SessionSchema::replace_new_schemas(&self.shared.context)?;
        Ok(rows_or_nothing(with_partitions(state, 1).create_physical_plan(&logical).await?))
    }

    /// Runs the query of a CREATE TABLE or INSERT like any other, and replaces it by its rows.
    /// DataFusion would drop the old table first, and would apply neither swath's operators nor its
    /// limits.
    async fn materialize_input(
        &self,
        mut logical: LogicalPlan,
        has_query: bool,
        keeps_order: bool,
        attempt: &Attempt,
    ) -> Result<LogicalPlan> {
        let is_insertion = matches!(logical, LogicalPlan::Dml(_));
        let rows = match &mut logical {
            LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(table))
                if has_query
                    && (table.or_replace
                        || !self.shared.context.table_exist(table.name.clone())?) =>
            {
                &mut table.input
            }
            LogicalPlan::Dml(insertion) if is_in_memory(&insertion.target) => &mut insertion.input,
            _ => return Ok(logical),
        };
        let query = tie_break::break_ties(rows.as_ref().clone(), attempt.ties)?;
        // The order of the rows is visible when the table is read later.
        let physical =
            self.runnable(&query, keeps_order || attempt.ties == Ties::All, attempt).await?;
        let (schema, parts) = (physical.schema(), self.collect(physical, attempt).await?);
        *rows =
            Arc::new(scan_of(&schema, &if is_insertion { vec![parts.concat()] } else { parts })?);
        Ok(logical)
    }
}

/// The table of `SELECT ... INTO`.
fn selects_into(query: &Query) -> Option<NewTable> {
    let into = query.body.as_select()?.into.as_ref()?;
    Some(NewTable { is_temporary: into.temporary, columns: Vec::new() })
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
