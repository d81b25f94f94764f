//! Compensated summation for `sum` and `avg` of DOUBLE. It costs up to a fifth more time with many
//! groups, and none without groups.
//!
//! A plain sum depends on the order of its rows, and therefore on the number of partitions. Here
//! each addition also keeps its rounding error (TwoSum: Knuth, The Art of Computer Programming 2,
//! 4.2.2, theorem B), as in Neumaier summation, and so do partial sums. The remaining error is
//! about 2^-100 of the sum of all magnitudes, so every order gives the same DOUBLE except in one
//! case in many millions.

use std::mem::size_of;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array, UInt64Array};
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, IntervalUnit, TimeUnit, UInt64Type,
};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::functions_aggregate::average::Avg;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF,
    Signature, Volatility,
};
use swath_common::cpu::with_best_instructions;
use swath_common::error::{Error, ErrorCode};
use swath_common::window::two_stacks::SlidingQueue;

use super::{avg, avg_interval, masked_rows, sum};
use crate::errors::wrong_argument_type;
use crate::window::sliding_aggregate::retracting_or_by_rows;

/// `avg`, also called `mean`, under the name of the one it replaces.
pub(crate) fn avg() -> AggregateUDF {
    // The wrapper that `with_aliases` creates would hide the methods that windows call.
    let signature = Signature::user_defined(Volatility::Immutable);
    let aliases = vec!["mean".to_string()];
    AggregateUDF::new_from_impl(CompensatedAvg { inner: Avg::new(), aliases, signature })
}

/// What is computed from a total.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Statistic {
    Sum,
    Mean,
}

