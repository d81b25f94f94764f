//! Physical optimizer rules.

pub(crate) mod late_materialization;
pub(crate) mod memoize_expr;
pub(crate) mod parquet_filter_pushdown;
pub(crate) mod partition_wise_aggregate;
pub(crate) mod partitioned_top_n;
pub(crate) mod predicate_reorder;
pub(crate) mod spill_plan;
