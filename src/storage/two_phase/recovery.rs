//! Recovery: whoever opens a location finishes or undoes the commits that have a record there.
//!
//! A decided commit is finished even while its writer is alive, so no reader sees one local table
//! after the commit and then another one before it.
//!
//! Invariant: an outcome is never guessed. If the decision cannot be read, a local table does not open.

use std::path::Path;
use std::time::Instant;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;

use super::record::{ABORTED, COMMITTED, POLL_INTERVAL, PREPARED, Record};
use super::{Access, Kind, Outcome, TwoPhaseCommit};

/// What has become of a record in a store.
#[cfg(feature = "delta")]
pub(crate) enum StoreRecovery {
    /// The log needs nothing from it.
    Unchanged,
    /// Its transaction may still commit.
    Undecided,
    /// The log may have a new version.
    Resolved,
    /// The log may lack a version that this process cannot add. It has the warning.
    Behind(String),
}

/// A location that may have records.
#[derive(Clone, Copy)]
pub struct Location<'a> {
    pub kind: Kind,
    /// A canonical path, or a URL without a trailing slash.
    pub path: &'a Path,
    pub access: &'a Access,
}

impl Location<'_> {
    /// Recovers a local location for a reader, which never waits.
    pub fn recover(&self) -> Result<()> {
        self.list_records()?.iter().try_for_each(|id| self.recover_commit(id))
    }

    /// Recovers a local location whose commit lock the caller holds.
    pub fn recover_locked(&self, commit_point: &CommitPoint) -> Result<()> {
        self.list_records()?.iter().try_for_each(|id| {
            self.wait_for_writer(id, commit_point)?;
            self.recover_commit(id)
        })
    }

    /// A process that is killed may release its commit lock before that of its record.
    pub(crate) fn wait_for_writer(&self, id: &str, commit_point: &CommitPoint) -> Result<()> {
        let started = Instant::now();
        while let Some(record) = self.read_record(id)? {
            if record.is_abandoned {
                return Ok(());
            }
            commit_point.check_lock_wait(started)?;
            std::thread::sleep(POLL_INTERVAL);
        }
        // Under the commit lock, an incomplete record is a leftover.
        let _ = self.remove(id, PREPARED);
        Ok(())
    }

    pub(crate) fn recover_commit(&self, id: &str) -> Result<()> {
        let Some(Record { participants, position, is_abandoned, .. }) = self.read_record(id)?
        else {
            return Ok(());
        };
        let commit = TwoPhaseCommit::new(id.to_string(), participants, self.access);
        match commit.resolve(position, is_abandoned) {
            // The writer reports its own failures.
            _ if !is_abandoned => Ok(()),
            Ok(refusal) => refusal.map_or(Ok(()), Err),
            // Another process has recovered it meanwhile.
            Err(_) if !self.has_record(id)? => Ok(()),
            Err(cause) => Err(self.in_doubt(&commit, cause)),
        }
    }

    /// Recovers a commit that has a record in a store. An undecided one may have a live writer, so
    /// its record stays until it `is_expired`. Readers on other machines may have no access to the
    /// other locations, or none to write, so they get a warning where a local reader fails.
    #[cfg(feature = "delta")]
    pub(crate) fn recover_in_store(&self, id: &str, is_expired: bool) -> Result<StoreRecovery> {
        let Ok(Some(Record { participants, position, .. })) = self.read_record(id) else {
            return Ok(StoreRecovery::Resolved);
        };
        let commit = TwoPhaseCommit::new(id.to_string(), participants, self.access);
        if commit.participants[position].has_next_version(id, self.access) {
            // The other participants find the outcome in the log.
            let _ = self.remove(id, PREPARED);
            return Ok(StoreRecovery::Unchanged);
        }
        let cause = match commit.is_committed(false) {
            Ok(true) => match commit.finish_for(position) {
                Ok(None) => return Ok(StoreRecovery::Resolved),
                // Whoever deletes the record is the last to learn of the refusal.
                Ok(Some(refusal)) if matches!(self.read_record(id), Ok(None)) => {
                    return Err(refusal);
                }
                Ok(Some(cause)) | Err(cause) => cause,
            },
            Ok(false) if is_expired => {
                let _ = self.remove(id, PREPARED);
                return Ok(StoreRecovery::Unchanged);
            }
            Err(cause) if is_expired => cause,
            Ok(false) | Err(_) => return Ok(StoreRecovery::Undecided),
        };
        Ok(StoreRecovery::Behind(format!(
            "{} may lack the changes of a committed transaction: {}; to settle it, query the table once with write access to all locations of that transaction",
            commit.participants[position].name,
            cause.message()
        )))
    }

    fn in_doubt(&self, commit: &TwoPhaseCommit<'_>, cause: Error) -> Error {
        let names: Vec<&str> = commit.participants.iter().map(|it| it.name.as_str()).collect();
        let message = format!(
            "cannot recover an interrupted commit to {}: {}",
            names.join(", "),
            cause.message()
        );
        let [marker, record] = [COMMITTED, PREPARED].map(|suffix| self.file(&commit.id, suffix));
        let error = cause.without_hints().reworded(message, str::to_string);
        // Callers would take other codes for a table that does not exist.
        let error = if error.is_conflict() { error } else { error.with_code(ErrorCode::IoError) };
        error.hint("query the table once with write access to all these locations").hint(format!(
            "if one is gone, create the empty file {} to keep the changes here, or delete {} to discard them",
            marker.display(),
            record.display()
        ))
    }
}

impl TwoPhaseCommit<'_> {
    /// Fails if the participant at `position` is still unresolved afterwards. Returns the error to
    /// report if it has refused its change.
    fn resolve(&self, position: usize, is_abandoned: bool) -> Result<Option<Error>> {
        let (location, notes) = (self.location(position), Notes::default());
        // The user has made the decision for this location.
        if position > 0 && location.has_file(&self.id, COMMITTED)? {
            if let Outcome::Refused(cause) = self.publish(position, &notes)? {
                return Err(cause);
            }
            location.remove(&self.id, PREPARED)?;
            return location.remove(&self.id, COMMITTED).map(|()| None);
        }
        if !self.is_committed(is_abandoned)? {
            if is_abandoned {
                self.abort();
            }
            return Ok(None);
        }
        self.finish_for(position)
    }

    /// The same after the decision to commit.
    fn finish_for(&self, position: usize) -> Result<Option<Error>> {
        let outcomes = self.finish(&Notes::default());
        if let Outcome::Pending(cause) = &outcomes[position] {
            return Err(cause.clone());
        }
        let is_refused = outcomes.iter().any(|it| matches!(it, Outcome::Refused(_)));
        Ok(self.explain(&outcomes).filter(|_| is_refused).map(|error| {
            let message =
                format!("an earlier transaction was interrupted, and {}", error.message());
            error.reworded(message, str::to_string).hint("this statement can run again")
        }))
    }

    /// Reads the decision. If the commit `is_abandoned`, a negative result is final.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    fn is_committed(&self, is_abandoned: bool) -> Result<bool> {
        let (first, location) = (&self.participants[0], self.location(0));
        location.enter()?;
        #[cfg(feature = "delta")]
        if first.kind == Kind::Delta {
            return first.has_version(&self.id, is_abandoned, self.access);
        }
        // In this order: a marker is created before the record is deleted.
        let has_record = location.has_record(&self.id)?;
        let is_committed = location.has_file(&self.id, COMMITTED)?;
        match is_committed || has_record || location.has_file(&self.id, ABORTED)? {
            true => Ok(is_committed),
            false => Err(Error::data(format!("{} was deleted or replaced", first.name))),
        }
    }
}
