//! Logical plans as the binder builds them and the optimizer reads them: our own nodes and markers,
//! and the questions that both ask about a plan.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod builders;
pub mod cte_marker;
pub mod dependencies;
pub mod expr_properties;
pub mod field_text;
pub mod input_order;
pub mod inspect;
pub mod outer_refs;
pub mod recursive_types;
pub mod repeatable;
pub mod row_search;
pub mod total_order;
pub mod using_key;
pub mod work_table;

/// The prefix of the list that holds the values of a wide UNPIVOT.
pub const UNPIVOT_LIST: &str = "unpivot";
