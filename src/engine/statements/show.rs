//! SHOW TABLES, SHOW CREATE, and SHOW followed by a table name. DataFusion shows most settings.

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{DescribeAlias, Statement as SqlStatement};

use super::query::plan_with_datafusion;
use super::set::{StandardSetting, standard_setting};
use crate::common::error::Result;
use crate::common::sql_type::sql_type_name;
use crate::engine::constraints::table_declarations;
use crate::engine::names::DEFAULT_SCHEMA;
use crate::engine::planner::resolve::Resolver;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::sql::ast::build;
use crate::sql::binder::identifiers::{self, view_key};
use crate::sql::parser;

pub(super) fn show_tables(catalog: &SessionCatalog) -> Result<Planned> {
    let mut names = names_in_path(catalog).unwrap_or_else(|| catalog.listed_table_names());
    // The shell's name for the last result.
    names.retain(|name| name != "_");
    Planned::from_strings([("name", names)])
}

/// The tables and views in the schemas of the search path, if the session has one.
fn names_in_path(catalog: &SessionCatalog) -> Option<Vec<String>> {
    let path = Some(catalog.search_path()).filter(|path| !path.is_empty())?;
    let relations = catalog.relation_names().into_iter().filter(|it| path.contains(&it.schema));
    let mut names: Vec<String> = relations.map(|relation| relation.name).collect();
    names.sort();
    names.dedup();
    Some(names)
}

pub(super) async fn plan_show(
    planner: &mut Planner<'_>,
    statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    let sql = identifiers::sql_of(&statement);
    if let Some(SqlStatement::ShowCreate { obj_name, .. }) = sql
        && let Some(definition) = create_statement(planner.resolver(), &view_key(obj_name)).await?
    {
        return Planned::from_strings([("sql", vec![definition])]);
    }
    let statement = sql.and_then(|sql| show_as_describe(planner.catalog, sql)).unwrap_or(statement);
    if let Some(SqlStatement::ShowVariable { variable }) = identifiers::sql_of(&statement)
        && let [name] = &variable[..]
        && let Some(setting) = StandardSetting::named(&name.value)
        && setting != StandardSetting::TimeZone
    {
        let (name, value) = (
            name.value.to_lowercase(),
            standard_setting(planner.catalog, &planner.executor.runtime, setting),
        );
        return Planned::from_strings([("name", vec![name]), ("value", vec![value])]);
    }
    plan_with_datafusion(planner, statement, request).await
}

/// `SHOW t` as `DESCRIBE t`, if a table has that name.
fn show_as_describe(catalog: &SessionCatalog, statement: &SqlStatement) -> Option<DfStatement> {
    let SqlStatement::ShowVariable { variable } = statement else { return None };
    let [name] = &variable[..] else { return None };
    let table = names_in_path(catalog)
        .into_iter()
        .flatten()
        .chain(catalog.known_table_names())
        .find(|table| table.eq_ignore_ascii_case(&name.value))?;
    Some(build::statement(SqlStatement::ExplainTable {
        describe_alias: DescribeAlias::Describe,
        hive_format: None,
        has_table_keyword: false,
        table_name: build::name(table).into(),
    }))
}

/// The statement that creates a view or a table like the one with this lower-case name.
pub(in crate::engine) async fn create_statement(
    resolver: Resolver<'_>,
    key: &str,
) -> Result<Option<String>> {
    if let Some(definition) = resolver.catalog.stored_definition(key)? {
        return Ok(Some(definition));
    }
    let quoted = |name: &str| match parser::is_plain_name(name) {
        true => name.to_string(),
        false => build::name(name).to_string(),
    };
    if let Some(view) = resolver.view_definition(key) {
        if let Some(source) = &view.source {
            return Ok(Some(source.to_string()));
        }
        let kind = if view.is_materialized { "MATERIALIZED VIEW" } else { "VIEW" };
        return Ok(Some(format!("CREATE {kind} {} AS {}", quoted(key), view.query)));
    }
    let Some(table) =
        resolver.catalog.relation_names().into_iter().find(|table| table.key() == key)
    else {
        return Ok(None);
    };
    let schema = resolver.catalog.context().table_provider(table.reference()).await?.schema();
    let columns = schema
        .fields()
        .iter()
        .map(|field| format!("{} {}", quoted(field.name()), sql_type_name(field.data_type())));
    let name = match table.schema.as_str() {
        DEFAULT_SCHEMA => quoted(&table.name),
        other => format!("{}.{}", quoted(other), quoted(&table.name)),
    };
    let declared = table_declarations(resolver.catalog, &table.reference()).await?;
    let items = declared.format_items(columns.collect(), &schema).join(", ");
    Ok(Some(format!("CREATE TABLE {name} ({items}){}", declared.format_options())))
}
