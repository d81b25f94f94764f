//! Evaluates sorted input of any size, in its order, by cutting it into runs of whole partitions.

use std::collections::VecDeque;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result;
use futures::stream::{self, Fuse};
use futures::{StreamExt, TryStreamExt};

use super::boundaries::Boundaries;
use super::single_partition::PartitionBuffer;
use super::task::{Footprint, Outcome, Task};
use super::{Batches, OutputOrder, streaming};
use crate::YieldTimer;

/// A run ends at the first opportunity after this many rows, so that it stays in the CPU cache.
const RUN_ROWS: usize = 1 << 15;

pub(super) fn evaluate(task: &Task, sorted: Batches) -> Batches {
    let runs = Runs {
        task: task.clone(),
        input: sorted.fuse(),
        boundaries: Boundaries::new(&task.plan.window),
        pieces: VecDeque::new(),
        timer: YieldTimer::new(),
    };
    stream::try_unfold(runs, Runs::evaluate_next).try_flatten().boxed()
}

/// Whole partitions, or a part of one.
struct Piece {
    rows: RecordBatch,
    starts_partition: bool,
}

struct Runs {
    task: Task,
    input: Fuse<Batches>,
    boundaries: Boundaries,
    /// Rows that have been read but not evaluated.
    pieces: VecDeque<Piece>,
    timer: YieldTimer,
}

impl Runs {
    /// Reads until there is a piece at `index`. Returns false if the input ends before.
    async fn read_piece(&mut self, index: usize) -> Result<bool> {
        while self.pieces.len() <= index {
            self.timer.rest().await;
            let Some(batch) = self.input.try_next().await? else { return Ok(false) };
            let (starts, len) = (self.boundaries.find_starts(&batch)?, batch.num_rows());
            let first = starts.first().copied().unwrap_or(len);
            let last = starts.last().copied().unwrap_or(len);
            for (start, end) in [(0, first), (first, last), (last, len)] {
                if start < end {
                    let rows = batch.slice(start, end - start);
                    self.pieces.push_back(Piece { rows, starts_partition: start >= first });
                }
            }
        }
        Ok(true)
    }

    async fn ends_partition(&mut self, piece_count: usize) -> Result<bool> {
        Ok(!self.read_piece(piece_count).await? || self.pieces[piece_count].starts_partition)
    }

    async fn evaluate_next(mut self) -> Result<Option<(Batches, Self)>> {
        if !self.read_piece(0).await? {
            return Ok(None);
        }
        let mut footprint = Footprint::new(&self.task);
        // The number of pieces that were counted, and of those that form whole partitions.
        let (mut count, mut whole_count) = (0, 0);
        while footprint.fits
            && count < self.pieces.len()
            && (whole_count == 0 || footprint.row_count < RUN_ROWS)
        {
            footprint.add(&self.pieces[count].rows);
            count += 1;
            if self.ends_partition(count).await? {
                whole_count = count;
            }
        }
        if whole_count == 0 {
            drop(footprint);
            let output = self.evaluate_large_partition().await?;
            return Ok(Some((output, self)));
        }
        let run: Vec<RecordBatch> =
            self.pieces.drain(..whole_count).map(|piece| piece.rows).collect();
        let (task, can_stream) = (&self.task, self.task.plan.window.is_streamable);
        let output = match task.run_kernels(run, footprint, &OutputOrder::Input, can_stream).await?
        {
            Outcome::Evaluated(output) => output,
            Outcome::Declined(rows) => streaming::evaluate(task, rows),
        };
        Ok(Some((output, self)))
    }

    async fn evaluate_large_partition(&mut self) -> Result<Batches> {
        let mut buffer = PartitionBuffer::new(&self.task);
        while let Some(piece) = self.pieces.pop_front() {
            buffer.push(piece.rows).await?;
            if self.ends_partition(0).await? {
                break;
            }
        }
        buffer.evaluate().await
    }
}
