//! Workarounds for defects in DataFusion's optimizer. Start here to upgrade DataFusion.
//!
//! The table of all workarounds, including those outside this directory, is in
//! `tests/workarounds/cases/` and is rendered in `docs/workarounds.md`. Each entry reproduces its
//! defect on plain DataFusion, so after an upgrade a failing entry names the code to delete. Every
//! rule in this directory must have an entry.

pub(crate) mod aggregate_dynamic_filter;
pub(crate) mod aggregate_order_by;
pub(crate) mod cast_statistics;
pub(crate) mod computed_sort_keys;
pub(crate) mod constant_equivalence;
pub(crate) mod disabled_rules;
pub mod filter_barriers;
pub(crate) mod filter_below_global_aggregate;
pub(crate) mod filter_growth;
pub(crate) mod functional_dependencies;
pub(crate) mod grouping_set_names;
pub(crate) mod in_list_simplify;
pub(crate) mod join_key_names;
pub(crate) mod join_literal_order;
pub(crate) mod lambda_positions;
pub(crate) mod map_key_type;
pub(crate) mod mark_join_fields;
pub(crate) mod negative_zero;
pub(crate) mod not_in_nulls;
pub(crate) mod null_equality;
pub(crate) mod null_struct_fields;
pub(crate) mod range_ordering;
pub(crate) mod regex_match_all;
pub(crate) mod shadowed_columns;
pub(crate) mod shifted_sum_names;
pub(crate) mod sort_properties;
pub(crate) mod sort_pushdown;
pub(crate) mod spanning_join_keys;
pub(crate) mod stale_schemas;
pub(crate) mod unmet_distribution;
pub(crate) mod unmet_ordering;
pub(crate) mod unwrap_lossy_cast;
pub(crate) mod volatile_predicates;
pub(crate) mod window_key_aliases;
pub(crate) mod window_string_view;
