//! One aggregate's words in a state row: how they are updated, and converted to columns.

use std::ops::Range;
use std::slice::ChunksExact;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, Decimal128Array, Float64Array, Int64Array,
    UInt64Array,
};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, UInt64Type};
use datafusion::common::Result;
use datafusion::functions_aggregate::count::Count;
use datafusion::functions_aggregate::min_max::{Max, Min};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;

use super::StateInput;
use super::kernels::{Step, float_sum};
use crate::aggregate::compensated_sum::CompensatedAvg;
use crate::aggregate::min_max::MinMax;
use crate::aggregate::sum::ExactSum;
use crate::aggregate::{avg, sum};

/// The row of each group.
type GroupRows<'a> = ChunksExact<'a, u64>;
/// Steps, each with the word of the state at which it starts.
type Steps = Vec<(usize, Step)>;

/// An exact sum has one word, its lower half. A float sum has a total and a rounding error. A mean
/// has a count after its sum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Function {
    Count,
    ExactSum,
    ExactMean,
    FloatSum,
    FloatMean,
    MinInteger,
    MaxInteger,
    MinFloat,
    MaxFloat,
}

/// The place of an aggregate in the rows, and the rarely needed parts that are kept outside them.
#[derive(Debug, Clone)]
pub(super) struct State {
    function: Function,
    /// The type of the result; for a mean, that of its sum.
    pub(super) data_type: DataType,
    pub(super) offset: usize,
    /// The upper halves of exact sums. Those beyond its end are zero.
    pub(super) highs: Vec<i64>,
    /// Which groups have a value, if the state has no count. Those beyond its end do.
    has_value: Vec<bool>,
    null_count: usize,
}

fn values<T: ArrowPrimitiveType>(column: &ArrayRef) -> ScalarBuffer<T::Native> {
    column.as_primitive::<T>().values().clone()
}

impl State {
    /// `None` for other functions, and for extremes of narrow types, which a word would enlarge.
    pub(super) fn new(call: &AggregateFunctionExpr) -> Option<State> {
        use DataType::{Decimal128, Float64, Int64};
        if call.is_distinct() || !call.order_bys().is_empty() || call.expressions().len() != 1 {
            return None;
        }
        let (inner, mut data_type) = (call.fun().inner(), call.field().data_type().clone());
        let is_mean = inner.is::<CompensatedAvg>() && data_type == Float64;
        if is_mean {
            data_type = call.state_fields().ok()?.first()?.data_type().clone();
        }
        let function = match data_type {
            Decimal128(..) if is_mean => Function::ExactMean,
            Float64 if is_mean => Function::FloatMean,
            Int64 if inner.is::<Count>() => Function::Count,
            Int64 | Decimal128(..) if inner.is::<ExactSum>() => Function::ExactSum,
            Float64 if inner.is::<ExactSum>() => Function::FloatSum,
            Int64 if inner.is::<MinMax<Min>>() => Function::MinInteger,
            Int64 if inner.is::<MinMax<Max>>() => Function::MaxInteger,
            Float64 if inner.is::<MinMax<Min>>() => Function::MinFloat,
            Float64 if inner.is::<MinMax<Max>>() => Function::MaxFloat,
            _ => return None,
        };
        let (highs, has_value) = (Vec::new(), Vec::new());
        Some(State { function, data_type, offset: 0, highs, has_value, null_count: 0 })
    }

    /// The number of its words in a row.
    pub(super) fn width(&self) -> usize {
        match self.function {
            Function::FloatMean => 3,
            Function::FloatSum | Function::ExactMean => 2,
            _ => 1,
        }
    }

    /// The bytes allocated outside the rows.
    pub(super) fn size(&self) -> usize {
        self.highs.capacity() * size_of::<i64>() + self.has_value.capacity()
    }

