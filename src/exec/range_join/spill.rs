//! The range join for little memory: a block join over sorted inputs, pruned by zone maps.
//!
//! The probe side is written to disk in small blocks. The build side is indexed in chunks that fit
//! in memory, and each chunk reads the blocks whose minimums and maximums allow a match. Both
//! inputs are sorted by the keys and the first inequality, so a block is read about once unless
//! intervals are long. The results do not depend on that order.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{SortOptions, concat_batches};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{JoinSide, Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, SpillFile, TaskContext};
use datafusion::physical_expr::{
    EquivalenceProperties, LexOrdering, Partitioning, PhysicalExpr, PhysicalSortExpr,
};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
    SpillManager,
};
use futures::{StreamExt, TryStreamExt, stream};

use super::condition::{Inequality, JoinSpec};
use super::index::{BUILD_BYTES_PER_ROW, RangeIndex};
use super::probe::{Probe, ProbeOptions, build_side_output, output_by_match, outputs_by_match};
use super::{Batches, Plan, bounded_output, used_bytes};
use crate::exec::external_sort::ExternalSortExec;

/// The size of a probe block, which is not accounted for.
const BLOCK_LEN_BYTES: usize = 512 << 10;
/// A chunk of the build side gets this much memory even if the pool refuses it.
const CHUNK_LEN_MIN_BYTES: usize = 2 << 20;
/// A larger chunk would keep its task from being canceled while it is indexed.
const CHUNK_LEN_MAX_BYTES: usize = 128 << 20;

/// Joins each partition of the build side with the same partition of the probe side. The output has
/// no particular order.
#[derive(Debug)]
pub(crate) struct SpillingRangeJoinExec {
    spec: Arc<JoinSpec>,
    inputs: [Plan; 2],
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl SpillingRangeJoinExec {
    /// Sorts and joins two inputs that are partitioned alike.
    pub(crate) fn plan(spec: Arc<JoinSpec>, build: Plan, probe: Plan) -> Plan {
        let sorted = |side: JoinSide, bound: &Arc<dyn PhysicalExpr>, input: Plan| {
            let keys = spec.key_exprs(side).chain([bound]).cloned();
            match LexOrdering::new(keys.map(PhysicalSortExpr::new_default)) {
                Some(order) => ExternalSortExec::plan(order, input),
                None => input,
            }
        };
        let first = &spec.inequalities[0];
        let inputs = [
            sorted(JoinSide::Left, &first.build.value, build),
            sorted(JoinSide::Right, &first.probe.value, probe),
        ];
        Self::over_sorted(spec, inputs)
    }

    fn over_sorted(spec: Arc<JoinSpec>, inputs: [Plan; 2]) -> Plan {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(&spec.schema)),
            Partitioning::UnknownPartitioning(inputs[1].output_partitioning().partition_count()),
            EmissionType::Final,
            Boundedness::Bounded,
        ));
        let metrics = ExecutionPlanMetricsSet::new();
        Arc::new(SpillingRangeJoinExec { spec, inputs, properties, metrics })
    }

    pub(crate) fn spec(&self) -> &JoinSpec {
        &self.spec
    }
}

impl DisplayAs for SpillingRangeJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JoinSpec { join_type, on, filter, columns, null_equality, .. } = self.spec();
        write!(f, "SpillingRangeJoinExec: join_type={join_type}, on={on:?}, {null_equality:?}, ")?;
        write!(f, "filter={}, columns={columns:?}", filter.expression())
    }
}

impl ExecutionPlan for SpillingRangeJoinExec {
    fn name(&self) -> &'static str {
        "SpillingRangeJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        let keys = self.spec.on.iter().flat_map(|(build, probe)| [build, probe]);
        for expr in keys.chain([self.spec.filter.expression()]) {
            if visit(expr)? == TreeNodeRecursion::Stop {
                return Ok(TreeNodeRecursion::Stop);
            }
        }
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let Ok(inputs) = <[Plan; 2]>::try_from(children) else {
            return internal_err!("SpillingRangeJoinExec requires two inputs");
        };
        Ok(Self::over_sorted(Arc::clone(&self.spec), inputs))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let [build, probe] = &self.inputs;
        let batch_rows = context.session_config().batch_size();
        let spilled = SpillMetrics::new(&self.metrics, partition);
        let join = BlockJoin {
            spec: Arc::clone(&self.spec),
            batch_rows,
            build: Some(build.execute(partition, Arc::clone(&context))?),
            probe: Some(probe.execute(partition, Arc::clone(&context))?),
            files: SpillManager::new(context.runtime_env(), spilled, probe.schema()),
            memory: MemoryConsumer::new("SpillingRangeJoinExec")
                .with_can_spill(true)
                .register(context.memory_pool()),
            blocks: Vec::new(),
            chunk: None,
        };
        let outputs = stream::try_unfold(join, |mut join| async move {
            join.next_output().await.map(|output| output.map(|output| (output, join)))
        });
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let batches = bounded_output(outputs.try_flatten().boxed(), batch_rows, metrics);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}

