//! The external sort for partitioned writes, which run on a blocking thread and not in a plan.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use futures::TryStreamExt;
use swath_common::commit_point::CommitPoint;
use swath_common::disk_sort::{DiskSort, DiskSortFactory};
use swath_common::error::{Error, Result};

use super::keys::SortKeys;
use super::sorter::Sorter;
use crate::spill::LowMemoryMode;

#[derive(Debug)]
pub struct BlockingSortFactory(pub Arc<TaskContext>);

impl DiskSortFactory for BlockingSortFactory {
    fn create(
        &self,
        keys: &[usize],
        memory_bytes: usize,
        commit_point: CommitPoint,
    ) -> Box<dyn DiskSort> {
        // A write is not part of the plan, so no operator can report these.
        let metrics = SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
        let keys = Arc::new(SortKeys::ascending(keys));
        Box::new(BlockingSort {
            sorter: Sorter::new(keys, None, Arc::clone(&self.0), metrics).with_memory(memory_bytes),
            commit_point,
            is_active: LowMemoryMode::is_on(&self.0),
        })
    }
}

struct BlockingSort {
    sorter: Sorter,
    commit_point: CommitPoint,
    is_active: bool,
}

impl DiskSort for BlockingSort {
    fn is_active(&self) -> bool {
        self.is_active
    }

    fn add_run(&mut self, batches: Vec<RecordBatch>) -> Result<()> {
        self.is_active |= !batches.is_empty();
        block_on(self.sorter.spill_batches(batches), &self.commit_point)
    }

    fn finish(self: Box<Self>, sink: &mut dyn FnMut(RecordBatch) -> Result<()>) -> Result<()> {
        let BlockingSort { sorter, commit_point, .. } = *self;
        let mut batches = block_on(sorter.finish(), &commit_point)?;
        while let Some(batch) = block_on(batches.try_next(), &commit_point)? {
            sink(batch)?;
        }
        Ok(())
    }
}

/// Runs a step of the sort, and checks for cancellation whenever it yields.
fn block_on<T>(
    step: impl Future<Output = datafusion::common::Result<T>>,
    commit_point: &CommitPoint,
) -> Result<T> {
    let mut step = pin!(step);
    pollster::block_on(poll_fn(|context| {
        commit_point.check()?;
        step.as_mut().poll(context).map_err(Error::from)
    }))
}
