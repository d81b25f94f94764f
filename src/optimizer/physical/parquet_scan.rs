//! Selection of [`swath_exec::parquet_scan`] for Parquet files, which takes over the filter
//! above the scan.
//!
//! The rule runs on a finished plan, so a replacement has the properties of what it replaces.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, ParquetSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use swath_common::traverse::Traverse;
use swath_common::values::canonical_nan;
use swath_exec::expr::has_expensive_call;
use swath_exec::parquet_scan::SelectiveParquetSource;
use swath_exec::property_barrier::PropertyBarrierExec;
use swath_formats::file_bundle::{count_members, unbundle};

use crate::thresholds::Threshold;
use crate::tree::{Plan, replace_operators};

/// Several tasks decode a row group if each gets this many rows.
const PART_ROWS_MIN: Threshold = Threshold::new(1 << 17);

/// Replaces the Parquet scans that our decoder supports.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn use_selective_scans(plan: Plan) -> Result<Plan> {
    // Whether the first key of a top-N is descending, by the id of its dynamic filter.
    let mut directions = HashMap::new();
    plan.apply(|node| {
        if let Some(sort) = node.downcast_ref::<SortExec>() {
            let ids = node
                .dynamic_expressions_produced()
                .into_iter()
                .filter_map(|filter| filter.expression_id());
            directions.extend(ids.map(|id| (id, sort.expr().first().options.descending)));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    replace_operators(plan, |node| match node.downcast_ref::<FilterExec>() {
        Some(filter) => absorb_filter(filter, filter.input()),
        None => replace_scan(node, &directions),
    })
}

fn config_of(plan: &Plan) -> Option<&FileScanConfig> {
    plan.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()
}

fn replace_scan(plan: &Plan, directions: &HashMap<u64, bool>) -> Result<Option<Plan>> {
    let Some(config) = config_of(plan) else { return Ok(None) };
    let Some(mut source) = SelectiveParquetSource::new(config, PART_ROWS_MIN.get() as usize)?
    else {
        return Ok(list_all_files(config));
    };
    let order = source.dynamic_filters().find_map(|filter| {
        let key = *filter.children().first()?;
        let column = canonical_nan::argument(key).unwrap_or(key).downcast_ref::<Column>()?;
        Some((column.name().to_string(), *directions.get(&filter.expression_id()?)?))
    });
    if let Some((column, is_descending)) = order {
        source.prefer_order(&column, is_descending);
    }
    Ok(Some(DataSourceExec::from_data_source(source.into_config(config).build())))
}

/// The scan without its bundles, if it has some that its source cannot open.
fn list_all_files(config: &FileScanConfig) -> Option<Plan> {
    let mut entries = config.file_groups.iter().flat_map(FileGroup::iter);
    if !config.file_source().is::<ParquetSource>() || entries.all(|it| count_members(it) == 1) {
        return None;
    }
    let list = |group: &FileGroup| group.iter().flat_map(unbundle).map(Cow::into_owned).collect();
    let groups = config.file_groups.iter().map(list).collect();
    let listed = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups);
    Some(DataSourceExec::from_data_source(listed.build()))
}

/// A scan that does the work of `filter`, if `input` is one or distributes its batches.
fn absorb_filter(filter: &FilterExec, input: &Plan) -> Result<Option<Plan>> {
    if let Some(exchange) = input.downcast_ref::<RepartitionExec>() {
        let is_plain = matches!(exchange.partitioning(), Partitioning::RoundRobinBatch(_))
            && !exchange.preserve_order()
            && filter.fetch().is_none()
            // Above the exchange, all tasks evaluate it.
            && !has_expensive_call(filter.predicate());
        let Some(scan) = absorb_filter(filter, exchange.input())?.filter(|_| is_plain) else {
            return Ok(None);
        };
        return Ok(Some(Arc::new(RepartitionExec::try_new(
            scan,
            exchange.partitioning().clone(),
        )?)));
    }
    let Some(config) = config_of(input).filter(|config| config.limit.is_none()) else {
        return Ok(None);
    };
    let source = config.file_source().downcast_ref::<SelectiveParquetSource>();
    let Some(source) = source.map(|source| source.with_filter(filter)).transpose()?.flatten()
    else {
        return Ok(None);
    };
    let scan = DataSourceExec::from_data_source(
        source.into_config(config).with_limit(filter.fetch()).build(),
    );
    let replaced = FilterExecBuilder::from(filter).with_input(Arc::clone(input)).build()?;
    Ok(Some(Arc::new(PropertyBarrierExec::like(scan, replaced.properties()))))
}
