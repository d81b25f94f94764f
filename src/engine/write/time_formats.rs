//! The options DATEFORMAT and TIMESTAMPFORMAT of COPY, which turn columns into strings.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, lit};
use swath_common::error::Result;
use swath_functions::cast::table::decoded;

use super::Target;
use crate::planner::Planner;

/// The rows with their dates and timestamps formatted. `names` are those of the columns. Partition
/// keys stay as they are, because readers expect ISO dates in the names of directories.
pub(super) fn format_times(
    planner: &Planner<'_>,
    target: &Target,
    plan: LogicalPlan,
    names: &[String],
) -> Result<LogicalPlan> {
    let options = &target.file;
    if options.date_format.is_none() && options.timestamp_format.is_none() {
        return Ok(plan);
    }
    let to_char = planner.catalog.context().udf("to_char")?;
    let keys = target.directory.as_ref().map_or(&[][..], |directory| &directory.keys);
    let items = plan.schema().iter().zip(names).map(|((table, field), name)| {
        let (column, data_type) =
            (Expr::Column(Column::from((table, field))), decoded(field.data_type()));
        let format = match data_type {
            _ if keys.iter().any(|key| key.to_lowercase() == name.to_lowercase()) => None,
            DataType::Date32 | DataType::Date64 => options.date_format.as_ref(),
            DataType::Timestamp(..) => options.timestamp_format.as_ref(),
            _ => None,
        };
        let Some(format) = format else { return column };
        // The fractions of `strftime`, as chrono spells them.
        let format = lit(format.replace("%f", "%6f").replace("%g", "%3f"));
        to_char
            .call(vec![cast(column, data_type.clone()), format])
            .alias_qualified(table.cloned(), field.name())
    });
    let items: Vec<Expr> = items.collect();
    Ok(LogicalPlanBuilder::from(plan).project(items)?.build()?)
}
