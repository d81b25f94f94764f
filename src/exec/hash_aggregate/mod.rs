//! Parallel hash aggregation within one process: the partial aggregate, the exchange and the final
//! aggregate work as one unit. `docs/internals/aggregation.md` describes the algorithm.
//!
//! ```text
//! Aggregate (final)   <- HashAggregateExec: each output partition emits its hash partitions
//!   exchange          <- shared hash tables, one for each hash partition
//! Aggregate (partial) <- PartialHashAggregateExec: a local hash table for each input partition
//! ```
//!
//! Groups move from table to table without an exchange of batches. Under memory pressure they spill
//! to disk by hash partition. Aggregate states are held by DataFusion's accumulators and ours, as
//! in DataFusion's own operator.

use std::sync::Arc;

use datafusion::common::{Result, internal_err};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;

mod deferred_rows;
mod dictionary_keys;
mod driver;
mod few_groups;
mod filters;
pub(super) mod group_ids;
mod group_keys;
mod input;
mod key_layout;
mod large_group;
mod operator;
mod packed_table;
mod partial;
mod partitioning;
mod perfect_hash;
mod planning;
mod pre_aggregation;
mod rows;
mod scatter;
mod shared_tables;
mod single_phase;
mod spec;
mod spill;
mod table;
mod table_keys;
mod top_counts;
mod top_keys;
mod ungrouped;
mod ungrouped_counts;

pub(crate) use operator::{HashAggregateExec, PartialHashAggregateExec};
pub(crate) use partial::partial_states;
pub use planning::{replacement, replacement_in_task};
pub(crate) use single_phase::AggregatePhaseExec;

type Plan = Arc<dyn ExecutionPlan>;

fn merges_states(aggregate: &AggregateExec) -> bool {
    matches!(aggregate.mode(), AggregateMode::Final | AggregateMode::FinalPartitioned)
}

fn with_new_input(aggregate: &Arc<AggregateExec>, input: Plan) -> Result<AggregateExec> {
    let plan: Plan = Arc::<AggregateExec>::clone(aggregate);
    let plan = replace_children_if_necessary(plan, vec![input])?;
    match plan.downcast_ref::<AggregateExec>() {
        Some(aggregate) => Ok(aggregate.clone()),
        None => internal_err!("replacing the input of an AggregateExec returned another operator"),
    }
}
