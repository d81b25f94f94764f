//! A sorted run in memory: unsorted batches and a permutation. Rows are copied only as they are
//! read.

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::physical_plan::metrics::Time;
use swath_common::gather::{gather, interleave_batches};

use super::keys::SortKeys;
use super::permutation::{SCRATCH_BYTES_PER_ROW, sorted_rows};

const BATCH_ROWS_MAX: usize = 8192;
/// The size of a batch of wide rows while memory is ample.
pub(super) const BATCH_BYTES_MAX: usize = 8 << 20;

/// The index of a batch, and of a row in it.
pub(super) type Position = (u32, u32);

pub(super) struct Run {
    batches: Vec<RecordBatch>,
    positions: Vec<Position>,
    /// The average [`working_bytes`] of a row.
    row_bytes: usize,
    time: Time,
}

impl Run {
    /// Sorts batches and keeps their first `limit` rows.
    pub(super) fn sort(batches: Vec<RecordBatch>, keys: &SortKeys, limit: usize) -> Result<Self> {
        let _timer = keys.time.timer();
        let rows = sorted_rows(&batches, &keys.columns, limit)?;
        let mut starts: Vec<u32> = Vec::with_capacity(batches.len());
        let mut batch_of_row: Vec<u32> = Vec::with_capacity(rows.len());
        for (index, batch) in batches.iter().enumerate() {
            starts.push(batch_of_row.len() as u32);
            batch_of_row.extend(std::iter::repeat_n(index as u32, batch.num_rows()));
        }
        let position = |(batch, row): (u32, u32)| (batch, row - starts[batch as usize]);
        let positions = gather(&batch_of_row, &rows).into_iter().zip(rows).map(position).collect();
        let row_bytes =
            batches.iter().map(working_bytes).sum::<usize>() / batch_of_row.len().max(1);
        Ok(Run { batches, positions, row_bytes, time: keys.time.clone() })
    }

    pub(super) fn row_count(&self) -> usize {
        self.positions.len()
    }

    /// The rows in order, in batches of about `batch_bytes` at most. No batch is empty.
    pub(super) fn read(
        self,
        batch_bytes: usize,
    ) -> impl Iterator<Item = Result<RecordBatch>> + Send {
        let rows_max = (batch_bytes / self.row_bytes.max(1)).clamp(1, BATCH_ROWS_MAX);
        (0..self.row_count()).step_by(rows_max).map(move |start| self.gather(start, rows_max))
    }

    /// Copies up to `count` consecutive rows of the sorted order.
    pub(super) fn gather(&self, start: usize, count: usize) -> Result<RecordBatch> {
        let _timer = self.time.timer();
        let positions = self.positions[start..].iter().take(count);
        let positions: Vec<_> =
            positions.map(|&(batch, row)| (batch as usize, row as usize)).collect();
        Ok(interleave_batches(&self.batches, &positions)?)
    }
}

/// The memory for a copy of these rows and for sorting them, whatever buffers they point into.
pub(super) fn working_bytes(batch: &RecordBatch) -> usize {
    let values: usize = batch.columns().iter().map(|column| value_bytes(column.as_ref())).sum();
    values + batch.num_rows() * SCRATCH_BYTES_PER_ROW
}

fn value_bytes(array: &dyn Array) -> usize {
    let list_bytes = |elements: &dyn Array, offsets: &[i32]| {
        let (start, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        size_of_val(offsets) + value_bytes(elements.slice(start, end - start).as_ref())
    };
    let view_bytes = array.len() * size_of::<u128>();
    match array.data_type() {
        DataType::Utf8View => view_bytes + array.as_string_view().total_buffer_bytes_used(),
        DataType::BinaryView => view_bytes + array.as_binary_view().total_buffer_bytes_used(),
        DataType::List(_) => {
            let lists = array.as_list::<i32>();
            list_bytes(lists.values().as_ref(), lists.value_offsets())
        }
        DataType::Map(..) => list_bytes(array.as_map().entries(), array.as_map().value_offsets()),
        DataType::Struct(_) => {
            array.as_struct().columns().iter().map(|field| value_bytes(field.as_ref())).sum()
        }
        other => match other.primitive_width() {
            Some(width) => width * array.len(),
            None => {
                let len_bytes = array.to_data().get_slice_memory_size();
                len_bytes.unwrap_or_else(|_| array.get_buffer_memory_size())
            }
        },
    }
}
