//! Partition buffer: collects batches and groups their rows by partition key, without sorting them.
//!
//! Invariant: the rows of each partition keep the order in which they arrived.

use std::collections::HashMap;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options, filter_record_batch};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::hash_utils::RandomState;
use swath_common::gather::interleave_batches;

/// The rows that are gathered into one batch.
const GATHER_ROWS_MAX: usize = 8192;

/// The buffered rows of one partition.
pub(super) struct Partition {
    /// The keys in Arrow's row format, which sorts as the keys do.
    pub(super) key: Box<[u8]>,
    /// The keys as strings.
    pub(super) values: Vec<Option<String>>,
    /// The batch of each row, and its position there.
    pub(super) rows: Vec<(usize, usize)>,
}

pub(super) struct PartitionBuffer {
    converter: RowConverter,
    positions: HashMap<Box<[u8]>, usize, RandomState>,
    partitions: Vec<Partition>,
    batches: Vec<RecordBatch>,
    len_bytes: usize,
}

impl PartitionBuffer {
    pub(super) fn new(key_types: impl Iterator<Item = DataType>) -> Result<Self, ArrowError> {
        Ok(PartitionBuffer {
            converter: RowConverter::new(key_types.map(SortField::new).collect())?,
            positions: HashMap::default(),
            partitions: Vec::new(),
            batches: Vec::new(),
            len_bytes: 0,
        })
    }

    /// The approximate size of the buffered rows.
    pub(super) fn len_bytes(&self) -> usize {
        self.len_bytes
    }

    pub(super) fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn push(&mut self, keys: &[ArrayRef], batch: RecordBatch) -> Result<(), ArrowError> {
        let encoded = self.converter.convert_columns(keys)?;
        for (row, key) in encoded.iter().enumerate() {
            let position = match self.positions.get(key.data()) {
                Some(position) => *position,
                None => {
                    let values = keys.iter().map(|column| to_string(column, row));
                    let values = values.collect::<Result<_, _>>()?;
                    self.positions.insert(key.data().into(), self.partitions.len());
                    let key = key.data().into();
                    self.partitions.push(Partition { key, values, rows: Vec::new() });
                    self.partitions.len() - 1
                }
            };
            self.partitions[position].rows.push((self.batches.len(), row));
        }
        self.len_bytes += batch.columns().iter().map(unshared_len_bytes).sum::<usize>();
        self.len_bytes += batch.num_rows() * size_of::<(usize, usize)>();
        self.batches.push(batch);
        Ok(())
    }

    /// Empties the buffer. Returns its partitions in key order, and the batches that they refer to.
    pub(super) fn take(&mut self) -> (Vec<Partition>, Vec<RecordBatch>) {
        self.positions.clear();
        self.len_bytes = 0;
        self.partitions.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        (std::mem::take(&mut self.partitions), std::mem::take(&mut self.batches))
    }
}

impl Partition {
    /// The rows of the partition, copied from the batches that [`PartitionBuffer::take`] returned.
    pub(super) fn gather<'a>(
        &'a self,
        batches: &'a [RecordBatch],
    ) -> impl Iterator<Item = Result<RecordBatch, ArrowError>> + 'a {
        self.rows.chunks(GATHER_ROWS_MAX).map(|rows| {
            let ((first, start), (last, end)) = (rows[0], rows[rows.len() - 1]);
            if first == last && end - start + 1 == rows.len() {
                return Ok(batches[first].slice(start, rows.len()));
            }
            // The kernel does work for each batch that it is given.
            let rows: Vec<_> = rows.iter().map(|(batch, row)| (batch - first, *row)).collect();
            interleave_batches(&batches[first..=last], &rows)
        })
    }
}

/// The rows of some partitions, in their original order. Each batch is freed as soon as it has been
/// filtered, so the buffer is not held twice.
pub(super) fn retain_partitions(
    batches: Vec<RecordBatch>,
    partitions: Vec<Partition>,
) -> Result<Vec<RecordBatch>, ArrowError> {
    let mut masks: Vec<_> = batches.iter().map(|batch| vec![false; batch.num_rows()]).collect();
    for (batch, row) in partitions.into_iter().flat_map(|partition| partition.rows) {
        masks[batch][row] = true;
    }
    let masked = batches.into_iter().zip(masks);
    masked.map(|(batch, mask)| filter_record_batch(&batch, &BooleanArray::from(mask))).collect()
}

fn to_string(column: &ArrayRef, row: usize) -> Result<Option<String>, ArrowError> {
    // A value without a string form must not end up in the partition of NULL.
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    let string = cast_with_options(&column.slice(row, 1), &DataType::Utf8, &strict)?;
    Ok(string.is_valid(0).then(|| string.as_string::<i32>().value(0).to_string()))
}

/// The approximate size of a column, without the bytes that it shares with other rows.
pub(crate) fn unshared_len_bytes(column: &ArrayRef) -> usize {
    match column.data_type() {
        DataType::Utf8View => column.as_string_view().lengths().map(|len| len as usize).sum(),
        DataType::Struct(_) => column.as_struct().columns().iter().map(unshared_len_bytes).sum(),
        DataType::List(_) => {
            let (lists, offsets) = (column.as_list::<i32>(), column.as_list::<i32>().offsets());
            let (start, end) = (offsets[0] as usize, offsets[lists.len()] as usize);
            unshared_len_bytes(&lists.values().slice(start, end - start)) + 4 * lists.len()
        }
        _ => column.to_data().get_slice_memory_size().unwrap_or_default(),
    }
}