    /// Sets the starting value in zeroed rows of `width` words.
    pub(super) fn initialize(&self, words: &mut [u64], width: usize) {
        let start = match self.function {
            Function::MinInteger => i64::MAX.cast_unsigned(),
            Function::MaxInteger => i64::MIN.cast_unsigned(),
            Function::MinFloat => f64::NAN.to_bits(),
            Function::MaxFloat => f64::NEG_INFINITY.to_bits(),
            _ => return,
        };
        words.chunks_exact_mut(width).for_each(|row| row[self.offset] = start);
    }

    /// The steps that add an input, and its selected rows that have a value.
    pub(super) fn plan_update(
        &self,
        input: &StateInput,
        are_states: bool,
    ) -> Result<(Steps, Option<BooleanBuffer>)> {
        let columns = &input.columns;
        let integers = || values::<Int64Type>(&columns[0]);
        let floats = |idx: usize| values::<Float64Type>(&columns[idx]);
        let counts = |idx: usize| values::<UInt64Type>(&columns[idx]);
        let first = match self.function {
            Function::Count if are_states => Step::AddCounts(integers().into_inner().into()),
            Function::Count => Step::Count,
            Function::ExactSum | Function::ExactMean => match columns[0].data_type() {
                DataType::Int64 => Step::AddIntegers(integers()),
                DataType::Decimal128(..) => {
                    Step::AddDecimals(values::<Decimal128Type>(&columns[0]))
                }
                _ => {
                    let decimals = cast(&columns[0], &sum::state_type(&self.data_type))?;
                    Step::AddDecimals(values::<Decimal128Type>(&decimals))
                }
            },
            Function::FloatMean if !are_states => Step::AddAndCountFloats(floats(0)),
            Function::FloatSum | Function::FloatMean => Step::AddFloats(floats(0)),
            Function::MinInteger => Step::MinInteger(integers()),
            Function::MaxInteger => Step::MaxInteger(integers()),
            Function::MinFloat => Step::MinFloat(floats(0)),
            Function::MaxFloat => Step::MaxFloat(floats(0)),
        };
        let (mut steps, mut nulls) = (vec![(0, first)], columns[0].logical_nulls());
        match (self.function, are_states) {
            (Function::ExactMean, false) => steps.push((1, Step::Count)),
            (Function::ExactMean, true) => steps.push((1, Step::AddCounts(counts(1)))),
            (Function::FloatSum | Function::FloatMean, true) => {
                steps.push((1, Step::AddRoundingErrors(floats(1))));
                let counts = counts(2);
                nulls =
                    Some(BooleanBuffer::collect_bool(counts.len(), |row| counts[row] > 0).into());
                if self.function == Function::FloatMean {
                    steps.push((2, Step::AddCounts(counts)));
                }
            }
            _ => {}
        }
        let valid = nulls.filter(|nulls| nulls.null_count() > 0).map(NullBuffer::into_inner);
        let masks = valid.into_iter().chain(input.selected.clone());
        Ok((steps, masks.reduce(|valid, selected| &valid & &selected)))
    }

    /// Records that the groups of the selected rows have a value, and that other new groups do not.
    pub(super) fn mark_values(
        &mut self,
        new_groups: Range<usize>,
        groups: &[usize],
        selected: Option<&BooleanBuffer>,
    ) {
        let has_count =
            matches!(self.function, Function::Count | Function::ExactMean | Function::FloatMean);
        if has_count || (selected.is_none() && self.null_count == 0) {
            return;
        }
        self.has_value.resize(new_groups.start, true);
        self.has_value.resize(new_groups.end, false);
        self.null_count += new_groups.len();
        match selected {
            Some(selected) => self.mark_groups(selected.set_indices().map(|row| groups[row])),
            None => self.mark_groups(groups.iter().copied()),
        }
    }

