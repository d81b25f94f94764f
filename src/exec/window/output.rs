//! Builds the output batches: the input batches with their results, or the rows in sorted order.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{SchemaRef, UInt32Type};
use datafusion::common::Result;

use super::input::{Input, gather};
use crate::common::string_view;

/// The results of a function. A position is an index into the sorted rows.
pub(super) enum ResultColumn {
    ByPosition(ArrayRef),
    ByPartition(ArrayRef),
    /// For each position, the row of `source` that has the result. `source` has an array for each
    /// input batch, and then one with the default.
    Picked {
        rows: ArrayRef,
        source: Vec<ArrayRef>,
    },
}

enum Permutation {
    /// Rows keep their input order. This has the position of each row, if they were sorted.
    Positions(Option<UInt32Array>),
    /// Rows are sorted. This has the row at each position.
    Rows(Vec<u32>),
}

pub(super) struct Output {
    schema: SchemaRef,
    input: Arc<Input>,
    columns: Vec<ResultColumn>,
    partition_ids: Vec<u32>,
    permutation: Permutation,
}

impl Output {
    /// `sorted_rows` has the rows of each chunk; it is empty if there was no need to sort.
    pub(super) fn new(
        schema: SchemaRef,
        input: Arc<Input>,
        columns: Vec<ResultColumn>,
        partition_ids: Vec<u32>,
        sorted_rows: &[UInt32Array],
        is_sorted: bool,
    ) -> Output {
        let rows = sorted_rows.iter().flat_map(|rows| rows.values().iter().copied());
        let permutation = if is_sorted {
            let mut all = Vec::with_capacity(input.row_count());
            all.extend(rows);
            Permutation::Rows(all)
        } else if sorted_rows.is_empty() {
            Permutation::Positions(None)
        } else {
            let mut positions = vec![0_u32; input.row_count()];
            rows.enumerate().for_each(|(position, row)| positions[row as usize] = position as u32);
            Permutation::Positions(Some(positions.into()))
        };
        Output { schema, input, columns, partition_ids, permutation }
    }

    pub(super) fn batch_count(&self, batch_size: usize) -> usize {
        match &self.permutation {
            Permutation::Positions(_) => self.input.batches().len(),
            Permutation::Rows(rows) => rows.len().div_ceil(batch_size),
        }
    }

    pub(super) fn batch(&self, index: usize, batch_size: usize) -> Result<RecordBatch> {
        let (mut columns, rows, positions) = match &self.permutation {
            Permutation::Positions(positions) => {
                let (batch, start) = (&self.input.batches()[index], self.input.first_row(index));
                let rows: Vec<u32> = (start as u32..(start + batch.num_rows()) as u32).collect();
                let positions = match positions {
                    Some(positions) => positions.slice(start, rows.len()),
                    None => UInt32Array::from(Vec::<u32>::new()),
                };
                (batch.columns().to_vec(), rows, positions)
            }
            Permutation::Rows(rows) => {
                let start = index * batch_size;
                let end = rows.len().min(start + batch_size);
                let positions = UInt32Array::from_iter_values(start as u32..end as u32);
                (
                    self.input.gather_columns(&rows[start..end])?,
                    rows[start..end].to_vec(),
                    positions,
                )
            }
        };
        for column in &self.columns {
            columns.push(match column {
                ResultColumn::ByPosition(values) => take_compact(values, &positions)?,
                ResultColumn::ByPartition(values) => {
                    let ids = rows.iter().map(|row| self.partition_ids[*row as usize]);
                    take_compact(values, &UInt32Array::from_iter_values(ids))?
                }
                ResultColumn::Picked { rows, source } => {
                    let rows = take(rows.as_ref(), &positions, None)?;
                    let locations = self.input.locate(rows.as_primitive::<UInt32Type>().values());
                    gather(source.len(), |batch| &source[batch], &locations)?
                }
            });
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

fn take_compact(values: &ArrayRef, indices: &UInt32Array) -> Result<ArrayRef> {
    Ok(string_view::compact(&take(values.as_ref(), indices, None)?, 2.0))
}
