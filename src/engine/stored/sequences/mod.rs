//! Sequences of a session and of its catalog, with CREATE SEQUENCE and DROP SEQUENCE.
//!
//! Invariant: a catalog commits the position of a sequence before its values are used. A statement
//! that fails or is killed leaves a gap, and never causes a repeated value.

mod counter;
mod functions;

use std::collections::{BTreeMap, HashMap};

use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast::{Expr, ObjectName, Statement as SqlStatement};

pub(super) use self::counter::Sequence;
use super::definitions::Object;
use super::{IfExists, SessionSchema};
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::constraints::all_declarations;
use crate::engine::names::{DEFAULT_SCHEMA, relation_key, undefined_schema};
use crate::engine::planner::{Planned, Planner};
use crate::engine::session_catalog::SessionCatalog;
use crate::sql::ast::visit::has;
use crate::sql::binder::identifiers::{name_parts, normalize};
use crate::storage::catalog::{Change, FileId, Kind};

/// By lower-case name.
#[derive(Debug, Default)]
pub(super) struct SessionSequences {
    pub(super) temporary: BTreeMap<String, Sequence>,
    /// What `nextval` last returned in this session.
    current: HashMap<String, i64>,
}

impl SessionSchema {
    fn next_values(&self, key: &str, count: usize) -> Result<Vec<i64>> {
        let mut own = self.sequences.lock();
        let values = match own.temporary.get_mut(key) {
            Some(sequence) => sequence.advance(count)?,
            None => self.next_stored_values(key, count)?,
        };
        own.current.extend(values.last().map(|last| (key.to_string(), *last)));
        Ok(values)
    }

    fn next_stored_values(&self, key: &str, count: usize) -> Result<Vec<i64>> {
        let snapshot = self.snapshot().ok_or_else(|| undefined_sequence(key))?;
        let mut values = Vec::new();
        // Not the commit of the statement, which keeps its lease and can still be canceled.
        snapshot.catalog.store.commit(None, |files| {
            let now = snapshot.catalog.definitions(files);
            let entry = now.sequences.get(key).ok_or_else(|| undefined_sequence(key))?;
            let Object::Sequence(mut sequence) = entry.object.clone()? else {
                return Err(undefined_sequence(key));
            };
            values = sequence.advance(count)?;
            Ok(vec![Change { file: entry.file.clone(), text: Some(sequence.file_text()) }])
        })?;
        Ok(values)
    }

    fn current_value(&self, key: &str) -> Result<i64> {
        self.sequences.lock().current.get(key).copied().ok_or_else(|| {
            Error::sql(format!("sequence `{key}` has no current value in this session"))
                .hint("call nextval first")
        })
    }
}

impl SessionCatalog {
    /// All valid sequences, and whether each ends with the session.
    pub(super) fn sequences(&self) -> Vec<(Sequence, bool)> {
        let own = self.default_schema().sequences.lock().temporary.clone();
        let mut found: Vec<_> = own.into_values().map(|sequence| (sequence, true)).collect();
        for entry in self.snapshot().iter().flat_map(|now| now.definitions.sequences.values()) {
            if let Ok(Object::Sequence(sequence)) = &entry.object {
                found.push((Sequence::clone(sequence), false));
            }
        }
        found
    }

    fn has_own_sequence(&self, key: &str) -> bool {
        self.default_schema().sequences.lock().temporary.contains_key(key)
    }

    fn has_sequence(&self, key: &str) -> bool {
        self.has_own_sequence(key)
            || self.snapshot().is_some_and(|now| now.definitions.sequences.contains_key(key))
    }

    fn forget_sequence(&self, key: &str) {
        let mut own = self.default_schema().sequences.lock();
        own.temporary.remove(key);
        own.current.remove(key);
    }

    /// The name with its schema, which is the current one unless it is written.
    fn qualify_sequence(&self, name: &ObjectName) -> Result<TableReference> {
        let parts = name_parts(name);
        let Some((last, qualifier)) = parts.split_last().filter(|(it, _)| !it.value.contains('.'))
        else {
            return Err(
                Error::sql(format!("invalid sequence name {name}")).hint("use a name without dots")
            );
        };
        let schema = match qualifier {
            [] => self.current_schema(),
            _ => self.find_schema(qualifier).ok_or_else(|| undefined_schema(qualifier))?,
        };
        Ok(TableReference::partial(schema, normalize(last)))
    }

    /// Looks for a sequence in the search path. The result may not exist.
    fn resolve_sequence(&self, name: &ObjectName) -> Result<TableReference> {
        let qualified = self.qualify_sequence(name)?;
        let path = self.search_path().into_iter().chain([DEFAULT_SCHEMA.to_string()]);
        let found = path
            .map(|schema| TableReference::partial(schema, qualified.table()))
            .find(|it| name.0.len() == 1 && self.has_sequence(&relation_key(it)));
        Ok(found.unwrap_or(qualified))
    }
}

pub(in crate::engine) async fn create_sequence(
    planner: &Planner<'_>,
    statement: &SqlStatement,
) -> Result<Planned> {
    let SqlStatement::CreateSequence {
        temporary,
        if_not_exists,
        name,
        sequence_options,
        owned_by,
        ..
    } = statement
    else {
        return Err(Error::internal("expected CREATE SEQUENCE"));
    };
    let catalog = planner.catalog;
    let sequence = Sequence::new(catalog.qualify_sequence(name)?, sequence_options)?;
    let key = relation_key(&sequence.name);
    let if_exists = IfExists::new(owned_by.is_some(), *if_not_exists);
    let creates =
        |exists: bool| if_exists.creates(Kind::Sequence, &key, exists.then_some(Kind::Sequence));
    if catalog.has_sequence(&key) {
        if !creates(true)? {
            return Ok(Planned::done());
        }
        check_unused(catalog, &key).await?;
    }
    let Some(snapshot) = catalog.snapshot().filter(|_| !temporary) else {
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

pub(in crate::engine) async fn drop_sequences(
    planner: &Planner<'_>,
    names: &[ObjectName],
    if_exists: bool,
) -> Result<Planned> {
    let (catalog, mut keys) = (planner.catalog, Vec::new());
    for name in names {
        match catalog.resolve_sequence(name).map(|it| relation_key(&it)) {
            Ok(key) if catalog.has_sequence(&key) => {
                check_unused(catalog, &key).await?;
                keys.push(key);
            }
            _ if if_exists => {}
            key => return Err(undefined_sequence(&key?)),
        }
    }
    let stored: Vec<&String> = keys.iter().filter(|key| !catalog.has_own_sequence(key)).collect();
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

async fn check_unused(catalog: &SessionCatalog, key: &str) -> Result<()> {
    let is_use = |expr: &Expr| matches!(catalog.sequence_call(expr), Ok(Some((_, name))) if relation_key(&name) == key);
    for (table, declared) in all_declarations(catalog).await {
        if declared.columns.iter().any(|column| has(&column.default, is_use)) {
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

fn undefined_sequence(key: &str) -> Error {
    Error::sql(format!("sequence `{key}` does not exist"))
        .with_code(ErrorCode::UndefinedObject)
        .hint("FROM duckdb_sequences() lists the sequences, and CREATE SEQUENCE adds one")
}