/// The fields of a state: the total, its rounding error, and the count.
pub(crate) fn state_fields(name: &str) -> Vec<FieldRef> {
    let name = |part| format_state_name(name, part);
    vec![
        Arc::new(Field::new(name("sum"), DataType::Float64, false)),
        Arc::new(Field::new(name("rest"), DataType::Float64, false)),
        Arc::new(Field::new(name("count"), DataType::UInt64, false)),
    ]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CompensatedAvg {
    inner: Avg,
    aliases: Vec<String>,
    signature: Signature,
}

/// Whether a call is over DOUBLE and not DISTINCT.
fn is_compensated(args: &AccumulatorArgs) -> bool {
    !args.is_distinct
        && *args.return_field.data_type() == DataType::Float64
        && args.expr_fields.first().is_some_and(|field| *field.data_type() == DataType::Float64)
}

impl AggregateUDFImpl for CompensatedAvg {
    fn name(&self) -> &str {
        "avg"
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>> {
        match arg_types {
            [DataType::Duration(_) | DataType::Decimal128(..)] => Ok(arg_types.to_vec()),
            [DataType::Timestamp(_, zone)] => {
                Ok(vec![DataType::Timestamp(TimeUnit::Microsecond, zone.clone())])
            }
            [DataType::Date32 | DataType::Date64] => {
                Ok(vec![DataType::Timestamp(TimeUnit::Microsecond, None)])
            }
            [DataType::Time32(_) | DataType::Time64(_)] => {
                Ok(vec![DataType::Time64(TimeUnit::Microsecond)])
            }
            [DataType::Interval(_)] => Ok(vec![DataType::Interval(IntervalUnit::MonthDayNano)]),
            // The mean of booleans is the fraction that is true.
            [DataType::Boolean | DataType::Null] => Ok(vec![DataType::Float64]),
            [data_type] if data_type.is_numeric() => Ok(vec![DataType::Float64]),
            [data_type] => {
                let error = wrong_argument_type(
                    "avg",
                    "a number, date, time, timestamp or interval",
                    data_type,
                );
                Err(error.hint("add a cast: x::DOUBLE").into())
            }
            _ => {
                let error =
                    Error::sql(format!("`avg` expects 1 argument, got {}", arg_types.len()))
                        .with_code(ErrorCode::UndefinedFunction);
                Err(error.hint("use avg(a), avg(b) or avg((a + b) / 2)").into())
            }
        }
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match arg_types {
            [time] if time.is_temporal() => Ok(time.clone()),
            // DataFusion would truncate the mean to four more decimal places than its input has.
            [data_type] if avg::is_exact(data_type) => Ok(DataType::Float64),
            _ => self.inner.return_type(arg_types),
        }
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let given = args.expr_fields[0].data_type();
        match (avg::is_exact(given), args.is_distinct) {
            (true, true) => Ok(avg::distinct(given)),
            (true, false) => Ok(avg::accumulator(given)),
            (_, false) if matches!(given, DataType::Interval(_)) => Ok(avg_interval::accumulator()),
            (_, true) if matches!(given, DataType::Interval(_)) => {
                Ok(sum::distinct_accumulator(given.clone(), sum_udaf().accumulator(args)?, |_| {
                    avg_interval::accumulator()
                }))
            }
            _ if is_compensated(&args) => Ok(accumulator(Statistic::Mean)),
            (_, true) if *given == DataType::Float64 => {
                Ok(sum::distinct_accumulator(given.clone(), self.inner.accumulator(args)?, |_| {
                    accumulator(Statistic::Mean)
                }))
            }
            _ => self.inner.accumulator(args),
        }
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if is_compensated(&args) {
            Ok(sliding_accumulator(Statistic::Mean))
        } else if args.is_distinct {
            retracting_or_by_rows(avg(), args)
        } else {
            self.accumulator(args)
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let given = args.input_fields[0].data_type();
        if avg::is_exact(given) {
            return Ok(match args.is_distinct {
                true => sum::distinct_state_fields(args.name, given),
                false => sum::state_fields(args.name, given),
            });
        }
        if !args.is_distinct && matches!(given, DataType::Interval(_)) {
            return Ok(avg_interval::state_fields(args.name));
        }
        let is_double = |field: &FieldRef| *field.data_type() == DataType::Float64;
        if !args.is_distinct && args.input_fields.first().is_some_and(is_double) {
            return Ok(state_fields(args.name));
        }
        self.inner.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        let is_time =
            matches!(args.return_field.data_type(), DataType::Timestamp(..) | DataType::Time64(_));
        is_time && !args.is_distinct || self.inner.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let given = args.expr_fields[0].data_type();
        if avg::is_exact(given) {
            return Ok(avg::groups_accumulator(given));
        }
        if is_compensated(&args) {
            Ok(groups_accumulator(Statistic::Mean))
        } else {
            self.inner.create_groups_accumulator(args)
        }
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

/// The accumulator for all rows.
pub(crate) fn accumulator(statistic: Statistic) -> Box<dyn Accumulator> {
    Box::new(CompensatedAccumulator { statistic, total: Total::default() })
}

/// The accumulator for a sliding frame.
pub(crate) fn sliding_accumulator(statistic: Statistic) -> Box<dyn Accumulator> {
    Box::new(SlidingAccumulator { statistic, queue: SlidingQueue::default() })
}

/// The grouped accumulator.
pub(crate) fn groups_accumulator(statistic: Statistic) -> Box<dyn GroupsAccumulator> {
    Box::new(CompensatedGroupsAccumulator { statistic, totals: Vec::new() })
}

/// A sum, and the accumulated rounding error of its additions.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sum {
    pub(crate) total: f64,
    pub(crate) rest: f64,
}

impl Sum {
    #[inline]
    pub(crate) fn add(&mut self, value: f64) {
        let total = self.total + value;
        let added = total - self.total;
        self.rest += (self.total - (total - added)) + (value - added);
        self.total = total;
    }

    #[inline]
    pub(crate) fn merge(&mut self, other: Sum) {
        self.add(other.total);
        self.rest += other.rest;
    }

    /// Renormalizes the sum, by moving as much of the error into the total as fits.
    #[inline]
    pub(crate) fn rounded(self) -> Sum {
        let mut sum = Sum { total: self.total, rest: 0.0 };
        if self.total.is_finite() {
            sum.add(self.rest);
        }
        sum
    }

    #[inline]
    pub(crate) fn value(self) -> f64 {
        // The error term is meaningless if the total is infinite or NaN.
        match self.total {
            total if total.is_finite() => total + self.rest,
            total if total.is_nan() => f64::NAN,
            total => total,
        }
    }
}

/// A sum and the number of its values.
#[derive(Debug, Clone, Copy, Default)]
pub struct Total {
    sum: Sum,
    count: u64,
}

impl Total {
    #[inline]
    pub fn add(&mut self, value: f64) {
        self.sum.add(value);
        self.count = self.count.wrapping_add(1);
    }

    #[inline]
    pub fn merge(&mut self, other: Total) {
        self.sum.merge(other.sum);
        self.count += other.count;
    }

    #[inline]
    pub fn value(&self, statistic: Statistic) -> Option<f64> {
        let sum = self.sum.value();
        (self.count > 0).then_some(match statistic {
            Statistic::Sum => sum,
            Statistic::Mean => sum / self.count as f64,
        })
    }
}

/// Calls `take` with the row and the value of each non-NULL value that passes the filter.
#[inline]
pub(crate) fn for_each(
    values: &Float64Array,
    filter: Option<&BooleanArray>,
    mut take: impl FnMut(usize, f64),
) {
    let numbers = &values.values()[..];
    match sum::counted_rows(values, filter) {
        Some(rows) => rows.set_indices().for_each(|row| take(row, numbers[row])),
        None => numbers.iter().enumerate().for_each(|(row, value)| take(row, *value)),
    }
}

/// Adds up an array in independent SIMD lanes. `None` if it is short, or if the sum is not finite,
/// which may be due to this order of the additions.
fn total_in_lanes(values: &Float64Array) -> Option<Total> {
    const LANES: usize = 8;
    let (chunks, last) = values.values().as_chunks::<64>();
    if chunks.is_empty() {
        return None;
    }
    let mut words = values.nulls().map(|nulls| nulls.inner().bit_chunks().into_iter());
    let (totals, rests) = with_best_instructions(
        #[inline(always)]
        move || {
            let (mut totals, mut rests) = ([0.0; LANES], [0.0; LANES]);
            for chunk in chunks {
                let mut valid = words.as_mut().and_then(Iterator::next).unwrap_or(u64::MAX);
                for numbers in chunk.as_chunks::<LANES>().0 {
                    for lane in 0..LANES {
                        let mask = (valid >> lane & 1).wrapping_neg();
                        let mut sum = Sum { total: totals[lane], rest: rests[lane] };
                        sum.add(f64::from_bits(numbers[lane].to_bits() & mask));
                        (totals[lane], rests[lane]) = (sum.total, sum.rest);
                    }
                    valid >>= LANES;
                }
            }
            (totals, rests)
        },
    );
    let mut sum = Sum::default();
    totals.into_iter().zip(rests).for_each(|(total, rest)| sum.merge(Sum { total, rest }));
    for_each(&values.slice(values.len() - last.len(), last.len()), None, |_, value| sum.add(value));
    let count = (values.len() - values.null_count()) as u64;
    sum.value().is_finite().then_some(Total { sum, count })
}

/// The totals in an array of states.
fn totals_in(states: &[ArrayRef]) -> impl Iterator<Item = Total> {
    let sums = states[0].as_primitive::<Float64Type>().values().iter();
    let rests = states[1].as_primitive::<Float64Type>().values().iter();
    let counts = states[2].as_primitive::<UInt64Type>().values().iter();
    sums.zip(rests).zip(counts).map(|((total, rest), count)| Total {
        sum: Sum { total: *total, rest: *rest },
        count: *count,
    })
}

#[derive(Debug)]
struct CompensatedAccumulator {
    statistic: Statistic,
    total: Total,
}

impl Accumulator for CompensatedAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        if let Some(total) = total_in_lanes(values[0].as_primitive()) {
            self.total.merge(total);
            return Ok(());
        }
        let mut total = self.total;
        for_each(values[0].as_primitive(), None, |_, value| total.add(value));
        self.total = total;
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        totals_in(states).filter(|total| total.count > 0).for_each(|total| self.total.merge(total));
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let Total { sum, count } = self.total;
        Ok(vec![sum.total.into(), sum.rest.into(), count.into()])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.total.value(self.statistic)))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}

/// The total of a sliding frame.
#[derive(Debug)]
struct SlidingAccumulator {
    statistic: Statistic,
    queue: SlidingQueue<Option<f64>, Total>,
}

impl Accumulator for SlidingAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let values = values[0].as_primitive::<Float64Type>();
        let total = self.queue.push(values);
        values.iter().flatten().for_each(|value| total.add(value));
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let mut total = Total::default();
        self.queue.pop(values[0].len(), |value| {
            if let Some(value) = value {
                total.add(*value);
            }
            Ok(total)
        })
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let (older, newer) = self.queue.states();
        let mut total = *newer;
        if let Some(older) = older.filter(|older| older.count > 0) {
            total.merge(*older);
        }
        Ok(ScalarValue::Float64(total.value(self.statistic)))
    }

    fn merge_batch(&mut self, _states: &[ArrayRef]) -> Result<()> {
        internal_err!("a sliding window accumulator has no partial state")
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a sliding window accumulator has no partial state")
    }

    fn size(&self) -> usize {
        let (rows, states) = self.queue.contents();
        size_of::<Self>() + size_of_val(rows) + size_of_val(states)
    }
}

