//! The range join for little memory: a block join over sorted inputs, pruned by zone maps.
//!
//! The probe side is written to disk in small blocks. The build side is indexed in chunks that fit
//! in memory, and each chunk reads the blocks whose minimums and maximums allow a match. Both
//! inputs are sorted by the keys and the first inequality, so a block is read about once unless
//! intervals are long. The results do not depend on that order.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{SortOptions, concat_batches};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::{JoinSide, Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_plan::metrics::SpillMetrics;
use futures::{StreamExt, TryStreamExt, stream};

use super::condition::{Inequality, JoinSpec};
use super::index::{BUILD_BYTES_PER_ROW, RangeIndex};
use super::probe::{Probe, ProbeOptions, build_side_output, output_by_match, outputs_by_match};
use super::sort_key::SortKey;
use super::used_bytes;
use crate::Expr;
use crate::spill::{Batches, MemoryBudget, RowWriter, SpilledRows, sort_stream};

/// The size of a probe block, which is not accounted for.
const BLOCK_LEN_BYTES: usize = 512 << 10;
/// A larger chunk would keep its task from being canceled while it is indexed.
const CHUNK_LEN_MAX_BYTES: usize = 128 << 20;

fn sort_order(spec: &JoinSpec, side: JoinSide) -> Option<LexOrdering> {
    let first = &spec.inequalities[0];
    let bound = if side == JoinSide::Left { &first.build.value } else { &first.probe.value };
    let bound: Expr = Arc::new(SortKey { bound: Arc::clone(bound) });
    LexOrdering::new(
        spec.key_exprs(side).cloned().chain([bound]).map(PhysicalSortExpr::new_default),
    )
}

/// Sorts the build side to disk, where each task can read it.
pub(super) async fn write_build_side(
    spec: &JoinSpec,
    input: Batches,
    context: &Arc<TaskContext>,
    spills: SpillMetrics,
) -> Result<SpilledRows> {
    let mut sorted =
        sort_stream(input, &spec.build_schema, sort_order(spec, JoinSide::Left), context)?;
    let (mut writer, mut rows) = (RowWriter::new(context, spills), SpilledRows::default());
    while let Some(batch) = sorted.try_next().await? {
        writer.write(&batch, &mut rows)?;
    }
    Ok(rows)
}

/// Joins a sorted build side with the probe rows of one task, and sorts the output if there is an
/// `order`.
pub(super) fn join(
    spec: &Arc<JoinSpec>,
    build: SpilledRows,
    probe: SendableRecordBatchStream,
    order: Option<LexOrdering>,
    context: &Arc<TaskContext>,
    spills: SpillMetrics,
) -> Result<Batches> {
    let probe_schema = probe.schema();
    let join = BlockJoin {
        spec: Arc::clone(spec),
        batch_rows: context.session_config().batch_size(),
        build: Some(build.into_stream()),
        probe: Some(sort_stream(
            probe.boxed(),
            &probe_schema,
            sort_order(spec, JoinSide::Right),
            context,
        )?),
        writer: RowWriter::new(context, spills),
        memory: MemoryBudget::for_task("RangeJoinExec", context),
        blocks: Vec::new(),
        chunk: None,
    };
    let outputs = stream::try_unfold(join, |mut join| async move {
        tokio::task::coop::consume_budget().await;
        join.next_output().await.map(|output| output.map(|output| (output, join)))
    });
    sort_stream(outputs.try_flatten().boxed(), &spec.schema, order, context)
}

/// The join of one partition.
struct BlockJoin {
    spec: Arc<JoinSpec>,
    batch_rows: usize,
    /// The inputs, until they end.
    build: Option<Batches>,
    probe: Option<Batches>,
    writer: RowWriter,
    memory: MemoryBudget,
    blocks: Vec<Block>,
    chunk: Option<Chunk>,
}

/// Probe rows on disk.
struct Block {
    rows: SpilledRows,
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
            let output = self.probe_block(&mut chunk, number);
            self.chunk = Some(chunk);
            return Ok(Some(single(output)));
        } else if self.build.is_some() {
            self.chunk = self.read_chunk().await?;
        } else {
            self.memory.resize(0);
            let is_needed = outputs_by_match(&self.spec, JoinSide::Right);
            let Some(block) = self.blocks.pop().filter(|_| is_needed) else { return Ok(None) };
            let batch = read_block(block.rows)?;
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
        let mut rows = SpilledRows::default();
        self.writer.write(&batch, &mut rows)?;
        self.blocks.push(Block { rows, zone, matched });
        Ok(())
    }

    async fn read_chunk(&mut self) -> Result<Option<Chunk>> {
        let memory = &self.memory;
        let is_full = |len_bytes: usize, row_count: usize| {
            let needed = 2 * len_bytes + row_count * BUILD_BYTES_PER_ROW;
            needed >= CHUNK_LEN_MAX_BYTES || !memory.try_resize(needed)
        };
        let Some(batch) = read_until(&mut self.build, is_full).await? else { return Ok(None) };
        let zone = ZoneMap::new(&self.spec, JoinSide::Left, &batch)?;
        let numbers = (0..self.blocks.len()).rev();
        let blocks = numbers.filter(|number| zone.may_match(&self.blocks[*number].zone)).collect();
        let index = Arc::new(RangeIndex::new(&self.spec, batch, 1)?);
        Ok(Some(Chunk { index, blocks, probe: None }))
    }

    /// Takes one step in the join of a chunk with a block.
    fn probe_block(&mut self, chunk: &mut Chunk, number: usize) -> Result<RecordBatch> {
        let mut probe = match chunk.probe.take() {
            Some(probe) => probe,
            None => {
                let batch = read_block(self.blocks[number].rows.clone())?;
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
    input: &mut Option<Batches>,
    is_full: impl Fn(usize, usize) -> bool,
) -> Result<Option<RecordBatch>> {
    let Some(mut rows) = input.take() else { return Ok(None) };
    let (mut batches, mut len_bytes, mut row_count) = (Vec::new(), 0, 0);
    while let Some(batch) = rows.try_next().await? {
        len_bytes += used_bytes(&batch);
        row_count += batch.num_rows();
        batches.push(batch);
        if is_full(len_bytes, row_count) {
            *input = Some(rows);
            break;
        }
    }
    Ok((row_count > 0).then(|| concat_batches(batches[0].schema_ref(), &batches)).transpose()?)
}

fn read_block(rows: SpilledRows) -> Result<RecordBatch> {
    rows.read().next().unwrap_or_else(|| internal_err!("a block of a range join is empty"))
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
