//! Detection of lost updates between clients that take turns in one session.
//!
//! A client may not replace rows of a table if another one has done so since the client read it.
//! Tables are recorded where they are bound, so views, macros and spellings make no difference.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::listing::StorageContext;

use super::read_set::canonical;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum TableId {
    Key(String),
    Location(PathBuf),
}

impl TableId {
    pub(crate) fn from_location(location: &str, storage: &StorageContext) -> Self {
        TableId::Location(canonical(location, storage).unwrap_or_else(|| location.into()))
    }

    fn may_overlap(&self, other: &TableId) -> bool {
        let (TableId::Location(one), TableId::Location(other)) = (self, other) else {
            return self == other;
        };
        let is_plain = |part: &&OsStr| !part.to_string_lossy().contains(['*', '?', '[', '{']);
        one.iter().take_while(is_plain).zip(other.iter().take_while(is_plain)).all(|(a, b)| a == b)
    }
}

/// What one client has read and replaced in its transaction. Clones belong to the same client.
#[derive(Debug, Clone, Default)]
pub struct UpdateCheck {
    commits: Arc<Mutex<Commits>>,
    client: Arc<Mutex<Accesses>>,
    /// The commits that the statement of this clone is sure to see.
    seen_count: u64,
}

#[derive(Debug, Default)]
struct Commits {
    count: u64,
    /// The number of the last commit that replaced rows of each table.
    last: HashMap<TableId, u64>,
}

#[derive(Debug, Default)]
struct Accesses {
    /// The number of commits before the first read of each table.
    read: HashMap<TableId, u64>,
    replaced: HashSet<TableId>,
}

impl UpdateCheck {
    /// The check of another client of the same session.
    #[must_use]
    pub fn new_client(&self) -> Self {
        UpdateCheck { commits: Arc::clone(&self.commits), ..Self::default() }
    }

    /// Starts over for the next transaction of the client.
    pub fn end_transaction(&self, may_have_committed: bool) {
        let Accesses { replaced, .. } = std::mem::take(&mut *self.client.lock());
        if may_have_committed {
            let mut commits = self.commits.lock();
            commits.count += 1;
            let number = commits.count;
            commits.last.extend(replaced.into_iter().map(|table| (table, number)));
        }
    }

    pub(crate) fn for_statement(&self) -> Self {
        let seen_count = self.commits.lock().count;
        UpdateCheck { seen_count, ..self.clone() }
    }

    pub(crate) fn record_read(&self, table: TableId) {
        self.client.lock().read.entry(table).or_insert(self.seen_count);
    }

    pub(crate) fn record_replacement(&self, table: TableId, shown: &str) -> Result<()> {
        let (mut client, commits) = (self.client.lock(), self.commits.lock());
        let is_stale = client.read.iter().any(|(read, seen_count)| {
            read.may_overlap(&table)
                && commits.last.iter().any(|(changed, number)| {
                    number > seen_count && changed.may_overlap(read) && changed.may_overlap(&table)
                })
        });
        if is_stale {
            let message =
                format!("another connection has changed `{shown}` after this transaction read it");
            return Err(Error::sql(message)
                .with_code(ErrorCode::SerializationFailure)
                .hint("roll back, and run the transaction again")
                .permanent());
        }
        client.replaced.insert(table);
        Ok(())
    }
}
