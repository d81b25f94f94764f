//! The statements that begin and end a transaction.

use std::fmt;

/// Which commits of other sessions a transaction sees.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum IsolationLevel {
    /// Each statement sees those before it.
    ReadCommitted,
    /// All statements see one version of each table.
    #[default]
    RepeatableRead,
    /// The transaction fails if its result could differ from that of running alone.
    Serializable,
}

impl IsolationLevel {
    /// The level with this name in SQL, in any case. `READ UNCOMMITTED` gives `READ COMMITTED`.
    pub fn named(name: &str) -> Option<Self> {
        match name.to_lowercase().as_str() {
            "read committed" | "read uncommitted" => Some(Self::ReadCommitted),
            "repeatable read" => Some(Self::RepeatableRead),
            "serializable" => Some(Self::Serializable),
            _ => None,
        }
    }
}

impl fmt::Display for IsolationLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        })
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum TransactionControl {
    Begin { is_read_only: bool, level: Option<IsolationLevel> },
    SetModes { is_read_only: Option<bool>, level: Option<IsolationLevel> },
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
}
