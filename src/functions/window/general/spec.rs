//! The clauses of a general window call that are not expressions.

use serde::{Deserialize, Serialize};

/// How a call is evaluated.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Spec {
    pub units: Units,
    pub start: Bound,
    pub end: Bound,
    pub exclude: Exclude,
    /// Whether the first key of the window is descending.
    pub is_descending: bool,
    /// The directions of the ORDER BY among the arguments.
    pub order: Vec<Direction>,
    pub is_distinct: bool,
    pub ignores_nulls: bool,
}

impl Spec {
    /// Whether the frames depend on the ORDER BY keys of the window.
    pub fn needs_keys(&self) -> bool {
        self.units != Units::Rows || matches!(self.exclude, Exclude::Group | Exclude::Ties)
    }
}

/// What the offsets of a frame count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Units {
    Rows,
    Range,
    Groups,
}

/// One end of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Bound {
    Unbounded,
    Preceding,
    CurrentRow,
    Following,
}

/// The rows that are removed from a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Exclude {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// The direction of a sort key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Direction {
    pub descending: bool,
    pub nulls_first: bool,
}
