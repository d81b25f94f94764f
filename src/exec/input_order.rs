//! What an operator does with the order of its input: whether it needs it, and whether it passes it
//! on. This is the order in which rows are stored, which no sort key describes.

use std::sync::Arc;

use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::window::{PlainAggregateWindowExpr, WindowExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateInputMode, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::limit::{GlobalLimitExec, LocalLimitExec};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_plan::input_order::is_order_sensitive;

use crate::byte_coalesce::ByteCoalesceExec;
use crate::external_sort::ExternalSortExec;
use crate::hash_aggregate::AggregatePhaseExec;
use crate::hash_join::SharedHashJoinExec;
use crate::property_barrier::PropertyBarrierExec;
use crate::range_join::RangeJoinExec;
use crate::unnest::ListUnnestExec;
use crate::unpivot::UnpivotExec;
use crate::window::HashWindowExec;
use crate::window::calls::window_calls;

type Plan = Arc<dyn ExecutionPlan>;

/// Why the result of an operator depends on the order of its input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OrderNeed {
    Limit,
    Offset,
    Window,
    Aggregate,
    /// The first phase of an aggregate, whose states must be merged in order too.
    PartialAggregate,
}

/// Whether an operator needs the order of its input.
pub fn order_need(plan: &Plan) -> Option<OrderNeed> {
    let [input] = plan.children()[..] else { return None };
    let phase = plan.downcast_ref::<AggregatePhaseExec>().map(AggregatePhaseExec::aggregate);
    if let Some(aggregate) = phase.or_else(|| plan.downcast_ref::<AggregateExec>()) {
        let mut calls = aggregate.aggr_expr().iter();
        let is_needed = matches!(aggregate.mode().input_mode(), AggregateInputMode::Raw)
            && calls
                .any(|it| it.order_bys().is_empty() && is_order_sensitive(it.fun().name(), None));
        return is_needed.then_some(match aggregate.mode() {
            AggregateMode::Partial => OrderNeed::PartialAggregate,
            _ => OrderNeed::Aggregate,
        });
    }
    if windows(plan).iter().any(|call| window_needs_order(call.as_ref(), input)) {
        return Some(OrderNeed::Window);
    }
    if let Some(limit) = plan.downcast_ref::<GlobalLimitExec>() {
        return Some(if limit.skip() > 0 { OrderNeed::Offset } else { OrderNeed::Limit });
    }
    // With several partitions, a limit only saves work for another one above it.
    let is_limit = plan.fetch().is_some()
        && plan.output_partitioning().partition_count() == 1
        && (plan.is::<CoalescePartitionsExec>() || is_pipelined(plan));
    is_limit.then_some(OrderNeed::Limit)
}

/// The calls of a window operator, whether it is DataFusion's or swath's.
pub fn windows(plan: &Plan) -> &[Arc<dyn WindowExpr>] {
    match plan.downcast_ref::<HashWindowExec>() {
        Some(window) => window.window_expr(),
        None => window_calls(plan.as_ref()),
    }
}

fn window_needs_order(call: &dyn WindowExpr, input: &Plan) -> bool {
    let keys = call.partition_by().iter().filter_map(|key| key.downcast_ref::<Column>());
    let keys: Vec<usize> = keys.map(Column::index).collect();
    // The rows of a partition are all equal in EXCEPT ALL, for example.
    let rows_differ = (0..input.schema().fields().len()).any(|idx| !keys.contains(&idx));
    let aggregate = call.as_any().downcast_ref::<PlainAggregateWindowExpr>();
    let frame = Some(call.get_window_frame().as_ref());
    rows_differ
        && call.order_by().iter().all(|key| key.expr.is::<Literal>())
        && aggregate
            .is_none_or(|it| is_order_sensitive(it.get_aggregate_expr().fun().name(), frame))
}

/// Whether an operator sorts all of its rows.
pub fn is_full_sort(plan: &Plan) -> bool {
    (plan.is::<SortExec>() || plan.is::<ExternalSortExec>()) && plan.fetch().is_none()
}

/// Whether a partition may wait for the others to start, as those of a hash join do before they
/// update its dynamic filter.
pub fn waits_for_all(plan: &Plan) -> bool {
    SharedHashJoinExec::original(plan).is_some() || plan.is::<RangeJoinExec>()
}

/// Whether an operator keeps the order of rows, and can process any run of them alone. Such an
/// operator starts its input within `execute`, and can execute a partition more than once.
pub fn is_pipelined(plan: &Plan) -> bool {
    plan.is::<ProjectionExec>()
        || plan.is::<FilterExec>()
        || plan.is::<ByteCoalesceExec>()
        || plan.is::<CooperativeExec>()
        || plan.is::<PropertyBarrierExec>()
        || plan.is::<LocalLimitExec>()
        || plan.is::<UnnestExec>()
        || plan.is::<ListUnnestExec>()
        || plan.is::<UnpivotExec>()
}
