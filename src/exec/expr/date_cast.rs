//! Casts of timestamps to dates by division. Arrow builds a calendar date from each value, which
//! takes as long as looking up its group.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Date32Array, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type, TimeUnit};
use datafusion::common::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::CastExpr;

const SECONDS_PER_DAY: i64 = 86_400;
/// Arrow rejects dates that are not much further from 1970.
const DAYS_MAX: i64 = 90_000_000;

/// Evaluates an expression; faster than it would itself if it casts a timestamp in UTC to a date.
///
/// # Errors
/// Those of the expression.
pub(crate) fn evaluate(expr: &Arc<dyn PhysicalExpr>, batch: &RecordBatch) -> Result<ArrayRef> {
    if let Some(to_date) = expr.downcast_ref::<CastExpr>()
        && *to_date.cast_type() == DataType::Date32
        && let DataType::Timestamp(unit, zone) = to_date.expr().data_type(batch.schema_ref())?
        && matches!(zone.as_deref(), None | Some("UTC" | "+00:00"))
    {
        let timestamps = to_date.expr().evaluate(batch)?.into_array(batch.num_rows())?;
        let ticks = cast(&timestamps, &DataType::Int64)?;
        let dates = match unit {
            TimeUnit::Second => to_dates::<1>(&ticks),
            TimeUnit::Millisecond => to_dates::<1_000>(&ticks),
            TimeUnit::Microsecond => to_dates::<1_000_000>(&ticks),
            TimeUnit::Nanosecond => to_dates::<1_000_000_000>(&ticks),
        };
        if let Some(dates) = dates {
            return Ok(Arc::new(dates));
        }
    }
    expr.evaluate(batch)?.into_array(batch.num_rows())
}

/// None if a date is out of range.
fn to_dates<const TICKS_PER_SECOND: i64>(ticks: &ArrayRef) -> Option<Date32Array> {
    let mut is_in_range = true;
    let to_day = |tick: &i64| {
        let day = tick.div_euclid(TICKS_PER_SECOND * SECONDS_PER_DAY);
        is_in_range &= (-DAYS_MAX..=DAYS_MAX).contains(&day);
        day as i32
    };
    let days: Vec<i32> = ticks.as_primitive::<Int64Type>().values().iter().map(to_day).collect();
    is_in_range.then(|| Date32Array::new(days.into(), ticks.nulls().cloned()))
}