    fn mark_groups(&mut self, mut groups: impl Iterator<Item = usize>) {
        let (has_value, mut null_count) = (&mut self.has_value[..], self.null_count);
        while null_count > 0
            && let Some(group) = groups.next()
        {
            null_count -= usize::from(!std::mem::replace(&mut has_value[group], true));
        }
        self.null_count = null_count;
    }

    fn nulls(&self) -> Option<NullBuffer> {
        let has_value = &self.has_value[..];
        (self.null_count > 0)
            .then(|| BooleanBuffer::collect_bool(has_value.len(), |group| has_value[group]).into())
    }

    /// One word of each group's state.
    fn column(&self, rows: &GroupRows, word: usize) -> Buffer {
        let word = self.offset + word;
        Buffer::from_vec(Vec::from_iter(rows.clone().map(move |row| row[word])))
    }

    fn exact_sums(&self, rows: &GroupRows) -> Result<Vec<i128>> {
        let word = self.offset;
        let mut sums = Vec::from_iter(rows.clone().map(move |row| i128::from(row[word] as i64)));
        for (total, high) in sums.iter_mut().zip(&self.highs) {
            match (i128::from(*high) << 64).checked_add(*total) {
                Some(whole) => *total = whole,
                None => return sum::overflow(&self.data_type),
            }
        }
        Ok(sums)
    }

    pub(super) fn results(&self, rows: GroupRows) -> Result<ArrayRef> {
        let (word, mut nulls) = (self.offset, self.nulls());
        let floats: ScalarBuffer<f64> = match self.function {
            Function::ExactSum if self.data_type != DataType::Int64 || !self.highs.is_empty() => {
                let sums = Decimal128Array::new(self.exact_sums(&rows)?.into(), nulls);
                return sum::to_result(&self.data_type, sums.iter());
            }
            Function::Count | Function::ExactSum | Function::MinInteger | Function::MaxInteger => {
                return Ok(Arc::new(Int64Array::new(self.column(&rows, 0).into(), nulls)));
            }
            Function::ExactMean => {
                let sums = self.exact_sums(&rows)?.into_iter();
                return avg::means(&self.data_type, sums.zip(rows.map(|row| row[word + 1])));
            }
            Function::FloatSum => rows.map(move |row| float_sum(&row[word..]).value()).collect(),
            Function::FloatMean => {
                if rows.clone().any(|row| row[word + 2] == 0) {
                    nulls = Some(rows.clone().map(|row| row[word + 2] > 0).collect());
                }
                let mean = |words: &[u64]| float_sum(words).value() / words[2].max(1) as f64;
                rows.map(move |row| mean(&row[word..])).collect()
            }
            Function::MinFloat | Function::MaxFloat => self.column(&rows, 0).into(),
        };
        Ok(Arc::new(Float64Array::new(floats, nulls)))
    }

    pub(super) fn partial_states(&self, rows: GroupRows) -> Result<Vec<ArrayRef>> {
        let floats = |word: usize| -> ArrayRef {
            Arc::new(Float64Array::new(self.column(&rows, word).into(), None))
        };
        let mut columns: Vec<ArrayRef> = match self.function {
            Function::ExactSum | Function::ExactMean => {
                let sums = Decimal128Array::new(self.exact_sums(&rows)?.into(), self.nulls());
                vec![Arc::new(sums.with_data_type(sum::state_type(&self.data_type)))]
            }
            Function::FloatSum | Function::FloatMean => vec![floats(0), floats(1)],
            _ => return Ok(vec![self.results(rows.clone())?]),
        };
        let counts: UInt64Array = match self.function {
            Function::ExactMean | Function::FloatMean => {
                UInt64Array::new(self.column(&rows, self.width() - 1).into(), None)
            }
            // Merging sums only needs to know whether there was a value.
            _ if self.null_count == 0 => sum::ones(rows.len()),
            _ => UInt64Array::from_iter_values(self.has_value.iter().copied().map(u64::from)),
        };
        columns.push(Arc::new(counts));
        Ok(columns)
    }
}
