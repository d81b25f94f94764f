//! `AggregateStatistics` answers an aggregate from the statistics of its input. DataFusion 55 takes
//! the wrong ones in two cases:
//!
//! - It looks below a final aggregate for its partial phase. If that has a FILTER, it goes on, and
//!   answers with the statistics of another aggregate further down.
//! - A projection casts the minimum and maximum of a column even if the cast changes the order of
//!   values, as one from numbers to strings does.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::Result;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::CastExpr;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::projection::ProjectionExec;

use crate::common::traverse::Traverse;
use crate::optimizer::Plan;

pub(super) fn is_wrong_for(plan: &Plan) -> Result<bool> {
    plan.exists(|node| match is_global_aggregate(node, true) {
        true => node.exists(|below| Ok(is_global_aggregate(below, false))),
        false if is_global_aggregate(node, false) && has_min_or_max(node) => {
            node.exists(|below| Ok(has_reordering_cast(below)))
        }
        false => Ok(false),
    })
}

fn is_global_aggregate(plan: &Plan, has_filter: bool) -> bool {
    plan.downcast_ref::<AggregateExec>().is_some_and(|aggregate| {
        aggregate.group_expr().is_empty()
            && aggregate.filter_expr().iter().any(Option::is_some) == has_filter
    })
}

fn has_min_or_max(plan: &Plan) -> bool {
    plan.downcast_ref::<AggregateExec>().is_some_and(|aggregate| {
        aggregate.aggr_expr().iter().any(|call| call.fun().is_descending().is_some())
    })
}

/// Whether a projection, or that of a file scan, has a cast that may change the order of values.
fn has_reordering_cast(plan: &Plan) -> bool {
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let schema = projection.input().schema();
        return projection.expr().iter().any(|item| is_reordering_cast(&item.expr, &schema));
    }
    let scan = plan.downcast_ref::<DataSourceExec>();
    let config = scan.and_then(|scan| scan.data_source().downcast_ref::<FileScanConfig>());
    let Some(source) = config.map(FileScanConfig::file_source) else { return false };
    let schema = source.table_schema().table_schema();
    let mut items = source.projection().into_iter().flat_map(|projection| projection.iter());
    items.any(|item| is_reordering_cast(&item.expr, schema))
}

fn is_reordering_cast(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> bool {
    expr.downcast_ref::<CastExpr>().is_some_and(|cast| {
        let source = cast.expr().data_type(schema);
        !source.is_ok_and(|source| keeps_order(&source, cast.cast_type()))
            || is_reordering_cast(cast.expr(), schema)
    })
}

fn keeps_order(source: &DataType, target: &DataType) -> bool {
    let is_linear = |data_type: &DataType| {
        data_type.is_numeric()
            || matches!(data_type, DataType::Date32 | DataType::Date64 | DataType::Timestamp(..))
    };
    source == target
        || is_linear(source) && is_linear(target)
        || source.is_string() && target.is_string()
}
