//! `avg` of intervals. Months, days and nanoseconds are each added in 128 bits, which cannot
//! overflow. As in a division, the remainder of the months becomes days, and that of the days a
//! time.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Field, FieldRef, IntervalMonthDayNano,
    IntervalMonthDayNanoType,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Accumulator;
use datafusion::logical_expr::utils::format_state_name;
use swath_common::error::{Error, ErrorCode};

use crate::operators::NANOS_PER_DAY;

const PARTS: [&str; 4] = ["months", "days", "nanoseconds", "count"];

pub(super) fn state_fields(name: &str) -> Vec<FieldRef> {
    let total = DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0);
    PARTS
        .map(|part| Arc::new(Field::new(format_state_name(name, part), total.clone(), true)))
        .to_vec()
}

pub(super) fn accumulator() -> Box<dyn Accumulator> {
    Box::new(IntervalMean { totals: [0; 4] })
}

#[derive(Debug)]
struct IntervalMean {
    /// In the order of [`PARTS`].
    totals: [i128; 4],
}

impl IntervalMean {
    fn add(&mut self, values: &ArrayRef, sign: i128) {
        let [months, days, nanos, count] = &mut self.totals;
        for value in values.as_primitive::<IntervalMonthDayNanoType>().iter().flatten() {
            *months += sign * i128::from(value.months);
            *days += sign * i128::from(value.days);
            *nanos += sign * i128::from(value.nanoseconds);
            *count += sign;
        }
    }
}

impl Accumulator for IntervalMean {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(&values[0], 1);
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(&values[0], -1);
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for (total, state) in self.totals.iter_mut().zip(states) {
            *total += state.as_primitive::<Decimal128Type>().iter().flatten().sum::<i128>();
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let to_scalar = |total| ScalarValue::Decimal128(Some(total), DECIMAL128_MAX_PRECISION, 0);
        Ok(self.totals.map(to_scalar).to_vec())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let [months, days, nanos, count] = self.totals;
        if count == 0 {
            return Ok(ScalarValue::IntervalMonthDayNano(None));
        }
        let days = days + months % count * 30;
        let nanos = nanos + days % count * i128::from(NANOS_PER_DAY);
        // The mean is rounded to microseconds, unless the total is more precise.
        let unit: i128 = if nanos % 1_000 == 0 { 1_000 } else { 1 };
        let nanos = (nanos / unit + nanos.signum() * (count / 2)) / count * unit;
        let (Ok(months), Ok(days), Ok(nanos)) =
            (i32::try_from(months / count), i32::try_from(days / count), i64::try_from(nanos))
        else {
            let error = Error::data("avg is out of range for INTERVAL");
            return Err(error.with_code(ErrorCode::DatetimeOverflow).into());
        };
        Ok(ScalarValue::IntervalMonthDayNano(Some(IntervalMonthDayNano::new(months, days, nanos))))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}
