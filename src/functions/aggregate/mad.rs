//! `mad`, the median absolute deviation: the median of the distances of the values from their
//! median.
//!
//! Decimals and times are computed in integer arithmetic. As in DuckDB, a decimal result keeps the
//! scale of its input, and the deviation of dates and times is an interval.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, Decimal128Array, Float64Array, IntervalMonthDayNanoArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Field, FieldRef, Float64Type, Int64Type,
    IntervalMonthDayNano, IntervalUnit, TimeUnit,
};
use datafusion::common::{Result, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};

use super::collector::{Collector, SingleGroup, Summary};
use super::value_lists::ValueLists;
use crate::errors::wrong_argument_type;
use crate::operators::NANOS_PER_DAY;

pub(crate) fn mad() -> AggregateUDF {
    AggregateUDF::new_from_impl(Mad { signature: Signature::user_defined(Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Mad {
    signature: Signature,
}

fn coerce(given: &DataType) -> DataType {
    use DataType::{Decimal32, Decimal64, Decimal128, Float32, Float64, Time64, Timestamp};
    use TimeUnit::{Microsecond, Millisecond, Second};
    match given {
        DataType::Dictionary(_, values) => coerce(values),
        DataType::Null | Decimal128(DECIMAL128_MAX_PRECISION, 0) => Float64,
        Decimal32(precision, scale) | Decimal64(precision, scale) => Decimal128(*precision, *scale),
        Decimal128(..) | Float32 => given.clone(),
        _ if given.is_numeric() => Float64,
        DataType::Date32 | DataType::Date64 => Timestamp(Microsecond, None),
        Timestamp(Second | Millisecond, zone) => Timestamp(Microsecond, zone.clone()),
        DataType::Time32(_) => Time64(Microsecond),
        other => other.clone(),
    }
}

fn collector(args: &AccumulatorArgs) -> Collector {
    Collector::new(args.expr_fields[0].data_type().clone(), Summary::Mad, args.is_distinct)
}

impl AggregateUDFImpl for Mad {
    fn name(&self) -> &str {
        "mad"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    // DataFusion keeps only the text of an error from here, so `return_type` checks the type.
    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        match types {
            [given] => Ok(vec![coerce(given)]),
            _ => plan_err!("mad takes one argument"),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match coerce(&types[0]) {
            DataType::Timestamp(..) | DataType::Time64(_) => {
                Ok(DataType::Interval(IntervalUnit::MonthDayNano))
            }
            number if number.is_numeric() => Ok(number),
            other => Err(wrong_argument_type("mad", "numbers, dates or times", &other).into()),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let item = Field::new_list_field(args.input_fields[0].data_type().clone(), true);
        Ok(vec![Arc::new(Field::new_list(format_state_name(args.name, "values"), item, true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(SingleGroup(collector(&args))))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match (args.expr_fields[0].data_type(), args.is_distinct) {
            (given @ DataType::Float64, false) => {
                Ok(ValueLists::<Float64Type>::boxed(given, mad_of_doubles))
            }
            (given @ DataType::Decimal128(..), false) => {
                Ok(ValueLists::<Decimal128Type>::boxed(given, mad_of_decimals))
            }
            _ => Ok(Box::new(collector(&args))),
        }
    }
}

pub(super) fn median<T: Copy>(
    values: &mut [T],
    compare: impl Fn(&T, &T) -> Ordering + Copy,
    midpoint: fn(T, T) -> T,
) -> Option<T> {
    let is_odd = values.len() % 2 == 1;
    let rank = values.len().checked_sub(1)? / 2;
    let (_, low, above) = values.select_nth_unstable_by(rank, compare);
    match is_odd {
        true => Some(*low),
        false => Some(midpoint(*low, above.iter().copied().min_by(compare)?)),
    }
}

/// NaN is the largest number. There is no branch, which selection would often mispredict.
fn compare_doubles(a: &f64, b: &f64) -> Ordering {
    let canonical = |value: f64| if value.is_nan() { f64::NAN.abs() } else { value + 0.0 };
    canonical(*a).total_cmp(&canonical(*b))
}

pub(crate) fn mad_of_doubles(values: &mut [f64]) -> Option<f64> {
    let center = median(values, compare_doubles, f64::midpoint)?;
    values.iter_mut().for_each(|value| *value = (*value - center).abs());
    // Without a sign, doubles are in the order of their bits.
    median(values, |a: &f64, b: &f64| a.to_bits().cmp(&b.to_bits()), f64::midpoint)
}

/// A distance that saturates is never the median: half of the values are closer than the limit.
fn mad_of_integers(values: &mut [i128], midpoint: fn(i128, i128) -> i128) -> Option<i128> {
    let center = median(values, i128::cmp, midpoint)?;
    values.iter_mut().for_each(|value| *value = value.saturating_sub(center).saturating_abs());
    median(values, i128::cmp, midpoint)
}

pub(crate) fn mad_of_decimals(values: &mut [i128]) -> Option<i128> {
    mad_of_integers(values, i128::midpoint)
}

fn mad_of_ticks(values: &mut [i128]) -> Option<i128> {
    mad_of_integers(values, |a, b| a + (b - a + 1) / 2)
}

fn deviations<T>(
    value: impl Fn(usize) -> T,
    groups: &[Vec<usize>],
    is_distinct: bool,
    compare: impl Fn(&T, &T) -> Ordering + Copy,
    summarize: impl Fn(&mut [T]) -> Option<T>,
) -> Vec<Option<T>> {
    let deviation = |rows: &Vec<usize>| {
        let mut values: Vec<T> = rows.iter().map(|row| value(*row)).collect();
        if is_distinct {
            values.sort_unstable_by(compare);
            values.dedup_by(|a, b| compare(a, b).is_eq());
        }
        summarize(values.as_mut_slice())
    };
    groups.iter().map(deviation).collect()
}

/// The median absolute deviation of each group of rows of `values`; NULL for an empty group.
pub(super) fn median_absolute_deviations(
    values: &ArrayRef,
    groups: &[Vec<usize>],
    is_distinct: bool,
) -> Result<ArrayRef> {
    match values.data_type() {
        DataType::Decimal128(..) => {
            let decimals = values.as_primitive::<Decimal128Type>();
            let found = deviations(
                |row| decimals.value(row),
                groups,
                is_distinct,
                i128::cmp,
                mad_of_decimals,
            );
            Ok(Arc::new(Decimal128Array::from(found).with_data_type(values.data_type().clone())))
        }
        DataType::Timestamp(unit, _) | DataType::Time64(unit) => {
            let tick_nanos: i128 = if *unit == TimeUnit::Nanosecond { 1 } else { 1_000 };
            let ticks = cast(values, &DataType::Int64)?;
            let ticks = ticks.as_primitive::<Int64Type>();
            let interval = |ticks: i128| {
                let (nanos, day) = (ticks * tick_nanos, i128::from(NANOS_PER_DAY));
                IntervalMonthDayNano::new(0, (nanos / day) as i32, (nanos % day) as i64)
            };
            let found = deviations(
                |row| i128::from(ticks.value(row)),
                groups,
                is_distinct,
                i128::cmp,
                mad_of_ticks,
            );
            let found: IntervalMonthDayNanoArray =
                found.into_iter().map(|ticks| ticks.map(interval)).collect();
            Ok(Arc::new(found))
        }
        float => {
            let doubles = cast(values, &DataType::Float64)?;
            let doubles = doubles.as_primitive::<Float64Type>();
            let found = deviations(
                |row| doubles.value(row),
                groups,
                is_distinct,
                compare_doubles,
                mad_of_doubles,
            );
            Ok(cast(&Float64Array::from(found), float)?)
        }
    }
}
