//! Division of row groups: if a scan has fewer row groups than tasks, several tasks read each.
//!
//! Each of them decompresses the dictionaries, and the pages that its rows are in. That pays for a
//! huge row group, and for a small one if expensive functions are computed for its rows.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::physical_plan::{FileScanConfig, FileScanConfigBuilder};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use swath_exec::expr::has_expensive_call;
use swath_exec::parquet_scan::divide_row_groups;
use swath_exec::property_barrier::PropertyBarrierExec;

use crate::thresholds::Threshold;
use crate::tree::{Plan, replace_operators};

/// A part of a row group has at least this many rows, ...
const PART_ROWS_MIN: Threshold = Threshold::new(1 << 18);
/// ... or this many if its task calls an expensive function.
const EXPENSIVE_PART_ROWS_MIN: Threshold = Threshold::new(4096);

/// Divides the row groups of the scans that would leave tasks idle.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn divide_for_idle_tasks(plan: Plan) -> Result<Plan> {
    let plan = replace_operators(plan, |node| match is_expensive(node)? {
        true => divide(node),
        false => Ok(None),
    })?;
    replace_operators(plan, |node| Ok(divide_scan(node, PART_ROWS_MIN.get() as usize)))
}

fn divide_scan(node: &Plan, rows_min: usize) -> Option<Plan> {
    let config: &FileScanConfig =
        node.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()?;
    let groups = divide_row_groups(config, rows_min)?;
    let divided = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups);
    Some(DataSourceExec::from_data_source(divided.build()))
}

fn is_expensive(node: &Plan) -> Result<bool> {
    let mut is_found = false;
    node.apply_expressions(&mut |expr| {
        is_found |= has_expensive_call(expr);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(is_found)
}

/// The operator with the scan divided that runs in the same tasks, if there is one.
fn divide(node: &Plan) -> Result<Option<Plan>> {
    if node.is::<DataSourceExec>() {
        return Ok(divide_scan(node, EXPENSIVE_PART_ROWS_MIN.get() as usize));
    }
    let [input] = node.children()[..] else { return Ok(None) };
    let is_pipelined = input.is::<DataSourceExec>()
        || input.is::<PropertyBarrierExec>()
        || input.is::<CooperativeExec>()
        || input.is::<ProjectionExec>()
        || input.is::<FilterExec>();
    match is_pipelined.then(|| divide(input)).transpose()?.flatten() {
        Some(input) => replace_children_if_necessary(Arc::clone(node), vec![input]).map(Some),
        None => Ok(None),
    }
}
