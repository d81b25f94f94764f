//! A filter below a top-N emits its rows at once instead of collecting a full batch, because the
//! top-N derives its dynamic filter from the first rows that it sees.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;

use crate::rule::OperatorRule;
use crate::tree::Plan;

/// The batch size of a filter below a top-N.
const BATCH_ROWS: usize = 32;

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "top_n_filter", replacement };

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    match plan.downcast_ref::<SortExec>() {
        Some(sort) if sort.fetch().is_some() => emit_early(plan),
        _ => Ok(None),
    }
}

fn emit_early(plan: &Plan) -> Result<Option<Plan>> {
    if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        return Ok(Some(Arc::new(filter.with_batch_size(BATCH_ROWS)?)));
    }
    if !plan.is::<SortExec>() && !plan.is::<ProjectionExec>() {
        return Ok(None);
    }
    let children = plan.children();
    let [input] = children.as_slice() else { return Ok(None) };
    match emit_early(input)? {
        Some(input) => replace_children_if_necessary(Arc::clone(plan), vec![input]).map(Some),
        None => Ok(None),
    }
}
