//! Shows that a few new keys are not in a table in memory, without planning a query.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, Scalar};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::kernels::cmp::not_distinct;
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::common::ScalarValue;
use swath_common::error::Result;
use swath_exec::array_bounds::ArrayBounds;
use swath_optimizer::memory_tables::read_batches;

use crate::catalog::zoned_table::ZonedTable;

/// Each new row costs a pass over a key column, so a join is faster for more of them.
pub(super) const NEW_ROWS_MAX: usize = 8;

/// Whether no row of `keys` equals another, or the columns of these names in a row of `table`. False
/// also if that is not known.
pub(super) fn are_all_new(
    keys: &RecordBatch,
    table: &Arc<dyn TableProvider>,
    bounds: &ArrayBounds,
) -> Result<bool> {
    let table = ZonedTable::stored(table);
    let schema = table.schema();
    let positions = keys.schema_ref().fields().iter().map(|key| {
        let (position, field) = schema.column_with_name(key.name())?;
        (field.data_type() == key.data_type() && has_equal_bits(key.data_type()))
            .then_some(position)
    });
    let Some(positions) = positions.collect::<Option<Vec<usize>>>() else { return Ok(false) };
    let search = |batches: &[&RecordBatch]| {
        for row in 0..keys.num_rows() {
            if has_key(keys.slice(0, row).columns(), keys, row)? {
                return Ok(false);
            }
            let first = ScalarValue::try_from_array(keys.column(0), row)?;
            for batch in batches.iter().filter(|it| !bounds.lacks(it, positions[0], &first)) {
                if has_key(batch.project(&positions)?.columns(), keys, row)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    };
    read_batches(table.as_ref(), search).unwrap_or(Ok(false))
}

fn has_equal_bits(data_type: &DataType) -> bool {
    data_type.is_integer()
        || data_type.is_decimal()
        || data_type.is_string()
        || matches!(data_type, DataType::Date32 | DataType::Timestamp(..))
}

/// Whether a row of `columns` has the values of one row of `keys`.
fn has_key(columns: &[ArrayRef], keys: &RecordBatch, row: usize) -> Result<bool> {
    let mut is_equal = BooleanBuffer::new_set(columns[0].len());
    for (column, key) in columns.iter().zip(keys.columns()) {
        is_equal = &is_equal & not_distinct(column, &Scalar::new(key.slice(row, 1)))?.values();
        if is_equal.count_set_bits() == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Float64Array, Int64Array, StringViewArray};
    use datafusion::catalog::MemTable;

    use super::*;

    fn rows(pairs: &[(i64, &str)]) -> RecordBatch {
        let numbers = Int64Array::from_iter_values(pairs.iter().map(|pair| pair.0));
        let strings = StringViewArray::from_iter_values(pairs.iter().map(|pair| pair.1));
        let columns: [(&str, ArrayRef); 2] = [("n", Arc::new(numbers)), ("s", Arc::new(strings))];
        RecordBatch::try_from_iter(columns).expect("a batch")
    }

    fn check(keys: &RecordBatch, batches: Vec<RecordBatch>) -> bool {
        let table = MemTable::try_new(batches[0].schema(), vec![batches]).expect("a table");
        let table: Arc<dyn TableProvider> = Arc::new(table);
        let bounds = ArrayBounds::default();
        are_all_new(keys, &table, &bounds).expect("no error")
    }

    #[test]
    fn a_key_is_new_unless_all_its_columns_are_in_one_row() {
        for (keys, expected) in [
            (&[(1, "b"), (2, "a"), (9, "a")][..], true),
            (&[(4, "a"), (5, "c")], false),
            (&[(4, "a"), (3, "a"), (4, "a")], false),
        ] {
            let old = vec![rows(&[(1, "a"), (2, "b")]), rows(&[]), rows(&[(5, "c")])];
            assert_eq!(check(&rows(keys), old), expected, "{keys:?}");
        }
    }

    #[test]
    fn floats_are_left_to_the_query() {
        let row = |value: f64| {
            let column: ArrayRef = Arc::new(Float64Array::from(vec![value]));
            RecordBatch::try_from_iter([("x", column)]).expect("a batch")
        };
        assert!(!check(&row(-0.0), vec![row(0.0)]));
    }
}
