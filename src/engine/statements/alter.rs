//! ALTER TABLE. A change of columns recreates the table from a query.

use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use datafusion::common::TableReference;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use super::dml::{check_not_view, not_a_table};
use super::query::plan_with_datafusion;
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::executor::Executor;
use crate::engine::names::relation_key;
use crate::engine::planner::resolve::Resolver;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::stored::StoredTable;
use crate::engine::stored::ddl::rename_stored;
use crate::sql::binder::identifiers;
use crate::sql::statement::dml::{self, Altered};

pub(super) async fn plan_alter_table(
    planner: &mut Planner<'_>,
    mut statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    if let Some((old, new)) = dml::renamed(&statement) {
        rename(planner.resolver(), &planner.executor, &old, &new)?;
        return Ok(Planned::done());
    }
    if let Some(altered) = dml::lower_alter_table(&mut statement)? {
        check_not_view(planner.catalog, &altered.table)?;
        let stored = planner.catalog.stored_table(&TableReference::parse_str(&altered.table))?;
        check_altered(planner.catalog, &altered, stored.as_deref()).await?;
        if let Some(SqlStatement::CreateTable(table)) = identifiers::sql_of_mut(&mut statement) {
            table.temporary = stored.is_none();
        }
    }
    plan_with_datafusion(planner, statement, request).await
}

fn rename(resolver: Resolver<'_>, executor: &Executor, old: &str, new: &str) -> Result<()> {
    let context = resolver.catalog.context();
    let name = TableReference::parse_str(new);
    if resolver.view(&relation_key(&name)).is_some() || context.table_exist(name.clone())? {
        return Err(Error::sql(format!("table or view {new} already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint(format!("choose another name, or DROP TABLE {new} first")));
    }
    if let Some(table) = resolver.catalog.stored_table(&TableReference::parse_str(old))? {
        return rename_stored(resolver.catalog, executor, &table, &name);
    }
    let table = match resolver.catalog.is_view(&relation_key(&TableReference::parse_str(old))) {
        true => None,
        false => context.deregister_table(TableReference::parse_str(old))?,
    };
    context.register_table(name, table.ok_or_else(|| not_a_table(old))?)?;
    Ok(())
}

/// Checks that recreating the table loses no constraint or default, and duplicates no column.
async fn check_altered(
    catalog: &SessionCatalog,
    altered: &Altered,
    stored: Option<&StoredTable>,
) -> Result<()> {
    let name = &altered.table;
    let found = catalog.context().table_provider(TableReference::parse_str(name)).await;
    let provider = found.map_err(|_| not_a_table(name))?;
    let schema = provider.schema();
    let has_constraint = |field: &Arc<Field>| {
        !field.is_nullable() || provider.get_column_default(field.name()).is_some()
    };
    if schema.fields().iter().any(has_constraint)
        || stored.is_some_and(StoredTable::has_constraints)
    {
        return Err(Error::unsupported("ALTER TABLE on a table with NOT NULL or DEFAULT")
            .hint(format!("use CREATE TABLE new (...); INSERT INTO new SELECT ... FROM {name}")));
    }
    let has = |wanted: &String| {
        schema.fields().iter().any(|field| field.name().eq_ignore_ascii_case(wanted))
    };
    if let Some(column) = altered.column.as_ref().filter(|column| has(column)) {
        return Err(Error::sql(format!("column `{column}` of table {name} already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint(format!("choose another name, or ALTER TABLE {name} DROP COLUMN {column}")));
    }
    Ok(())
}
