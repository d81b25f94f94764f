//! ATTACH, DETACH and SHOW TABLES FROM, and the refusal of writes to an attached database.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{Ident, ObjectName};
use swath_sql::binder::identifiers::{name_parts, normalize};
use swath_sql::statement::Statement;
use swath_sql::statement::attach::{Attachment, SecretOptions};
use swath_sql::statement::maintain::MaintainedTable;
use swath_sql::statement::table_names::is_database_name;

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
pub(super) fn check_attached_write(planner: &Planner<'_>, statement: &Statement) -> Result<()> {
    let (name, part_count_min) = match statement {
        Statement::CreateSchema { name, .. } => (Some(name), 2),
        Statement::Drop(drop) if !drop.kind.is_relation() => (drop.names.first(), 2),
        Statement::CreateView(view) => (Some(&view.name), 3),
        Statement::Maintenance(maintenance) => match &maintenance.table {
            MaintainedTable::Name(name) => (Some(name), 3),
            MaintainedTable::Location(_) => (None, 0),
        },
        other => (other.written_table(), 3),
    };
    let parts = name.map(name_parts).filter(|parts| parts.len() >= part_count_min);
    match (name, parts) {
        (Some(name), Some(parts))
            if planner.executor.storage.attachments.contains(&parts[0].value) =>
        {
            Err(read_only_iceberg(&name.to_string()))
        }
        _ => Ok(()),
    }
}
