//! Top-N prefilter: puts [`crate::exec::top_n_filter`] below a top-N of many rows.

use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use crate::common::traverse::Traverse;
use crate::exec::top_n_filter::TopNFilterExec;
use crate::optimizer::rule::OperatorRule;
use crate::optimizer::tree::Plan;

/// The rule. It runs after filter pushdown, so the dynamic filter of the sort still reaches scans.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "top_n_filter", replacement };

/// A smaller heap is cheap, and its dynamic filter is worth updating after every batch.
const COUNTS: RangeInclusive<usize> = 500..=10_000_000;

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let Some(sort) = plan.downcast_ref::<SortExec>() else { return Ok(None) };
    let (key, input) = (sort.expr().first(), sort.input());
    let (Some(count), Some(column)) = (sort.fetch(), key.expr.downcast_ref::<Column>()) else {
        return Ok(None);
    };
    let schema = input.schema();
    let data_type = schema.field(column.index()).data_type();
    let is_supported = data_type.is_integer()
        || matches!(data_type, DataType::Float64 | DataType::Date32 | DataType::Timestamp(..));
    // The sort may stop reading an ordered input early.
    if !is_supported || !COUNTS.contains(&count) || input.output_ordering().is_some() {
        return Ok(None);
    }
    let filter = TopNFilterExec::new(Arc::clone(input), column.index(), key.options, count);
    let filter: Plan = Arc::new(filter.with_holding(!is_dynamic_filter_used(sort)?));
    Ok(Some(replace_children_if_necessary(Arc::clone(plan), vec![filter])?))
}

/// Whether an operator below the sort skips rows by the bound that the sort has found so far.
fn is_dynamic_filter_used(sort: &SortExec) -> Result<bool> {
    let Some(filter) = sort.dynamic_expressions_produced().pop() else { return Ok(false) };
    // The bound of a volatile key, such as that of a sample, says nothing about stored rows.
    let is_filter = |expr: &Arc<dyn PhysicalExpr>| {
        expr.expression_id() == filter.expression_id() && !is_volatile(expr)
    };
    sort.input().exists(|plan| {
        let mut is_used = false;
        plan.apply_expressions(&mut |root| {
            is_used |= root.exists(|expr| Ok(is_filter(expr)))?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(is_used)
    })
}
