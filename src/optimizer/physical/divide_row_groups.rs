//! Division of row groups: if a scan has fewer row groups than tasks, and expensive functions are
//! computed for its rows, several tasks read one row group.
//!
//! Each of them decompresses the pages that its rows are in, so this does not pay for cheap work.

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
use swath_exec::parquet_scan::{SelectiveParquetSource, divide_row_groups};
use swath_exec::property_barrier::PropertyBarrierExec;

use crate::tree::{Plan, replace_operators};

/// Divides the row groups of the scans whose tasks call expensive functions.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn divide_for_expensive_calls(plan: Plan) -> Result<Plan> {
    replace_operators(plan, |node| match is_expensive(node)? {
        true => divide(node),
        false => Ok(None),
    })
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
    if let Some(scan) = node.downcast_ref::<DataSourceExec>() {
        let config = scan.data_source().downcast_ref::<FileScanConfig>();
        let config = config.filter(|config| config.file_source().is::<SelectiveParquetSource>());
        return Ok(config.and_then(|config| {
            let groups = divide_row_groups(config)?;
            let divided = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups);
            Some(DataSourceExec::from_data_source(divided.build()) as Plan)
        }));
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
