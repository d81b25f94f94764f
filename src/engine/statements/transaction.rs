//! BEGIN, COMMIT, ROLLBACK and savepoints, and what other statements may do between them.

use super::effect::{Effect, effect_of};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::NoteKind;
use crate::engine::catalog::pending::Prepared;
use crate::engine::catalog::session_catalog::SessionCatalog;
use crate::engine::catalog::stored::lock_tables;
use crate::engine::catalog::transaction::{Modes, TransactionStatus};
use crate::engine::planner::statement::{Mode, Statement};
use crate::engine::planner::{Planned, Planner};
use crate::engine::table::memory::MemoryTable;
use crate::engine::table::names_files;
use crate::engine::table::stored::merge_small_files;
use crate::sql::binder::identifiers::view_key;
use crate::sql::statement::Statement as SqlStatement;
use crate::sql::statement::maintain::Command;
use crate::sql::statement::table_names::as_location;
use crate::sql::statement::transaction::TransactionControl;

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
            catalog.begin(Modes { is_serializable, is_read_only }).await?;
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

/// A commit that fails undoes the transaction.
async fn end(planner: &mut Planner<'_>, commits: bool) -> Result<()> {
    let catalog = planner.catalog;
    let mut ended = catalog.end_transaction()?;
    if ended.modes.is_read_only {
        planner.executor.runtime.set_read_only(false);
    }
    let committed = match ended.changes.take() {
        _ if !commits => return catalog.undo(ended).await,
        _ if ended.is_failed => Err(Error::sql("cannot commit: a write of the transaction failed")
            .with_code(ErrorCode::FailedTransaction)
            .hint("the transaction was rolled back")),
        Some(changes) => commit(planner, changes, ended.modes.is_serializable).await,
        None => planner.executor.commit(),
    };
    let Err(error) = committed else { return Ok(()) };
    // The statement may be canceled, which would end it where it yields.
    Err(match pollster::block_on(tokio::task::unconstrained(catalog.undo(ended))) {
        Ok(()) => error,
        Err(kept) => error.hint(kept.message()),
    })
}

async fn commit(planner: &mut Planner<'_>, changes: Prepared, is_serializable: bool) -> Result<()> {
    let keys = changes.table_keys();
    let _locks = lock_tables(&changes.committed, &planner.executor, &keys)?;
    changes.commit(&planner.executor, is_serializable)?;
    for key in &keys {
        // The commit has taken effect, and the next write merges what this one leaves.
        let _ = merge_small_files(planner, key).await;
    }
    Ok(())
}

/// Checks that a statement may start. Returns whether its failure would fail a transaction.
pub(in crate::engine) fn enter_transaction(
    catalog: &SessionCatalog,
    statement: &Statement,
) -> Result<bool> {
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

/// Whether a statement in a transaction changes a table that a rollback cannot restore. Fails unless
/// the session allows that.
pub(super) async fn is_immediate_write(
    planner: &Planner<'_>,
    statement: &SqlStatement,
) -> Result<bool> {
    if planner.catalog.transaction_status() == TransactionStatus::Idle {
        return Ok(false);
    }
    let is_immediate = match (statement, statement.written_table()) {
        (SqlStatement::Maintenance(it), _) => {
            !it.command.only_reads()
                && !matches!(it.command, Command::Optimize | Command::Vacuum { .. })
        }
        (SqlStatement::CreateTable(table), _) => as_location(&table.name).is_some(),
        (SqlStatement::Drop(_) | SqlStatement::Rename(_), _) | (_, None) => false,
        (_, Some(name)) if names_files(planner, name) => true,
        (SqlStatement::Change(_) | SqlStatement::CopyInto(_), Some(name)) => {
            let key = view_key(name);
            planner.catalog.stored_kind(&key).is_none()
                && MemoryTable::find(planner, name).await.is_ok_and(|it| it.as_foreign().is_some())
        }
        _ => false,
    };
    if is_immediate && !planner.executor.runtime.settings().immediate_file_writes {
        return Err(Error::unsupported("changing a directory or a Delta table in a transaction")
            .hint("run the statement outside the transaction, where it is atomic by itself")
            .hint("to let it commit at once: SET swath.immediate_file_writes = on"));
    }
    Ok(is_immediate)
}

pub(super) fn report_immediate_write(planner: &Planner<'_>) {
    planner.catalog.record_immediate_write();
    let message = "the statement is already committed: ROLLBACK cannot undo it";
    planner.executor.notes.add(NoteKind::Committed, message.to_string());
}
