//! Logical optimizer rules.
//!
//! | Rule | Only for speed | Effect |
//! |---|---|---|
//! | `common_subplan` | yes | An aggregate that is used twice is computed once |
//! | `distinct_to_group_by` | yes | `count(DISTINCT x)` groups by `x` first |
//! | `eliminate_group_keys` | yes | Keys derived from other keys are computed per group |
//! | `join_reorder` | yes | Inner and semi joins are ordered by estimated size |
//! | `recursive_nullability` | no | A recursive CTE accepts nullable columns from its terms |
//! | `tie_break` | no | The groups that a LIMIT returns do not depend on scheduling |
//!
//! The planner calls two of them directly: `tie_break` before all other rules, and `common_subplan`
//! on the optimized plan.

pub(crate) mod common_subplan;
pub(crate) mod distinct_to_group_by;
pub(crate) mod eliminate_group_keys;
pub(crate) mod join_reorder;
pub(crate) mod recursive_nullability;
pub(crate) mod tie_break;
