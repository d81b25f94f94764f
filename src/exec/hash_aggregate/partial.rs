//! A partial aggregate that emits batches of states, for cluster stages and the aggregate cache.
//!
//! It never spills: a table is emitted when it cannot reserve its memory.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, TryStreamExt};
use swath_functions::registry::{Property, has_property};

use super::Plan;
use super::input::Input;
use super::partitioning::KeyHasher;
use super::planning::supports_table;
use super::spec::GroupingSpec;
use super::table::Table;
use crate::YieldTimer;
use crate::own_time::excluded;

/// With fewer groups, it is too early to judge whether pre-aggregation reduces the rows.
const BYPASS_GROUPS_MIN: usize = 1 << 17;

/// Executes partition 0 of a partial aggregate, with our table if it supports the aggregate.
///
/// # Errors
/// If the input cannot be started.
pub(crate) fn partial_states(
    plan: &Plan,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream> {
    execute_partial(plan, 0, false, context)
}

/// With `may_bypass`, each further row becomes its own partial state once a large table has hardly
/// reduced the rows.
pub(super) fn execute_partial(
    plan: &Plan,
    partition: usize,
    may_bypass: bool,
    context: Arc<TaskContext>,
) -> Result<SendableRecordBatchStream> {
    let partial = plan.downcast_ref::<AggregateExec>().filter(|partial| supports_table(partial));
    let hasher =
        partial.and_then(|partial| KeyHasher::new(None, partial.group_expr().num_group_exprs()));
    let Some((partial, hasher)) = partial.zip(hasher) else {
        return plan.execute(partition, context);
    };
    let spec = Arc::new(GroupingSpec::new(partial, hasher));
    let consumer = MemoryConsumer::new("HashAggregateExec").with_can_spill(true);
    let memory = Arc::new(consumer.register(context.memory_pool()));
    let batch_size = context.session_config().batch_size();
    let input = Input::new(&spec, excluded(partial.input().execute(partition, context)?));
    let may_bypass = may_bypass
        && partial.aggr_expr().iter().all(|call| {
            !call.is_distinct() && has_property(call.fun().name(), Property::OrderInsensitive)
        });
    let tables = futures::stream::try_unfold((input, false), move |(mut input, mut bypasses)| {
        let (spec, memory) = (Arc::clone(&spec), Arc::clone(&memory));
        async move {
            let (mut table, mut yield_timer) = (Table::new(&spec, &memory)?, YieldTimer::new());
            let mut row_count = 0;
            while let Some(rows) = input.next_rows().await? {
                yield_timer.rest().await;
                if bypasses {
                    let states = RecordBatch::try_new(
                        Arc::clone(spec.state_schema()),
                        table.groups.convert_to_states(&rows)?,
                    )?;
                    return Ok(Some((futures::stream::iter([Ok(states)]).boxed(), (input, true))));
                }
                table.groups.update(&rows)?;
                row_count += rows.len();
                bypasses =
                    may_bypass && table.groups.len() >= BYPASS_GROUPS_MIN.max(row_count / 5 * 4);
                if bypasses || !table.try_reserve() {
                    break;
                }
            }
            if table.groups.len() == 0 && input.is_done() {
                return Ok::<_, DataFusionError>(None);
            }
            let states =
                table.into_states()?.into_batches(Arc::clone(spec.state_schema()), batch_size);
            Ok(Some((futures::stream::iter(states).boxed(), (input, bypasses))))
        }
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(plan.schema(), tables.try_flatten())))
}
