//! BEGIN, COMMIT, ROLLBACK and savepoints.

use datafusion::sql::sqlparser::ast::{
    self, TransactionAccessMode, TransactionIsolationLevel, TransactionMode, TransactionModifier,
};
use swath_common::error::{Error, Result};

use crate::binder::identifiers::normalize;
use crate::statement::transaction::TransactionControl;

/// `None` for any other kind of statement.
pub(super) fn convert(statement: &ast::Statement) -> Result<Option<TransactionControl>> {
    use ast::Statement::{Commit, ReleaseSavepoint, Rollback, Savepoint, StartTransaction};
    Ok(Some(match statement {
        // No transaction takes locks early, and every isolation level gets at least a snapshot.
        StartTransaction {
            modes,
            begin: _,
            transaction: _,
            modifier: None | Some(TransactionModifier::Deferred),
            statements,
            exception: None,
            has_end_keyword: false,
        } if statements.is_empty() => TransactionControl::Begin {
            is_read_only: modes
                .contains(&TransactionMode::AccessMode(TransactionAccessMode::ReadOnly)),
            is_serializable: modes.contains(&TransactionMode::IsolationLevel(
                TransactionIsolationLevel::Serializable,
            )),
        },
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
    }))
}
