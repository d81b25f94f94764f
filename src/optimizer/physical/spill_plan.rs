//! The spilling plan: slower, disk-based operators for a statement that exceeded the memory limit.
//!
//! ```text
//! top-N                          a full sort and a limit
//! sort                           an external sort (`exec::external_sort`)
//! list(x), median(x) per group   input sorted by key, so that one group at a time is in memory
//! median(x), percentiles         values in a file (`functions::aggregate::percentile_external`)
//! ```

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::execution::DiskManager;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{LexOrdering, Partitioning, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::sanity_checker::SanityCheckPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::joins::SortMergeJoinExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlanProperties, InputOrderMode};

use crate::exec::external_sort::ExternalSortExec;
use crate::exec::ordered_coalesce::{has_ordered_states, preserve_partition_order, with_own_files};
use crate::functions::aggregate::percentile_external;
use crate::functions::registry::{Property, has_property};
use crate::optimizer::tree::{Plan, replace_operators};

/// Replaces each in-memory top-N by a full sort, which can spill, and a limit. This is the only part
/// of the spilling plan that a cluster has operators for.
///
/// # Errors
/// Those of putting the plan together.
pub(crate) fn replace_top_n_with_sorts(plan: Plan) -> Result<Plan> {
    replace_operators(plan, |node| {
        let head = node.downcast_ref::<SortExec>().and_then(|sort| Some((sort, sort.fetch()?)));
        let Some((sort, count)) = head else { return Ok(None) };
        Ok(Some(Arc::new(LocalLimitExec::new(Arc::new(sort.with_fetch(None)), count))))
    })
}

/// Rewrites a plan to run in little memory.
///
/// # Errors
/// Those of putting the plan together.
pub(crate) fn make_spilling_plan(plan: Plan, disk: &Arc<DiskManager>) -> Result<Plan> {
    replace_operators(replace_top_n_with_sorts(plan)?, |node| {
        if let Some(sort) = node.downcast_ref::<SortExec>() {
            return Ok(Some(ExternalSortExec::plan(sort.expr().clone(), Arc::clone(sort.input()))));
        }
        if let Some(join) = node.downcast_ref::<SortMergeJoinExec>() {
            return Ok(with_nulls(join));
        }
        let Some(whole) = node.downcast_ref::<AggregateExec>() else { return Ok(None) };
        let is_sound = |new: &Plan| {
            let checked = SanityCheckPlan::new().optimize(Arc::clone(new), &ConfigOptions::new());
            new.schema() == node.schema() && checked.is_ok()
        };
        Ok(by_sorting(whole, disk)?.filter(is_sound))
    })
}

/// A merge join whose condition may meet NULL in any column: DataFusion (55) asks it of rows without a partner, too.
fn with_nulls(join: &SortMergeJoinExec) -> Option<Plan> {
    let filter = join.filter().as_ref()?;
    let fields =
        filter.schema().fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let mut join = join.clone();
    join.filter = Some(JoinFilter::new(
        Arc::clone(filter.expression()),
        filter.column_indices().to_vec(),
        schema,
    ));
    Some(Arc::new(join))
}

/// An aggregate whose states grow with their rows, in one phase over sorted rows.
fn by_sorting(whole: &AggregateExec, disk: &Arc<DiskManager>) -> Result<Option<Plan>> {
    let Some((first, exchange)) = first_phase(whole) else { return Ok(None) };
    let (mut rows, keys) = (Arc::clone(first.input()), first.group_expr().input_exprs());
    let schema = rows.schema();
    let grows = |function: &Arc<AggregateFunctionExpr>| {
        function.is_distinct() || !has_property(function.fun().name(), Property::OrderInsensitive)
    };
    // A sort tells -0.0 from 0.0.
    let is_sortable = |key: &Arc<dyn PhysicalExpr>| {
        !is_volatile(key)
            && key.data_type(&schema).is_ok_and(|of| !of.is_floating() && !of.is_nested())
    };
    let is_plain = *first.input_order_mode() == InputOrderMode::Linear
        && first.limit_options().is_none()
        && !first.group_expr().has_grouping_set();
    if !is_plain || !first.aggr_expr().iter().any(grows) || !keys.iter().all(is_sortable) {
        return Ok(None);
    }
    // Functions may count on the order that rows have had.
    let within = rows.output_ordering().cloned().into_iter().flatten();
    let order = keys.iter().cloned().map(PhysicalSortExpr::new_default).chain(within);
    if has_ordered_states(first) {
        rows = preserve_partition_order(with_own_files(&rows)?)?;
    }
    match exchange {
        Some(Partitioning::Hash(columns, count)) => {
            let key = |column: &Arc<dyn PhysicalExpr>| {
                keys.get(column.downcast_ref::<Column>()?.index()).cloned()
            };
            let Some(by) = columns.iter().map(key).collect() else { return Ok(None) };
            rows = Arc::new(RepartitionExec::try_new(rows, Partitioning::Hash(by, *count))?);
        }
        Some(_) => rows = Arc::new(CoalescePartitionsExec::new(rows)),
        None => {}
    }
    if let Some(order) = LexOrdering::new(order) {
        rows = ExternalSortExec::plan(order, rows);
    }
    let mode = match rows.output_partitioning().partition_count() {
        1 => AggregateMode::Single,
        _ => AggregateMode::SinglePartitioned,
    };
    let functions = first
        .aggr_expr()
        .iter()
        .map(|function| percentile_external::instead_of(function, &schema, disk));
    let functions = functions.collect::<Result<_>>()?;
    let (groups, filters) = (first.group_expr().clone(), first.filter_expr().to_vec());
    Ok(Some(Arc::new(AggregateExec::try_new(mode, groups, functions, filters, rows, schema)?)))
}

/// The phase that takes rows, of an aggregate that gives values, and how its states come there.
fn first_phase(whole: &AggregateExec) -> Option<(&AggregateExec, Option<&Partitioning>)> {
    let between = whole.input();
    let below = match whole.mode() {
        AggregateMode::Single | AggregateMode::SinglePartitioned => return Some((whole, None)),
        AggregateMode::Final => between.downcast_ref::<CoalescePartitionsExec>()?.input(),
        AggregateMode::FinalPartitioned => between.downcast_ref::<RepartitionExec>()?.input(),
        _ => return None,
    };
    let first = below.downcast_ref::<AggregateExec>()?;
    (*first.mode() == AggregateMode::Partial).then(|| (first, Some(between.output_partitioning())))
}
