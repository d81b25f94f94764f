//! The commit of a transaction to its directories and Delta tables, under their locks.
//!
//! One location is published in its usual way. Several go through [`swath_storage::two_phase`].
//!
//! Invariant: the locks are taken in this order: row changes, journals, Delta logs. A change that
//! can conflict is either protected by a lock, or is the one whose commit decides the transaction.

use std::fs::File;
use std::path::PathBuf;

use serde_json::Value;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_storage::table_format::TableFormat;
use swath_storage::two_phase::{Access, Effect, Outcome, Participant, TwoPhaseCommit};

use super::commit::fs_ops::Disk;
use super::commit::{Journals, LockSet, PreparedDirectory};
#[cfg(feature = "delta")]
use super::delta::pending::PreparedTable;
use super::transaction::PendingWrites;

/// Writes that have no conflict. Dropping them undoes them.
pub struct LockedWrites {
    journals: Journals,
    _logs: Vec<File>,
    /// In the order of publication.
    writes: Vec<(Participant, Write)>,
}

enum Write {
    Directory(Box<PreparedDirectory>),
    #[cfg(feature = "delta")]
    Table(Box<PreparedTable>),
}

/// What keeps other writers from making a step fail, in the order of publication.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Protection {
    /// Nothing: the change can conflict, and a store has no locks.
    None,
    /// A lock, which other programs ignore.
    Lock,
    /// It only adds rows, and so can follow the rows of any other writer.
    Append,
}

/// What the steps of a commit need from its statement.
pub struct CommitContext<'a> {
    pub access: &'a Access,
    pub notes: &'a Notes,
    /// Validates the transaction again, after a writer without the locks has committed.
    pub validate: &'a dyn Fn() -> Result<()>,
}

/// Why a commit has not completed.
pub struct Failure {
    pub error: Error,
    /// Whether the changes in memory must stay: they may hold rows that a location has removed, or
    /// belong to a commit that will be finished.
    pub keeps_memory: bool,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure { error, keeps_memory: false }
    }
}

impl PendingWrites {
    /// Ends the transaction, locks its locations and the `read` ones, and checks for conflicts.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    pub fn lock(
        &self,
        read: Vec<PathBuf>,
        is_serializable: bool,
        access: &Access,
        commit_point: &CommitPoint,
    ) -> Result<LockedWrites> {
        let (sandbox, mut locks) = (&access.sandbox, LockSet::default());
        let is_table =
            |it: &PathBuf| TableFormat::from_root(it, sandbox) == Some(TableFormat::Delta);
        let (read_tables, read_directories): (Vec<_>, Vec<_>) =
            read.into_iter().partition(is_table);
        read_directories.iter().for_each(|directory| locks.add_read(directory));
        let directories = self.directories.end().stage(sandbox, commit_point, &mut locks)?;
        let journals = locks.acquire(&Disk(sandbox.clone()), commit_point)?;
        let mut writes = Vec::new();
        for mut directory in directories {
            directory.check(&journals)?;
            writes.push((directory.participant(), Write::Directory(Box::new(directory))));
        }
        #[cfg(not(feature = "delta"))]
        let logs = Vec::new();
        #[cfg(feature = "delta")]
        let (tables, logs) = self.tables.lock(read_tables, access, commit_point)?;
        #[cfg(feature = "delta")]
        for table in tables {
            writes.push((table.commit.participant()?, Write::Table(Box::new(table))));
        }
        sort_writes(&mut writes, is_serializable)?;
        Ok(LockedWrites { writes, journals, _logs: logs })
    }
}

/// Puts writes in the order of publication, and fails if no order makes them atomic.
fn sort_writes(writes: &mut [(Participant, Write)], is_serializable: bool) -> Result<()> {
    let protection = |(participant, write): &(Participant, Write)| {
        if !write.can_conflict(is_serializable) {
            Protection::Append
        } else if participant.is_remote() {
            Protection::None
        } else {
            Protection::Lock
        }
    };
    writes.sort_by_cached_key(|it| (it.0.kind, protection(it), it.0.effect, !it.0.is_remote()));
    let unprotected = writes.iter().filter(|it| protection(it) == Protection::None);
    let names: Vec<&str> = unprotected.map(|(participant, _)| participant.shown()).collect();
    if names.len() < 2 {
        return Ok(());
    }
    let remedy = if is_serializable {
        "under SERIALIZABLE, a transaction can write to only one table in an object store"
    } else {
        "only one table in an object store may get such a change; the others may get appends that read no rows of their table and have no unique key, COPY INTO or BATCH"
    };
    let error = Error::sql(format!(
        "cannot commit to {} together: each change can conflict with another writer, and an object store has no locks",
        names.join(" and ")
    ));
    Err(error
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(remedy)
        .hint("the transaction was rolled back; change these tables in separate transactions"))
}

