//! Builds the output batches: the input batches with their results, or the rows in sorted order.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::datatypes::{SchemaRef, UInt32Type};
use datafusion::common::Result;
use swath_common::cpu::prefetch_ahead;
use swath_common::gather::take;
use swath_common::parallel::{map_in_parallel, split_rows};
use swath_common::string_view;
use swath_functions::bounds::Bounds;

use super::collected::Collection;
use super::input::{Input, concat, gather};

/// The results of a function. A position is an index into the sorted rows.
pub(super) enum ResultColumn {
    ByPosition(ArrayRef),
    ByPartition(ArrayRef),
    Collected(Collection),
    /// For each position, the row of `source` that has the result. `source` has an array for each
    /// input batch, and then one with the default.
    Picked {
        rows: ArrayRef,
        source: Vec<ArrayRef>,
    },
}

/// How the output rows relate to the input rows and to the positions.
pub(super) enum Permutation {
    /// Rows keep their input order, and the position of each is its row number.
    Identity,
    /// Rows keep their input order. This has the position of each row.
    Positions(UInt32Array),
    /// Rows are sorted. This has the row at each position.
    Rows(Vec<u32>),
}

impl Permutation {
    /// `sorted_rows` has the rows of each chunk; it is empty if there was no need to sort.
    pub(super) fn new(
        sorted_rows: &[UInt32Array],
        is_sorted: bool,
        thread_count: usize,
    ) -> Permutation {
        let chunks: Vec<&[u32]> = sorted_rows.iter().map(|rows| &rows.values()[..]).collect();
        if is_sorted {
            return Permutation::Rows(chunks.concat());
        } else if chunks.is_empty() {
            return Permutation::Identity;
        }
        let row_count = chunks.iter().map(|rows| rows.len()).sum();
        // Zeroed memory is first touched by the threads that fill it.
        let positions = Vec::from_iter(vec![0; row_count].into_iter().map(AtomicU32::new));
        let mut start = 0;
        for rows in chunks {
            map_in_parallel(split_rows(rows.len(), thread_count), thread_count, |range| {
                for index in range {
                    prefetch_ahead(&positions, rows, index, |row| row as usize);
                    positions[rows[index] as usize]
                        .store((start + index) as u32, Ordering::Relaxed);
                }
            });
            start += rows.len();
        }
        let positions = Vec::from_iter(positions.into_iter().map(AtomicU32::into_inner));
        Permutation::Positions(positions.into())
    }
}

pub(super) struct Output {
    schema: SchemaRef,
    input: Arc<Input>,
    columns: Vec<ResultColumn>,
    partition_ids: Vec<u32>,
    permutation: Permutation,
}

impl Output {
    pub(super) fn new(
        schema: SchemaRef,
        input: Arc<Input>,
        columns: Vec<ResultColumn>,
        partition_ids: Vec<u32>,
        permutation: Permutation,
    ) -> Output {
        Output { schema, input, columns, partition_ids, permutation }
    }

    pub(super) fn batch_count(&self, batch_size: usize) -> usize {
        match &self.permutation {
            Permutation::Identity | Permutation::Positions(_) => self.input.batches().len(),
            Permutation::Rows(rows) => rows.len().div_ceil(batch_size),
        }
    }

    pub(super) fn batch(
        &self,
        index: usize,
        batch_size: usize,
        bounds: &Bounds,
    ) -> Result<RecordBatch> {
        // Without `positions`, the results are consecutive from `start`.
        let (mut columns, rows, start, positions) = match &self.permutation {
            Permutation::Identity | Permutation::Positions(_) => {
                let (batch, start) = (&self.input.batches()[index], self.input.first_row(index));
                let rows: Vec<u32> = (start as u32..(start + batch.num_rows()) as u32).collect();
                let positions = match &self.permutation {
                    Permutation::Positions(positions) => Some(positions.slice(start, rows.len())),
                    _ => None,
                };
                (batch.columns().to_vec(), rows, start, positions)
            }
            Permutation::Rows(rows) => {
                let start = index * batch_size;
                let end = rows.len().min(start + batch_size);
                let rows = rows[start..end].to_vec();
                (self.input.gather_columns(&rows)?, rows, start, None)
            }
        };
        let select = |values: &ArrayRef| -> Result<ArrayRef> {
            let selected = match &positions {
                Some(positions) => take(values.as_ref(), positions)?,
                // A copy, because operators above would account for the whole array of a slice.
                None => concat(&[values.slice(start, rows.len()), values.slice(0, 0)])?,
            };
            Ok(string_view::compact(&selected, 2.0))
        };
        for column in &self.columns {
            columns.push(match column {
                ResultColumn::ByPosition(values) => select(values)?,
                ResultColumn::ByPartition(values) => {
                    let ids = rows.iter().map(|row| self.partition_ids[*row as usize]);
                    let ids = UInt32Array::from_iter_values(ids);
                    bounds.check_take("a window function", values.as_ref(), &ids)?;
                    take_compact(values, &ids)?
                }
                ResultColumn::Collected(collection) => match &positions {
                    Some(positions) => collection.take(positions.values(), bounds)?,
                    None => {
                        let positions = start as u32..(start + rows.len()) as u32;
                        collection.take(&Vec::from_iter(positions), bounds)?
                    }
                },
                ResultColumn::Picked { rows, source } => {
                    let rows = select(rows)?;
                    let locations = self.input.locate(rows.as_primitive::<UInt32Type>().values());
                    gather(source.len(), |batch| &source[batch], &locations)?
                }
            });
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

fn take_compact(values: &ArrayRef, indices: &UInt32Array) -> Result<ArrayRef> {
    Ok(string_view::compact(&take(values.as_ref(), indices)?, 2.0))
}
