//! Two-phase commit of a transaction that has changed several locations.
//!
//! ```text
//! prepare   each participant stores its change out of sight, with a record that names all of them
//! decide    the first one gets its Delta version or, if it is a directory, a marker
//! finish    each one publishes its change and deletes its record
//! ```
//!
//! Finishing is idempotent and takes no lock, so whoever finds a record runs the same code as the
//! writer ([`recovery`]). `docs/internals/commits.md` explains the order of the participants.
//!
//! Invariant: a record is untrusted, so it cannot change the rows of another location. That needs an
//! equal record there.

mod record;
mod recovery;

use std::fs::File;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::platform::paths::path_text;

pub(crate) use self::record::id_of_record;
use self::record::{ABORTED, COMMITTED, PREPARED};
pub use self::record::{BEGIN, COMMIT, JOURNAL, is_decision_marker};
pub use self::recovery::Location;
#[cfg(feature = "delta")]
pub(crate) use self::recovery::StoreRecovery;
use crate::object_store::{self, Objects};
use crate::sandbox::Sandbox;

/// The start of the ID of each two-phase commit.
pub const ID_PREFIX: &str = "tx-";

pub fn new_id() -> String {
    format!("{ID_PREFIX}{}", uuid::Uuid::new_v4().simple())
}

/// The locations that a process may use.
#[derive(Debug, Clone, Default)]
pub struct Access {
    pub sandbox: Sandbox,
    /// `None` where the credentials of a session are not available.
    pub objects: Option<Objects>,
    /// The catalog of the session, which may be outside the sandbox.
    pub catalog: Option<PathBuf>,
}

/// In the order of publication: another program can refuse the step of a Delta table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Delta,
    Directory,
    Catalog,
}

/// What a change does to the rows of a location, in the order of publication.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    Adds,
    Changes,
    Removes,
}

/// A location that the transaction changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Participant {
    pub kind: Kind,
    pub effect: Effect,
    /// Its URL or canonical path at the time of the commit.
    pub(crate) name: String,
    /// The ID of a Delta table that exists, and the version against which the change was validated.
    pub(crate) base: Option<(String, u64)>,
    /// Where it is now.
    #[serde(skip)]
    pub(crate) path: PathBuf,
}

impl Participant {
    pub fn new(kind: Kind, effect: Effect, path: PathBuf) -> Self {
        Participant { kind, effect, name: path_text(&path), base: None, path }
    }

    /// Its name in messages.
    pub fn shown(&self) -> &str {
        if self.kind == Kind::Catalog { "the catalog" } else { &self.name }
    }

    pub fn is_remote(&self) -> bool {
        object_store::is_url(&self.name)
    }

    /// Rows are removed only after each step that may hold their copies and can be refused.
    fn depends_on(&self, earlier: &Participant) -> bool {
        self.effect != Effect::Adds
            && earlier.kind == Kind::Delta
            && earlier.effect != Effect::Removes
    }
}

/// What has become of a participant after the decision to commit.
#[derive(Debug, Clone)]
pub enum Outcome {
    Committed,
    /// Its record stays, and the next statement that opens it tries again.
    Pending(Error),
    /// It stays unchanged, because a writer that has seen neither its lock nor its record has made a
    /// conflicting commit.
    Refused(Error),
}

pub struct TwoPhaseCommit<'a> {
    id: String,
    /// Not empty. The first one holds the decision, and is not a catalog.
    participants: Vec<Participant>,
    access: &'a Access,
    /// The locks on the local records, which show that their writer is alive.
    locks: Vec<File>,
}

impl<'a> TwoPhaseCommit<'a> {
    /// The participants must be in the order of publication.
    pub fn new(id: String, participants: Vec<Participant>, access: &'a Access) -> Self {
        TwoPhaseCommit { id, participants, access, locks: Vec::new() }
    }

