//! Comparison of rows as SQL defines it: -0.0 equals 0.0, and intervals compare by their length.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Float32Type, Float64Type, IntervalMonthDayNanoType, IntervalUnit,
};
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;

use super::spec::Direction;

const NANOS_PER_DAY: i128 = 86_400_000_000_000;

/// Values that Arrow orders as SQL orders the given ones.
pub(crate) fn comparable(values: &ArrayRef) -> ArrayRef {
    match values.data_type() {
        DataType::Float32 => {
            Arc::new(values.as_primitive::<Float32Type>().unary::<_, Float32Type>(|x| x + 0.0))
        }
        DataType::Float64 => {
            Arc::new(values.as_primitive::<Float64Type>().unary::<_, Float64Type>(|x| x + 0.0))
        }
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let intervals = values.as_primitive::<IntervalMonthDayNanoType>();
            Arc::new(intervals.unary::<_, Decimal128Type>(|interval| {
                let days = i128::from(interval.months) * 30 + i128::from(interval.days);
                days * NANOS_PER_DAY + i128::from(interval.nanoseconds)
            }))
        }
        _ => Arc::clone(values),
    }
}

/// Encodes columns as rows that compare bytewise. A column without a direction is ascending.
pub(crate) fn encode(columns: &[ArrayRef], directions: &[Direction]) -> Result<Rows> {
    let columns: Vec<ArrayRef> = columns.iter().map(comparable).collect();
    let fields = columns.iter().enumerate().map(|(index, column)| {
        let options = directions.get(index).map_or_else(SortOptions::default, |direction| {
            SortOptions { descending: direction.descending, nulls_first: direction.nulls_first }
        });
        SortField::new_with_options(column.data_type().clone(), options)
    });
    Ok(RowConverter::new(fields.collect())?.convert_columns(&columns)?)
}
