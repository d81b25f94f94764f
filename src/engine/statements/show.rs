//! SHOW TABLES, SHOW CREATE, and SHOW followed by a table name. DataFusion shows most settings.

use swath_common::error::Result;
use swath_sql::ast::{Ident, ObjectName, build};
use swath_sql::binder::identifiers::view_key;
use swath_sql::statement::delegated::Delegated;
use swath_sql::statement::setting::StandardSetting;
use swath_sql::statement::{Statement as SqlStatement, filtered_show_tables};

use super::query::plan_query;
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::definitions::{create_statement, standard_setting};
use crate::planner::{Planned, Planner, Request};

pub(super) fn show_tables(catalog: &SessionCatalog) -> Result<Planned> {
    let mut names = names_in_path(catalog).unwrap_or_else(|| catalog.listed_table_names());
    // The shell's name for the last result.
    names.retain(|name| name != "_");
    Planned::from_strings([("name", names)])
}

#[cfg_attr(not(feature = "iceberg"), expect(unused_variables))]
pub(super) async fn show_tables_in(planner: &Planner<'_>, name: &ObjectName) -> Result<Planned> {
    #[cfg(feature = "iceberg")]
    if let Some(tables) = super::attach::show_attached_tables(planner, name).await? {
        return Ok(tables);
    }
    Err(filtered_show_tables())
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

pub(super) async fn show_create(
    planner: &mut Planner<'_>,
    name: &ObjectName,
    request: Request<'_>,
) -> Result<Planned> {
    match create_statement(planner.resolver(), &view_key(name)).await? {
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
    let words = parts.iter().map(|word| word.value.to_lowercase());
    let isolation = [Ident::new("transaction_isolation")];
    let parts =
        if words.eq(["transaction", "isolation", "level"]) { &isolation[..] } else { parts };
    if let [name] = parts {
        let mut tables =
            names_in_path(catalog).into_iter().flatten().chain(catalog.known_table_names());
        if let Some(table) = tables.find(|table| table.eq_ignore_ascii_case(&name.value)) {
            let query = Box::new(build::select_table(build::name(table).into()));
            return plan_query(planner, &SqlStatement::Describe(query), request).await;
        }
        if let Some(setting) = StandardSetting::named(&name.value)
            && setting != StandardSetting::TimeZone
        {
            let value = standard_setting(catalog, &planner.executor.runtime, setting);
            return Planned::from_strings([
                ("name", vec![name.value.to_lowercase()]),
                ("value", vec![value]),
            ]);
        }
    }
    plan_query(planner, &Delegated::show(parts.to_vec()), request).await
}
