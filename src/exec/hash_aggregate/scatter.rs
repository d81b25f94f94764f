//! Radix partitioning of rows: each value is copied once, from its input batch to its place in a
//! chunk that is sorted by hash partition. The rows of a partition keep their input order.
//!
//! Chunks are columnar, so that values keep their own widths and any accumulator can read them.

use std::cell::OnceCell;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BooleanBufferBuilder, UInt32Array, make_array,
};
use datafusion::arrow::buffer::{Buffer, NullBuffer};
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::{ArrowNativeType, DataType};
use datafusion::common::Result;
use swath_common::string_view::scatter_strings;

use super::dictionary_keys;
use super::partitioning::HashPartitions;
use super::rows::Rows;

/// Pending rows are partitioned when there are this many, which fit in the CPU cache. It is a
/// little less than a power of two, for which the allocator would use a block a quarter larger.
const PENDING_ROWS_MAX: usize = 15 << 13;
/// They are also partitioned at this size, so that long strings are still in the cache.
const PENDING_BYTES_MAX: usize = 10 << 20;
/// Pending batches are concatenated when there are this many.
const PENDING_BATCHES_MAX: usize = 256;

/// The rows that an input partition has collected for its next chunk.
#[derive(Default)]
pub(super) struct PendingRows {
    batches: Vec<Rows>,
    row_count: usize,
    bytes: usize,
    /// The hash partition of each row.
    targets: Vec<u32>,
    /// The number of rows in each hash partition.
    counts: Vec<u32>,
    /// As in [`Chunk`], but it may lack some batches.
    string_hashes: Vec<u32>,
}

/// Rows that are sorted by hash partition.
pub(super) struct Chunk {
    /// [`Rows::slice`] must decode their keys.
    pub(super) rows: Rows,
    /// The row at which each hash partition ends.
    pub(super) ends: Vec<usize>,
    /// The upper half of each row's hash if the key is one column with long strings; else empty.
    pub(super) string_hashes: Vec<u32>,
}

impl PendingRows {
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.row_count >= PENDING_ROWS_MAX || self.bytes >= PENDING_BYTES_MAX
    }

    /// Adds rows with the partitioning hashes of their keys.
    pub(super) fn push(
        &mut self,
        rows: Rows,
        hashes: &[u64],
        partitions: HashPartitions,
    ) -> Result<()> {
        self.counts.resize(partitions.count(), 0);
        let (targets, counts) = (partitions.assign(hashes), &mut self.counts[..]);
        for target in &targets {
            counts[*target as usize] = counts[*target as usize].wrapping_add(1);
        }
        self.targets.extend_from_slice(&targets);
        if is_long_string(&rows.keys) {
            self.string_hashes.extend(hashes.iter().map(|hash| (hash >> u32::BITS) as u32));
        }
        self.push_unhashed(rows)
    }

    /// Adds rows that only [`Self::take_batches`] may remove.
    pub(super) fn push_unhashed(&mut self, rows: Rows) -> Result<()> {
        self.row_count += rows.len();
        self.bytes += rows.size().total();
        self.batches.push(rows);
        if self.batches.len() >= PENDING_BATCHES_MAX {
            // The batches are small, for example because the local table absorbed most rows.
            self.batches = vec![Rows::concat(&self.batches)?];
        }
        Ok(())
    }

    /// Removes the rows, in input order.
    pub(super) fn take_batches(&mut self) -> Vec<Rows> {
        (self.row_count, self.bytes) = (0, 0);
        self.targets.clear();
        self.counts.clear();
        self.string_hashes.clear();
        std::mem::take(&mut self.batches)
    }

    /// Removes the rows, sorted by hash partition.
    pub(super) fn take_chunk(&mut self) -> Result<Chunk> {
        // Each count becomes the next position in its partition, and each target a position.
        let (next, mut start) = (&mut self.counts[..], 0_u32);
        for count in &mut *next {
            start += std::mem::replace(count, start);
        }
        for target in &mut self.targets {
            let position = &mut next[*target as usize];
            *target = *position;
            *position = position.wrapping_add(1);
        }
        let ends = next.iter().map(|end| *end as usize).collect();
        let (positions, order) = (&self.targets[..], OnceCell::new());
        let column = |parts: &[&dyn Array]| scatter_column(parts, positions, &order);
        let key = |parts: &[&dyn Array]| match dictionary_keys::encode(parts, positions)? {
            Some(encoded) => Ok(encoded),
            None => column(parts),
        };
        let rows = Rows::combine(&self.batches, &key, &column)?;
        let has_hashes = self.string_hashes.len() == positions.len() && is_long_string(&rows.keys);
        let string_hashes = if has_hashes {
            scatter(&[self.string_hashes.as_slice()], positions)
        } else {
            Vec::new()
        };
        self.take_batches();
        Ok(Chunk { rows, ends, string_hashes })
    }
}

