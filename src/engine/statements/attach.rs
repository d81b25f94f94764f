//! ATTACH, DETACH and SHOW TABLES FROM, and the refusal of writes to an attached database.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{Ident, ObjectName};
use swath_sql::binder::identifiers::{name_parts, normalize};
use swath_sql::statement::attach::{Attachment, SecretOptions};
use swath_sql::statement::table_names::is_database_name;

use super::access::Action;
use crate::planner::{Planned, Planner};
use crate::runtime::shared::blocking;
use crate::table::files::read_only_iceberg;

pub(super) async fn run_attachment(
    planner: &Planner<'_>,
    statement: &Attachment,
) -> Result<Planned> {
    let storage = planner.executor.storage.clone();
    match statement.clone() {
        Attachment::Detach { name, if_exists: true } if !storage.attachments.contains(&name) => {}
        Attachment::Detach { name, .. } => storage.attachments.detach(&name)?,
        Attachment::Attach { name, if_not_exists: true, .. }
            if storage.attachments.contains(&name) => {}
        Attachment::Attach { name, warehouse, options: SecretOptions(options), .. } => {
            let ident = Ident::new(&name);
            if name.is_empty() {
                return Err(Error::sql("the attached database needs a name").hint("add AS name"));
            }
            if storage.attachments.contains(&name)
                || is_database_name(&ident)
                || planner.catalog.is_other_database(&ident)
            {
                return Err(Error::sql(format!("database `{name}` already exists"))
                    .with_code(ErrorCode::DuplicateObject)
                    .hint("choose another name after AS"));
            }
            let _paused = planner.executor.timer.pause();
            blocking(move || {
                storage.attachments.attach(&name, &warehouse, &options, &storage.objects)
            })
            .await?;
        }
    }
    Ok(Planned::done())
}

/// The tables of an attached database, or of one of its namespaces; `None` for another name.
pub(super) async fn show_attached_tables(
    planner: &Planner<'_>,
    name: &ObjectName,
) -> Result<Option<Planned>> {
    let attachments = planner.executor.storage.attachments.clone();
    let parts = Vec::from_iter(name_parts(name).iter().map(normalize));
    if !parts.first().is_some_and(|database| attachments.contains(database)) {
        return Ok(None);
    }
    let _paused = planner.executor.timer.pause();
    let tables = blocking(move || attachments.list_tables(&parts[0], &parts[1..])).await?;
    let (schemas, names) = tables.into_iter().unzip();
    Planned::from_strings([("schema", schemas), ("name", names)]).map(Some)
}

/// Rejects a statement that creates, changes or drops something in an attached database.
pub(super) fn check_not_attached(
    planner: &Planner<'_>,
    (action, names): (Action, Vec<ObjectName>),
) -> Result<()> {
    // The name of a table begins with a database only if it also has a schema.
    let part_count_min = if action == Action::Define { 2 } else { 3 };
    for name in names {
        let parts = name_parts(&name);
        let attachments = &planner.executor.storage.attachments;
        if parts.len() >= part_count_min && attachments.contains(&parts[0].value) {
            return Err(read_only_iceberg(&name.to_string()));
        }
    }
    Ok(())
}
