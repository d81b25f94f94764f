//! `percentile_cont` of DOUBLE with full-precision linear interpolation.
//!
//! DataFusion truncates the weight of the upper value to six digits, so that its 0.3 quantile of
//! 10, 20, 30, 40 is 18.99999.

use std::collections::VecDeque;
use std::mem::size_of;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, ListArray};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_aggregate::percentile_cont::PercentileCont;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature,
};
use datafusion::physical_expr::expressions::Literal;

use super::compensated_sum::for_each;
use super::order_statistics::double_between;
use super::value_lists::ValueLists;

/// `percentile_cont`, under the name of the one it replaces.
pub(crate) fn percentile_cont() -> AggregateUDF {
    AggregateUDF::new_from_impl(Percentile { inner: PercentileCont::new() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Percentile {
    inner: PercentileCont,
}

/// The fraction of the quantile in ascending order, or `None` if the call is left to DataFusion.
pub(crate) fn fraction_of(args: &AccumulatorArgs) -> Option<f64> {
    let is_double = *args.expr_fields.first()?.data_type() == DataType::Float64;
    let literal = args.exprs.get(1)?.downcast_ref::<Literal>()?;
    let ScalarValue::Float64(Some(fraction)) = literal.value() else { return None };
    let is_supported = is_double && !args.is_distinct && (0.0..=1.0).contains(fraction);
    let descends = args.order_bys.first().is_some_and(|key| key.options.descending);
    is_supported.then_some(if descends { 1.0 - fraction } else { *fraction })
}

impl AggregateUDFImpl for Percentile {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool;
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match fraction_of(&args) {
            Some(fraction) => Ok(accumulator(fraction)),
            None => self.inner.accumulator(args),
        }
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match fraction_of(&args) {
            Some(fraction) => Ok(ValueLists::<Float64Type>::boxed(
                &DataType::Float64,
                move |values: &mut [f64]| percentile(values, fraction),
            )),
            None => self.inner.create_groups_accumulator(args),
        }
    }

    fn supports_within_group_clause(&self) -> bool {
        true
    }
}

/// The quantile at a fraction, interpolated linearly between the two nearest values.
pub(crate) fn percentile(values: &mut [f64], fraction: f64) -> Option<f64> {
    let position = fraction * values.len().checked_sub(1)? as f64;
    let below = position.floor() as usize;
    let (_, low, above) = values.select_nth_unstable_by(below, f64::total_cmp);
    let (low, weight) = (*low, position - below as f64);
    if weight == 0.0 {
        return Some(low);
    }
    Some(double_between(low, above.iter().copied().min_by(f64::total_cmp)?, weight))
}

/// An accumulator for one quantile of DOUBLE values.
pub(super) fn accumulator(fraction: f64) -> Box<dyn Accumulator> {
    Box::new(PercentileAccumulator { fraction, values: VecDeque::new() })
}

fn single_list(values: Vec<f64>) -> ListArray {
    let offsets = OffsetBuffer::from_lengths([values.len()]);
    let field = Arc::new(Field::new_list_field(DataType::Float64, true));
    ListArray::new(field, offsets, Arc::new(Float64Array::from(values)), None)
}

/// The values of one group, in arrival order so that a sliding frame can retract the oldest.
#[derive(Debug)]
struct PercentileAccumulator {
    fraction: f64,
    values: VecDeque<f64>,
}

impl Accumulator for PercentileAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for_each(values[0].as_primitive(), None, |_, value| self.values.push_back(value));
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut values: Vec<f64> = self.values.iter().copied().collect();
        Ok(ScalarValue::Float64(percentile(&mut values, self.fraction)))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.values.capacity() * size_of::<f64>()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = single_list(std::mem::take(&mut self.values).into());
        Ok(vec![ScalarValue::List(Arc::new(values))])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let lists = states[0].as_list::<i32>();
        lists.iter().flatten().try_for_each(|values| self.update_batch(&[values]))
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let count = values[0].len() - values[0].null_count();
        self.values.drain(..count.min(self.values.len()));
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_interpolated_as_doubles() {
        let check = |values: &[f64], fraction, expected| {
            assert_eq!(
                percentile(&mut values.to_vec(), fraction),
                expected,
                "{values:?} {fraction}"
            );
        };
        check(&[40.0, 10.0, 30.0, 20.0], 0.3, Some(19.0));
        check(&[1e12, 0.0], 0.123456789, Some(123_456_789_000.0));
        check(&[f64::INFINITY, f64::INFINITY], 0.5, Some(f64::INFINITY));
        check(&[f64::NEG_INFINITY, 1.0], 0.3, Some(f64::NEG_INFINITY));
        check(&[f64::MIN, f64::MAX], 0.5, Some(0.0));
        check(&[1.0, 2.0, 3.0], 1.0, Some(3.0));
        check(&[7.0], 0.9, Some(7.0));
        check(&[], 0.5, None);
    }
}
