//! Physical optimizer rules.
//!
//! | Rule | Only for speed | Effect |
//! |---|---|---|
//! | `cached_statistics` | no | The statistics of a long chain of joins are derived once for a rule |
//! | `hash_window` | yes | Windows partition by hashing and evaluate whole columns |
//! | `late_materialization` | yes | A top-N, also of each group, reads its other columns only for its rows |
//! | `list_unnest` | yes | Unnesting one list does not copy its items |
//! | `long_rows` | yes | Filters and exchanges above scans collect rows up to a size in bytes |
//! | `unpivot` | yes | A wide UNPIVOT passes its columns on without building lists |
//! | `memoize_expr` | yes | Expensive functions run once per distinct string |
//! | `memory_partitions` | no | The partitions of a table in memory are consecutive |
//! | `nan_pruning` | yes | A Parquet scan prunes by filters on floats, although their NaNs are canonicalized |
//! | `nested_pruning` | yes | A Parquet scan reads only the struct fields that are used above it |
//! | `parquet_scan` | yes | Parquet files are decoded for selected rows only |
//! | `partition_wise_aggregate` | yes | GROUP BY a Hive partition key needs no exchange |
//! | `partitioned_top_n` | yes | `rank() <= n` and `row_number() <= n` sort only the top rows of each group |
//! | `predicate_reorder` | no | Cheap conjuncts run first, and those that can fail last |
//! | `range_join` | yes | A join on inequalities searches a sorted index |
//! | `recursive_cte` | no | The step of a recursive CTE can read the previous iteration several times |
//! | `row_order` | no | Operators that need the order of their input get it |
//! | `top_n_filter` | yes | A filter below a top-N does not wait for a full batch |
//! | `union_order` | no | Each branch of UNION ALL keeps its ORDER BY |
//!
//! `hash_window`, `range_join` and `parquet_scan` run after all other rules; see [`super::passes`].

pub(crate) mod cached_statistics;
pub(crate) mod hash_window;
pub(crate) mod late_materialization;
pub(crate) mod list_unnest;
pub(crate) mod long_rows;
pub(crate) mod memoize_expr;
pub(crate) mod memory_partitions;
pub(crate) mod nan_pruning;
pub(crate) mod nested_pruning;
pub(crate) mod parquet_scan;
pub(crate) mod partition_wise_aggregate;
pub(crate) mod partitioned_top_n;
pub(crate) mod predicate_reorder;
pub(crate) mod range_join;
pub(crate) mod recursive_cte;
pub mod row_order;
pub(crate) mod top_n_filter;
pub(crate) mod union_order;
pub(crate) mod unpivot;
