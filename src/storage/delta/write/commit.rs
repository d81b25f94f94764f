//! Optimistic concurrency control: version `n + 1` belongs to the one writer that creates its file.
//!
//! A writer that loses checks its change against the new version and tries the next one. Neither
//! "exists" nor a timeout proves a loss, because the client retries requests whose response was
//! lost. So after any failure the stored commit is read back and compared.
//!
//! Invariant: an error means that the commit is not in the log and never will be.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use bytes::Bytes;
use delta_kernel::{KernelError, Snapshot};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::replaced::Replaced;
use url::Url;

use super::actions::now_ms;
use super::{DeltaTable, Files, LiveFile, Operation, Transaction};
use crate::backoff::Backoff;

/// How many versions a writer tries to get.
/// Limit (Tables): Attempts of a Delta write to commit among concurrent writers
const ATTEMPTS_MAX: u32 = 200;
/// How often the request for one version is sent while its outcome is unknown.
const SENDS_MAX: u32 = 3;
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(4), max: Duration::from_millis(250), jitter: 1.0 };

/// How a commit ended, unless it is known to have failed.
#[derive(Debug)]
pub enum Outcome {
    /// The change is in the table. A checkpoint that was due may have failed.
    Committed { replaced: Replaced, checkpoint_error: Option<Error> },
    /// Another writer committed the same batch.
    Duplicate,
    /// The change may be in the table or may still arrive, so its files must stay.
    Unknown(Error),
}

/// The result of the race for one version.
pub(super) enum Race {
    Won,
    Lost,
    Unknown(Error),
}

impl DeltaTable {
    /// Commits a change that was prepared for this version of the table.
    ///
    /// # Errors
    /// When the log cannot be written or the statement is canceled. A conflict with another commit
    /// is a transient error, after which the statement can run again.
    pub fn commit(&self, transaction: &Transaction, commit_point: &CommitPoint) -> Result<Outcome> {
        let mut latest = self.clone();
        for attempt in 0..ATTEMPTS_MAX {
            commit_point.check()?;
            let checked = latest.version();
            latest.refresh()?;
            if matches!(transaction.operation, Operation::Change(..)) {
                latest.check_commits_after(checked)?;
            }
            if let Some(batch) = &transaction.batch
                && latest.version() != self.version()
                && latest.has_batch(batch)?
            {
                return Ok(Outcome::Duplicate);
            }
            self.check_conflict(&latest, transaction.reads_table || self.checks_keys)?;
            let version = latest.version().map_or(0, |version| version.saturating_add(1));
            // A checkpoint would keep a superseded file for longer than the record of its removal.
            let lists_files =
                transaction.operation != Operation::Append || latest.is_checkpoint_due(version);
            let Files { live, superseded } =
                if lists_files { latest.files()? } else { Files::default() };
            let removed = latest.files_to_remove(transaction, live)?;
            let record = latest.record_load(transaction)?;
            let is_empty = transaction.files.is_empty() && transaction.layout.actions.is_empty();
            if is_empty
                && removed.is_empty()
                && superseded.is_empty()
                && transaction.batch.is_none()
                && record.is_empty()
            {
                return Ok(Outcome::Committed {
                    replaced: Replaced::default(),
                    checkpoint_error: None,
                });
            }
            latest.check_definition_change(&transaction.layout.actions)?;
            let timestamp = latest.next_timestamp()?;
            let text = transaction.serialize(&removed, &superseded, latest.version(), timestamp);
            let url = self.commit_url(version)?;
            match self.race(&url, (text + &record).into(), commit_point)? {
                Race::Won => {
                    if transaction.reads_table
                        || self.checks_keys
                        || matches!(
                            transaction.operation,
                            Operation::Overwrite | Operation::ReplacePartitions
                        )
                    {
                        self.set_exclusive();
                    }
                    let checkpoint_error = latest.checkpoint_if_due(version).err();
                    return Ok(Outcome::Committed { replaced: sum_up(&removed), checkpoint_error });
                }
                Race::Unknown(cause) => return Ok(Outcome::Unknown(self.unknown(version, &cause))),
                Race::Lost => commit_point.reopen(),
            }
            back_off(attempt);
        }
        Err(self.conflict(&format!("other writers took each of the next {ATTEMPTS_MAX} versions")))
    }

    pub(in crate::delta) fn refresh(&mut self) -> Result<()> {
        self.snapshot = match self.snapshot.take() {
            Some(known) => {
                let latest = Snapshot::builder_from(known).build(self.log.engine());
                Some(latest.map_err(|error| self.log.error(error))?)
            }
            None => self.load()?,
        };
        Ok(())
    }

