//! Logical plans as the binder builds them and the optimizer reads them: our own nodes and markers,
//! and the questions that both ask about a plan.

pub(crate) mod builders;
pub(crate) mod cte_marker;
pub(crate) mod dependencies;
pub(crate) mod expr_properties;
pub(crate) mod inspect;
pub(crate) mod outer_refs;
pub(crate) mod using_key;
pub(crate) mod work_table;

/// The prefix of the list that holds the values of a wide UNPIVOT.
pub(crate) const UNPIVOT_LIST: &str = "unpivot";
