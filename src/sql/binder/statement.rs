//! Statements that contain queries or expressions: queries, DESCRIBE, EXPLAIN, CREATE TABLE and INSERT.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, FieldRef, Fields};
use datafusion::catalog::TableProvider;
use datafusion::common::{Column, DFSchema};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::dml::InsertOp;
use datafusion::logical_expr::{
    DdlStatement, DescribeTable, DmlStatement, Expr, LogicalPlan, PlanType, ToStringifiedPlan,
    WriteOp, cast,
};
use datafusion::sql::parser::{ExplainStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;

use super::expr::column_not_found;
use super::identifiers::{name_parts, normalize, sql_of, table_reference, written_name};
use super::plans::{column_at, one_row, plan_columns, project};
use super::relation::Relation;
use super::{Binder, Result};
use crate::common::error::{Error, ErrorCode};
use crate::formats::text::nested::find_field;
use crate::sql::ast::build;
use crate::sql::parser::markers::BY_NAME;
use crate::sql::types::assignment::assignment_cast;
use crate::sql::types::logical::{LogicalType, LogicalTypes};

/// Defaults become part of later statements, whose volatile calls must have other ids.
const DEFAULT_IDS_START: usize = 1 << 30;

/// Whether a statement needs the binder. DataFusion plans the others, such as DROP and SET.
pub(crate) fn has_query_or_expressions(statement: &DfStatement) -> bool {
    use ast::Statement::{CreateTable, Explain, Insert, Query};
    matches!(sql_of(statement), Some(Query(_) | CreateTable(_) | Insert(_) | Explain { .. }))
}

impl Binder<'_> {
    pub(super) fn bind_statement(
        &mut self,
        statement: &DfStatement,
    ) -> Result<(LogicalPlan, LogicalTypes)> {
        if let DfStatement::Explain(explain) = statement {
            return Ok((self.bind_explain(explain)?, Vec::new()));
        }
        match sql_of(statement) {
            Some(ast::Statement::Query(query)) => {
                let rows = self.bind_query(query, None)?;
                if let Some(into) = query.body.as_select().and_then(|select| select.into.as_ref()) {
                    return self.bind_create_table(
                        &CreateTableBuilder::new(into.name.clone()).build(),
                        Some(rows),
                    );
                }
                let types = rows.logical_types();
                Ok((rows.into_result()?, types))
            }
            Some(ast::Statement::CreateTable(table)) => {
                let rows =
                    table.query.as_ref().map(|query| self.bind_query(query, None)).transpose()?;
                self.bind_create_table(table, rows)
            }
            Some(ast::Statement::Insert(insert)) => Ok((self.bind_insert(insert)?, Vec::new())),
            Some(ast::Statement::Explain { statement, .. }) => {
                Ok((self.bind_describe(statement)?, Vec::new()))
            }
            _ => Err(Error::internal("the statement has nothing to bind").into()),
        }
    }

    /// A value for a column of a table.
    fn assign(
        &self,
        value: Expr,
        field: &Field,
        logical_type: Option<&LogicalType>,
        schema: &DFSchema,
    ) -> Result<Expr> {
        let mut value = assignment_cast(value, field, schema, self.state.config())?;
        if let Some(own) = logical_type {
            value = cast(own.convert(value, false, self.state)?, field.data_type().clone());
        }
        Ok(value.alias(field.name()))
    }

    /// Lets DataFusion interpret the options of a statement whose queries have been removed.
    fn plan_options(&self, statement: DfStatement) -> Result<LogicalPlan> {
        Ok(pollster::block_on(self.state.statement_to_plan(statement))?)
    }

    fn bind_explain(&mut self, explain: &ExplainStatement) -> Result<LogicalPlan> {
        if matches!(*explain.statement, DfStatement::Explain(_)) {
            return Err(Error::unsupported("EXPLAIN of EXPLAIN").into());
        }
        let plan = Arc::new(self.bind_statement(&explain.statement)?.0);
        let nothing = build::select([ast::SelectItem::UnnamedExpr(build::null())], []);
        let statement = Box::new(build::statement(build::select_query(nothing)));
        let options = explain.options.clone();
        let mut explained =
            self.plan_options(DfStatement::Explain(ExplainStatement { statement, options }))?;
        match &mut explained {
            LogicalPlan::Analyze(analyze) => analyze.input = plan,
            LogicalPlan::Explain(explain) => {
                explain.stringified_plans = vec![plan.to_stringified(PlanType::InitialLogicalPlan)];
                explain.plan = plan;
            }
            _ => return Err(Error::internal("expected EXPLAIN").into()),
        }
        Ok(explained)
    }

    fn bind_describe(&mut self, statement: &ast::Statement) -> Result<LogicalPlan> {
        let ast::Statement::Query(query) = statement else {
            return Err(Error::unsupported("DESCRIBE of a statement that is not a query").into());
        };
        let schema = Arc::clone(self.bind_query(query, None)?.into_rows()?.schema().inner());
        let output_schema = Arc::new(DFSchema::try_from(LogicalPlan::describe_schema())?);
        Ok(LogicalPlan::DescribeTable(DescribeTable { schema, output_schema }))
    }

    fn bind_create_table(
        &mut self,
        table: &ast::CreateTable,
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
        // The engine decides where a table is kept.
        let mut definition = ast::CreateTable { query: None, temporary: false, ..table.clone() };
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
            self.plan_options(build::statement(definition))?
        else {
            return Err(Error::internal("expected CREATE TABLE").into());
        };
        create.column_defaults = defaults;
        if let Some(rows) = rows.map(Relation::into_result).transpose()? {
            let declared = create.input.schema().fields();
            create.input = Arc::new(if declared.is_empty() {
                rows
            } else {
                check_width(rows.schema().fields().len(), declared.len())?;
                let exprs = plan_columns(&rows).into_iter().zip(declared.iter());
                let exprs = exprs
                    .zip(&types)
                    .map(|((value, field), own)| {
                        self.assign(value, field, own.as_ref(), rows.schema())
                    })
                    .collect::<Result<_>>()?;
                project(rows, exprs)?
            });
        }
        Ok((LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)), types))
    }

    fn bind_insert(&mut self, insert: &ast::Insert) -> Result<LogicalPlan> {
        let (name, source) = insert_parts(insert)?;
        let table = self.find_table(name)?;
        if table.name != table_reference(name)? {
            // The engine has chosen the kind of INSERT, and the table to lock, by the exact name.
            return Err(Error::undefined_table(&written_name(name))
                .hint(format!("did you mean {}?", table.name.to_quoted_string()))
                .into());
        }
        let schema = table.provider.schema();
        let (rows, targets) = match source {
            Some(source) => {
                self.bind_inserted_rows(source, &insert.columns, table.provider.as_ref())?
            }
            None => (one_row(), Vec::new()),
        };
        let value = |(position, field): (usize, &FieldRef)| -> Result<Expr> {
            let value = match targets.iter().position(|target| *target == position) {
                Some(given) => column_at(&rows, given),
                None => {
                    table.provider.get_column_default(field.name()).cloned().unwrap_or_default()
                }
            };
            self.assign(
                value,
                field,
                table.logical_types.get(position).and_then(Option::as_ref),
                rows.schema(),
            )
        };
        let values = schema.fields().iter().enumerate().map(value).collect::<Result<_>>()?;
        let replaces = insert.replace_into || insert.or.is_some();
        let operation =
            WriteOp::Insert(if replaces { InsertOp::Replace } else { InsertOp::Append });
        let (target, rows) =
            (provider_as_source(Arc::clone(&table.provider)), project(rows, values)?);
        Ok(LogicalPlan::Dml(DmlStatement::new(
            table.name.clone(),
            target,
            operation,
            Arc::new(rows),
        )))
    }

    /// The rows of an INSERT, and for each of their columns its position in the table.
    fn bind_inserted_rows(
        &mut self,
        source: &ast::Query,
        listed: &[ast::ObjectName],
        table: &dyn TableProvider,
    ) -> Result<(LogicalPlan, Vec<usize>)> {
        let schema = table.schema();
        let fields = schema.fields();
        if matches!(listed, [only] if only.to_string() == BY_NAME) {
            let rows = self.bind_query(source, None)?.into_result()?;
            let targets = find_targets(
                rows.schema().fields().iter().map(|field| field.name().clone()),
                fields,
            )?;
            return Ok((rows, targets));
        }
        let targets = match listed {
            [] => (0..fields.len()).collect(),
            _ => find_targets(
                listed.iter().map(|name| {
                    name_parts(name).iter().map(normalize).collect::<Vec<_>>().join(".")
                }),
                fields,
            )?,
        };
        let types: Vec<FieldRef> =
            targets.iter().map(|target| Arc::clone(&fields[*target])).collect();
        let defaults = types.iter().map(|field| table.get_column_default(field.name()));
        self.target_defaults = defaults.map(|it| it.cloned().unwrap_or_default()).collect();
        let rows = self.bind_query_for(source, &types, None)?.into_result()?;
        check_width(rows.schema().fields().len(), targets.len())?;
        Ok((rows, targets))
    }
}

