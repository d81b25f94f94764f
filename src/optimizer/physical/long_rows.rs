//! Keeps the batches of scans small in bytes, whatever the length of their rows.
//!
//! A reader ends a batch after some megabytes, but a filter or a round-robin exchange above it would
//! collect thousands of rows again.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::physical_plan::execution_plan::{
    Boundedness, EvaluationType, replace_children_if_necessary,
};
use datafusion::physical_plan::filter::FilterExec;
use swath_exec::byte_coalesce::ByteCoalesceExec;
use swath_exec::input_order::is_pipelined;
use swath_exec::ordered_coalesce::file_scan;
use swath_exec::property_barrier::PropertyBarrierExec;

use super::row_order::is_round_robin;
use crate::tree::{Plan, replace_operators};

/// The pass. It follows all that match operators by their neighbors.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn coalesce_by_bytes(plan: Plan) -> Result<Plan> {
    replace_operators(plan, |node| match node.downcast_ref::<FilterExec>() {
        Some(filter) if streams_scan(node) => {
            let uncoalesced = Arc::new(filter.with_batch_size(1)?);
            Ok(Some(ByteCoalesceExec::new_plan(uncoalesced, filter.batch_size())))
        }
        None if is_round_robin(node) && streams_scan(node) => pass_batches_on(node).map(Some),
        _ => Ok(None),
    })
}

fn streams_scan(mut plan: &Plan) -> bool {
    while is_pipelined(plan) || is_round_robin(plan) {
        plan = plan.children()[0];
    }
    // The scan of a database server reads ahead in a task of its own.
    let reads_ahead = plan.properties().evaluation_type == EvaluationType::Eager;
    file_scan(plan).is_some() || (plan.children().is_empty() && reads_ahead)
}

/// An exchange collects no rows of an input that may be endless. Only the exchange sees that claim.
fn pass_batches_on(exchange: &Plan) -> Result<Plan> {
    let input = exchange.children()[0];
    let endless = Boundedness::Unbounded { requires_infinite_memory: false };
    let claimed = Arc::new(input.properties().as_ref().clone().with_boundedness(endless));
    let input = Arc::new(PropertyBarrierExec::like(Arc::clone(input), &claimed));
    let passing = replace_children_if_necessary(Arc::clone(exchange), vec![input])?;
    Ok(Arc::new(PropertyBarrierExec::like(passing, exchange.properties())))
}
