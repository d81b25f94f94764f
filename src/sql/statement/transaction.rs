//! The statements that begin and end a transaction.

#[derive(Debug, Clone, PartialEq)]
pub enum TransactionControl {
    Begin { is_read_only: bool, is_serializable: bool },
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
}