/// The join of one partition.
struct BlockJoin {
    spec: Arc<JoinSpec>,
    batch_rows: usize,
    /// The inputs, until they end.
    build: Option<SendableRecordBatchStream>,
    probe: Option<SendableRecordBatchStream>,
    files: SpillManager,
    memory: MemoryReservation,
    blocks: Vec<Block>,
    chunk: Option<Chunk>,
}

/// Probe rows on disk.
struct Block {
    file: Arc<dyn SpillFile>,
    zone: ZoneMap,
    /// Empty if the join type does not need to know.
    matched: BooleanBuffer,
}

/// Build rows in memory.
struct Chunk {
    index: Arc<RangeIndex>,
    /// The blocks that are left to join, from last to first.
    blocks: Vec<usize>,
    /// The probe of the last of `blocks`.
    probe: Option<Probe>,
}

impl BlockJoin {
    /// Does a bounded amount of work and returns its output, or `None` at the end.
    async fn next_output(&mut self) -> Result<Option<Batches>> {
        let single = |batch: Result<RecordBatch>| stream::iter([batch]).boxed();
        if self.probe.is_some() {
            self.write_block().await?;
        } else if let Some(mut chunk) = self.chunk.take() {
            let Some(&number) = chunk.blocks.last() else {
                let rows = build_side_output(Arc::clone(&self.spec), chunk.index, self.batch_rows);
                return Ok(Some(stream::iter(rows).boxed()));
            };
            let output = self.probe_block(&mut chunk, number).await;
            self.chunk = Some(chunk);
            return Ok(Some(single(output)));
        } else if self.build.is_some() {
            self.chunk = self.read_chunk().await?;
        } else {
            self.memory.free();
            let is_needed = outputs_by_match(&self.spec, JoinSide::Right);
            let Some(block) = self.blocks.pop().filter(|_| is_needed) else { return Ok(None) };
            let batch = read_block(&self.files, block.file).await?;
            let output = output_by_match(&self.spec, JoinSide::Right, &batch, &block.matched);
            return Ok(Some(single(output)));
        }
        Ok(Some(stream::empty().boxed()))
    }

    async fn write_block(&mut self) -> Result<()> {
        let is_full = |len_bytes, _| len_bytes >= BLOCK_LEN_BYTES;
        let Some(batch) = read_until(&mut self.probe, is_full).await? else { return Ok(()) };
        let zone = ZoneMap::new(&self.spec, JoinSide::Right, &batch)?;
        let is_tracked = outputs_by_match(&self.spec, JoinSide::Right);
        let matched = BooleanBuffer::new_unset(if is_tracked { batch.num_rows() } else { 0 });
        let file = self.files.spill_record_batch_and_finish(&[batch], "SpillingRangeJoinExec")?;
        self.blocks.extend(file.map(|file| Block { file, zone, matched }));
        Ok(())
    }

    async fn read_chunk(&mut self) -> Result<Option<Chunk>> {
        let memory = &self.memory;
        let is_full = |len_bytes: usize, row_count: usize| {
            let needed = 2 * len_bytes + row_count * BUILD_BYTES_PER_ROW;
            // As much again must be left for operators that cannot spill.
            let has_room = memory.try_resize(2 * needed).is_ok();
            if has_room {
                memory.shrink(needed);
            }
            needed >= if has_room { CHUNK_LEN_MAX_BYTES } else { CHUNK_LEN_MIN_BYTES }
        };
        let Some(batch) = read_until(&mut self.build, is_full).await? else { return Ok(None) };
        let zone = ZoneMap::new(&self.spec, JoinSide::Left, &batch)?;
        let numbers = (0..self.blocks.len()).rev();
        let blocks = numbers.filter(|number| zone.may_match(&self.blocks[*number].zone)).collect();
        let index = Arc::new(RangeIndex::new(&self.spec, batch, 1)?);
        Ok(Some(Chunk { index, blocks, probe: None }))
    }

