//! Spill files for partitioned writes, whose layer lies below that of the operators.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};

use super::spill::{LowMemoryMode, RowWriter, SpilledRows};
use crate::common::error::{Error, Result};
use crate::common::spill_store::{SpillRun, SpillStore, SpilledBatches};

#[derive(Debug)]
pub(crate) struct WriteSpill(pub(crate) Arc<TaskContext>);

impl SpillStore for WriteSpill {
    fn is_forced(&self) -> bool {
        LowMemoryMode::is_on(&self.0)
    }

    fn create_run(&self) -> Box<dyn SpillRun> {
        // A write is not part of the plan, so no operator can report these.
        let metrics = SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
        Box::new(Run { writer: RowWriter::new(&self.0, metrics), rows: SpilledRows::default() })
    }
}

struct Run {
    writer: RowWriter,
    rows: SpilledRows,
}

impl SpillRun for Run {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        self.writer.write(batch, &mut self.rows).map_err(Error::from)
    }

    fn finish(self: Box<Self>) -> SpilledBatches {
        Box::new(self.rows.read().map(|batch| batch.map_err(Error::from)))
    }
}
