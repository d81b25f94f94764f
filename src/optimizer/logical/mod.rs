//! Logical optimizer rules.
//!
//! | Rule | Only for speed | Effect |
//! |---|---|---|
//! | `build_side` | yes | The smaller input of a join is its build side |
//! | `case_to_filter` | yes | Many `sum(CASE WHEN k = 1 THEN x END)` use FILTER instead |
//! | `common_subplan` | yes | An aggregate that is used twice is computed once |
//! | `distinct_to_group_by` | yes | `count(DISTINCT x)` groups by `x` first |
//! | `eliminate_group_keys` | yes | Keys derived from other keys are computed per group |
//! | `grouping_sets` | yes | ROLLUP and CUBE derive their sets from the finest groups |
//! | `join_reorder` | yes | Inner and semi joins are ordered by estimated size |
//! | `list_limit_pushdown` | yes | An ordered list keeps only the items that are read |
//! | `recursive_nullability` | no | A recursive CTE accepts nullable columns from its terms |
//! | `tie_break` | no | The groups that a LIMIT returns do not depend on scheduling |
//!
//! The planner calls three of them directly: `tie_break` before all other rules, and
//! `common_subplan` and `grouping_sets` on the optimized plan.

pub(crate) mod build_side;
pub(crate) mod case_to_filter;
pub(crate) mod common_subplan;
pub(crate) mod distinct_to_group_by;
pub(crate) mod eliminate_group_keys;
pub(crate) mod grouping_sets;
pub(crate) mod join_reorder;
pub(crate) mod list_limit_pushdown;
pub(crate) mod recursive_nullability;
pub(crate) mod tie_break;