/// The target and the query of an INSERT without unsupported clauses. DEFAULT VALUES has no query.
fn insert_parts(insert: &ast::Insert) -> Result<(&ast::ObjectName, Option<&ast::Query>)> {
    let clauses = [
        (insert.on.is_some(), "ON CONFLICT"),
        (insert.or.is_some_and(|or| or != ast::SqliteOnConflict::Replace), "this OR clause"),
        (insert.ignore, "IGNORE"),
        (insert.returning.is_some() || insert.output.is_some(), "RETURNING"),
        (insert.partitioned.is_some() || !insert.after_columns.is_empty(), "PARTITION"),
        (insert.table_alias.is_some() || insert.insert_alias.is_some(), "an alias"),
        (insert.priority.is_some(), "a priority"),
        (insert.settings.is_some() || insert.format_clause.is_some(), "SETTINGS or FORMAT"),
    ];
    if let Some((_, clause)) = clauses.iter().find(|(is_given, _)| *is_given) {
        return Err(Error::unsupported(format!("INSERT with {clause}")).into());
    }
    match (&insert.table, &insert.source) {
        (ast::TableObject::TableName(name), source) if insert.assignments.is_empty() => {
            Ok((name, source.as_deref()))
        }
        _ => Err(Error::unsupported("this form of INSERT")
            .hint("use INSERT INTO t VALUES (...), or INSERT INTO t SELECT ...")
            .into()),
    }
}

fn find_targets(names: impl Iterator<Item = String>, fields: &Fields) -> Result<Vec<usize>> {
    let mut targets = Vec::new();
    for name in names {
        let Some(position) = find_field(fields, &name) else {
            let known = fields.iter().map(|field| Column::new_unqualified(field.name())).collect();
            return Err(column_not_found(Column::new_unqualified(name), known).into());
        };
        if targets.contains(&position) {
            return Err(Error::sql(format!("column `{name}` is specified more than once"))
                .with_code(ErrorCode::AmbiguousColumn)
                .into());
        }
        targets.push(position);
    }
    Ok(targets)
}

/// Checks that a query has one column for each column of the table that it fills.
pub(super) fn check_width(given: usize, wanted: usize) -> Result<()> {
    if given == wanted {
        return Ok(());
    }
    Err(Error::sql("the query and the target table have different numbers of columns")
        .with_code(ErrorCode::SyntaxError)
        .hint("use INSERT INTO t BY NAME SELECT ..., or list the columns: INSERT INTO t (a, b) SELECT ...")
        .into())
}
