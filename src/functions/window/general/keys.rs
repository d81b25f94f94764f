//! The comparison keys of several columns, as rows.

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;
use swath_common::comparison_key::sort_key;

use super::spec::Direction;

/// Encodes columns as rows that compare bytewise. A column without a direction is ascending.
pub(crate) fn encode(columns: &[ArrayRef], directions: &[Direction]) -> Result<Rows> {
    let columns = columns.iter().map(sort_key).collect::<Result<Vec<_>>>()?;
    let fields = columns.iter().enumerate().map(|(index, column)| {
        let options = directions.get(index).map_or_else(SortOptions::default, |direction| {
            SortOptions { descending: direction.descending, nulls_first: direction.nulls_first }
        });
        SortField::new_with_options(column.data_type().clone(), options)
    });
    Ok(RowConverter::new(fields.collect())?.convert_columns(&columns)?)
}