/// Whether the key is one column of string views with data buffers.
fn is_long_string(keys: &[ArrayRef]) -> bool {
    let [key] = keys else { return false };
    key.as_string_view_opt().is_some_and(|strings| !strings.data_buffers().is_empty())
}

/// Moves the nth value of all parts to `positions[n]`.
#[inline(never)]
pub(super) fn scatter<T: Copy + Default>(parts: &[&[T]], mut positions: &[u32]) -> Vec<T> {
    let mut scattered = vec![T::default(); positions.len()];
    for part in parts {
        for (value, position) in part.iter().zip(positions) {
            scattered[*position as usize] = *value;
        }
        positions = &positions[part.len()..];
    }
    scattered
}

/// [`scatter`] for one or more arrays. Types without a kernel are gathered by `order`, the inverse
/// of `positions`.
fn scatter_column(
    parts: &[&dyn Array],
    positions: &[u32],
    order: &OnceCell<UInt32Array>,
) -> Result<ArrayRef> {
    let gather = || -> Result<ArrayRef> {
        let order = order.get_or_init(|| {
            let rows = Vec::from_iter(0..positions.len() as u32);
            scatter(&[rows.as_slice()], positions).into()
        });
        Ok(take(&concat(parts)?, order, None)?)
    };
    let data_type = parts[0].data_type();
    if parts.iter().any(|part| part.data_type() != data_type) {
        return gather();
    }
    let values = match (data_type, data_type.primitive_width()) {
        (DataType::Utf8View, _) => {
            let strings = Vec::from_iter(parts.iter().map(|part| part.as_string_view()));
            return match scatter_strings(&strings, positions, scatter_nulls(parts, positions)) {
                Some(strings) => Ok(Arc::new(strings)),
                None => gather(),
            };
        }
        // An interval is less aligned than an integer of its width.
        (DataType::Interval(_), _) => return gather(),
        (_, Some(1)) => scatter_values::<u8>(parts, positions),
        (_, Some(2)) => scatter_values::<u16>(parts, positions),
        (_, Some(4)) => scatter_values::<u32>(parts, positions),
        (_, Some(8)) => scatter_values::<u64>(parts, positions),
        (_, Some(16)) => scatter_values::<i128>(parts, positions),
        _ => return gather(),
    };
    let data = ArrayData::builder(data_type.clone()).len(positions.len()).add_buffer(values);
    Ok(make_array(data.nulls(scatter_nulls(parts, positions)).build()?))
}

fn scatter_values<T: ArrowNativeType>(parts: &[&dyn Array], positions: &[u32]) -> Buffer {
    let parts = Vec::from_iter(parts.iter().map(|part| part.to_data()));
    let values = Vec::from_iter(parts.iter().map(|part| &part.buffer::<T>(0)[..part.len()]));
    Buffer::from_vec(scatter(&values, positions))
}

