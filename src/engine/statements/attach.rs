//! ATTACH, DETACH and SHOW TABLES FROM, and the refusal of writes to an attached database.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{Ident, ObjectName};
use swath_sql::binder::identifiers::{name_parts, normalize};
use swath_sql::statement::attach::{Attach, Attachment};
use swath_sql::statement::table_names::is_database_name;

use super::access::Action;
use crate::planner::{Planned, Planner};
use crate::runtime::databases;
use crate::table::files::read_only_iceberg;

pub(super) async fn run_attachment(
    planner: &Planner<'_>,
    statement: &Attachment,
) -> Result<Planned> {
    let attachments = &planner.executor.storage.attachments;
    match statement {
        Attachment::Detach { name, if_exists: true } if !attachments.contains(name) => {}
        Attachment::Detach { name, .. } => attachments.detach(name)?,
        Attachment::Attach(attach) => attach_database(planner, attach).await?,
    }
    Ok(Planned::done())
}

async fn attach_database(planner: &Planner<'_>, attach: &Attach) -> Result<()> {
    let executor = &planner.executor;
    let attachments = &executor.storage.attachments;
    let name = attach.name.clone().map_or_else(|| databases::default_name(executor, attach), Ok)?;
    if name.is_empty() {
        return Err(Error::sql("the attached database needs a name").hint("add AS name"));
    }
    if attach.if_not_exists && attachments.contains(&name) {
        return Ok(());
    }
    let ident = Ident::new(&name);
    if attachments.contains(&name)
        || is_database_name(&ident)
        || planner.catalog.is_other_database(&ident)
    {
        return Err(Error::sql(format!("database `{name}` already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint("choose another name after AS"));
    }
    let _paused = executor.timer.pause();
    let (database, tables) = databases::connect(executor, &name, attach).await?;
    attachments.attach(&name, database, tables)
}

/// The tables of an attached database, or of one of its schemas; `None` for another name.
pub(super) async fn show_attached_tables(
    planner: &Planner<'_>,
    name: &ObjectName,
) -> Result<Option<Planned>> {
    let attachments = &planner.executor.storage.attachments;
    let parts = Vec::from_iter(name_parts(name).iter().map(normalize));
    let Some((name, schema)) = parts.split_first() else { return Ok(None) };
    let Ok(database) = attachments.get(name) else { return Ok(None) };
    let _paused = planner.executor.timer.pause();
    let tables = databases::list_tables(&planner.executor, database, schema.to_vec()).await?;
    if schema.is_empty() {
        attachments.set_tables(name, tables.clone());
    }
    let (schemas, names) = tables.into_iter().unzip();
    Planned::from_strings([("schema", schemas), ("name", names)]).map(Some)
}

/// Rejects a statement that creates, changes or drops something in an attached database.
pub(super) fn check_not_attached(
    planner: &Planner<'_>,
    (action, names): (Action, Vec<ObjectName>),
) -> Result<()> {
    let attachments = &planner.executor.storage.attachments;
    for name in names {
        let parts = name_parts(&name);
        let is_schema = action == Action::Define && parts.len() == 2;
        if is_schema && attachments.get(&parts[0].value).is_ok_and(|it| it.kind() == "iceberg")
            || planner.resolver().attached_source(&name).is_some()
        {
            let kind = attachments.get(&parts[0].value)?.kind();
            return Err(if kind == "iceberg" {
                read_only_iceberg(&name.to_string())
            } else {
                Error::sql(format!("cannot modify {name}: attached databases are read-only"))
                    .with_code(ErrorCode::FeatureNotSupported)
                    .hint(format!("to work on a copy: CREATE TABLE copy AS FROM {name}"))
            });
        }
    }
    Ok(())
}
