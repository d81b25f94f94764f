//! CREATE SEQUENCE and DROP SEQUENCE.

use swath_common::error::{Error, Result};
use swath_sql::ast::ObjectName;
use swath_sql::statement::create::CreateSequence;
use swath_storage::catalog::{Change, FileId, Kind};

use super::identity::list_used_by;
use crate::catalog::ddl::creates;
use crate::catalog::memory_tables::all_declarations;
use crate::catalog::names::relation_key;
use crate::catalog::sequences::{Sequence, undefined_sequence};
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::{Planned, Planner};

pub(super) async fn create_sequence(
    planner: &Planner<'_>,
    create: &CreateSequence,
    is_owned: bool,
) -> Result<Planned> {
    let catalog = planner.catalog;
    let sequence = Sequence::new(catalog.qualify_sequence(&create.name)?, &create.options)?;
    let sequence = Sequence { is_owned, ..sequence };
    let key = relation_key(&sequence.name);
    let creates = |exists: bool| {
        creates(create.if_exists, Kind::Sequence, &key, exists.then_some(Kind::Sequence))
    };
    if catalog.has_sequence(&key) {
        if !creates(true)? {
            return Ok(Planned::done());
        }
        check_unused(catalog, &key, None).await?;
    }
    let Some(snapshot) = catalog.snapshot().filter(|_| !create.is_temporary) else {
        planner.executor.commit()?;
        catalog.forget_sequence(&key);
        catalog.default_schema().sequences.lock().temporary.insert(key, sequence);
        return Ok(Planned::done());
    };
    snapshot.catalog.commit(None, &planner.executor, |now| {
        let old = now.sequences.get(&key).map(|entry| entry.file.clone());
        if !creates(old.is_some())? {
            return Ok(Vec::new());
        }
        let file = old.unwrap_or_else(|| FileId::unused(Kind::Sequence, &key, &now.files));
        Ok(vec![Change { file, text: Some(sequence.file_text()) }])
    })?;
    catalog.forget_sequence(&key);
    Ok(Planned::done())
}

pub(super) async fn drop_sequences(
    planner: &Planner<'_>,
    names: &[ObjectName],
    if_exists: bool,
) -> Result<Planned> {
    let (catalog, mut keys) = (planner.catalog, Vec::new());
    for name in names {
        match catalog.resolve_sequence(name).map(|it| relation_key(&it)) {
            Ok(key) if catalog.has_sequence(&key) => {
                check_unused(catalog, &key, None).await?;
                keys.push(key);
            }
            _ if if_exists => {}
            key => return Err(undefined_sequence(&key?)),
        }
    }
    let stored: Vec<&String> =
        keys.iter().filter(|key| !catalog.has_temporary_sequence(key)).collect();
    match catalog.snapshot().filter(|_| !stored.is_empty()) {
        Some(snapshot) => snapshot.catalog.commit(None, &planner.executor, |now| {
            let entries = stored.iter().filter_map(|key| now.sequences.get(*key));
            Ok(entries.map(|entry| Change { file: entry.file.clone(), text: None }).collect())
        })?,
        None => planner.executor.commit()?,
    }
    keys.iter().for_each(|key| catalog.forget_sequence(key));
    Ok(Planned::done())
}

/// The tables of `dropped_schema` do not count.
pub(super) async fn check_unused(
    catalog: &SessionCatalog,
    key: &str,
    dropped_schema: Option<&str>,
) -> Result<()> {
    for (table, declared) in all_declarations(catalog).await {
        if dropped_schema != Some(&table.schema) && list_used_by(catalog, &declared).contains(key) {
            let table = table.key();
            return Err(Error::sql(format!(
                "cannot drop sequence `{key}`: a default of table {table} uses it"
            ))
            .hint(format!(
                "first drop the table, or use ALTER TABLE {table} ALTER ... DROP DEFAULT"
            )));
        }
    }
    Ok(())
}
