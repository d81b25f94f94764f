//! Statements that contain queries or expressions: queries, changes, DESCRIBE and CREATE TABLE.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::common::DFSchema;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{
    CreateMemoryTable, DdlStatement, DescribeTable, EmptyRelation, LogicalPlan, PlanType,
    ToStringifiedPlan,
};
use datafusion::sql::parser::{ExplainStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;

use super::identifiers::{normalize, table_reference};
use super::{Binder, BoundPlan, BoundStatement, Result};
use crate::ast::build;
use crate::statement::Statement;
use crate::statement::create::CreateTable;
use crate::statement::explain::Explain;
use crate::types::logical::{LogicalType, LogicalTypes};
use crate::types::type_names::plan_type;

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
            Statement::CreateTable(table) => self.bind_create_table(table)?,
            Statement::Describe(query) => self.bind_describe(query)?,
            _ => return Err(Error::internal("the statement has nothing to bind").into()),
        };
        Ok(BoundStatement::Plan(BoundPlan { plan, logical_types }))
    }

    /// The logical types are those of the described columns.
    fn bind_describe(&mut self, query: &ast::Query) -> Result<(LogicalPlan, LogicalTypes)> {
        let rows = self.bind_query(query, None)?;
        let (types, schema) =
            (rows.logical_types(), Arc::clone(rows.into_rows()?.schema().inner()));
        let output_schema = Arc::new(DFSchema::try_from(LogicalPlan::describe_schema())?);
        Ok((LogicalPlan::DescribeTable(DescribeTable { schema, output_schema }), types))
    }

    /// The table has the columns of its query, or else those of its list and no rows.
    fn bind_create_table(&mut self, table: &CreateTable) -> Result<(LogicalPlan, LogicalTypes)> {
        let (types, rows) = if let Some(query) = &table.query {
            let rows = self.bind_query(query, None)?;
            (rows.logical_types(), rows.into_result()?)
        } else {
            let (mut types, mut fields) = (Vec::new(), Vec::new());
            for ast::ColumnDef { name, data_type, .. } in &table.columns {
                types.push(LogicalType::from_sql(data_type));
                let data_type = plan_type(data_type.clone(), self.state)?;
                fields.push(Field::new(normalize(name), data_type, true));
            }
            let schema = Arc::new(DFSchema::try_from(Schema::new(fields))?);
            (types, LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema }))
        };
        let create = CreateMemoryTable {
            name: table_reference(&table.name)?,
            constraints: Default::default(),
            input: Arc::new(rows),
            if_not_exists: false,
            or_replace: false,
            column_defaults: Vec::new(),
            temporary: false,
        };
        Ok((LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)), types))
    }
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
    // DataFusion interprets the options.
    let empty = DfStatement::Explain(ExplainStatement { statement, options });
    let mut explained = pollster::block_on(state.statement_to_plan(empty))?;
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
