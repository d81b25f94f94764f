//! The clauses of a general window call that are not expressions.

use serde::{Deserialize, Serialize};

/// How a call is evaluated.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Spec {
    pub(crate) units: Units,
    pub(crate) start: Bound,
    pub(crate) end: Bound,
    pub(crate) exclude: Exclude,
    /// Whether the first key of the window is descending.
    pub(crate) is_descending: bool,
    /// The directions of the ORDER BY among the arguments.
    pub(crate) order: Vec<Direction>,
    pub(crate) is_distinct: bool,
    pub(crate) ignores_nulls: bool,
}

impl Spec {
    /// Whether the frames depend on the ORDER BY keys of the window.
    pub(crate) fn needs_keys(&self) -> bool {
        self.units != Units::Rows || matches!(self.exclude, Exclude::Group | Exclude::Ties)
    }
}

/// What the offsets of a frame count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Units {
    Rows,
    Range,
    Groups,
}

/// One end of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Bound {
    Unbounded,
    Preceding,
    CurrentRow,
    Following,
}

/// The rows that are removed from a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Exclude {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// The direction of a sort key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Direction {
    pub(crate) descending: bool,
    pub(crate) nulls_first: bool,
}
