//! Stable k-way merge, many rows at a time.
//!
//! No row that is still unread precedes the smallest of the last buffered rows of the inputs. Each
//! round cuts the buffers at that bound and sorts the pieces, which is cheap because the integer
//! sort finds their runs. Ties go to the earlier input.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{DataFusionError, Result};
use futures::future::{BoxFuture, MaybeDone, maybe_done, try_join_all};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::Batches;
use super::keys::{BoundComparator, KeyColumn, SortKeys, compare_last_rows};
use super::run::{BATCH_BYTES_MAX, Run, working_bytes};
use crate::shared_subplan::finished;
use crate::spill::MemoryBudget;

/// With one batch, some input would always be near the end of its buffer, and rounds would be
/// short.
pub(super) const BATCHES_PER_INPUT: usize = 2;

/// The first `limit` rows of sorted inputs. The buffers are added to `memory`, which is freed at
/// the end.
pub(super) fn merge(
    inputs: Vec<Batches>,
    keys: Arc<SortKeys>,
    limit: usize,
    batch_bytes: usize,
    memory: MemoryBudget,
) -> Batches {
    let merge = Merge::new(inputs, keys, limit, memory);
    let rounds = stream::try_unfold(merge, move |mut merge| async move {
        let Some(pieces) = merge.next_round().await? else { return Ok(None) };
        let run = Run::sort(pieces, &merge.keys, merge.remaining)?;
        merge.remaining -= run.row_count();
        let batches: Batches = stream::iter(run.read(batch_bytes)).boxed();
        Ok::<_, DataFusionError>(Some((batches, merge)))
    });
    rounds.try_flatten().boxed()
}

