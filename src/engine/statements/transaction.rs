//! BEGIN, COMMIT, ROLLBACK and savepoints, and what other statements may do between them.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::transaction::{IsolationLevel, TransactionControl};

use super::access::{Access, Action, Home};
use super::commit::end;
use super::effect::{Effect, effect_of};
use super::find_table::find_table;
use crate::catalog::session_catalog::SessionCatalog;
use crate::catalog::transaction::{Modes, TransactionStatus};
use crate::planner::statement::{Mode, Statement};
use crate::planner::{Planned, Planner};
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
        &TransactionControl::Begin { is_read_only, level } => {
            let level = level.unwrap_or_else(|| *catalog.default_level.lock());
            let is_read_only = is_read_only && !runtime.is_read_only();
            begin(planner, Modes { level, is_read_only }).await?;
            if is_read_only {
                runtime.set_read_only(true);
            }
        }
        &TransactionControl::SetModes { is_read_only, level } => {
            let old = catalog.modes()?;
            // A transaction never makes a read-only session writable.
            let may_write = old.is_read_only || !runtime.is_read_only();
            let is_read_only = may_write && is_read_only.unwrap_or(old.is_read_only);
            catalog.set_modes(Modes { level: level.unwrap_or(old.level), is_read_only })?;
            if is_read_only != old.is_read_only {
                runtime.set_read_only(is_read_only);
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

async fn begin(planner: &Planner<'_>, modes: Modes) -> Result<()> {
    let files = Arc::default();
    planner.catalog.begin(modes, Arc::clone(&files)).await?;
    *planner.executor.runtime.transaction.lock() = Some(files);
    Ok(())
}

/// The transaction of a statement that runs others. It restores the session when that ends, which a
/// canceled one does at any point.
pub(super) struct SessionGuard<'a, 'b> {
    pub(super) planner: &'a mut Planner<'b>,
    search_path: Vec<String>,
    /// False if the session had a transaction already.
    pub(super) owns_transaction: bool,
}

impl<'a, 'b> SessionGuard<'a, 'b> {
    pub(super) async fn enter(planner: &'a mut Planner<'b>, level: IsolationLevel) -> Result<Self> {
        let catalog = planner.catalog;
        let owns_transaction = catalog.transaction_status() == TransactionStatus::Idle;
        if owns_transaction {
            begin(planner, Modes { level, is_read_only: false }).await?;
            catalog.record_write();
        }
        Ok(SessionGuard { planner, search_path: catalog.search_path(), owns_transaction })
    }
}

impl Drop for SessionGuard<'_, '_> {
    fn drop(&mut self) {
        let catalog = self.planner.catalog;
        if self.owns_transaction && catalog.transaction_status() != TransactionStatus::Idle {
            // The statement reports why it has failed, and none of its writes was immediate.
            let _ = pollster::block_on(tokio::task::unconstrained(end(self.planner, false)));
        }
        catalog.set_search_path(std::mem::take(&mut self.search_path));
    }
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
            let effect = effect_of(catalog, parsed);
            let is_setting = effect == Effect::Setting || matches!(parsed, SqlStatement::Show(_));
            if !is_setting || matches!(parsed, SqlStatement::SetVariable(..)) {
                catalog.record_read();
            }
            let is_write = matches!(effect, Effect::Temporary | Effect::Write);
            if is_write {
                catalog.record_write();
            }
            Ok(is_write)
        }
    }
}

/// Whether a statement in a transaction changes a table that a program stores itself. Fails unless
/// the session allows that.
pub(super) async fn is_immediate_write(planner: &Planner<'_>, access: &Access) -> Result<bool> {
    let (Action::Append | Action::Edit | Action::Merge, [target]) =
        (access.action, &access.targets[..])
    else {
        return Ok(false);
    };
    let is_foreign = planner.catalog.transaction_status() != TransactionStatus::Idle
        && matches!(target.home, Home::Other | Home::Shared(_))
        && find_table(planner, &target.name).await.is_ok_and(|it| it.as_foreign(planner).is_some());
    Ok(is_foreign && check_immediate_write(planner, "a registered table")?)
}
