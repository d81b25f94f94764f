//! Nested column pruning: tells a Parquet scan which struct fields the operators above it use, also
//! through `unnest` and lambdas. The other fields get placeholders, so no schema changes.
//!
//! Invariant: an operator that is not known here uses all of its input.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::unnest::UnnestExec;

use crate::exec::expr::field_usage::FieldUsage;
use crate::exec::parquet_scan::SelectiveParquetSource;
use crate::exec::property_barrier::PropertyBarrierExec;
use crate::exec::unnest::ListUnnestExec;
use crate::formats::parquet::decode::Usage;
use crate::optimizer::tree::Plan;

/// The pass. It follows [`super::parquet_scan`], and knows only DataFusion's aggregates.
///
/// # Errors
/// Those of putting the plan together.
pub(crate) fn prune_unused_fields(plan: Plan) -> Result<Plan> {
    if !plan.exists(|node| Ok(nested_scan(node).is_some()))? {
        return Ok(plan);
    }
    // Only an operator with one input sets this, and that input is visited next.
    let mut next: Option<Vec<Usage>> = None;
    plan.transform_down(|node| {
        let used = next.take().unwrap_or_else(|| vec![Usage::All; node.schema().fields().len()]);
        if let Some((config, source)) = nested_scan(&node)
            && used.iter().any(|usage| *usage != Usage::All)
        {
            let config = source.with_usage(used).into_config(config).build();
            return Ok(Transformed::yes(DataSourceExec::from_data_source(config) as Plan));
        }
        next = usage_of_input(&node, used);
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
    } else {
        return (passes_columns_on(node) && used.len() == schema.fields().len()).then_some(used);
    }
    Some(usage.columns)
}

/// Whether an operator reads no field, and returns each column or its elements at the same index.
fn passes_columns_on(node: &Plan) -> bool {
    let is_round_robin = |exchange: &RepartitionExec| {
        matches!(exchange.partitioning(), Partitioning::RoundRobinBatch(_))
            && !exchange.preserve_order()
    };
    node.is::<ListUnnestExec>()
        || node.is::<PropertyBarrierExec>()
        || node.is::<CooperativeExec>()
        || node.is::<CoalescePartitionsExec>()
        || node.downcast_ref::<RepartitionExec>().is_some_and(is_round_robin)
        || node.downcast_ref::<UnnestExec>().is_some_and(|it| it.struct_column_indices().is_empty())
}
