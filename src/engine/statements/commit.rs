//! The end of a transaction: COMMIT and ROLLBACK.

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, NoteTag};

use super::validate::Validation;
use crate::catalog::pending::Prepared;
use crate::catalog::stored::lock_tables;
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
    let (keys, mut committed) = (changes.as_ref().map(Prepared::table_keys), Vec::new());
    let result =
        match ended.is_failed {
            true => Err(Error::sql("a write of the transaction failed")
                .with_code(ErrorCode::FailedTransaction)),
            false => commit(planner, changes, &ended, &mut committed),
        };
    let Err(error) = result else {
        if committed.len() > 1 {
            let parts = committed.join(", then ");
            let message = format!("the transaction was committed in separate steps: {parts}");
            planner.executor.notes.add_tagged(NoteKind::Committed, NoteTag::Routine, message);
        }
        for key in keys.iter().flatten() {
            // The commit has taken effect, and the next write merges what this one leaves.
            let _ = merge_small_files(planner, key).await;
        }
        return Ok(());
    };
    if !committed.is_empty() {
        // Not a serialization failure, after which clients would repeat all statements.
        let (parts, cause) = (committed.join(", "), error.message());
        return Err(Error::data(format!("only the changes to {parts} were committed: {cause}"))
            .with_code(ErrorCode::IoError)
            .hint("the other locations are unchanged; repeat only their statements"));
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

/// Commits the catalog and then each location, after checking all for conflicts. Those that have
/// taken effect are added to `committed`.
fn commit(
    planner: &Planner<'_>,
    changes: Option<Prepared>,
    ended: &Ended,
    committed: &mut Vec<String>,
) -> Result<()> {
    let executor = &planner.executor;
    let (validation, modes) = (Validation::new(planner, ended, changes.as_ref()), ended.modes);
    let changes = changes.filter(|changes| !changes.is_empty());
    let lock =
        |changes: &Prepared| lock_tables(&changes.committed, executor, &changes.table_keys());
    let _locks = changes.as_ref().map(lock).transpose()?;
    let writes = ended
        .files
        .writes
        .prepare(&executor.storage.sandbox, &executor.cancellation.commit_point)?;
    validation.check(changes.is_some() || !writes.is_empty())?;
    match changes {
        Some(changes) => {
            changes.commit(executor, modes.is_serializable())?;
            committed.push("the catalog".to_string());
        }
        None => executor.commit()?,
    }
    for write in writes {
        let shown = write.shown();
        write.commit(&executor.notes)?;
        committed.push(shown);
    }
    Ok(())
}