    fn location(&self, idx: usize) -> Location<'_> {
        let Participant { kind, path, .. } = &self.participants[idx];
        Location { kind: *kind, path, access: self.access }
    }

    /// Records the decision to commit in the first participant, which is a directory.
    pub fn decide(&self) -> Result<()> {
        self.location(0).create_marker(&self.id, COMMITTED)
    }

    /// Publishes what is not yet published, after the decision to commit.
    pub fn finish(&self, notes: &Notes) -> Vec<Outcome> {
        let mut outcomes: Vec<Outcome> = Vec::new();
        for (idx, participant) in self.participants.iter().enumerate() {
            let mut earlier = self.participants.iter().zip(&outcomes);
            let obstacle = earlier.find(|(earlier, outcome)| {
                participant.depends_on(earlier) && !matches!(outcome, Outcome::Committed)
            });
            let outcome = match obstacle {
                Some((_, outcome)) => outcome.clone(),
                None => self.publish(idx, notes).unwrap_or_else(Outcome::Pending),
            };
            outcomes.push(outcome);
        }
        // Only now, so that a reader of one location finds the others that are not yet published.
        for (idx, outcome) in outcomes.iter().enumerate() {
            // A record that stays leads to the same outcome again.
            if !matches!(outcome, Outcome::Pending(_))
                && let Err(error) = self.remove_record(idx)
            {
                let record = self.location(idx).file(&self.id, PREPARED);
                let message = format!(
                    "the commit could not delete its record {}, which slows each read of the table until it is deleted: {}",
                    path_text(&record),
                    error.message()
                );
                notes.add_tagged(NoteKind::NotWritten, NoteTag::Routine, message);
            }
        }
        self.remove_unused_marker(COMMITTED);
        outcomes
    }

    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    fn publish(&self, idx: usize, notes: &Notes) -> Result<Outcome> {
        let participant = &self.participants[idx];
        if idx == 0 && participant.kind == Kind::Delta {
            return Ok(Outcome::Committed);
        }
        // Before the log is read: whoever deletes the record has committed first.
        let change = self.read_change(idx)?;
        #[cfg(feature = "delta")]
        if participant.kind == Kind::Delta {
            return participant.publish_version(&self.id, change, self.access, notes);
        }
        if change.is_some() {
            self.location(idx).commit_entry(&self.id)?;
        }
        Ok(Outcome::Committed)
    }

    /// Deletes the records of a transaction that will never commit. Without its record, a prepared
    /// change is garbage.
    pub fn abort(&self) {
        let mut others = 1..self.participants.len();
        others.clone().for_each(|idx| drop(self.remove_record(idx)));
        if self.participants[0].kind == Kind::Delta
            || others.all(|idx| self.is_finished(idx))
            || self.location(0).has_record(&self.id).unwrap_or(false)
                && self.location(0).create_marker(&self.id, ABORTED).is_ok()
        {
            let _ = self.remove_record(0);
        }
        self.remove_unused_marker(ABORTED);
    }

    /// Whether a local participant no longer needs the decision. A missing one may come back, and
    /// one at another path may be a copy.
    fn is_finished(&self, idx: usize) -> bool {
        let Participant { name, path, .. } = &self.participants[idx];
        self.location(idx).has_record(&self.id).is_ok_and(|has_record| !has_record)
            && path.is_dir()
            && path_text(path) == *name
    }

    fn remove_unused_marker(&self, marker: &str) {
        if self.participants[0].kind == Kind::Directory
            && (0..self.participants.len()).all(|idx| self.is_finished(idx))
        {
            let _ = self.location(0).remove(&self.id, marker);
        }
    }

    /// The error that says what is committed, if that is not everything. It is not a serialization
    /// failure, after which clients would repeat all statements.
    pub fn explain(&self, outcomes: &[Outcome]) -> Option<Error> {
        let (mut committed, mut pending, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        let (mut first_cause, mut old_rows) = (None, Vec::new());
        for (participant, outcome) in self.participants.iter().zip(outcomes) {
            let Participant { name, effect, base, .. } = participant;
            let (names, cause) = match outcome {
                Outcome::Committed => (&mut committed, None),
                Outcome::Pending(cause) => (&mut pending, Some(cause)),
                Outcome::Refused(cause) => (&mut refused, Some(cause)),
            };
            names.push(participant.shown());
            first_cause = first_cause.or(cause);
            if let (None, Some((_, version)), true) = (cause, base, *effect != Effect::Adds) {
                old_rows.push(format!("version {version} of {name} has its earlier rows"));
            }
        }
        let cause = first_cause?;
        let [committed, pending, refused] = [committed, pending, refused].map(|it| it.join(", "));
        let mut hints = Vec::new();
        if !pending.is_empty() {
            hints.push(format!(
                "the next statement that opens {pending} finishes the commit; do not repeat the changes"
            ));
        }
        let state = if refused.is_empty() {
            format!("the transaction is committed, but not yet published in {pending}")
        } else {
            hints.push(format!("nothing has changed in {refused}; repeat only those statements"));
            hints.extend(cause.hints().iter().cloned().chain(old_rows));
            format!("only the changes to {committed} were committed")
        };
        let error = Error::data(format!("{state}: {}", cause.message()));
        Some(hints.into_iter().fold(error.with_code(ErrorCode::IoError), Error::hint))
    }
}

#[cfg(test)]
mod tests;
