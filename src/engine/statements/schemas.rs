//! CREATE SCHEMA and DROP SCHEMA.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{is_same_name, name_parts, normalize};
use swath_sql::statement::table_names::{MAIN_SCHEMA, quote_name};
use swath_storage::catalog::{Change, FileId, Kind};

use super::sequences::check_unused;
use crate::catalog::names::relation_key;
use crate::catalog::names::{DATABASE, DEFAULT_SCHEMA, undefined_schema};
use crate::catalog::sequences::Sequence;
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::Planned;
use crate::planner::materialized_view::discard_view_store;
use crate::runtime::executor::Executor;

pub(super) fn create_schema(
    catalog: &SessionCatalog,
    executor: &Executor,
    name: &ObjectName,
    if_not_exists: bool,
) -> Result<Planned> {
    let invalid = || {
        Error::sql(format!("invalid schema name {name}"))
            .hint(format!("use a name without dots; the database is `{DATABASE}`"))
    };
    let name = match &name_parts(name)[..] {
        [.., schema] if schema.value.contains('.') => return Err(invalid()),
        [schema] => normalize(schema),
        [database, schema] if catalog.is_session_database(database) => normalize(schema),
        _ => return Err(invalid()),
    };
    let duplicate = || {
        Error::sql(format!("schema `{name}` already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint("use CREATE SCHEMA IF NOT EXISTS")
    };
    let exists = catalog.schema_names().iter().any(|known| is_same_name(known, &name));
    match catalog.snapshot().filter(|_| !is_same_name(&name, DEFAULT_SCHEMA)) {
        _ if is_same_name(&name, MAIN_SCHEMA) => {}
        Some(snapshot) => snapshot.catalog.commit(None, executor, |now| {
            if now.files_in_schema(&name).any(|file| file.kind == Kind::Schema) {
                return if if_not_exists { Ok(Vec::new()) } else { Err(duplicate()) };
            }
            let file = FileId::unused(Kind::Schema, &name, &now.files);
            let text = Some(format!("CREATE SCHEMA {};\n", quote_name(&name)));
            Ok(vec![Change { file, text }])
        })?,
        None if exists && if_not_exists => {}
        None if exists => return Err(duplicate()),
        None => {
            executor.commit()?;
            catalog.add_schema(&name, catalog.default_schema().sibling(&name));
        }
    }
    Ok(Planned::done())
}

pub(super) async fn drop_schema(
    catalog: &SessionCatalog,
    executor: &Executor,
    name: &ObjectName,
    if_exists: bool,
    cascades: bool,
) -> Result<Planned> {
    let parts = name_parts(name);
    let schema = match catalog.find_schema(&parts) {
        None if if_exists => return Ok(Planned::done()),
        None => return Err(undefined_schema(&parts)),
        Some(schema) if schema == DEFAULT_SCHEMA || catalog.schema_provider(&schema).is_none() => {
            return Err(Error::sql(format!("cannot drop the built-in schema `{schema}`")));
        }
        Some(schema) => schema,
    };
    let not_empty = || {
        Error::sql(format!("cannot drop schema `{schema}`: it is not empty"))
            .hint(format!("to drop its tables and views too: DROP SCHEMA {name} CASCADE"))
    };
    let members: Vec<String> = catalog.schema_members(&schema).iter().map(|it| it.key()).collect();
    let is_member = |sequence: &Sequence| sequence.name.schema() == Some(schema.as_str());
    let mut sequences = catalog.sequences();
    sequences.retain(|(it, _)| is_member(it));
    if !cascades && (!sequences.is_empty() || !members.is_empty()) {
        return Err(not_empty());
    }
    for (sequence, _) in sequences {
        check_unused(catalog, &relation_key(&sequence.name), Some(&schema)).await?;
    }
    let views: Vec<&String> = members.iter().filter(|key| catalog.is_view(key)).collect();
    match catalog.snapshot() {
        Some(snapshot) => snapshot.catalog.commit(None, executor, |now| {
            let delete = |file: &FileId| match cascades || file.kind == Kind::Schema {
                true => Ok(Change { file: file.clone(), text: None }),
                false => Err(not_empty()),
            };
            now.files_in_schema(&schema).map(delete).collect()
        })?,
        None => executor.commit()?,
    }
    for key in views {
        catalog.remove_view(key);
        discard_view_store(catalog, &executor.runtime, key);
    }
    catalog.default_schema().sequences.lock().temporary.retain(|_, it| !is_member(it));
    catalog.remove_schema(&schema);
    catalog.remove_from_search_path(&schema);
    Ok(Planned::done())
}
