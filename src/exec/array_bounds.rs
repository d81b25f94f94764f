//! Zone maps for tables in memory: the minimum and maximum of each array that a filter has compared
//! with a constant. An array never changes, so its bounds hold for as long as it lives.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Int32Type, Int64Type, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use datafusion_functions_aggregate_common::min_max::{max_batch, min_batch};
use parking_lot::Mutex;
use swath_common::cpu::with_best_instructions;

/// A filter of the form `column op value`.
#[derive(Debug, Clone)]
pub struct Comparison {
    column: usize,
    op: Operator,
    value: ScalarValue,
}

impl Comparison {
    pub fn from_filter(filter: &Expr, schema: &Schema) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = filter else { return None };
        let (column, field) = schema.column_with_name(&left.try_as_col()?.name)?;
        Comparison::new(column, field.data_type(), *op, right.as_literal()?.clone())
    }

    fn new(
        column: usize,
        column_type: &DataType,
        op: Operator,
        value: ScalarValue,
    ) -> Option<Self> {
        let has_order = column_type.is_integer()
            || column_type.is_decimal()
            || matches!(column_type, DataType::Date32 | DataType::Timestamp(..));
        let is_usable = has_order && !value.is_null() && value.data_type() == *column_type;
        is_usable.then_some(Comparison { column, op, value })
    }
}

#[derive(Debug)]
struct Entry {
    /// Keeps the address of the array from being reused.
    array: Weak<dyn Array>,
    bounds: [ScalarValue; 2],
}

/// The bounds of arrays, by their addresses.
#[derive(Debug, Default)]
pub struct ArrayBounds(Mutex<HashMap<usize, Entry>>);

impl ArrayBounds {
    /// Whether a column of a batch is known not to have a value.
    pub fn lacks(&self, batch: &RecordBatch, column: usize, value: &ScalarValue) -> bool {
        Comparison::new(column, batch.column(column).data_type(), Operator::Eq, value.clone())
            .is_some_and(|filter| self.excludes(batch, &filter))
    }

    /// Whether no row of a batch can pass a filter.
    pub(super) fn excludes(&self, batch: &RecordBatch, filter: &Comparison) -> bool {
        let is_absent = |array| filter.op == Operator::Eq && lacks(array, &filter.value);
        self.is_out_of_bounds(batch, filter)
            || batch.columns().get(filter.column).is_some_and(is_absent)
    }

    /// Whether the bounds alone show that. Once they are known, no value is read.
    pub fn is_out_of_bounds(&self, batch: &RecordBatch, filter: &Comparison) -> bool {
        let bounds = batch.columns().get(filter.column).and_then(|array| self.get(array));
        let (Some([min, max]), value) = (&bounds, &filter.value) else { return false };
        match filter.op {
            Operator::Eq => value < min || value > max,
            Operator::Lt => min >= value,
            Operator::LtEq => min > value,
            Operator::Gt => max <= value,
            Operator::GtEq => max < value,
            _ => false,
        }
    }

    fn get(&self, array: &ArrayRef) -> Option<[ScalarValue; 2]> {
        let address = Arc::as_ptr(array).addr();
        if let Some(known) = self.0.lock().get(&address) {
            return Some(known.bounds.clone());
        }
        let bounds = [min_batch(array).ok()?, max_batch(array).ok()?];
        let mut entries = self.0.lock();
        if entries.len() == entries.capacity() {
            entries.retain(|_, entry| entry.array.strong_count() > 0);
            let len = entries.len();
            entries.reserve(len);
        }
        entries.insert(address, Entry { array: Arc::downgrade(array), bounds: bounds.clone() });
        Some(bounds)
    }
}

/// Whether an integer is known to be absent. Searching costs a fraction of filtering the batch.
fn lacks(array: &ArrayRef, value: &ScalarValue) -> bool {
    with_best_instructions(
        #[inline(always)]
        || match value {
            ScalarValue::Int32(Some(n)) => !array.as_primitive::<Int32Type>().values().contains(n),
            ScalarValue::Int64(Some(n)) => !array.as_primitive::<Int64Type>().values().contains(n),
            _ => false,
        },
    )
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::Int32Array;
    use datafusion::logical_expr::{binary_expr, col, lit};

    use super::*;

    #[test]
    fn a_batch_is_excluded_only_if_no_row_can_pass() {
        let values: ArrayRef = Arc::new(Int32Array::from(vec![Some(4), None, Some(2)]));
        let batch = RecordBatch::try_from_iter([("n", values)]).expect("a batch");
        let bounds = ArrayBounds::default();
        for (op, expected) in [
            (Operator::Eq, &[1, 3, 5][..]),
            (Operator::Lt, &[1, 2]),
            (Operator::LtEq, &[1]),
            (Operator::Gt, &[4, 5]),
            (Operator::GtEq, &[5]),
            (Operator::IsDistinctFrom, &[]),
        ] {
            let excluded = (1..=5).filter(|value| {
                let filter = binary_expr(col("n"), op, lit(*value));
                bounds.excludes(
                    &batch,
                    &Comparison::from_filter(&filter, &batch.schema()).expect("a comparison"),
                )
            });
            assert_eq!(excluded.collect::<Vec<i32>>(), expected, "{op}");
        }
    }
}
