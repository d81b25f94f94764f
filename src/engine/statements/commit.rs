//! The end of a transaction: COMMIT and ROLLBACK.
//!
//! Invariant: a commit validates its transaction after it has taken all locks, in this order: the
//! tables of the catalog, the locations, the catalog.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_output::locked_writes::{CommitContext, Failure};
use swath_storage::two_phase::{self, Access};

use super::validate::Validation;
use crate::catalog::pending::Prepared;
use crate::catalog::stored::{lock_tables, renew_lease};
use crate::catalog::transaction::Ended;
use crate::planner::Planner;
use crate::table::stored::merge_small_files;

/// A commit that fails undoes the transaction, unless a part of it has taken effect.
pub(super) async fn end(planner: &mut Planner<'_>, commits: bool) -> Result<()> {
    let catalog = planner.catalog;
    let mut ended = catalog.end_transaction()?;
    *planner.executor.runtime.transaction.lock() = None;
    planner.executor.storage.transaction = None;
    if ended.modes.is_read_only {
        planner.executor.runtime.set_read_only(false);
    }
    if !commits {
        return catalog.undo(ended).await;
    }
    let changes = ended.changes.take();
    let keys = changes.as_ref().map(Prepared::table_keys);
    let result = match ended.is_failed {
        true => Err(Failure::from(
            Error::sql("a write of the transaction failed").with_code(ErrorCode::FailedTransaction),
        )),
        false => commit(planner, changes, &ended),
    };
    let Err(Failure { error, keeps_memory }) = result else {
        for key in keys.iter().flatten() {
            // The commit has taken effect, and the next write merges what this one leaves.
            if renew_lease(catalog, &mut planner.executor).is_ok() {
                let _ = merge_small_files(planner, key).await;
            }
        }
        return Ok(());
    };
    if keeps_memory {
        return Err(error.permanent());
    }
    let error = match error.code() {
        ErrorCode::FailedTransaction => rolled_back(&error, "the transaction was rolled back"),
        ErrorCode::SerializationFailure => {
            rolled_back(&error, "the transaction was rolled back; run it again")
        }
        _ => error.permanent(),
    };
    // The statement may be canceled, which would end it where it yields.
    Err(match pollster::block_on(tokio::task::unconstrained(catalog.undo(ended))) {
        Ok(()) => error,
        Err(kept) => error.hint(kept.message()),
    })
}

fn rolled_back(cause: &Error, hint: &str) -> Error {
    let error = cause.clone().without_hints().permanent();
    error.reworded(format!("cannot commit: {}", cause.message()), str::to_string).hint(hint)
}

/// Locks, validates, and publishes the changes to the catalog and to all locations.
fn commit(planner: &Planner<'_>, changes: Option<Prepared>, ended: &Ended) -> Result<(), Failure> {
    let (executor, is_serializable) = (&planner.executor, ended.modes.is_serializable());
    let commit_point = &executor.cancellation.commit_point;
    let validation = Validation::new(planner, ended, changes.as_ref());
    let store = changes.as_ref().map(|changes| Arc::clone(&changes.committed.store));
    let changes = changes.filter(|changes| !changes.is_empty());
    let directory = store.as_ref().and_then(|store| store.as_directory());
    let catalog = directory.map(|store| store.directory().to_path_buf());
    let access = &Access { catalog, ..executor.storage.commit_access() };

    let lock =
        |changes: &Prepared| lock_tables(&changes.committed, executor, &changes.table_keys());
    let _table_locks = changes.as_ref().map(lock).transpose()?;
    let read = validation.read_locations();
    let writes = ended.files.writes.lock(read, is_serializable, access, commit_point)?;
    let has_writes = changes.is_some() || !writes.is_empty();
    let store = store.filter(|_| changes.is_some() || has_writes && validation.reads_catalog());
    let mut catalog_lock = match store.as_ref().map(|store| store.lock_commits(commit_point)) {
        // A catalog that cannot be written can still be read.
        Some(Err(error))
            if changes.is_none()
                && matches!(
                    error.code(),
                    ErrorCode::InsufficientPrivilege | ErrorCode::IoError
                ) =>
        {
            None
        }
        locked => locked.transpose()?,
    };
    let validate = &|| validation.check(has_writes);
    validate()?;

    let (id, mut prepared) = (two_phase::new_id(), None);
    match changes.zip(catalog_lock.as_mut()) {
        Some((changes, lock)) => {
            if !writes.is_empty() {
                lock.begin_two_phase(&id);
            }
            changes.commit(executor, is_serializable, lock)?;
            prepared = lock.take_participant();
        }
        None => executor.commit()?,
    }
    let context = CommitContext { access, notes: &executor.notes, validate };
    let committed = writes.commit(&id, prepared, &context);
    if let Some((store, lock)) = store.zip(catalog_lock) {
        let is_committed = committed.as_ref().err().is_none_or(|failure| failure.keeps_memory);
        store.end_two_phase(lock, is_committed);
    }
    committed
}
