//! BEGIN, COMMIT, ROLLBACK and savepoints, and what other statements may do between them.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_dataset::transaction::FileTransaction;
use swath_sql::binder::identifiers::view_key;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::transaction::TransactionControl;

use super::effect::{Effect, effect_of};
use crate::catalog::pending::Prepared;
use crate::catalog::session_catalog::SessionCatalog;
use crate::catalog::stored::lock_tables;
use crate::catalog::transaction::{Modes, TransactionStatus};
use crate::planner::statement::{Mode, Statement};
use crate::planner::{Planned, Planner};
use crate::table::memory::MemoryTable;
use crate::table::names_files;
use crate::table::stored::merge_small_files;
use crate::write::immediate::check_immediate_write;

pub(super) async fn run_control(
    planner: &mut Planner<'_>,
    control: &TransactionControl,
) -> Result<Planned> {
    let (catalog, runtime) = (planner.catalog, &planner.executor.runtime);
    if *control != TransactionControl::Commit {
        planner.executor.commit()?;
    }
    match control {
        &TransactionControl::Begin { is_read_only, is_serializable } => {
            let is_read_only = is_read_only && !runtime.is_read_only();
            let files = Arc::default();
            catalog.begin(Modes { is_serializable, is_read_only }, Arc::clone(&files)).await?;
            *runtime.transaction.lock() = Some(files);
            if is_read_only {
                runtime.set_read_only(true);
            }
        }
        TransactionControl::Commit => end(planner, true).await?,
        TransactionControl::Rollback => end(planner, false).await?,
        TransactionControl::Savepoint(name) => {
            catalog.add_savepoint(name, runtime.options().is_restricted).await?;
        }
        TransactionControl::Release(name) => catalog.release_savepoint(name)?,
        TransactionControl::RollbackTo(name) => catalog.roll_back_to(name).await?,
    }
    Ok(Planned::done())
}

/// A commit that fails undoes the transaction, unless a part of it has taken effect.
async fn end(planner: &mut Planner<'_>, commits: bool) -> Result<()> {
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
            false => commit(planner, changes, &ended.files, ended.modes, &mut committed),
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
    files: &FileTransaction,
    modes: Modes,
    committed: &mut Vec<String>,
) -> Result<()> {
    let executor = &planner.executor;
    let (changes, unwritten) = match changes {
        Some(changes) if changes.is_empty() => (None, Some(changes)),
        changes => (changes, None),
    };
    let lock =
        |changes: &Prepared| lock_tables(&changes.committed, executor, &changes.table_keys());
    let _locks = changes.as_ref().map(lock).transpose()?;
    let unchanged = if modes.is_serializable { files.check_reads() } else { Ok(()) };
    let writes = files.prepare(&executor.storage.sandbox, &executor.cancellation.commit_point)?;
    if changes.is_some() || !writes.is_empty() {
        unchanged?;
        // What it writes to files may depend on what it has read from the catalog.
        unwritten.filter(|_| modes.is_serializable).map_or(Ok(()), |it| it.check_unchanged())?;
    }
    match changes {
        Some(changes) => {
            changes.commit(executor, modes.is_serializable)?;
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

/// Checks that a statement may start. Returns whether its failure would fail a transaction.
pub(crate) fn enter_transaction(catalog: &SessionCatalog, statement: &Statement) -> Result<bool> {
    use TransactionControl::{Commit, Rollback, RollbackTo};
    match (catalog.transaction_status(), &statement.parsed) {
        (TransactionStatus::Idle, _) => Ok(false),
        _ if matches!(statement.mode, Mode::Describe(_)) => Ok(false),
        (_, SqlStatement::Transaction(Commit | Rollback | RollbackTo(_))) => Ok(false),
        (TransactionStatus::Failed, _) => {
            Err(Error::sql("an earlier write of this transaction failed")
                .with_code(ErrorCode::FailedTransaction)
                .hint("run ROLLBACK, or ROLLBACK TO a savepoint"))
        }
        (_, parsed) => {
            let is_write = matches!(effect_of(catalog, parsed), Effect::Temporary | Effect::Write);
            if is_write {
                catalog.record_write();
            }
            Ok(is_write)
        }
    }
}

/// Whether a statement in a transaction changes a table that a program stores itself. Fails unless
/// the session allows that.
pub(super) async fn is_immediate_write(
    planner: &Planner<'_>,
    statement: &SqlStatement,
) -> Result<bool> {
    let (SqlStatement::Change(_) | SqlStatement::CopyInto(_), Some(name)) =
        (statement, statement.written_table())
    else {
        return Ok(false);
    };
    let is_foreign = planner.catalog.transaction_status() != TransactionStatus::Idle
        && !names_files(planner, name)
        && planner.catalog.stored_kind(&view_key(name)).is_none()
        && MemoryTable::find(planner, name).await.is_ok_and(|it| it.as_foreign().is_some());
    Ok(is_foreign && check_immediate_write(planner, "a registered table")?)
}
