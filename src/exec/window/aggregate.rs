//! Aggregates over frames, in linear time.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array, UInt32Array};
use datafusion::arrow::buffer::{NullBuffer, ScalarBuffer};
use datafusion::arrow::compute::{SortOptions, cast};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, internal_err};
use swath_common::normalized_key::native;
use swath_common::window::frames::Frames;
use swath_common::window::two_stacks::TwoStacks;
use swath_functions::aggregate::compensated_sum::{Statistic, Total};
use swath_functions::aggregate::statistical::{Variance, VarianceKind};
use swath_functions::aggregate::{avg, product, sum};

use super::kernels;
use super::sort::{self, Chunk, KeyPart};

type BitOperator = fn(i64, i64) -> i64;

#[derive(Debug)]
pub(super) enum Aggregate {
    Count,
    /// `sum` or `avg` of DOUBLE.
    Compensated(Statistic),
    /// `sum` of integers, decimals or durations, with its result type.
    ExactSum(DataType),
    ExactMean,
    Product,
    /// `bit_and`, `bit_or` or `bit_xor` of signed integers.
    Bits(BitOperator),
    Variance(VarianceKind),
    /// `min` or `max`.
    Extreme {
        is_max: bool,
    },
}

impl Aggregate {
    /// The kernel of an aggregate function, if it has one.
    pub(super) fn new(name: &str, argument: &DataType, result: &DataType) -> Option<Aggregate> {
        use DataType::{Decimal128, Duration, Float64, Int64, UInt64};
        let has_bits = argument.is_signed_integer() && argument == result;
        Some(match (name, argument) {
            ("count", _) => Aggregate::Count,
            ("sum", Float64) => Aggregate::Compensated(Statistic::Sum),
            ("avg", Float64) => Aggregate::Compensated(Statistic::Mean),
            ("sum", Int64 | UInt64 | Decimal128(..) | Duration(_)) => {
                Aggregate::ExactSum(result.clone())
            }
            ("avg", _) if avg::is_exact(argument) => Aggregate::ExactMean,
            ("min" | "max", _) if sort::is_supported(argument) && argument == result => {
                Aggregate::Extreme { is_max: name == "max" }
            }
            ("bit_and", _) if has_bits => Aggregate::Bits(|known, value| known & value),
            ("bit_or", _) if has_bits => Aggregate::Bits(|known, value| known | value),
            ("bit_xor", _) if has_bits => Aggregate::Bits(|known, value| known ^ value),
            (product::NAME, Float64) => Aggregate::Product,
            (_, Float64) => Aggregate::Variance(VarianceKind::from_name(name)?),
            _ => return None,
        })
    }

    /// Aggregates the `values` at the positions of a chunk. For `count` they are the validity of
    /// the argument, and absent if it has no NULL. `min` and `max` return input rows, or `missing`.
    pub(super) fn evaluate(
        &self,
        chunk: &Chunk,
        frames: &Frames,
        values: Option<&ArrayRef>,
        missing: u32,
    ) -> Result<ArrayRef> {
        match (self, values) {
            (Aggregate::Count, validity) => {
                Ok(kernels::count(frames, validity.map(|array| array.as_boolean().values())))
            }
            (_, None) => internal_err!("a window aggregate requires its argument"),
            (Aggregate::Compensated(statistic), Some(values)) => {
                let doubles = values.as_primitive::<Float64Type>().values();
                let totals = slide(frames, values.nulls(), |total: &mut Total, at| {
                    total.add(doubles[at]);
                });
                Ok(Arc::new(totals.map(|total| total.value(*statistic)).collect::<Float64Array>()))
            }
            (Aggregate::Product, Some(values)) => {
                let doubles = values.as_primitive::<Float64Type>().values();
                let products = slide(frames, values.nulls(), |product: &mut Product, at| {
                    product.combine(&Product(Some(doubles[at])));
                });
                Ok(Arc::new(products.map(|product| product.0).collect::<Float64Array>()))
            }
            (&Aggregate::Bits(operator), Some(values)) => {
                let integers = native::<i64>(cast(values, &DataType::Int64)?.as_ref());
                let states = slide(frames, values.nulls(), |state: &mut Bits, at| {
                    state.combine(&Bits(Some((integers[at], operator))));
                });
                let results: Int64Array = states.map(|state| Some(state.0?.0)).collect();
                Ok(cast(&results, values.data_type())?)
            }
            (Aggregate::Variance(kind), Some(values)) => {
                let doubles = values.as_primitive::<Float64Type>().values();
                let states = slide(frames, values.nulls(), |state: &mut Variance, at| {
                    state.add(doubles[at]);
                });
                let results = states.map(|state| state.value(*kind));
                Ok(Arc::new(results.collect::<Result<Float64Array>>()?))
            }
            (Aggregate::ExactSum(result), Some(values)) => exact(frames, values, Some(result)),
            (Aggregate::ExactMean, Some(values)) => exact(frames, values, None),
            (Aggregate::Extreme { is_max }, Some(values)) => {
                let words = comparable_words(values, SortOptions::new(*is_max, false))?;
                let extremes = slide(frames, values.nulls(), |least: &mut Least, at| {
                    least.combine(&Least { word: words[at], position: at as u32 });
                });
                let rows = chunk.rows.values();
                let row =
                    |least: Least| rows.get(least.position as usize).copied().unwrap_or(missing);
                Ok(Arc::new(UInt32Array::from(extremes.map(row).collect::<Vec<u32>>())))
            }
        }
    }
}

