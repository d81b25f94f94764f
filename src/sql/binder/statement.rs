//! Statements that contain queries or expressions: queries, changes, DESCRIBE and CREATE TABLE.

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{
    DdlStatement, DescribeTable, LogicalPlan, PlanType, ToStringifiedPlan,
};
use datafusion::sql::parser::{ExplainStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use swath_common::error::Error;

use super::identifiers::normalize;
use super::plans::{plan_columns, project};
use super::relation::Relation;
use super::{Binder, BoundPlan, BoundStatement, Result};
use crate::ast::build;
use crate::statement::Statement;
use crate::statement::create::{CreateTable, IfExists};
use crate::statement::explain::Explain;
use crate::types::assignment::{TargetColumn, check_width};
use crate::types::logical::{LogicalType, LogicalTypes};

/// Defaults become part of later statements, whose volatile calls must have other ids.
pub(super) const DEFAULT_IDS_START: usize = 1 << 30;

impl Binder<'_> {
    pub(super) fn bind_statement(&mut self, statement: &Statement) -> Result<BoundStatement> {
        let (plan, logical_types) = match statement {
            Statement::Change(change) => {
                return Ok(BoundStatement::Change(Box::new(self.bind_change(change)?)));
            }
            Statement::Declared(declared) => (self.bind_declared(declared)?, Vec::new()),
            Statement::Query(query) => {
                let rows = self.bind_query(query, None)?;
                let types = rows.logical_types();
                (rows.into_result()?, types)
            }
            Statement::CreateTable(table) => {
                let rows =
                    table.query.as_ref().map(|query| self.bind_query(query, None)).transpose()?;
                self.bind_create_table(table, rows)?
            }
            Statement::Describe(query) => (self.bind_describe(query)?, Vec::new()),
            _ => return Err(Error::internal("the statement has nothing to bind").into()),
        };
        Ok(BoundStatement::Plan(BoundPlan { plan, logical_types }))
    }

    fn bind_describe(&mut self, query: &ast::Query) -> Result<LogicalPlan> {
        let schema = Arc::clone(self.bind_query(query, None)?.into_rows()?.schema().inner());
        let output_schema = Arc::new(DFSchema::try_from(LogicalPlan::describe_schema())?);
        Ok(LogicalPlan::DescribeTable(DescribeTable { schema, output_schema }))
    }

    fn bind_create_table(
        &mut self,
        table: &CreateTable,
        rows: Option<Relation>,
    ) -> Result<(LogicalPlan, LogicalTypes)> {
        let types = match &rows {
            Some(rows) if table.columns.is_empty() => rows.logical_types(),
            _ => table
                .columns
                .iter()
                .map(|column| LogicalType::from_sql(&column.data_type))
                .collect(),
        };
        let mut definition = CreateTableBuilder::new(table.name.clone())
            .or_replace(table.if_exists == IfExists::Replace)
            .if_not_exists(table.if_exists == IfExists::Keep)
            .columns(table.columns.clone())
            .build();
        let mut defaults = Vec::new();
        self.last_id += DEFAULT_IDS_START;
        for column in &mut definition.columns {
            for option in std::mem::take(&mut column.options) {
                match &option.option {
                    ast::ColumnOption::Default(value) => {
                        defaults.push((normalize(&column.name), self.bind_constant(value, None)?))
                    }
                    _ => column.options.push(option),
                }
            }
        }
        let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(mut create)) =
            plan_options(self.state, DfStatement::Statement(Box::new(definition.into())))?
        else {
            return Err(Error::internal("expected CREATE TABLE").into());
        };
        create.column_defaults = defaults;
        let given_types = rows.as_ref().map(Relation::logical_types).unwrap_or_default();
        if let Some(rows) = rows.map(Relation::into_result).transpose()? {
            let declared = create.input.schema().fields();
            create.input = Arc::new(if declared.is_empty() {
                rows
            } else {
                check_width(rows.schema().fields().len(), declared.len())?;
                let exprs = plan_columns(&rows).into_iter().zip(declared.iter());
                let exprs = exprs
                    .zip(types.iter().zip(&given_types))
                    .map(|((value, field), (logical_type, given))| {
                        let column = TargetColumn::declared(field, logical_type.clone());
                        Ok(column.assign(value, given.as_ref(), rows.schema(), self.state)?)
                    })
                    .collect::<Result<_>>()?;
                project(rows, exprs)?
            });
        }
        Ok((LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)), types))
    }
}

/// Lets DataFusion interpret the options of a statement whose queries have been removed.
fn plan_options(state: &SessionState, statement: DfStatement) -> Result<LogicalPlan, Error> {
    Ok(pollster::block_on(state.statement_to_plan(statement))?)
}

/// The plan of an EXPLAIN in one of DataFusion's formats.
pub fn explain_plan(
    plan: LogicalPlan,
    explain: &Explain,
    state: &SessionState,
) -> Result<LogicalPlan, Error> {
    let nothing = ast::Statement::Query(Box::new(build::select_value(build::null())));
    let (statement, options) =
        (Box::new(DfStatement::Statement(Box::new(nothing))), explain.options.clone());
    let mut explained =
        plan_options(state, DfStatement::Explain(ExplainStatement { statement, options }))?;
    match &mut explained {
        LogicalPlan::Analyze(analyze) => analyze.input = Arc::new(plan),
        LogicalPlan::Explain(explain) => {
            explain.stringified_plans = vec![plan.to_stringified(PlanType::InitialLogicalPlan)];
            explain.plan = Arc::new(plan);
        }
        _ => return Err(Error::internal("expected EXPLAIN")),
    }
    Ok(explained)
}
