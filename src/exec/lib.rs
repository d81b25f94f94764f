//! Execution: our physical operators and expressions, spilling, resource limits and progress, and
//! how [`explain`] shows them. Nothing here knows SQL, datasets or sessions.

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

/// Makes a wrapper expression compare, hash and display like the expression that it wraps.
macro_rules! as_wrapped {
    ($type:ident, $wrapped:ident) => {
        impl PartialEq for $type {
            fn eq(&self, other: &Self) -> bool {
                self.$wrapped.eq(&other.$wrapped)
            }
        }

        impl Eq for $type {}

        impl std::hash::Hash for $type {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                std::hash::Hash::hash(&self.$wrapped, state);
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&self.$wrapped, f)
            }
        }
    };
}

pub mod aggregate_cache;
pub mod array_bounds;
mod build_dictionaries;
pub mod byte_coalesce;
mod concat;
mod counting_sort;
mod cross_join;
pub mod explain;
pub mod expr;
pub mod external_sort;
pub mod hash_aggregate;
pub mod hash_join;
pub mod input_order;
pub mod late_materialization;
pub mod loop_join;
mod nested_loop;
pub mod ordered_coalesce;
mod own_time;
pub mod parquet_scan;
pub mod partitioned_top_n;
#[warn(missing_docs, reason = "`swath` re-exports from it")]
pub mod progress;
pub mod property_barrier;
pub mod range_join;
pub mod recursive_cte;
pub mod resources;
pub mod session_pool;
pub mod shared_subplan;
pub mod spill;
pub mod spool;
#[warn(missing_docs, reason = "`swath` re-exports from it")]
pub mod stage_graph;
#[cfg(test)]
mod testing;
pub mod unnest;
pub mod unpivot;
pub mod window;

use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateInputMode, AggregateMode};
use swath_common::selection::set_indices;
use swath_common::traverse::Traverse;

pub type Expr = Arc<dyn PhysicalExpr>;

/// The indices of the columns that some expressions refer to, in ascending order.
pub fn column_indices<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<usize> {
    let columns = exprs.into_iter().flat_map(collect_columns);
    let mut indices: Vec<usize> = columns.map(|column| column.index()).collect();
    indices.sort_unstable();
    indices.dedup();
    indices
}

/// Replaces each column of an expression by the expression at its index.
///
/// # Errors
/// When the expression cannot be rebuilt.
pub fn substitute_columns(expr: &Expr, columns: &[Expr]) -> Result<Expr> {
    let replace = |expr: Expr| {
        Ok(match expr.downcast_ref::<Column>() {
            Some(column) => Transformed::yes(Arc::clone(&columns[column.index()])),
            None => Transformed::no(expr),
        })
    };
    // Bottom-up, so that a replacement is not rewritten again.
    Arc::clone(expr).transform_up(replace).data()
}

/// Remaps the columns of an expression to a projection; `kept` lists its columns in ascending
/// order. Columns are matched by index, because two may share a name.
///
/// # Errors
/// When the expression cannot be rebuilt.
pub fn remap_columns(
    expr: &Arc<dyn PhysicalExpr>,
    kept: &[usize],
) -> Result<Arc<dyn PhysicalExpr>> {
    let renumber = |expr: Arc<dyn PhysicalExpr>| {
        let Some(column) = expr.downcast_ref::<Column>() else { return Ok(Transformed::no(expr)) };
        let at = kept.partition_point(|idx| *idx < column.index());
        if at == column.index() {
            return Ok(Transformed::no(expr));
        }
        Ok(Transformed::yes(Arc::new(Column::new(column.name(), at)) as _))
    };
    Arc::clone(expr).transform_up(renumber).data()
}

/// After this long, a task yields its thread, which also allows it to be canceled.
const TIME_SLICE: Duration = Duration::from_millis(10);

/// Keeps a task from holding its thread for long.
struct YieldTimer(Instant);

impl YieldTimer {
    fn new() -> Self {
        YieldTimer(Instant::now())
    }

    async fn rest(&mut self) {
        if self.0.elapsed() > TIME_SLICE {
            tokio::task::yield_now().await;
            self.0 = Instant::now();
        }
    }
}

/// One phase of an aggregate, over input rows or over the states of an earlier phase.
pub fn phase(
    aggregate: &AggregateExec,
    mode: AggregateMode,
    input: Arc<dyn ExecutionPlan>,
) -> Result<AggregateExec> {
    let groups = match mode.input_mode() {
        AggregateInputMode::Raw => aggregate.group_expr().clone(),
        AggregateInputMode::Partial => aggregate.group_expr().as_final(),
    };
    let (functions, filters) = (aggregate.aggr_expr().to_vec(), aggregate.filter_expr().to_vec());
    AggregateExec::try_new(mode, groups, functions, filters, input, aggregate.input_schema())
}