impl LockedWrites {
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Commits the writes, and the changes that a `catalog` has prepared under the same `id`. This
    /// cannot be canceled.
    pub fn commit(
        mut self,
        id: &str,
        catalog: Option<Participant>,
        context: &CommitContext<'_>,
    ) -> Result<(), Failure> {
        match (&self.writes[..], &catalog) {
            ([], _) => Ok(()),
            ([(_, Write::Directory(directory))], None) => Ok(directory.commit(&self.journals)?),
            #[cfg(feature = "delta")]
            ([(participant, Write::Table(table))], None) => {
                table.publish_files()?;
                let keeps_memory = participant.effect != Effect::Adds;
                table
                    .commit(None, &[], context)?
                    .map_or(Ok(()), |error| Err(Failure { error, keeps_memory }))
            }
            _ => self.commit_in_two_phases(id, catalog, context),
        }
    }

    fn commit_in_two_phases(
        &mut self,
        id: &str,
        catalog: Option<Participant>,
        context: &CommitContext<'_>,
    ) -> Result<(), Failure> {
        let has_catalog = catalog.is_some();
        let participants = Vec::from_iter(self.writes.iter().map(|it| it.0.clone()).chain(catalog));
        let mut commit = TwoPhaseCommit::new(id.to_string(), participants.clone(), context.access);
        let unknown =
            self.prepare_and_decide(id, &mut commit, has_catalog, context).map_err(|error| {
                commit.abort();
                self.writes.iter().for_each(|(_, write)| write.roll_back(&self.journals));
                error.hint("the transaction was rolled back in all locations")
            })?;
        self.writes.iter().for_each(|(_, write)| write.keep_files());
        let names: Vec<&str> = participants.iter().map(Participant::shown).collect();
        if let Some(error) = unknown {
            let error = error.hint(format!(
                "the changes to {} are kept; the next statement that opens them commits them if that version exists, and undoes them otherwise",
                names[1..].join(", ")
            ));
            return Err(Failure { error, keeps_memory: participants[0].effect != Effect::Adds });
        }

        let (outcomes, mut cleaned) = (commit.finish(context.notes), Ok(()));
        for ((_, write), outcome) in self.writes.iter_mut().zip(&outcomes) {
            match (write, outcome) {
                (Write::Directory(directory), Outcome::Committed) => {
                    cleaned = cleaned.and(directory.complete(&self.journals));
                }
                (write, Outcome::Refused(_)) => write.roll_back(&self.journals),
                _ => {}
            }
        }
        let is_refused = |outcome: &Outcome| matches!(outcome, Outcome::Refused(_));
        match commit.explain(&outcomes) {
            None => {
                let message = format!("the transaction was committed to {}", names.join(", "));
                context.notes.add_tagged(NoteKind::Committed, NoteTag::Routine, message);
            }
            Some(error) if outcomes.iter().any(is_refused) => {
                let mut steps = participants.iter().zip(&outcomes);
                let keeps_memory =
                    steps.any(|(it, outcome)| it.effect != Effect::Adds && !is_refused(outcome));
                return Err(Failure { error, keeps_memory });
            }
            // Whoever opens a table publishes its change, and an error would make clients repeat it.
            Some(pending) => {
                let message = format!("{}; {}", pending.message(), pending.hints().join("; "));
                context.notes.add(NoteKind::Committed, message);
            }
        }
        cleaned.map_err(|error| Failure { error, keeps_memory: true })
    }

    /// An error means that nothing is committed. Returns the cause if that is unknown.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    fn prepare_and_decide(
        &mut self,
        id: &str,
        commit: &mut TwoPhaseCommit<'_>,
        has_catalog: bool,
        context: &CommitContext<'_>,
    ) -> Result<Option<Error>> {
        for (position, (_, write)) in self.writes.iter_mut().enumerate() {
            match write {
                Write::Directory(directory) => {
                    commit.prepare(position, Value::Null)?;
                    directory.prepare(id, &self.journals)?;
                }
                #[cfg(feature = "delta")]
                Write::Table(table) => {
                    let change = (position > 0).then(|| table.commit.to_record());
                    commit.prepare(position, change.unwrap_or_default())?;
                    table.publish_files()?;
                }
            }
        }
        if has_catalog {
            commit.prepare(self.writes.len(), Value::Null)?;
        }
        match &self.writes[0].1 {
            Write::Directory(_) => commit.decide().map(|()| None),
            #[cfg(feature = "delta")]
            Write::Table(table) => {
                let later = self.writes[1..].iter().filter_map(|(_, write)| match write {
                    Write::Table(table) => Some(table.as_ref()),
                    Write::Directory(_) => None,
                });
                table.commit(Some(id), &Vec::from_iter(later), context)
            }
        }
    }
}

impl Write {
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    fn can_conflict(&self, is_serializable: bool) -> bool {
        match self {
            Write::Directory(_) => true,
            #[cfg(feature = "delta")]
            Write::Table(table) => is_serializable || table.commit.can_conflict(),
        }
    }

    fn roll_back(&self, journals: &Journals) {
        match self {
            Write::Directory(directory) => directory.roll_back(journals),
            // Its files are deleted when it is dropped.
            #[cfg(feature = "delta")]
            Write::Table(_) => {}
        }
    }

    fn keep_files(&self) {
        match self {
            Write::Directory(_) => {}
            #[cfg(feature = "delta")]
            Write::Table(table) => table.keep_files(),
        }
    }
}
