//! BEGIN, SET TRANSACTION, COMMIT, ROLLBACK and savepoints.

use datafusion::sql::sqlparser::ast::{
    self, TransactionAccessMode, TransactionIsolationLevel, TransactionMode, TransactionModifier,
};
use swath_common::error::{Error, Result};

use crate::binder::identifiers::normalize;
use crate::statement::Statement;
use crate::statement::setting::StandardSetting;
use crate::statement::transaction::{IsolationLevel, TransactionControl};

/// `None` for any other kind of statement.
pub(super) fn convert(statement: &ast::Statement) -> Result<Option<Statement>> {
    use ast::Statement::{Commit, ReleaseSavepoint, Rollback, Savepoint, Set, StartTransaction};
    let control = match statement {
        // No transaction takes locks early.
        StartTransaction {
            modes,
            begin: _,
            transaction: _,
            modifier: None | Some(TransactionModifier::Deferred),
            statements,
            exception: None,
            has_end_keyword: false,
        } if statements.is_empty() => TransactionControl::Begin {
            is_read_only: find_read_only(modes) == Some(true),
            level: find_level(modes),
        },
        Set(ast::Set::SetTransaction { modes, snapshot: None, session: false }) => {
            TransactionControl::SetModes {
                is_read_only: find_read_only(modes),
                level: find_level(modes),
            }
        }
        Set(ast::Set::SetTransaction { modes, snapshot: None, session: true })
            if find_read_only(modes).is_none() =>
        {
            let level = find_level(modes).map(|level| level.to_string());
            return Ok(Some(Statement::Set(StandardSetting::DefaultTransactionIsolation, level)));
        }
        Commit { chain: false, end: _, modifier: None } => TransactionControl::Commit,
        Rollback { chain: false, savepoint: None } => TransactionControl::Rollback,
        Rollback { chain: false, savepoint: Some(name) } => {
            TransactionControl::RollbackTo(normalize(name))
        }
        Savepoint { name } => TransactionControl::Savepoint(normalize(name)),
        ReleaseSavepoint { name } => TransactionControl::Release(normalize(name)),
        StartTransaction { .. } | Commit { .. } | Rollback { .. } => {
            return Err(Error::unsupported("this form of transaction control")
                .hint("use BEGIN, COMMIT or ROLLBACK without further words"));
        }
        _ => return Ok(None),
    };
    Ok(Some(Statement::Transaction(control)))
}

fn find_read_only(modes: &[TransactionMode]) -> Option<bool> {
    modes.iter().rev().find_map(|mode| match mode {
        TransactionMode::AccessMode(access) => Some(*access == TransactionAccessMode::ReadOnly),
        TransactionMode::IsolationLevel(_) => None,
    })
}

fn find_level(modes: &[TransactionMode]) -> Option<IsolationLevel> {
    use TransactionIsolationLevel as Written;
    modes.iter().rev().find_map(|mode| match mode {
        TransactionMode::AccessMode(_) => None,
        TransactionMode::IsolationLevel(level) => Some(match level {
            Written::ReadUncommitted | Written::ReadCommitted => IsolationLevel::ReadCommitted,
            Written::RepeatableRead | Written::Snapshot => IsolationLevel::RepeatableRead,
            Written::Serializable => IsolationLevel::Serializable,
        }),
    })
}
