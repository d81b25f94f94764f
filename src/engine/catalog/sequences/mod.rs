//! Sequences of a session and of its catalog.
//!
//! Invariant: a catalog commits the position of a sequence before its values are used. A statement
//! that fails or is killed leaves a gap, and never causes a repeated value.
//!
//! The position is committed once for each batch of values. Each call in `VALUES` is a batch of its
//! own, so omitting a column is faster than writing `DEFAULT` in many rows.

mod counter;
mod functions;

use std::collections::{BTreeMap, HashMap};

use datafusion::common::TableReference;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{name_parts, normalize};
use swath_storage::catalog::Change;

pub(crate) use self::counter::Sequence;
use super::definitions::Object;
use super::names::{DEFAULT_SCHEMA, relation_key, undefined_schema};
use super::schema::SessionSchema;
use super::session_catalog::SessionCatalog;

/// By lower-case name.
#[derive(Debug, Default)]
pub(crate) struct SessionSequences {
    pub(crate) temporary: BTreeMap<String, Sequence>,
    /// What `nextval` last returned in this session.
    current: HashMap<String, i64>,
}

impl SessionSchema {
    fn next_values(&self, key: &str, count: usize) -> Result<Vec<i64>> {
        self.change_sequence(key, |sequence| sequence.advance(count))
    }

    fn set_value(&self, key: &str, value: i64, is_used: bool) -> Result<()> {
        let used = Vec::from_iter(is_used.then_some(value));
        self.change_sequence(key, |sequence| sequence.move_to(value, is_used).map(|()| used))
            .map(drop)
    }

    /// `change` returns the values that it has used.
    fn change_sequence(
        &self,
        key: &str,
        change: impl FnOnce(&mut Sequence) -> Result<Vec<i64>>,
    ) -> Result<Vec<i64>> {
        let mut sequences = self.sequences.lock();
        let values = match sequences.temporary.get_mut(key) {
            Some(sequence) => change(sequence)?,
            None => self.change_stored_sequence(key, change)?,
        };
        sequences.current.extend(values.last().map(|last| (key.to_string(), *last)));
        Ok(values)
    }

    fn change_stored_sequence(
        &self,
        key: &str,
        change: impl FnOnce(&mut Sequence) -> Result<Vec<i64>>,
    ) -> Result<Vec<i64>> {
        let snapshot = self.snapshot().ok_or_else(|| undefined_sequence(key))?;
        let mut values = Vec::new();
        // Not the commit of the statement, which keeps its lease and can still be canceled.
        snapshot.catalog.commit_position(key, |now| {
            let entry = now.sequences.get(key).ok_or_else(|| undefined_sequence(key))?;
            let Object::Sequence(mut sequence) = entry.object.clone()? else {
                return Err(undefined_sequence(key));
            };
            values = change(&mut sequence)?;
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
    pub(crate) fn sequences(&self) -> Vec<(Sequence, bool)> {
        let session_sequences = self.default_schema().sequences.lock().temporary.clone();
        let mut found: Vec<_> =
            session_sequences.into_values().map(|sequence| (sequence, true)).collect();
        for entry in self.snapshot().iter().flat_map(|now| now.definitions.sequences.values()) {
            if let Ok(Object::Sequence(sequence)) = &entry.object {
                found.push((Sequence::clone(sequence), false));
            }
        }
        found
    }

    pub(crate) fn has_temporary_sequence(&self, key: &str) -> bool {
        self.default_schema().sequences.lock().temporary.contains_key(key)
    }

    pub(crate) fn has_sequence(&self, key: &str) -> bool {
        self.has_temporary_sequence(key)
            || self.snapshot().is_some_and(|now| now.definitions.sequences.contains_key(key))
    }

    pub(crate) fn forget_sequence(&self, key: &str) {
        let mut sequences = self.default_schema().sequences.lock();
        sequences.temporary.remove(key);
        sequences.current.remove(key);
    }

    /// The name with its schema, which is the current one unless it is written.
    pub(crate) fn qualify_sequence(&self, name: &ObjectName) -> Result<TableReference> {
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
    pub(crate) fn resolve_sequence(&self, name: &ObjectName) -> Result<TableReference> {
        let qualified = self.qualify_sequence(name)?;
        let path = self.search_path().into_iter().chain([DEFAULT_SCHEMA.to_string()]);
        let found = path
            .map(|schema| TableReference::partial(schema, qualified.table()))
            .find(|it| name.0.len() == 1 && self.has_sequence(&relation_key(it)));
        Ok(found.unwrap_or(qualified))
    }
}

pub(crate) fn undefined_sequence(key: &str) -> Error {
    Error::sql(format!("sequence `{key}` does not exist"))
        .with_code(ErrorCode::UndefinedObject)
        .hint("FROM duckdb_sequences() lists the sequences, and CREATE SEQUENCE adds one")
}