/// The state of an aggregate; the default is that of no rows.
trait State: Copy + Default {
    fn combine(&mut self, other: &Self);
}

/// The state of each frame. `add` adds the value at a position, which is not NULL.
fn slide<S: State>(
    frames: &Frames,
    nulls: Option<&NullBuffer>,
    add: impl Fn(&mut S, usize),
) -> impl ExactSizeIterator<Item = S> {
    let add = move |state: &mut S, at: usize| {
        if nulls.is_none_or(|nulls| nulls.is_valid(at)) {
            add(state, at);
        }
    };
    let mut stacks = TwoStacks::<S>::default();
    frames.iter().map(
        #[inline(always)]
        move |(start, end)| {
            let (older, newer) = stacks.move_to(start..end, &add);
            let mut state = *newer;
            if let Some(older) = older {
                state.combine(older);
            }
            state
        },
    )
}

impl State for Total {
    #[inline]
    fn combine(&mut self, other: &Self) {
        self.merge(*other);
    }
}

impl State for Variance {
    #[inline]
    fn combine(&mut self, other: &Self) {
        self.merge(other);
    }
}

#[derive(Clone, Copy, Default)]
struct Product(Option<f64>);

impl State for Product {
    #[inline]
    fn combine(&mut self, other: &Self) {
        if let Some(factor) = other.0 {
            self.0 = Some(self.0.unwrap_or(1.0) * factor);
        }
    }
}

/// The result so far, and the operator that combines it with another.
#[derive(Clone, Copy, Default)]
struct Bits(Option<(i64, BitOperator)>);

impl State for Bits {
    #[inline]
    fn combine(&mut self, other: &Self) {
        self.0 = match (self.0, other.0) {
            (Some((known, operator)), Some((value, _))) => Some((operator(known, value), operator)),
            (known, other) => known.or(other),
        };
    }
}

/// The smallest word and its position, which is out of bounds if there is no value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Least {
    word: u64,
    position: u32,
}

impl Default for Least {
    fn default() -> Self {
        Least { word: u64::MAX, position: u32::MAX }
    }
}

impl State for Least {
    #[inline]
    fn combine(&mut self, other: &Self) {
        *self = Least::min(*self, *other);
    }
}

/// One word for each value that compares like it: its normalized key, or else its rank.
fn comparable_words(values: &ArrayRef, options: SortOptions) -> Result<Vec<u64>> {
    let mut key = KeyPart::from_array(values, options)?;
    if let [KeyPart::Words(words)] = key.as_mut_slice() {
        return Ok(std::mem::take(words));
    }
    let len = values.len() as u32;
    let sorted = Chunk::sort((0..len).collect(), vec![0, len], &key);
    let mut ranks = vec![0; values.len()];
    for (rank, at) in sorted.rows.values().iter().enumerate() {
        ranks[*at as usize] = rank as u64;
    }
    Ok(ranks)
}

#[derive(Clone, Copy, Default)]
struct ExactTotal {
    sum: i128,
    count: u64,
    has_overflowed: bool,
}

impl State for ExactTotal {
    #[inline]
    fn combine(&mut self, other: &Self) {
        let (sum, overflows) = self.sum.overflowing_add(other.sum);
        self.sum = sum;
        self.count = self.count.wrapping_add(other.count);
        self.has_overflowed |= overflows || other.has_overflowed;
    }
}

/// The exact sum of each frame as `sum_type`, or without that type its mean.
fn exact(frames: &Frames, values: &ArrayRef, sum_type: Option<&DataType>) -> Result<ArrayRef> {
    enum Integers {
        Narrow(ScalarBuffer<i64>),
        Wide(ScalarBuffer<i128>),
    }
    let integers = match values.data_type() {
        DataType::Decimal128(..) => Integers::Wide(native(values.as_ref())),
        DataType::UInt64 => {
            Integers::Wide(native(cast(values, &DataType::Decimal128(20, 0))?.as_ref()))
        }
        _ => Integers::Narrow(native(values.as_ref())),
    };
    let nulls = values.nulls();
    let totals = slide(frames, None, |total: &mut ExactTotal, at| {
        let sum = match &integers {
            Integers::Narrow(integers) => i128::from(integers[at]),
            Integers::Wide(integers) => integers[at],
        };
        // A NULL adds zero, because a branch on it would often be mispredicted.
        let count = u64::from(nulls.is_none_or(|nulls| nulls.is_valid(at)));
        let sum = sum & i128::from(count).wrapping_neg();
        total.combine(&ExactTotal { sum, count, has_overflowed: false });
    });
    let mut has_overflowed = false;
    let totals = totals.map(|total| {
        has_overflowed |= total.has_overflowed;
        (total.sum, total.count)
    });
    let results = match sum_type {
        Some(result) => {
            sum::to_result(result, totals.map(|(sum, count)| (count > 0).then_some(sum)))
        }
        None => avg::means(values.data_type(), totals),
    };
    if has_overflowed { sum::overflow(sum_type.unwrap_or(values.data_type())) } else { results }
}
