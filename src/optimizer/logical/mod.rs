//! Logical optimizer rules.

pub(crate) mod common_subplan;
pub(crate) mod distinct_to_group_by;
pub(crate) mod eliminate_group_keys;
pub(crate) mod join_reorder;
pub(crate) mod tie_break;
