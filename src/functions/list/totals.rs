//! Sums, moments and medians of lists of numbers in one pass over the child array, with the
//! arithmetic of the aggregates but without an accumulator for each list.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, ListArray, PrimitiveArray};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Decimal128Type, Float64Type, Int64Type,
};
use datafusion::common::Result;

use crate::aggregate::compensated_sum::{Statistic, Total};
use crate::aggregate::mad::{mad_of_decimals, mad_of_doubles};
use crate::aggregate::quantile_cont::{median_of_decimals, median_of_doubles};
use crate::aggregate::value_lists::append_items;
use crate::aggregate::{list_moments, sum};

/// The aggregate of each list, or `None` if there is no kernel for it.
pub(super) fn compute(
    aggregate: &str,
    lists: &ListArray,
    result: &DataType,
) -> Option<Result<ArrayRef>> {
    Some(match (aggregate, lists.values().data_type()) {
        ("sum", DataType::Int64) => sum_exactly::<Int64Type>(lists, result),
        ("sum", DataType::Decimal128(..)) => sum_exactly::<Decimal128Type>(lists, result),
        ("sum", DataType::Float64) => Ok(sum_doubles(lists, Statistic::Sum)),
        ("avg", DataType::Float64) => Ok(sum_doubles(lists, Statistic::Mean)),
        ("median", DataType::Float64) => Ok(select::<Float64Type>(lists, median_of_doubles)),
        ("median", DataType::Decimal128(..)) => {
            Ok(select::<Decimal128Type>(lists, median_of_decimals))
        }
        ("mad", DataType::Float64) => Ok(select::<Float64Type>(lists, mad_of_doubles)),
        ("mad", DataType::Decimal128(..)) => Ok(select::<Decimal128Type>(lists, mad_of_decimals)),
        (_, DataType::Float64) => list_moments::compute(aggregate, lists)?,
        _ => return None,
    })
}

fn sum_exactly<T>(lists: &ListArray, result: &DataType) -> Result<ArrayRef>
where
    T: ArrowPrimitiveType<Native: Into<i128>>,
{
    let mut has_overflow = false;
    let sums = fold_lists::<T, Option<i128>>(lists, |total, value| {
        let (sum, overflows) = total.unwrap_or(0).overflowing_add(value.into());
        has_overflow |= overflows;
        *total = Some(sum);
    });
    if has_overflow { sum::overflow(result) } else { sum::to_result(result, sums.into_iter()) }
}

fn sum_doubles(lists: &ListArray, statistic: Statistic) -> ArrayRef {
    let totals = fold_lists::<Float64Type, Total>(lists, Total::add);
    Arc::new(totals.iter().map(|total| total.value(statistic)).collect::<Float64Array>())
}

/// An order statistic of each list, selected in a copy of its non-NULL items.
fn select<T: ArrowPrimitiveType>(
    lists: &ListArray,
    summarize: impl Fn(&mut [T::Native]) -> Option<T::Native>,
) -> ArrayRef {
    let items = lists.values().as_primitive::<T>();
    let mut values: Vec<T::Native> = Vec::new();
    let found = (0..lists.len()).map(|row| {
        values.clear();
        append_items(&mut values, lists, items, row);
        summarize(values.as_mut_slice())
    });
    Arc::new(found.collect::<PrimitiveArray<T>>().with_data_type(items.data_type().clone()))
}

/// The state of each list after its non-NULL items. A NULL list has no items.
fn fold_lists<T: ArrowPrimitiveType, S: Default>(
    lists: &ListArray,
    mut add: impl FnMut(&mut S, T::Native),
) -> Vec<S> {
    let items = lists.values().as_primitive::<T>();
    let (values, nulls) = (&items.values()[..], items.nulls().filter(|it| it.null_count() > 0));
    let states = lists.value_offsets().windows(2).enumerate().map(|(row, ends)| {
        let (mut state, range) = (S::default(), ends[0] as usize..ends[1] as usize);
        match nulls {
            _ if lists.is_null(row) => {}
            None => values[range].iter().for_each(|value| add(&mut state, *value)),
            Some(nulls) => {
                range.filter(|at| nulls.is_valid(*at)).for_each(|at| add(&mut state, values[at]));
            }
        }
        state
    });
    states.collect()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::Int64Array;
    use datafusion::arrow::buffer::OffsetBuffer;
    use datafusion::arrow::datatypes::Field;

    use super::*;

    #[test]
    fn statistics_have_kernels() {
        let items = vec![Some(4.0), None, Some(1.0)];
        let lists = ListArray::from_iter_primitive::<Float64Type, _, _>([Some(items), None]);
        for (name, expected) in [("median", 2.5), ("mad", 1.5), ("var_pop", 2.25)] {
            let found =
                compute(name, &lists, &DataType::Float64).expect("a kernel").expect("a result");
            assert_eq!(
                found.as_primitive::<Float64Type>(),
                &Float64Array::from(vec![Some(expected), None])
            );
        }
    }

    #[test]
    fn items_of_null_lists_and_outside_a_slice_do_not_count() {
        let max = Some(i64::MAX);
        let lists = ListArray::new(
            Arc::new(Field::new_list_field(DataType::Int64, true)),
            OffsetBuffer::from_lengths([2, 2, 0, 3]),
            Arc::new(Int64Array::from(vec![max, max, max, max, Some(1), None, Some(2)])),
            Some(vec![true, false, true, true].into()),
        );
        let sums = |lists: &ListArray| compute("sum", lists, &DataType::Int64).expect("a kernel");
        assert!(sums(&lists).is_err());
        let found = sums(&lists.slice(1, 3)).expect("in range");
        assert_eq!(found.as_primitive::<Int64Type>(), &Int64Array::from(vec![None, None, Some(3)]));
    }
}
