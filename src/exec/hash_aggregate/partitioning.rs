//! Hash partitioning of groups.
//!
//! A group goes to the same output partition that `RepartitionExec` would send its rows to.
//! Operators above rely on this, such as a join whose other side is repartitioned by that operator.
//! Each output partition is divided into hash partitions by remixing the hash.

use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, UInt32Array};
use datafusion::common::hash_utils::create_hashes;
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::physical_expr::Partitioning;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::repartition::REPARTITION_RANDOM_STATE;
use swath_common::hash_index::mix;

/// Hashes group keys as the replaced `RepartitionExec` would.
#[derive(Debug)]
pub(super) struct KeyHasher {
    /// The columns of the key in the order in which they are hashed.
    columns: Vec<usize>,
}

/// A division into hash partitions, with the same number for each output partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct HashPartitions {
    pub(super) output_count: usize,
    pub(super) per_output: usize,
    /// The recursion depth of repartitioning. Each level remixes the hash with another seed.
    pub(super) level: u32,
}

impl KeyHasher {
    /// `None` unless `partitioning` hashes each key column exactly once. Without a partitioning,
    /// the columns are hashed in order.
    pub(super) fn new(partitioning: Option<&Partitioning>, key_count: usize) -> Option<Self> {
        let columns = match partitioning {
            None => (0..key_count).collect(),
            Some(Partitioning::Hash(exprs, _)) => {
                let column = |expr: &Column| expr.index();
                let columns = exprs.iter().map(|expr| expr.downcast_ref().map(column));
                columns.collect::<Option<Vec<_>>>()?
            }
            Some(_) => return None,
        };
        let mut sorted = columns.clone();
        sorted.sort_unstable();
        sorted.iter().copied().eq(0..key_count).then_some(KeyHasher { columns })
    }

    /// Equal keys have equal hashes, whichever table they come from.
    pub(super) fn hash(&self, keys: &[ArrayRef]) -> Result<Vec<u64>> {
        let columns = self.columns.iter().map(|column| keys.get(*column));
        let columns: Vec<&ArrayRef> = columns.collect::<Option<_>>().ok_or_else(|| {
            internal_datafusion_err!("the exchange has more columns than the group key")
        })?;
        let mut hashes = vec![0; columns.first().map_or(0, |column| column.len())];
        create_hashes(columns, REPARTITION_RANDOM_STATE.random_state(), &mut hashes)?;
        Ok(hashes)
    }
}

impl HashPartitions {
    pub(super) fn count(self) -> usize {
        self.output_count * self.per_output
    }

    /// The hash partitions of an output partition.
    pub(super) fn range_for_output(self, output: usize) -> std::ops::Range<usize> {
        output * self.per_output..(output + 1) * self.per_output
    }

    /// The hash partition of each hash.
    pub(super) fn assign(self, hashes: &[u64]) -> Vec<u32> {
        let (output_count, per_output) = (self.output_count as u64, self.per_output as u64);
        let seed = u64::from(self.level + 1).wrapping_mul(u64::MAX / 3);
        let partition = move |hash: u64, output: u64| {
            let within = (mix(hash, seed) >> u32::BITS).wrapping_mul(per_output) >> u32::BITS;
            output.wrapping_mul(per_output).wrapping_add(within) as u32
        };
        // A division would take as long as the rest of the computation.
        match output_count.is_power_of_two() {
            true => hashes
                .iter()
                .map(move |hash| partition(*hash, hash & output_count.wrapping_sub(1)))
                .collect(),
            false => hashes.iter().map(move |hash| partition(*hash, hash % output_count)).collect(),
        }
    }

    /// The row indices sorted by hash partition, and the offset at which each partition ends.
    pub(super) fn sort_indices(self, hashes: &[u64]) -> (UInt32Array, Vec<usize>) {
        crate::counting_sort::sort_by_partition(&self.assign(hashes), self.count())
    }

    /// The row indices of each hash partition.
    pub(super) fn split_indices(self, hashes: &[u64]) -> Vec<UInt32Array> {
        let (indices, ends) = self.sort_indices(hashes);
        ranges(&ends).map(|range| indices.slice(range.start, range.len())).collect()
    }
}