/// Like [`merge`] without a limit. Up to `task_count` rounds are sorted and copied at once, by
/// tasks of their own, as far as memory allows.
pub(super) fn merge_in_parallel(
    inputs: Vec<Batches>,
    keys: Arc<SortKeys>,
    task_count: usize,
    [memory, round_memory]: [MemoryBudget; 2],
) -> Batches {
    type Round = (MaybeDone<BoxFuture<'static, Result<Vec<RecordBatch>>>>, usize);
    let start =
        (Merge::new(inputs, keys, usize::MAX, memory), VecDeque::<Round>::new(), round_memory);
    let rounds = stream::try_unfold(start, move |(mut merge, mut started, memory)| async move {
        loop {
            // A round holds its rows and their copies. The next one is about as large as the last.
            let held_bytes = 2 * started.iter().map(|(_, len_bytes)| len_bytes).sum::<usize>();
            memory.resize(held_bytes);
            let is_full = started.back().is_some_and(|(_, len_bytes)| {
                started.len() == task_count || !memory.try_resize(held_bytes + 2 * len_bytes)
            });
            if is_full {
                break;
            }
            // Finished rows must not wait for the inputs, because a LIMIT above may need no others.
            let next = match started.front_mut() {
                Some((first, _)) => tokio::select! {
                    biased;
                    next = merge.next_round() => next,
                    () = first => break,
                },
                None => merge.next_round().await,
            };
            let Some(pieces) = next? else { break };
            let (keys, len_bytes) =
                (Arc::clone(&merge.keys), pieces.iter().map(working_bytes).sum());
            let sort = async move {
                Run::sort(pieces, &keys, usize::MAX)?.read(BATCH_BYTES_MAX).collect()
            };
            started.push_back((maybe_done(finished(SpawnedTask::spawn(sort)).boxed()), len_bytes));
        }
        let Some((mut first, _)) = started.pop_front() else { return Ok(None) };
        (&mut first).await;
        let batches = Pin::new(&mut first).take_output().transpose()?.unwrap_or_default();
        let batches: Batches = stream::iter(batches).map(Ok).boxed();
        Ok::<_, DataFusionError>(Some((batches, (merge, started, memory))))
    });
    rounds.try_flatten().boxed()
}

struct Input {
    unread: Option<Batches>,
    /// Batches that are not empty, each with the size that it had when it arrived.
    buffer: VecDeque<(RecordBatch, usize)>,
}

impl Input {
    /// Waits only if the buffer is empty, because a LIMIT above may need no further rows.
    async fn fill(&mut self) -> Result<()> {
        while self.buffer.len() < BATCHES_PER_INPUT {
            let Some(unread) = &mut self.unread else { break };
            let next = if self.buffer.is_empty() {
                unread.next().await
            } else {
                let Some(next) = unread.next().now_or_never() else { break };
                next
            };
            match next.transpose()? {
                Some(batch) if batch.num_rows() == 0 => {}
                Some(batch) => {
                    let len_bytes = working_bytes(&batch);
                    self.buffer.push_back((batch, len_bytes));
                }
                None => self.unread = None,
            }
        }
        Ok(())
    }

    /// Moves the rows that precede the last row of `bound` to `pieces`.
    fn cut(
        &mut self,
        keys: &[KeyColumn],
        bound: &RecordBatch,
        takes_ties: bool,
        pieces: &mut Vec<RecordBatch>,
    ) -> Result<()> {
        while let Some((batch, len_bytes)) = self.buffer.pop_front() {
            let comparator = BoundComparator::new(keys, &batch, bound)?;
            let (mut low, mut high) = (0_usize, batch.num_rows());
            while low < high {
                let middle = low.midpoint(high);
                let order = comparator.compare(middle);
                if order.is_lt() || (takes_ties && order.is_eq()) {
                    low = middle + 1;
                } else {
                    high = middle;
                }
            }
            if low > 0 {
                pieces.push(batch.slice(0, low));
            }
            if low < batch.num_rows() {
                self.buffer.push_front((batch.slice(low, batch.num_rows() - low), len_bytes));
                break;
            }
        }
        Ok(())
    }
}

struct Merge {
    inputs: Vec<Input>,
    keys: Arc<SortKeys>,
    remaining: usize,
    /// What the inputs hold themselves.
    input_bytes: usize,
    memory: MemoryBudget,
}

impl Merge {
    fn new(inputs: Vec<Batches>, keys: Arc<SortKeys>, limit: usize, memory: MemoryBudget) -> Self {
        let input = |batches| Input { unread: Some(batches), buffer: VecDeque::new() };
        let inputs = inputs.into_iter().map(input).collect();
        Merge { inputs, keys, remaining: limit, input_bytes: memory.size(), memory }
    }

    /// Sorted pieces of the inputs, whose rows precede all that are left.
    async fn next_round(&mut self) -> Result<Option<Vec<RecordBatch>>> {
        if self.remaining == 0 {
            return Ok(None);
        }
        // All inputs are polled together, because one may wait for another to start.
        let mut fills = Vec::with_capacity(self.inputs.len());
        for input in &mut self.inputs {
            fills.push(input.fill());
        }
        try_join_all(fills).await?;
        self.cut_buffers()
    }

    fn cut_buffers(&mut self) -> Result<Option<Vec<RecordBatch>>> {
        let buffered = self.inputs.iter().flat_map(|input| &input.buffer);
        let buffered_bytes: usize = buffered.map(|(_, len_bytes)| *len_bytes).sum();
        self.memory.resize(self.input_bytes + buffered_bytes);
        let (bound, mut pieces) = (self.find_bound()?, Vec::new());
        for (index, input) in self.inputs.iter_mut().enumerate() {
            match &bound {
                Some((owner, bound)) if index != *owner => {
                    input.cut(&self.keys.columns, bound, index < *owner, &mut pieces)?;
                }
                _ => pieces.extend(input.buffer.drain(..).map(|(batch, _)| batch)),
            }
        }
        Ok((!pieces.is_empty()).then_some(pieces))
    }

    /// The first of the unfinished inputs whose buffer ends with the smallest row, and its last
    /// batch.
    fn find_bound(&self) -> Result<Option<(usize, RecordBatch)>> {
        let mut smallest: Option<(usize, &RecordBatch)> = None;
        for (index, input) in self.inputs.iter().enumerate() {
            let (Some(_), Some((last, _))) = (&input.unread, input.buffer.back()) else { continue };
            match smallest {
                Some((_, bound)) if compare_last_rows(&self.keys.columns, last, bound)?.is_ge() => {
                }
                _ => smallest = Some((index, last)),
            }
        }
        Ok(smallest.map(|(index, batch)| (index, batch.clone())))
    }
}
