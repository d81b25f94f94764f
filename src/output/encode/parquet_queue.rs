//! A queue of batches for the Parquet writer, which are then encoded one column at a time.
//!
//! The dictionaries of all columns do not fit in the processor's cache together, so encoding batch
//! by batch misses it on most values. Threads also wait for each other less often.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::datatypes::FieldRef;
use parking_lot::Mutex;
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowLeafColumn, compute_leaves};
use parquet::errors::{ParquetError, Result};
use swath_common::parallel::in_parallel;

use crate::partition::buffer::unshared_len_bytes;

/// Fewer values are encoded faster than threads are started.
const PARALLEL_VALUES_MIN: usize = 16_384;

/// Values that have not been encoded yet.
#[derive(Default)]
pub(super) struct Queue {
    /// All leaf columns of the first batch, then those of the second, and so on.
    leaves: Vec<Leaf>,
    value_count: usize,
    /// The memory that the arrays hold, or the length of their values if that is more.
    pub(super) len_bytes: usize,
}

enum Leaf {
    /// Its levels take as much memory as its values, so they are computed when it is encoded.
    Flat(FieldRef, ArrayRef),
    Nested(Box<ArrowLeafColumn>),
}

impl Queue {
    /// Adds the next column of a batch.
    pub(super) fn push(&mut self, field: &FieldRef, array: ArrayRef) -> Result<()> {
        let (row_count, leaf_count) = (array.len(), self.leaves.len());
        self.len_bytes += array.get_array_memory_size().max(unshared_len_bytes(&array));
        if field.data_type().is_nested() {
            let leaves = compute_leaves(field, &array)?;
            self.leaves.extend(leaves.into_iter().map(Box::new).map(Leaf::Nested));
        } else {
            self.leaves.push(Leaf::Flat(Arc::clone(field), array));
        }
        self.value_count += row_count * (self.leaves.len() - leaf_count);
        Ok(())
    }

    /// Empties the queue into the encoders of the leaf columns.
    pub(super) fn encode(
        &mut self,
        columns: &mut [ArrowColumnWriter],
        thread_count: usize,
    ) -> Result<()> {
        let Queue { leaves, value_count, .. } = std::mem::take(self);
        let columns: Vec<_> = columns.iter_mut().map(Mutex::new).collect();
        let write = |idx: usize| -> Result<()> {
            let mut column = columns[idx].lock();
            for batch in leaves.chunks_exact(columns.len()) {
                match &batch[idx] {
                    Leaf::Nested(leaf) => column.write(leaf)?,
                    Leaf::Flat(field, array) => {
                        compute_leaves(field, array)?.iter().try_for_each(|it| column.write(it))?;
                    }
                }
            }
            Ok(())
        };
        let failed = || Err(ParquetError::General("a column encoder failed".into()));
        let thread_count = if value_count >= PARALLEL_VALUES_MIN { thread_count } else { 1 };
        in_parallel(columns.len(), thread_count, write)
            .into_iter()
            .try_for_each(|result| result.unwrap_or_else(failed))
    }
}