fn scatter_nulls(parts: &[&dyn Array], mut positions: &[u32]) -> Option<NullBuffer> {
    if parts.iter().all(|part| part.null_count() == 0) {
        return None;
    }
    let mut valid = BooleanBufferBuilder::new(positions.len());
    valid.append_n(positions.len(), true);
    for part in parts {
        if let Some(nulls) = part.nulls() {
            for row in (!nulls.inner()).set_indices() {
                valid.set_bit(positions[row] as usize, false);
            }
        }
        positions = &positions[part.len()..];
    }
    Some(valid.finish().into())
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Int64Array, StringViewArray};
    use datafusion::arrow::compute::cast;
    use datafusion::logical_expr::ColumnarValue;
    use swath_common::hash_index::{HASH_START, mix};

    use super::super::group_keys::GroupKeys;
    use super::super::partitioning::KeyHasher;
    use super::*;

    /// Sliced columns of each width, with NULLs for odd seeds.
    fn random_rows(seed: u64, len: usize) -> Result<Rows> {
        use DataType::{Boolean, Decimal128, Decimal256, Float64, Int8, Int16, Int32, Utf8};
        let numbers = (0..len as u64 + 3).map(|row| (mix(mix(HASH_START, seed), row) % 100) as i64);
        let numbers: Int64Array =
            numbers.map(|it| (seed.is_multiple_of(2) || it % 7 > 0).then_some(it)).collect();
        let string = |it: i64| format!("{it} {seed}").repeat(it as usize % 8);
        let strings: StringViewArray = numbers.iter().map(|it| it.map(string)).collect();
        let mut arguments = vec![ColumnarValue::Scalar(1_i64.into())];
        for to in [Int8, Int16, Int32, Float64, Decimal128(30, 2), Decimal256(50, 2), Utf8] {
            arguments.push(ColumnarValue::Array(cast(&numbers, &to)?));
        }
        let filters = vec![Some(cast(&numbers, &Boolean)?.as_boolean().clone())];
        let rows = Rows { keys: vec![Arc::new(strings)], arguments: vec![arguments], filters };
        rows.slice(&(3..len + 3))
    }

    #[test]
    fn carried_hashes_find_the_groups_of_computed_ones() -> Result<()> {
        let hasher = KeyHasher::new(None, 1).expect("hashes all keys");
        let partitions = HashPartitions { output_count: 3, per_output: 4, level: 0 };
        let (rows, mut pending) = (random_rows(1, 900)?, PendingRows::default());
        pending.push(rows.clone(), &hasher.hash(&rows.keys)?, partitions)?;
        let chunk = pending.take_chunk()?;
        assert_eq!(chunk.string_hashes.len(), 900);
        let mut keys = GroupKeys::new(&[DataType::Utf8View])?;
        keys.intern(&random_rows(1, 900)?.keys, &mut Vec::new())?;
        let count = keys.len();
        keys.intern_hashed(&chunk.rows.keys, &chunk.string_hashes, &mut Vec::new())?;
        assert_eq!(keys.len(), count);
        Ok(())
    }

    #[test]
    fn a_chunk_is_a_stable_sort_by_partition() -> Result<()> {
        let hasher = KeyHasher::new(None, 1).expect("hashes all keys");
        let mut pending = PendingRows::default();
        for (output_count, batch_count, len) in [(1, 1, 2), (3, 4, 700), (64, 150, 5)] {
            let partitions = HashPartitions { output_count, per_output: 4, level: 0 };
            let mut batches = Vec::new();
            for seed in 0..batch_count {
                // These two share their string buffers.
                let rows = random_rows(seed, len)?;
                batches.extend([rows.slice(&(0..1))?, rows]);
            }
            for rows in &batches {
                pending.push(rows.clone(), &hasher.hash(&rows.keys)?, partitions)?;
            }
            let (chunk, all) = (pending.take_chunk()?, Rows::concat(&batches)?);
            let (order, ends) = partitions.sort_indices(&hasher.hash(&all.keys)?);
            assert_eq!(chunk.ends, ends);
            assert_eq!(chunk.rows.to_batch()?, all.gather(&order)?.to_batch()?);
            assert!(pending.is_empty());
        }
        Ok(())
    }
}
