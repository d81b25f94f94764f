//! Nested column pruning: tells a Parquet scan which struct fields the operators above it use, also
//! through `unnest`, lambdas, windows, sorts and joins. The other fields get placeholders, so no
//! schema changes.
//!
//! Invariant: an operator that is not known here uses all of its input.

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{JoinSide, Result};
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::joins::utils::build_join_schema;
use datafusion::physical_plan::limit::{GlobalLimitExec, LocalLimitExec};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::unnest::UnnestExec;
use swath_common::traverse::Traverse;
use swath_exec::expr::field_usage::FieldUsage;
use swath_exec::parquet_scan::SelectiveParquetSource;
use swath_exec::partitioned_top_n::PartitionedTopNExec;
use swath_exec::property_barrier::PropertyBarrierExec;
use swath_exec::unnest::ListUnnestExec;
use swath_exec::window::HashWindowExec;
use swath_exec::window::calls::window_calls;
use swath_formats::parquet::decode::Usage;

use crate::tree::Plan;

/// The pass. It follows [`super::parquet_scan`], and knows only DataFusion's aggregates and joins.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn prune_unused_fields(plan: Plan) -> Result<Plan> {
    if !plan.exists(|node| Ok(nested_scan(node).is_some()))? {
        return Ok(plan);
    }
    // An entry for each input that is yet to be visited, with the next one last.
    let mut pending: Vec<Option<Vec<Usage>>> = Vec::new();
    plan.transform_down(|node| {
        let used = pending
            .pop()
            .flatten()
            .unwrap_or_else(|| vec![Usage::All; node.schema().fields().len()]);
        if let Some((config, source)) = nested_scan(&node)
            && used.iter().any(|usage| *usage != Usage::All)
        {
            let config = source.with_usage(used).into_config(config).build();
            return Ok(Transformed::yes(DataSourceExec::from_data_source(config) as Plan));
        }
        if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            pending.extend(usage_of_join_inputs(join, &used).into_iter().rev().map(Some));
        } else {
            pending.extend(vec![usage_of_input(&node, used); node.children().len()]);
        }
        Ok(Transformed::no(node))
    })
    .data()
}

fn nested_scan(node: &Plan) -> Option<(&FileScanConfig, &SelectiveParquetSource)> {
    let scan = node.downcast_ref::<DataSourceExec>()?.downcast_to_file_source()?;
    node.schema().fields().iter().any(|field| field.data_type().is_nested()).then_some(scan)
}

/// What an operator uses of its only input, given what is `used` of its output.
fn usage_of_input(node: &Plan, used: Vec<Usage>) -> Option<Vec<Usage>> {
    let [input] = node.children()[..] else { return None };
    let schema = input.schema();
    let mut usage = FieldUsage::new(&schema);
    if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        projection.expr().iter().zip(&used).for_each(|(it, used)| usage.add(&it.expr, used));
    } else if let Some(filter) = node.downcast_ref::<FilterExec>() {
        usage.add_all([filter.predicate()]);
        for (idx, used) in used.iter().enumerate() {
            usage.columns[filter.projection().as_ref().map_or(idx, |kept| kept[idx])].add(used);
        }
    } else if let Some(aggregate) = node.downcast_ref::<AggregateExec>()
        && matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::Single)
    {
        usage.add_all(aggregate.group_expr().expr().iter().map(|(key, _)| key));
        usage.add_all(aggregate.filter_expr().iter().flatten());
        for call in aggregate.aggr_expr() {
            usage.add_all(&call.expressions());
            usage.add_all(call.order_bys().iter().map(|key| &key.expr));
        }
    } else if carries_columns(node) {
        usage.columns = used.get(..schema.fields().len())?.to_vec();
        node.apply_expressions(&mut |expr| {
            usage.add(expr, &Usage::All);
            Ok(TreeNodeRecursion::Continue)
        })
        .ok()?;
    } else {
        return (passes_columns_on(node) && used.len() == schema.fields().len()).then_some(used);
    }
    Some(usage.columns)
}

/// What a join uses of its left and right input.
fn usage_of_join_inputs(join: &HashJoinExec, used: &[Usage]) -> [Vec<Usage>; 2] {
    let (left, right) = (join.left().schema(), join.right().schema());
    let (_, sources) = build_join_schema(&left, &right, join.join_type());
    [(JoinSide::Left, left), (JoinSide::Right, right)].map(|(side, schema)| {
        let mut usage = FieldUsage::new(&schema);
        usage
            .add_all(join.on().iter().map(|on| if side == JoinSide::Left { &on.0 } else { &on.1 }));
        for (idx, used) in used.iter().enumerate() {
            let source = &sources[join.projection.as_ref().map_or(idx, |kept| kept[idx])];
            if source.side == side {
                usage.columns[source.index].add(used);
            }
        }
        if let Some(filter) = join.filter() {
            for source in filter.column_indices().iter().filter(|source| source.side == side) {
                usage.columns[source.index] = Usage::All;
            }
        }
        usage.columns
    })
}

/// Whether the output of an operator starts with its input columns, and it reads them only through
/// the expressions that it reports.
fn carries_columns(node: &Plan) -> bool {
    node.is::<HashWindowExec>()
        || !window_calls(node.as_ref()).is_empty()
        || node.is::<SortExec>()
        || node.is::<SortPreservingMergeExec>()
        || node.is::<PartitionedTopNExec>()
        || node.downcast_ref::<RepartitionExec>().is_some_and(|exchange| !exchange.preserve_order())
}

/// Whether an operator reads no field, and returns each column or its elements at the same index.
fn passes_columns_on(node: &Plan) -> bool {
    node.is::<ListUnnestExec>()
        || node.is::<PropertyBarrierExec>()
        || node.is::<CooperativeExec>()
        || node.is::<CoalescePartitionsExec>()
        || node.is::<GlobalLimitExec>()
        || node.is::<LocalLimitExec>()
        || node.downcast_ref::<UnnestExec>().is_some_and(|it| it.struct_column_indices().is_empty())
}