/// The consecutive ranges that end at these offsets, starting from 0.
pub(super) fn ranges(ends: &[usize]) -> impl Iterator<Item = Range<usize>> {
    let starts = [0].into_iter().chain(ends.iter().copied());
    starts.zip(ends).map(|(start, end)| start..*end)
}

/// Splits indices into slices of at most `len`.
pub(super) fn chunks(indices: &UInt32Array, len: usize) -> impl Iterator<Item = UInt32Array> {
    let len = len.max(1);
    let starts = (0..indices.len()).step_by(len);
    starts.map(move |start| indices.slice(start, len.min(indices.len() - start)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{
        AsArray, Float64Array, Int64Array, RecordBatch, StringViewArray,
    };
    use datafusion::arrow::datatypes::Int64Type;
    use datafusion::physical_expr::PhysicalExpr;
    use datafusion::physical_plan::metrics::Time;
    use datafusion::physical_plan::repartition::BatchPartitioner;

    use super::*;

    #[test]
    fn output_partitions_match_repartition_exec() {
        let numbers = 0..5_000_i64;
        let strings =
            numbers.clone().map(|row| (row % 7 > 0).then(|| format!("text {}", row % 900)));
        let doubles = numbers.clone().map(|row| [0.0, -0.0, f64::NAN, 2.5][row as usize % 4]);
        let columns: [(&str, ArrayRef); 3] = [
            ("number", Arc::new(Int64Array::from_iter_values(numbers))),
            ("text", Arc::new(strings.collect::<StringViewArray>())),
            ("double", Arc::new(Float64Array::from_iter_values(doubles))),
        ];
        let batch = RecordBatch::try_from_iter(columns).expect("a batch");
        for output_count in [1, 2, 3, 8, 13] {
            let column_at = |column: usize| {
                Arc::new(Column::new(batch.schema().field(column).name(), column)) as _
            };
            let exprs: Vec<Arc<dyn PhysicalExpr>> = vec![column_at(2), column_at(0), column_at(1)];
            let exchange = Partitioning::Hash(exprs, output_count);
            let hasher = KeyHasher::new(Some(&exchange), 3).expect("hashes all keys");
            let hashes = hasher.hash(batch.columns()).expect("hashes");
            for (per_output, level) in [(1, 0), (4, 0), (5, 3)] {
                let partitions = HashPartitions { output_count, per_output, level };
                let indices = partitions.split_indices(&hashes);
                let mut partitioner =
                    BatchPartitioner::try_new(exchange.clone(), Time::new(), 0, 1)
                        .expect("a partitioner");
                let check = |output: usize, rows: RecordBatch| {
                    let mut found: Vec<u32> = partitions
                        .range_for_output(output)
                        .flat_map(|idx| indices[idx].values().to_vec())
                        .collect();
                    found.sort_unstable();
                    let expected = rows.column(0).as_primitive::<Int64Type>().values();
                    assert!(found.iter().copied().map(i64::from).eq(expected.iter().copied()));
                    // The hash partitions of an output partition are balanced.
                    let largest =
                        partitions.range_for_output(output).map(|idx| indices[idx].len()).max();
                    assert!(largest.expect("a partition") < rows.num_rows() * 2 / per_output + 1);
                    Ok(())
                };
                partitioner.partition(batch.clone(), check).expect("partitioned");
            }
        }
    }

    #[test]
    fn partitioning_must_use_each_key_once() {
        let column_at = |column: usize| Arc::new(Column::new("c", column)) as Arc<dyn PhysicalExpr>;
        let hash = |columns: &[usize]| {
            Partitioning::Hash(columns.iter().map(|column| column_at(*column)).collect(), 4)
        };
        assert!(KeyHasher::new(Some(&hash(&[1, 0])), 2).is_some());
        assert!(KeyHasher::new(None, 2).is_some());
        for columns in [&[0][..], &[0, 0], &[0, 2], &[0, 1, 2]] {
            assert!(KeyHasher::new(Some(&hash(columns)), 2).is_none(), "{columns:?}");
        }
        assert!(KeyHasher::new(Some(&Partitioning::RoundRobinBatch(2)), 0).is_none());
    }
}
