//! Logical optimizer rules.
//!
//! | Rule | Only for speed | Effect |
//! |---|---|---|
//! | `aggregate_join_keys` | yes | A join with grouped rows is keyed by the group keys alone |
//! | `build_side` | yes | The smaller input of a join is its build side |
//! | `case_to_filter` | yes | Many `sum(CASE WHEN k = 1 THEN x END)` use FILTER instead |
//! | `common_subplan` | yes | An aggregate that is used twice is computed once |
//! | `computed_structs` | yes | A struct is computed once for all fields that are read |
//! | `constant_rows` | yes | Literals and their casts are evaluated straight to a batch |
//! | `decode_dictionaries` | yes | Categorical columns are dictionaries only in the result |
//! | `eager_aggregation` | yes | Rows are aggregated by their join keys before the join |
//! | `eliminate_group_keys` | yes | Keys derived from other keys are computed per group |
//! | `empty_scan` | yes | A scan whose filter is never true is an empty relation |
//! | `expand_distinct` | yes | On a cluster, DISTINCT aggregates group by their values first |
//! | `grouping_sets` | yes | ROLLUP and CUBE derive their sets from the finest groups |
//! | `join_reorder` | yes | Inner and semi joins are ordered by estimated size |
//! | `list_limit_pushdown` | yes | An ordered list keeps only the items that are read |
//! | `memory_scans` | yes | A filter skips the batches of a table in memory by their zone maps |
//! | `not_in` | yes | NOT IN with a small subquery is a plain anti join |
//! | `outer_to_inner` | yes | An outer join whose NULLs a later filter or join drops is an inner join |
//! | `postpone_left_join` | yes | Inner joins that do not add rows run before a left join |
//! | `prune_columns` | yes | Unused columns are dropped before the analyzer sees them |
//! | `recursive_nullability` | no | A recursive CTE accepts nullable columns from its terms |
//! | `regexp_groups` | yes | Several groups of one pattern are extracted in one pass |
//! | `semi_join_reduction` | yes | On a cluster, the keys of a small input filter the other before its shuffle |
//! | `shared_ctes` | no | A CTE with several references is computed once |
//! | `shared_quantiles` | yes | Several quantiles of one value share one list of values |
//! | `tie_break` | no | The groups that a LIMIT returns do not depend on scheduling |
//! | `window_filters` | no | The FILTER of a window aggregate becomes an argument |
//! | `window_quantile` | yes | `quantile_disc` over a window builds no lists |
//!
//! The planner calls some of them directly: `tie_break`, `constant_rows`, `decode_dictionaries`,
//! `shared_ctes` and `prune_columns` before all other rules; then, on the optimized plan,
//! `memory_scans`, `common_subplan`, `grouping_sets`, `window_filters`, `eager_aggregation`,
//! `aggregate_join_keys`, `not_in`, `computed_structs`, `shared_quantiles`, `regexp_groups`,
//! `build_side`, `expand_distinct` and `semi_join_reduction`.

pub(crate) mod aggregate_join_keys;
pub(crate) mod build_side;
pub(crate) mod case_to_filter;
pub mod common_subplan;
pub(crate) mod computed_structs;
pub mod constant_rows;
pub mod decode_dictionaries;
pub(crate) mod eager_aggregation;
pub(crate) mod eliminate_group_keys;
pub(crate) mod empty_scan;
pub(crate) mod expand_distinct;
pub(crate) mod grouping_sets;
pub(crate) mod join_reorder;
pub(crate) mod list_limit_pushdown;
pub mod memory_scans;
pub(crate) mod not_in;
pub(crate) mod outer_to_inner;
pub(crate) mod postpone_left_join;
pub(crate) mod prune_columns;
pub(crate) mod recursive_nullability;
pub(crate) mod regexp_groups;
pub(crate) mod semi_join_reduction;
pub mod shared_ctes;
pub(crate) mod shared_quantiles;
pub mod tie_break;
pub(crate) mod window_filters;
pub(crate) mod window_quantile;