    /// Fails if a change that was prepared for this version cannot follow `latest`. A version that
    /// changes no data leaves what the change has read as it was.
    pub(super) fn check_conflict(&self, latest: &DeltaTable, reads_table: bool) -> Result<()> {
        let Some(new) = &latest.snapshot else { return Ok(()) };
        let Some(old) = &self.snapshot else {
            return Err(self.conflict("another writer created it"));
        };
        let is_newer = new.version() != old.version();
        let (old, new) = (old.table_configuration(), new.table_configuration());
        if old.metadata() != new.metadata() || old.protocol() != new.protocol() {
            return Err(self.conflict("another writer changed its schema, properties or protocol"));
        }
        if is_newer && reads_table && !latest.is_only_maintained_after(self.version())? {
            // Writers that keep conflicting must not restart at the same moment. One that holds
            // locks would delay all others.
            if !self.log.engine.storage.is_committing {
                back_off(u32::MAX);
            }
            return Err(self.conflict("another writer changed it after the statement read it"));
        }
        Ok(())
    }

    fn files_to_remove(
        &self,
        transaction: &Transaction,
        live: Vec<LiveFile>,
    ) -> Result<Vec<LiveFile>> {
        match &transaction.operation {
            Operation::Append => Ok(Vec::new()),
            Operation::Overwrite => Ok(live),
            Operation::ReplacePartitions => {
                let id = |values: &_| self.partition_id(&transaction.layout, values);
                let replaced = transaction.files.iter().map(|file| id(&file.partition_values));
                let replaced = replaced.collect::<Result<HashSet<_>>>()?;
                let mut removed = Vec::new();
                for file in live {
                    if replaced.contains(&id(&file.partition_values)?) {
                        removed.push(file);
                    }
                }
                Ok(removed)
            }
            Operation::Optimize(read) | Operation::Change(_, read) => {
                let vectors: HashMap<_, _> =
                    live.iter().map(|file| (&file.path, &file.deletion_vector)).collect();
                match read.iter().all(|one| vectors.get(&one.path) == Some(&&one.deletion_vector)) {
                    true => Ok(read.clone()),
                    false => Err(self.conflict("another writer changed a file that was read")),
                }
            }
        }
    }

    /// The in-commit timestamp of the next version, if the table has them. They must increase.
    pub(super) fn next_timestamp(&self) -> Result<Option<i64>> {
        let Some(snapshot) = &self.snapshot else { return Ok(None) };
        let last = snapshot.reader().get_in_commit_timestamp(self.log.engine());
        let last = last.map_err(|error| self.log.error(error))?;
        Ok(last.map(|last| now_ms().max(last.saturating_add(1))))
    }

    /// Tries to create a commit file, and finds out who did.
    pub(super) fn race(&self, url: &Url, bytes: Bytes, commit_point: &CommitPoint) -> Result<Race> {
        let _lock = self.log.lock(commit_point)?;
        commit_point.pass()?;
        self.put_commit(url, bytes).inspect_err(|_| commit_point.reopen())
    }

    fn put_commit(&self, url: &Url, bytes: Bytes) -> Result<Race> {
        let storage = self.log.engine().storage_handler();
        let mut sent_count = 0;
        loop {
            let Err(failure) = storage.put(url, bytes.clone(), false) else { return Ok(Race::Won) };
            let failure = self.log.error(failure);
            sent_count += 1;
            let denial_codes = [ErrorCode::InsufficientPrivilege, ErrorCode::FeatureNotSupported];
            let is_denied = sent_count == 1 && denial_codes.contains(&failure.code());
            match self.read_commit(url) {
                Ok(Some(stored)) if stored == bytes => return Ok(Race::Won),
                Ok(Some(_)) => return Ok(Race::Lost),
                // Only a request over the network can take effect after it has failed.
                Ok(None) if is_denied || !self.is_remote() => return Err(failure),
                _ if sent_count == SENDS_MAX => return Ok(Race::Unknown(failure)),
                _ => back_off(u32::MAX),
            }
        }
    }

    pub(super) fn read_commit(&self, url: &Url) -> Result<Option<Bytes>, KernelError> {
        let storage = self.log.engine().storage_handler();
        match storage
            .read_files(vec![(url.clone(), None)])
            .and_then(|mut all| all.next().transpose())
        {
            Err(error) if matches!(error.without_backtrace(), KernelError::FileNotFound(_)) => {
                Ok(None)
            }
            read => read,
        }
    }

    pub(super) fn conflict(&self, cause: &str) -> Error {
        self.invalid(cause)
            .with_code(ErrorCode::SerializationFailure)
            .hint("nothing was written; run the statement again")
            .transient()
    }

    pub(super) fn unknown(&self, version: u64, cause: &Error) -> Error {
        let cause = cause.message();
        self.invalid(format!("it is unknown whether version {version} was committed: {cause}"))
            .with_code(ErrorCode::IoError)
            .hint("check history('table') before writing the rows again")
            .hint("a COPY with BATCH 'name' can always be repeated safely")
    }
}

fn sum_up(removed: &[LiveFile]) -> Replaced {
    Replaced {
        file_count: removed.len() as u64,
        len_bytes: removed.iter().try_fold(0_u64, |sum, file| sum.checked_add(file.size)),
        row_count: removed.iter().try_fold(0_u64, |sum, file| sum.checked_add(file.row_count?)),
    }
}

/// Waits for a random time, whose bound doubles with each attempt.
pub(super) fn back_off(attempt: u32) {
    std::thread::sleep(BACKOFF.choose_pause(attempt));
}
