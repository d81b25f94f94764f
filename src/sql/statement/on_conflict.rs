//! The syntax of INSERT ... ON CONFLICT.

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use super::change::Clause;

#[derive(Debug, Clone, PartialEq)]
pub struct OnConflict {
    pub key: ConflictKey,
    pub resolution: Resolution,
    /// Whether it was written as OR IGNORE or OR REPLACE.
    pub is_shorthand: bool,
}

/// The key whose conflicts are resolved.
#[derive(Debug, Clone, PartialEq)]
pub enum ConflictKey {
    Unstated,
    Columns(Vec<Ident>),
    Constraint(ObjectName),
}

/// What becomes of a row whose key is taken.
#[derive(Debug, Clone, PartialEq)]
pub enum Resolution {
    Ignore,
    /// Updates the columns that the INSERT lists.
    Replace,
    Update(Box<Clause>),
}
