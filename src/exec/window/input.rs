//! The buffered input of a task. Its rows are numbered across batches, which are never copied
//! into one.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::compute;
use datafusion::common::{Result, resources_err};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use swath_common::gather::interleave;
use swath_common::string_view;

use crate::YieldTimer;
use crate::expr::accelerate;
use crate::spill::MemoryBudget;

/// The batch of every 256th row is stored, so that a row is located without a search.
const BLOCK_BITS: u32 = 8;

pub(super) struct Input {
    batches: Vec<RecordBatch>,
    /// The first row of each batch, then the number of rows, then a sentinel.
    starts: Vec<u32>,
    block_batches: Vec<u32>,
    /// Covers the batches and what is computed from them.
    memory: MemoryBudget,
    /// Whether computed values that exceed the budget are an error.
    is_limited: bool,
}

impl Input {
    /// There must be at least one batch, and no batch may be empty.
    pub(super) fn new(batches: Vec<RecordBatch>, memory: MemoryBudget, is_limited: bool) -> Self {
        let (mut starts, mut block_batches) = (vec![0], Vec::new());
        let mut row_count = 0;
        for (index, batch) in batches.iter().enumerate() {
            row_count += batch.num_rows();
            starts.push(row_count as u32);
            block_batches.resize((row_count >> BLOCK_BITS) + 1, index as u32);
        }
        starts.push(u32::MAX);
        Input { batches, starts, block_batches, memory, is_limited }
    }

    pub(super) fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    pub(super) fn row_count(&self) -> usize {
        self.first_row(self.batches.len())
    }

    pub(super) fn first_row(&self, batch: usize) -> usize {
        self.starts[batch] as usize
    }

    /// The batch of each row and its index there. The row after the last one is the first of an
    /// additional batch.
    pub(super) fn locate(&self, rows: &[u32]) -> Vec<(usize, usize)> {
        let locate = |row: &u32| {
            let mut batch = self.block_batches[(*row >> BLOCK_BITS) as usize] as usize;
            while self.starts[batch + 1] <= *row {
                batch += 1;
            }
            (batch, (*row - self.starts[batch]) as usize)
        };
        rows.iter().map(locate).collect()
    }

    /// All columns of some rows.
    pub(super) fn gather_columns(&self, rows: &[u32]) -> Result<Vec<ArrayRef>> {
        let locations = self.locate(rows);
        let column = |column: usize| {
            gather(self.batches.len(), |batch| self.batches[batch].column(column), &locations)
        };
        (0..self.batches[0].num_columns()).map(column).collect()
    }

    /// The values of an expression, one array for each batch.
    pub(super) async fn evaluate(&self, expr: &Arc<dyn PhysicalExpr>) -> Result<Vec<ArrayRef>> {
        let expr = accelerate(expr, self.batches[0].schema_ref())?;
        let mut timer = YieldTimer::new();
        let mut arrays = Vec::with_capacity(self.batches.len());
        for batch in &self.batches {
            let array = expr.evaluate(batch)?.into_array(batch.num_rows())?;
            // The estimate for each row covers only values of a fixed width.
            if !expr.is::<Column>() && !array.data_type().is_primitive() {
                self.reserve(array.get_array_memory_size())?;
            }
            arrays.push(array);
            timer.rest().await;
        }
        Ok(arrays)
    }

    /// Accounts for values that are computed from the batches.
    pub(super) fn reserve(&self, added_bytes: usize) -> Result<()> {
        let len_bytes = self.memory.size() + added_bytes;
        if !self.is_limited {
            self.memory.resize(len_bytes);
        } else if !self.memory.try_resize(len_bytes) {
            return resources_err!("the arguments of a window do not fit in memory");
        }
        Ok(())
    }
}

/// The values at some locations of a sequence of arrays.
pub(super) fn gather<'a>(
    array_count: usize,
    array: impl Fn(usize) -> &'a ArrayRef,
    locations: &[(usize, usize)],
) -> Result<ArrayRef> {
    // `interleave` inspects all arrays, which would be quadratic for very many batches.
    let values = if array_count > locations.len() {
        let arrays: Vec<&dyn Array> = locations.iter().map(|at| array(at.0).as_ref()).collect();
        let locations: Vec<(usize, usize)> = locations.iter().map(|at| at.1).enumerate().collect();
        interleave(&arrays, &locations)?
    } else {
        let arrays: Vec<&dyn Array> = (0..array_count).map(|index| array(index).as_ref()).collect();
        interleave(&arrays, locations)?
    };
    // Operators above would otherwise account for the strings of all batches, again and again.
    Ok(string_view::compact(&values, 2.0))
}

pub(super) fn concat(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let arrays: Vec<&dyn Array> = arrays.iter().map(|array| array.as_ref()).collect();
    Ok(compute::concat(&arrays)?)
}
