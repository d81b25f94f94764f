//! Overflow-checked `sum` of types that a 128-bit total cannot hold: intervals, and decimals of
//! more than 38 digits. Every addition is checked.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Decimal256Type, DecimalType, Field, FieldRef, IntervalMonthDayNanoType,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Accumulator;
use datafusion::logical_expr::utils::format_state_name;

use super::sum::overflow;

/// A state is the total so far.
pub(crate) fn state_fields(name: &str, result: &DataType) -> Vec<FieldRef> {
    vec![Arc::new(Field::new(format_state_name(name, "sum"), result.clone(), true))]
}

/// The accumulator for all rows, or for a sliding frame.
pub(crate) fn accumulator(result: &DataType) -> Box<dyn Accumulator> {
    match result {
        DataType::Interval(_) => {
            Box::new(WideSumAccumulator::<IntervalMonthDayNanoType>::new(result))
        }
        _ => Box::new(WideSumAccumulator::<Decimal256Type>::new(result)),
    }
}

#[derive(Debug)]
struct WideSumAccumulator<T: ArrowPrimitiveType> {
    result: DataType,
    sum: T::Native,
    count: usize,
}

impl<T: ArrowPrimitiveType> WideSumAccumulator<T> {
    fn new(result: &DataType) -> Self {
        WideSumAccumulator { result: result.clone(), sum: T::Native::ZERO, count: 0 }
    }

    /// Applies `step` to the total and each non-NULL value, and returns the number of those values.
    fn fold(
        &mut self,
        values: &ArrayRef,
        step: impl Fn(T::Native, T::Native) -> Result<T::Native, ArrowError>,
    ) -> Result<usize> {
        let values = cast(values, &self.result)?;
        let sum = values.as_primitive::<T>().iter().flatten().try_fold(self.sum, step);
        self.sum = sum.or_else(|_| overflow(&self.result))?;
        Ok(values.len() - values.null_count())
    }
}

impl<T: ArrowPrimitiveType + std::fmt::Debug> Accumulator for WideSumAccumulator<T> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.count += self.fold(&values[0], T::Native::add_checked)?;
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.count -= self.fold(&values[0], T::Native::sub_checked)?;
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        match ScalarValue::new_primitive::<T>((self.count > 0).then_some(self.sum), &self.result)? {
            ScalarValue::Decimal256(Some(sum), digits, _)
                if !Decimal256Type::is_valid_decimal_precision(sum, digits) =>
            {
                overflow(&self.result)
            }
            sum => Ok(sum),
        }
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}