#[derive(Debug)]
struct CompensatedGroupsAccumulator {
    statistic: Statistic,
    totals: Vec<Total>,
}

impl GroupsAccumulator for CompensatedGroupsAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.totals.resize(group_count, Total::default());
        let values = values[0].as_primitive::<Float64Type>();
        masked_rows::for_each(
            &mut self.totals,
            &values.values()[..],
            group_indices,
            sum::counted_rows(values, filter).as_ref(),
            #[inline(always)]
            |total, _, value| total.add(value),
        );
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.totals.resize(group_count, Total::default());
        for (total, group) in totals_in(states).zip(group_indices) {
            if total.count > 0 {
                self.totals[*group].merge(total);
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let totals = emit_to.take_needed(&mut self.totals);
        Ok(Arc::new(
            totals.iter().map(|total| total.value(self.statistic)).collect::<Float64Array>(),
        ))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let totals = emit_to.take_needed(&mut self.totals);
        let doubles = |part: fn(&Total) -> f64| -> ArrayRef {
            Arc::new(Float64Array::from_iter_values(totals.iter().map(part)))
        };
        let counts = UInt64Array::from_iter_values(totals.iter().map(|total| total.count));
        let sums = doubles(|total| total.sum.total);
        Ok(vec![sums, doubles(|total| total.sum.rest), Arc::new(counts)])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut totals = vec![Total::default(); values[0].len()];
        for_each(values[0].as_primitive(), filter, |row, value| totals[row].add(value));
        CompensatedGroupsAccumulator { statistic: self.statistic, totals }.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.totals.capacity() * size_of::<Total>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_and_the_parts_do_not_matter() {
        // Pseudorandom numbers of very different magnitudes, from a fixed seed.
        let mut state = 1_u64;
        let mut values: Vec<f64> = (0..10_000)
            .map(|_| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let number = (state >> 11) as f64 / (1_u64 << 53) as f64 - 0.3;
                number * f64::powi(10.0, (state % 12) as i32)
            })
            .collect();
        let total = |values: &[f64], part_len: usize| {
            let mut all = Total::default();
            for part in values.chunks(part_len) {
                let mut total = Total::default();
                part.iter().for_each(|value| total.add(*value));
                all.merge(total);
            }
            all.value(Statistic::Sum)
        };
        let expected = total(&values, 10_000);
        for part_len in [1, 7, 333] {
            assert_eq!(total(&values, part_len), expected);
        }
        values.sort_by(f64::total_cmp);
        assert_eq!(total(&values, 100), expected);
        values.reverse();
        assert_eq!(total(&values, 10_000), expected);
    }

    #[test]
    fn infinities_and_nan_are_as_in_a_plain_sum() {
        let sum = |values: &[f64]| {
            let mut total = Total::default();
            values.iter().for_each(|value| total.add(*value));
            total.value(Statistic::Sum).expect("values")
        };
        assert_eq!(sum(&[1.0, f64::INFINITY, 2.0]), f64::INFINITY);
        assert!(sum(&[f64::INFINITY, f64::NEG_INFINITY]).is_nan());
        assert!(sum(&[1.0, f64::NAN]).is_nan());
        assert_eq!(sum(&[1e100, 1.0, -1e100]), 1.0);
        assert_eq!(Total::default().value(Statistic::Sum), None);
    }

    #[test]
    fn lanes_give_the_sum_of_one_row_after_another() {
        let is_valid: Vec<bool> = (0..1000).map(|row| row % 7 > 0).collect();
        let number =
            |row: usize| if is_valid[row] { (row as f64 - 400.3).powi(3) } else { f64::NAN };
        let all = Float64Array::new((0..1000).map(number).collect(), Some(is_valid.into()));
        for values in [all.slice(3, 64), all.slice(70, 901), Float64Array::from(vec![0.1; 200])] {
            let mut expected = Total::default();
            for_each(&values, None, |_, value| expected.add(value));
            let found = total_in_lanes(&values).expect("long and finite");
            assert_eq!(found.value(Statistic::Mean), expected.value(Statistic::Mean));
        }
        assert!(total_in_lanes(&[f64::MAX, f64::MIN].repeat(64).into()).is_none());
    }
}
