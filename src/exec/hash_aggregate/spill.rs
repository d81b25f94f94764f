//! Spilling for hash aggregation: groups that do not fit in memory are written to disk by hash
//! partition.
//!
//! Each partition is read back separately; one that still does not fit is partitioned again with
//! another hash. This is hybrid hashing (Graefe, "Query Evaluation Techniques for Large Databases",
//! 1993, section 4.3).

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, resources_err};
use datafusion::execution::SpillFile;
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::physical_plan::SpillManager;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};

use super::partitioning::{HashPartitions, chunks};
use super::table::{Finished, GroupingSpec, Table};

/// At least so many parts are made of what does not fit.
const PARTS_MIN: usize = 16;
/// So often parts are cut into parts: more than any memory holds, unless a single group is too large.
const LEVEL_MAX: u32 = 8;

/// How groups are written and read again.
pub(super) struct SpillContext {
    pub(super) spec: Arc<GroupingSpec>,
    pub(super) files: SpillManager,
    pub(super) memory: Arc<MemoryReservation>,
    pub(super) batch_size: usize,
}

/// Parts that are written.
pub(super) struct SpillWriter {
    parts: HashPartitions,
    /// Of each part.
    files: Vec<Vec<Arc<dyn SpillFile>>>,
}

/// A part that is written to its end.
pub(super) struct Part {
    level: u32,
    files: Vec<Arc<dyn SpillFile>>,
}

impl SpillWriter {
    /// For parts of a whole, to be shared among so many tasks.
    pub(super) fn new(task_count: usize) -> Self {
        SpillWriter::of_level(0, task_count)
    }

    /// For parts of a part.
    pub(super) fn within() -> Self {
        SpillWriter::of_level(1, 1)
    }

    fn of_level(level: u32, task_count: usize) -> Self {
        let parts = HashPartitions { task_count, per_task: PARTS_MIN.div_ceil(task_count), level };
        SpillWriter { parts, files: vec![Vec::new(); parts.count()] }
    }

    /// Writes the groups of a table, which is empty then and has given its memory back.
    pub(super) fn put(&mut self, table: &mut Table, context: &SpillContext) -> Result<()> {
        let taken = std::mem::replace(table, Table::new(&context.spec, &context.memory)?);
        self.write(&taken.into_states()?, context)
    }

    /// Writes groups.
    pub(super) fn write(&mut self, groups: &Finished, context: &SpillContext) -> Result<()> {
        let numbers = self.parts.deal(&groups.hashes(&context.spec)?);
        for (files, numbers) in self.files.iter_mut().zip(numbers) {
            let batches = chunks(&numbers, context.batch_size).map(|numbers| {
                let columns = groups.pick(&numbers)?;
                Ok(RecordBatch::try_new(Arc::clone(context.spec.states()), columns)?)
            });
            let batches = batches.collect::<Result<Vec<_>>>()?;
            files.extend(
                context.files.spill_record_batch_and_finish(&batches, "HashAggregateExec")?,
            );
        }
        Ok(())
    }

    /// The parts, of which some may be without a group.
    pub(super) fn finish(self) -> Vec<Part> {
        let level = self.parts.level + 1;
        self.files.into_iter().map(|files| Part { level, files }).collect()
    }

    /// The parts of each task.
    pub(super) fn finish_tasks(self) -> Vec<Vec<Part>> {
        let HashPartitions { task_count, per_task, .. } = self.parts;
        let mut parts = self.finish().into_iter();
        (0..task_count).map(|_| parts.by_ref().take(per_task).collect()).collect()
    }
}

/// The groups of parts with the values of their aggregates, one part after the other.
pub(super) fn answers(
    parts: Vec<Part>,
    context: Arc<SpillContext>,
    schema: SchemaRef,
) -> BoxStream<'static, Result<RecordBatch>> {
    let next = async |(mut parts, context, schema): (Vec<Part>, Arc<SpillContext>, SchemaRef)| {
        let Some(part) = parts.pop() else { return Ok(None) };
        let (table, smaller) = part.read(&context).await?;
        parts.extend(smaller);
        let batches = table.values(&schema, context.batch_size)?;
        Ok::<_, datafusion::error::DataFusionError>(Some((batches, (parts, context, schema))))
    };
    let all = futures::stream::try_unfold((parts, context, schema), next);
    all.try_flatten().boxed()
}

impl Part {
    /// Adds up the groups of a part: as a table, or in smaller parts if they do not fit.
    async fn read(self, context: &SpillContext) -> Result<(Table, Vec<Part>)> {
        let mut table = Table::new(&context.spec, &context.memory)?;
        let mut disk: Option<SpillWriter> = None;
        for file in self.files {
            let mut groups = context.files.read_spill_as_stream_unbuffered(file, None)?;
            while let Some(states) = groups.try_next().await? {
                table.groups.merge(states.columns())?;
                if !table.book() {
                    if self.level > LEVEL_MAX {
                        return resources_err!(
                            "a single group of an aggregation exceeds the memory limit"
                        );
                    }
                    let level = self.level;
                    let disk = disk.get_or_insert_with(|| SpillWriter::of_level(level, 1));
                    disk.put(&mut table, context)?;
                }
            }
        }
        let Some(mut disk) = disk else { return Ok((table, Vec::new())) };
        disk.put(&mut table, context)?;
        Ok((table, disk.finish()))
    }
}
