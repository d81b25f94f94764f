//! `range` and `generate_series` as lists, including ranges of dates.
//!
//! DataFusion 55 ends a range of dates a whole step before `stop`. It therefore omits the last date
//! if the step has months or does not divide the range. It also drops the hours of a step.
//!
//! A step of zero gives an empty list, as in DuckDB.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, Date32Array, ListArray};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::kernels::cmp::eq;
use datafusion::arrow::compute::{cast, nullif};
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, TimeUnit};
use datafusion::common::cast::{as_date32_array, as_interval_mdn_array, as_list_array};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions_nested::range::{gen_series_udf, range_udf};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::values::parse::parse_interval;

use crate::datetime::zoned_series;
use crate::operators::{INTERVAL_TIMES, NANOS_PER_DAY};

/// `range`, under the name of the one it replaces.
pub(crate) fn range() -> ScalarUDF {
    ScalarUDF::new_from_impl(Range { inner: range_udf(), includes_stop: false })
}

/// `generate_series`, under the name of the one it replaces.
pub(crate) fn generate_series() -> ScalarUDF {
    ScalarUDF::new_from_impl(Range { inner: gen_series_udf(), includes_stop: true })
}

/// Casts the bounds of a series from dates to timestamps, if its step is written with a time.
pub(crate) fn widen_date_bounds(args: &mut [Expr], schema: &DFSchema) {
    let [start, stop, step] = args else { return };
    let is_date = |bound: &Expr| {
        bound.get_type(schema).is_ok_and(|data_type| {
            data_type.is_string() || matches!(data_type, DataType::Date32 | DataType::Date64)
        })
    };
    if is_date(start)
        && is_date(stop)
        && (is_written_with_time(step)
            || matches!(step.get_type(schema), Ok(DataType::Duration(_))))
    {
        for bound in [start, stop] {
            let timestamp = DataType::Timestamp(TimeUnit::Microsecond, None);
            *bound = datafusion::logical_expr::cast(std::mem::take(bound), timestamp);
        }
    }
}

fn is_written_with_time(step: &Expr) -> bool {
    match step {
        Expr::Literal(ScalarValue::IntervalMonthDayNano(step), _) => step.is_some_and(has_time),
        Expr::Literal(text, _) => {
            text.try_as_str().flatten().and_then(parse_interval).is_some_and(has_time)
        }
        Expr::Cast(inner) => is_written_with_time(&inner.expr),
        Expr::Negative(inner) => is_written_with_time(inner),
        Expr::BinaryExpr(both) if both.op.is_numerical_operators() => {
            is_written_with_time(&both.left) || is_written_with_time(&both.right)
        }
        Expr::ScalarFunction(call) if call.name() == INTERVAL_TIMES => {
            is_written_with_time(&call.args[0])
        }
        _ => false,
    }
}

/// Whether a step has a fraction of a day, or consists of a time alone.
fn has_time(step: IntervalMonthDayNano) -> bool {
    step.nanoseconds % NANOS_PER_DAY != 0
        || (step.nanoseconds != 0 && step.months == 0 && step.days == 0)
}

fn check_date_steps(steps: &ColumnarValue) -> Result<()> {
    let steps = match steps {
        ColumnarValue::Array(steps) => Arc::clone(steps),
        ColumnarValue::Scalar(step) => step.to_array()?,
    };
    if !as_interval_mdn_array(&steps)?.iter().flatten().any(has_time) {
        return Ok(());
    }
    Err(Error::data("the step of a series of dates must be in days or months")
        .with_code(ErrorCode::InvalidParameterValue)
        .hint("cast both bounds to TIMESTAMP")
        .into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Range {
    inner: Arc<ScalarUDF>,
    includes_stop: bool,
}

impl ScalarUDFImpl for Range {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match &arg_types[0] {
            time @ DataType::Timestamp(..) if !arg_types.contains(&DataType::Null) => {
                Ok(DataType::new_list(time.clone(), true))
            }
            _ => self.inner.return_type(arg_types),
        }
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if args.args.len() != 3 || args.args.iter().any(|arg| arg.data_type().is_null()) {
            return self.inner.invoke_with_args(args);
        }
        let zero = ScalarValue::new_zero(&args.args[2].data_type())?.to_scalar()?;
        let steps = args.args[2].to_array(args.number_rows)?;
        let is_zero = eq(&steps, &zero)?;
        if is_zero.true_count() == 0 {
            return self.generate(args);
        }
        // A NULL step gives a NULL list without items, which is then marked as valid.
        let row_count = args.number_rows;
        let mut nulls: Option<NullBuffer> = None;
        for arg in &args.args {
            nulls = NullBuffer::union(nulls.as_ref(), arg.to_array(row_count)?.nulls());
        }
        args.args[2] = ColumnarValue::Array(nullif(&steps, &is_zero)?);
        let lists = self.generate(args)?.into_array(row_count)?;
        let (field, offsets, items, _) = as_list_array(&lists)?.clone().into_parts();
        Ok(ColumnarValue::Array(Arc::new(ListArray::try_new(field, offsets, items, nulls)?)))
    }
}

impl Range {
    /// The lists for three arguments, of which the step is never zero.
    fn generate(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let Some(lists) = zoned_series(&args, self.includes_stop)? {
            return Ok(match args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_))) {
                true => ColumnarValue::Scalar(ScalarValue::try_from_array(&lists, 0)?),
                false => ColumnarValue::Array(lists),
            });
        }
        let is_of_dates = matches!(args.args[0].data_type(), DataType::Date32 | DataType::Date64);
        if !is_of_dates {
            return self.inner.invoke_with_args(args);
        }
        check_date_steps(&args.args[2])?;
        if self.includes_stop {
            return self.inner.invoke_with_args(args);
        }
        let is_one = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let stops = last_days(&arrays[1], &arrays[2])?;
        args.number_rows = stops.len();
        args.args = arrays.into_iter().map(ColumnarValue::Array).collect();
        args.args[1] = ColumnarValue::Array(stops);
        let ranges = gen_series_udf().invoke_with_args(args)?;
        match (is_one, ranges) {
            (true, ColumnarValue::Array(one)) => {
                Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&one, 0)?))
            }
            (_, ranges) => Ok(ranges),
        }
    }
}

/// The inclusive end of each range: the day before `stop`, or the day after it if the step is
/// negative.
fn last_days(stops: &ArrayRef, steps: &ArrayRef) -> Result<ArrayRef> {
    let stops = cast(stops, &DataType::Date32)?;
    let (stops, steps) = (as_date32_array(&stops)?, as_interval_mdn_array(steps)?);
    let days = stops.iter().zip(steps.iter()).map(|(stop, step)| {
        let step = step?;
        let is_back = step.months < 0 || step.days < 0;
        stop.map(|stop| if is_back { stop.saturating_add(1) } else { stop.saturating_sub(1) })
    });
    Ok(Arc::new(days.collect::<Date32Array>()))
}
