//! Evaluated input rows, in the form in which they are partitioned, buffered and spilled.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, NullArray, RecordBatch, UInt32Array,
};
use datafusion::arrow::compute::{concat, take};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::ColumnarValue;
use swath_common::values::dictionary_codes::take_with_codes;

use super::dictionary_keys;

/// A long string keeps its whole data buffer alive, so it counts for more than its length.
const LONG_STRING_WEIGHT: usize = 4;

/// Makes one column from its part in each batch.
type Combine<'a> = &'a dyn Fn(&[&dyn Array]) -> Result<ArrayRef>;

/// A batch of input rows, evaluated to group keys, aggregate arguments and filters.
#[derive(Debug, Clone)]
pub(super) struct Rows {
    pub(super) keys: Vec<ArrayRef>,
    /// The arguments of each aggregate. Literals stay scalars.
    pub(super) arguments: Vec<Vec<ColumnarValue>>,
    pub(super) filters: Vec<Option<BooleanArray>>,
}

/// The bytes that rows keep alive.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct RowsSize {
    pub(super) fixed: usize,
    /// Weighted by [`LONG_STRING_WEIGHT`].
    pub(super) long_strings: usize,
}

impl RowsSize {
    pub(super) fn total(self) -> usize {
        self.fixed + self.long_strings
    }
}

impl Rows {
    pub(super) fn len(&self) -> usize {
        self.keys.first().map_or(0, |key| key.len())
    }

    pub(super) fn keys(&self) -> &[ArrayRef] {
        &self.keys
    }

    pub(super) fn with_keys(&self, keys: Vec<ArrayRef>) -> Rows {
        Rows { keys, arguments: self.arguments.clone(), filters: self.filters.clone() }
    }

    /// An estimate of the memory that the rows keep alive.
    pub(super) fn size(&self) -> RowsSize {
        let arguments = self.arguments.iter().flatten().filter_map(|argument| match argument {
            ColumnarValue::Array(column) => Some(column),
            ColumnarValue::Scalar(_) => None,
        });
        let mut size = RowsSize::default();
        for column in self.keys.iter().chain(arguments) {
            size.fixed += column.to_data().get_slice_memory_size().unwrap_or(0);
            let values = column.as_any_dictionary_opt().map_or(column, |encoded| encoded.values());
            let strings =
                values.as_string_view_opt().filter(|views| !views.data_buffers().is_empty());
            size.long_strings +=
                strings.map_or(0, |strings| strings.total_buffer_bytes_used() * LONG_STRING_WEIGHT);
        }
        size
    }

    /// The form in which rows are spilled: keys, arguments that are not literals, and filters. An
    /// absent filter is a column of type NULL.
    pub(super) fn to_batch(&self) -> Result<RecordBatch> {
        let arguments = self.arguments.iter().flatten().filter_map(|argument| match argument {
            ColumnarValue::Array(column) => Some(Arc::clone(column)),
            ColumnarValue::Scalar(_) => None,
        });
        let filters = self.filters.iter().map(|filter| match filter {
            Some(filter) => Arc::new(filter.clone()) as ArrayRef,
            None => Arc::new(NullArray::new(self.len())),
        });
        let columns = self.keys.iter().cloned().chain(arguments).chain(filters);
        Ok(RecordBatch::try_from_iter(columns.map(|column| ("", column)))?)
    }

    pub(super) fn concat(batches: &[Rows]) -> Result<Rows> {
        let column = |parts: &[&dyn Array]| -> Result<ArrayRef> { Ok(concat(parts)?) };
        Rows::combine(batches, &column, &column)
    }

    /// Combines batches column by column.
    pub(super) fn combine(
        batches: &[Rows],
        combine_key: Combine,
        combine_other: Combine,
    ) -> Result<Rows> {
        let Some(first) = batches.first() else { return internal_err!("no batches to aggregate") };
        let combine_argument = |columns: &mut dyn Iterator<Item = &ArrayRef>| -> Result<ArrayRef> {
            combine_other(&columns.map(|column| column.as_ref()).collect::<Vec<&dyn Array>>())
        };
        let keys = (0..first.keys.len()).map(|key| {
            combine_key(&batches.iter().map(|rows| rows.keys[key].as_ref()).collect::<Vec<_>>())
        });
        let argument = |aggregate: usize, idx: usize| {
            let parts = batches.iter().map(|rows| &rows.arguments[aggregate][idx]);
            let mut columns = parts.filter_map(|part| match part {
                ColumnarValue::Array(column) => Some(column),
                ColumnarValue::Scalar(_) => None,
            });
            match &first.arguments[aggregate][idx] {
                ColumnarValue::Array(_) => combine_argument(&mut columns).map(ColumnarValue::Array),
                constant => Ok(constant.clone()),
            }
        };
        let arguments = first.arguments.iter().enumerate().map(|(aggregate, arguments)| {
            (0..arguments.len()).map(|idx| argument(aggregate, idx)).collect()
        });
        let filters = first.filters.iter().enumerate().map(|(aggregate, filter)| {
            let parts = batches.iter().filter_map(|rows| rows.filters[aggregate].as_ref());
            let parts: Vec<&dyn Array> = parts.map(|filter| filter as &dyn Array).collect();
            let Some(_) = filter else { return Ok(None) };
            Ok(Some(as_boolean_array(&combine_other(&parts)?)?.clone()))
        });
        Ok(Rows {
            keys: keys.collect::<Result<_>>()?,
            arguments: arguments.collect::<Result<_>>()?,
            filters: filters.collect::<Result<_>>()?,
        })
    }

    /// Consecutive rows, with their keys decoded.
    pub(super) fn slice(&self, range: &Range<usize>) -> Result<Rows> {
        let slice = |column: &ArrayRef| column.slice(range.start, range.len());
        let argument = |argument: &ColumnarValue| match argument {
            ColumnarValue::Array(column) => ColumnarValue::Array(slice(column)),
            constant => constant.clone(),
        };
        let filter = |filter: &BooleanArray| filter.slice(range.start, range.len());
        Ok(Rows {
            keys: self
                .keys
                .iter()
                .map(slice)
                .map(dictionary_keys::decode)
                .collect::<Result<_>>()?,
            arguments: self
                .arguments
                .iter()
                .map(|values| values.iter().map(argument).collect())
                .collect(),
            filters: self.filters.iter().map(|mask| mask.as_ref().map(filter)).collect(),
        })
    }

    /// The rows at these indices.
    pub(super) fn gather(&self, indices: &UInt32Array) -> Result<Rows> {
        let gather_column = |column: &ArrayRef| Ok(take(column, indices, None)?);
        let argument = |argument: &ColumnarValue| match argument {
            ColumnarValue::Array(column) => gather_column(column).map(ColumnarValue::Array),
            constant => Ok(constant.clone()),
        };
        let filters = self.filters.iter().map(|filter| {
            let Some(filter) = filter else { return Ok(None) };
            Ok(Some(as_boolean_array(&take(filter, indices, None)?)?.clone()))
        });
        let arguments = self.arguments.iter().map(|values| values.iter().map(argument).collect());
        let key = |column: &ArrayRef| Ok(take_with_codes(column, indices, |taken| taken)?);
        Ok(Rows {
            keys: self.keys.iter().map(key).collect::<Result<_>>()?,
            filters: filters.collect::<Result<_>>()?,
            arguments: arguments.collect::<Result<_>>()?,
        })
    }
}