    /// Takes one step in the join of a chunk with a block.
    async fn probe_block(&mut self, chunk: &mut Chunk, number: usize) -> Result<RecordBatch> {
        let mut probe = match chunk.probe.take() {
            Some(probe) => probe,
            None => {
                let file = Arc::clone(&self.blocks[number].file);
                let batch = read_block(&self.files, file).await?;
                let options = ProbeOptions {
                    batch_rows: self.batch_rows,
                    keeps_build_order: false,
                    is_index_complete: false,
                };
                Probe::new(&self.spec, &chunk.index, batch, options)?
            }
        };
        let output = probe.step(&self.spec, &chunk.index)?;
        if probe.is_finished() {
            let block = &mut self.blocks[number];
            block.matched = &block.matched | &probe.matched();
            chunk.blocks.pop();
        } else {
            chunk.probe = Some(probe);
        }
        Ok(output)
    }
}

/// Concatenates batches until `is_full` accepts their bytes and rows. Drops the input at its end.
async fn read_until(
    input: &mut Option<SendableRecordBatchStream>,
    is_full: impl Fn(usize, usize) -> bool,
) -> Result<Option<RecordBatch>> {
    let Some(mut rows) = input.take() else { return Ok(None) };
    let (schema, mut batches, mut len_bytes, mut row_count) = (rows.schema(), Vec::new(), 0, 0);
    while let Some(batch) = rows.try_next().await? {
        len_bytes += used_bytes(&batch);
        row_count += batch.num_rows();
        batches.push(batch);
        if is_full(len_bytes, row_count) {
            *input = Some(rows);
            break;
        }
    }
    Ok((row_count > 0).then(|| concat_batches(&schema, &batches)).transpose()?)
}

async fn read_block(files: &SpillManager, file: Arc<dyn SpillFile>) -> Result<RecordBatch> {
    let stream = files.read_spill_as_stream_unbuffered(file, None)?;
    let batches: Vec<RecordBatch> = stream.try_collect().await?;
    Ok(concat_batches(files.schema(), &batches)?)
}

/// The extremes of the rows of one side, in Arrow's row format. `None` means unbounded.
struct ZoneMap {
    /// The smallest and the largest equality keys.
    keys: Option<(Vec<u8>, Vec<u8>)>,
    /// For each inequality, the value that satisfies it most easily.
    bounds: Vec<Option<Vec<u8>>>,
}

impl ZoneMap {
    fn new(spec: &JoinSpec, side: JoinSide, batch: &RecordBatch) -> Result<Self> {
        let columns = spec.keys(side, batch)?;
        let mut keys = None;
        if !columns.is_empty() {
            let fields = columns.iter().map(|key| SortField::new(key.data_type().clone()));
            let rows = RowConverter::new(fields.collect())?.convert_columns(&columns)?;
            let extremes = rows.iter().min().zip(rows.iter().max());
            keys = extremes.map(|(min, max)| (min.data().to_vec(), max.data().to_vec()));
        }
        let bounds = spec.inequalities.iter().map(|found| loosest_bound(found, side, batch));
        Ok(ZoneMap { keys, bounds: bounds.collect::<Result<_>>()? })
    }

    /// Whether build rows with this zone map can match probe rows with the other.
    fn may_match(&self, probe: &ZoneMap) -> bool {
        let keys = self.keys.as_ref().zip(probe.keys.as_ref());
        keys.is_none_or(|(build, probe)| build.0 <= probe.1 && probe.0 <= build.1)
            && self.bounds.iter().zip(&probe.bounds).all(|(build, probe)| {
                build.as_ref().zip(probe.as_ref()).is_none_or(|(build, probe)| build <= probe)
            })
    }
}

/// The minimum of the build side or the maximum of the probe side, in the order of the inequality.
fn loosest_bound(
    inequality: &Inequality,
    side: JoinSide,
    batch: &RecordBatch,
) -> Result<Option<Vec<u8>>> {
    let is_build = side == JoinSide::Left;
    let operand = if is_build { &inequality.build } else { &inequality.probe };
    let Ok((values, guarded)) = operand.evaluate(batch) else { return Ok(None) };
    if guarded.is_some_and(|rows| rows.count_set_bits() > 0) {
        return Ok(None);
    }
    // NULLs sort to the end that is not looked at.
    let options = SortOptions { descending: inequality.is_descending, nulls_first: !is_build };
    let field = SortField::new_with_options(values.data_type().clone(), options);
    let rows = RowConverter::new(vec![field])?.convert_columns(&[values])?;
    let bound = if is_build { rows.iter().min() } else { rows.iter().max() };
    Ok(bound.map(|row| row.data().to_vec()))
}
