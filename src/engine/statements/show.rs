//! SHOW TABLES, SHOW CREATE, and SHOW followed by a table name. DataFusion shows most settings.

use swath_common::error::Result;
use swath_sql::ast::{Ident, ObjectName, build};
use swath_sql::binder::identifiers::{name_parts, view_key};
use swath_sql::statement::delegated::Delegated;
use swath_sql::statement::setting::StandardSetting;
use swath_sql::statement::{Statement as SqlStatement, filtered_show_tables};

use super::query::plan_query;
use crate::catalog::names::DATABASE;
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::definitions::{create_statement, standard_setting};
use crate::planner::{Planned, Planner, Request};

pub(super) fn show_tables(catalog: &SessionCatalog) -> Result<Planned> {
    let path = catalog.search_path();
    let mut names =
        if path.is_empty() { catalog.listed_table_names() } else { names_in(catalog, &path) };
    // The shell's name for the last result.
    names.retain(|name| name != "_");
    Planned::from_strings([("name", names)])
}

pub(super) async fn show_tables_in(planner: &Planner<'_>, name: &ObjectName) -> Result<Planned> {
    if let Some(tables) = super::attach::show_attached_tables(planner, name).await? {
        return Ok(tables);
    }
    let schema = planner.catalog.find_schema(&name_parts(name)).ok_or_else(filtered_show_tables)?;
    Planned::from_strings([("name", names_in(planner.catalog, &[schema]))])
}

/// The tables and views in some schemas.
fn names_in(catalog: &SessionCatalog, path: &[String]) -> Vec<String> {
    let relations = catalog.relation_names().into_iter().filter(|it| path.contains(&it.schema));
    let mut names: Vec<String> = relations.map(|relation| relation.name).collect();
    names.sort();
    names.dedup();
    names
}

pub(super) async fn show_create(
    planner: &mut Planner<'_>,
    name: &ObjectName,
    request: Request<'_>,
) -> Result<Planned> {
    match create_statement(planner.catalog, &view_key(name)).await? {
        Some(definition) => Planned::from_strings([("sql", vec![definition])]),
        None => plan_query(planner, &Delegated::show_create(name.clone()), request).await,
    }
}

/// `SHOW name` describes the table of that name, or else shows a setting.
pub(super) async fn show(
    planner: &mut Planner<'_>,
    parts: &[Ident],
    request: Request<'_>,
) -> Result<Planned> {
    let catalog = planner.catalog;
    if let Some(query) = swath_sql::duckdb_names::show_all_tables(parts) {
        return plan_query(planner, &query, request).await;
    }
    let words = parts.iter().map(|word| word.value.to_lowercase());
    let isolation = [Ident::new("transaction_isolation")];
    let parts =
        if words.eq(["transaction", "isolation", "level"]) { &isolation[..] } else { parts };
    let table = ObjectName::from(parts.iter().map(|it| build::name(&it.value)).collect::<Vec<_>>());
    // The database has the name that settings start with.
    let is_setting = matches!(parts, [first, _] if first.value.eq_ignore_ascii_case(DATABASE));
    if !is_setting && catalog.is_relation(&catalog.resolve_key(&table)) {
        let query = Box::new(build::select_table(table));
        return plan_query(planner, &SqlStatement::Describe(query), request).await;
    }
    if let [name] = parts
        && let Some(setting) = StandardSetting::named(&name.value)
        && setting != StandardSetting::TimeZone
    {
        let value = vec![standard_setting(catalog, &planner.executor.runtime, setting)];
        return Planned::from_strings([
            ("name", vec![name.value.to_lowercase()]),
            ("value", value),
        ]);
    }
    plan_query(planner, &Delegated::show(parts.to_vec()), request).await
}
