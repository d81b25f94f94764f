//! Partitioned top-N: keeps the first rows of each group without sorting the others.
//!
//! `row_number() OVER (PARTITION BY keys ORDER BY x) <= n` needs `n` rows of each group. Input and
//! output are unordered; the operators above sort and number the rows that are kept. Like an
//! aggregate, the operator runs both before and after the exchange.
//!
//! Only the `n` smallest normalized keys of each group are tracked. Batches are buffered, and from
//! time to time filtered by the last of those keys.
//!
//! Keeping more than `n` rows is correct, because the filter above decides. So the operator passes
//! all rows through when memory is short or when it removes hardly any.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{concat_batches, take_record_batch};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::get_record_batch_memory_size;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, Distribution, ExecutionPlan, ExecutionPlanProperties,
    PlanProperties, apply_expression_roots,
};
use futures::{StreamExt, TryStreamExt};
use swath_common::cpu::prefetch_ahead;
use swath_common::gather::gather;
use swath_common::normalized_key::normalize;
use swath_common::selection::set_indices;
use swath_common::string_view;

use super::expr::accelerate;
use super::hash_aggregate::group_ids::GroupIds;
use super::spill::{Batches, LowMemoryMode, MemoryBudget};

/// After this many rows, the operator must be selective. Until then most rows may start a group.
const SAMPLE_ROWS: usize = 1 << 20;
/// If more than this share of the rows is kept, all are passed through.
const KEPT_SHARE_MAX: f64 = 0.7;
/// Rows that may be buffered beyond four times those that are kept. Few stay in the CPU cache, but
/// pruning reads all tracked keys, so the number grows with those.
const SPARE_ROWS_MIN: usize = 1 << 15;
const SPARE_ROWS_MAX: usize = 1 << 19;

/// The operator.
#[derive(Debug)]
pub struct PartitionedTopNExec {
    input: Arc<dyn ExecutionPlan>,
    pub(crate) keys: Vec<Arc<dyn PhysicalExpr>>,
    pub(crate) order: PhysicalSortExpr,
    limit: GroupLimit,
    /// After the exchange: all rows of a group come to one task.
    is_final: bool,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

/// Which rows of a group are kept.
#[derive(Debug, Clone, Copy)]
pub struct GroupLimit {
    pub count: usize,
    /// Whether all rows that tie with the last of these are kept too: for `rank`, and if further
    /// sort keys decide between them.
    pub keeps_ties: bool,
}

impl PartitionedTopNExec {
    /// Keeps the first rows of each group.
    pub fn new(
        input: Arc<dyn ExecutionPlan>,
        keys: Vec<Arc<dyn PhysicalExpr>>,
        order: PhysicalSortExpr,
        limit: GroupLimit,
        is_final: bool,
    ) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(input.schema()),
            input.output_partitioning().clone(),
            EmissionType::Final,
            Boundedness::Bounded,
        );
        PartitionedTopNExec {
            input,
            keys,
            order,
            limit,
            is_final,
            properties: Arc::new(properties),
            metrics: ExecutionPlanMetricsSet::new(),
        }
    }

    /// The partition keys.
    pub fn keys(&self) -> &[Arc<dyn PhysicalExpr>] {
        &self.keys
    }

    /// The sort key within a group.
    pub fn order(&self) -> &PhysicalSortExpr {
        &self.order
    }

    /// Which rows of a group are kept.
    pub fn limit(&self) -> GroupLimit {
        self.limit
    }

    /// Whether all rows of a group come to one task.
    pub fn is_final(&self) -> bool {
        self.is_final
    }
}

impl PartitionedTopNExec {
    /// Its title and subject in a plan, given its order and keys as text.
    pub(crate) fn describe(&self, order: &str, keys: &str) -> (String, String) {
        let mode = if self.is_final { "final" } else { "partial" };
        let ties = if self.limit.keeps_ties { " with ties" } else { "" };
        let subject = format!("{order}, top {}{ties} by {keys}", self.limit.count);
        (format!("Partitioned top-N ({mode})"), subject)
    }
}

impl DisplayAs for PartitionedTopNExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        let (title, subject) = self.describe(&self.order.to_string(), &keys.join(", "));
        write!(f, "{title}: {subject}")
    }
}

impl ExecutionPlan for PartitionedTopNExec {
    fn name(&self) -> &'static str {
        "PartitionedTopNExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        vec![match self.is_final {
            true => Distribution::KeyPartitioned(self.keys.clone()),
            false => Distribution::UnspecifiedDistribution,
        }]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        apply_expression_roots(self.keys.iter().chain([&self.order.expr]), f)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(input) = children.pop() else {
            return internal_err!("PartitionedTopNExec requires one input");
        };
        let (keys, order) = (self.keys.clone(), self.order.clone());
        Ok(Arc::new(PartitionedTopNExec::new(input, keys, order, self.limit, self.is_final)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let schema = self.schema();
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let input = self.input.execute(partition, Arc::clone(&context))?;
        let top = TopNState::new(self, &context)?;
        let rows =
            futures::stream::try_unfold((Some(input), Some(top), metrics), step).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, rows)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}

/// The input until it has ended, and the top-N state until all rows are passed through.
type Work = (Option<SendableRecordBatchStream>, Option<TopNState>, BaselineMetrics);

/// Consumes the input and returns the kept rows, or passes rows through once filtering does not
/// pay.
async fn step((input, top, metrics): Work) -> Result<Option<(Batches, Work)>> {
    let Some(mut input) = input else { return Ok(None) };
    let mut has_ended = false;
    let output = match top {
        None => {
            let next = input.next().await.transpose()?;
            has_ended = next.is_none();
            next.into_iter().collect()
        }
        Some(mut top) => {
            let mut is_filtering = true;
            while is_filtering && !has_ended {
                match input.next().await.transpose()? {
                    Some(batch) => {
                        let _timer = metrics.elapsed_compute().timer();
                        is_filtering = top.push(batch)?;
                    }
                    None => has_ended = true,
                }
            }
            top.finish()?
        }
    };
    output.iter().for_each(|batch| {
        metrics.record_output(batch.num_rows());
    });
    let output: Vec<Result<RecordBatch>> = output.into_iter().map(Ok).collect();
    let rest = (!has_ended).then_some(input);
    Ok(Some((futures::stream::iter(output).boxed(), (rest, None, metrics))))
}

/// The rows of a batch that may be kept, with the group and the normalized key of each.
struct Candidates {
    batch: RecordBatch,
    rows: Vec<u32>,
    groups: Vec<u32>,
    words: Vec<u64>,
}

impl Candidates {
    fn size(&self) -> usize {
        get_record_batch_memory_size(&self.batch) + self.words.len() * size_of::<(u32, u32, u64)>()
    }

    /// Copies the rows into one batch, so that the other rows are released.
    fn concat(parts: &[Candidates]) -> Result<Candidates> {
        let take = |part: &Candidates| {
            take_record_batch(&part.batch, &UInt32Array::from(part.rows.clone()))
        };
        let taken = parts.iter().map(take).collect::<Result<Vec<_>, _>>()?;
        let batch = concat_batches(&parts[0].batch.schema(), &taken)?;
        Ok(Candidates {
            batch: string_view::compact_batch(&batch)?,
            rows: (0..batch.num_rows() as u32).collect(),
            groups: parts.iter().flat_map(|part| &part.groups).copied().collect(),
            words: parts.iter().flat_map(|part| &part.words).copied().collect(),
        })
    }
}

/// The smallest keys of each group so far, and the rows that may have them.
struct TopNState {
    order: PhysicalSortExpr,
    limit: GroupLimit,
    batch_size: usize,
    groups: GroupIds,
    /// `limit.count` words for each group, in ascending order, padded with the largest word.
    smallest: Vec<u64>,
    candidates: Vec<Candidates>,
    buffered_rows: usize,
    buffered_bytes: usize,
    /// An estimate of the number of rows that pruning would keep.
    kept_rows: usize,
    seen_rows: usize,
    memory: MemoryBudget,
    is_low_memory: bool,
}

impl TopNState {
    fn new(plan: &PartitionedTopNExec, context: &TaskContext) -> Result<Self> {
        let order = accelerate(&plan.order.expr, &plan.input.schema())?;
        Ok(TopNState {
            order: PhysicalSortExpr::new(order, plan.order.options),
            limit: plan.limit,
            batch_size: context.session_config().batch_size(),
            groups: GroupIds::new(&plan.keys, &plan.input.schema())?,
            smallest: Vec::new(),
            candidates: Vec::new(),
            buffered_rows: 0,
            buffered_bytes: 0,
            kept_rows: 0,
            seen_rows: 0,
            memory: MemoryBudget::shared("PartitionedTopNExec", context),
            is_low_memory: LowMemoryMode::is_on(context),
        })
    }

    /// Adds a batch. Returns false if all further rows should be passed through.
    fn push(&mut self, batch: RecordBatch) -> Result<bool> {
        if batch.num_rows() > 0 {
            self.insert(batch)?;
        }
        let buffered_rows_max = match self.memory.try_resize(self.size()) {
            true => {
                (8 * self.smallest.len()).clamp(SPARE_ROWS_MIN, SPARE_ROWS_MAX) + 4 * self.kept_rows
            }
            false => 2 * self.kept_rows,
        };
        if self.buffered_rows > buffered_rows_max {
            self.prune()?;
        }
        let is_selective = self.seen_rows < SAMPLE_ROWS
            || (self.kept_rows as f64) < self.seen_rows as f64 * KEPT_SHARE_MAX;
        // A large count with many small groups leaves most words unused.
        let is_dense = self.smallest.len() <= 4 * self.seen_rows.max(SAMPLE_ROWS);
        Ok(is_selective && is_dense && !self.is_low_memory && self.memory.try_resize(self.size()))
    }

    fn insert(&mut self, batch: RecordBatch) -> Result<()> {
        let values = self.order.expr.evaluate(&batch)?.into_array(batch.num_rows())?;
        let mut key = normalize(values.as_ref(), self.order.options)?;
        // Equal words no longer mean equal values, so rows that share a word must all be kept.
        self.limit.keeps_ties |= key.len() > 1;
        let words = key.swap_remove(0);
        let (groups, group_count) = self.groups.assign(&batch)?;
        let count = self.limit.count;
        self.smallest.resize(group_count * count, u64::MAX);
        let (rows, added_count) = match count {
            1 => keep_minimum(&mut self.smallest, groups, &words),
            _ => keep_smallest(&mut self.smallest, count, groups, &words),
        };
        self.kept_rows += added_count;
        self.seen_rows += batch.num_rows();
        if !rows.is_empty() {
            let groups = rows.iter().map(|row| groups[*row as usize] as u32).collect();
            let words = gather(&words, &rows);
            self.buffer(Candidates { batch, rows, groups, words });
        }
        Ok(())
    }

    fn buffer(&mut self, candidates: Candidates) {
        self.buffered_rows += candidates.batch.num_rows();
        self.buffered_bytes += candidates.size();
        self.candidates.push(candidates);
    }

    fn size(&self) -> usize {
        size_of::<Self>()
            + self.buffered_bytes
            + self.groups.size()
            + self.smallest.capacity() * size_of::<u64>()
    }

    /// Drops the buffered rows that are not among the first of their groups.
    fn prune(&mut self) -> Result<()> {
        let GroupLimit { count, keeps_ties } = self.limit;
        // How many rows with the last word of each group are still needed.
        let mut open_ties: Vec<u32> = self
            .smallest
            .chunks_exact(count)
            .map(|words| words.iter().filter(|word| **word == words[count - 1]).count() as u32)
            .collect();
        let last_words = Vec::from_iter(self.smallest.chunks_exact(count).map(|it| it[count - 1]));
        (self.buffered_rows, self.buffered_bytes) = (0, 0);
        let (mut parts, mut part_rows) = (Vec::new(), 0);
        for Candidates { batch, rows, groups, words } in std::mem::take(&mut self.candidates) {
            // Few rows are within their bounds, so only those are examined for ties.
            let bounds = gather(&last_words, &groups);
            let within = BooleanBuffer::collect_bool(words.len(), |row| words[row] <= bounds[row]);
            let is_needed = |row: &u32| {
                let row = *row as usize;
                if keeps_ties || words[row] != bounds[row] {
                    return true;
                }
                let open = &mut open_ties[groups[row] as usize];
                std::mem::replace(open, open.saturating_sub(1)) > 0
            };
            let mut needed = set_indices(&within);
            needed.retain(is_needed);
            let groups = gather(&groups, &needed);
            if groups.is_empty() {
                continue;
            }
            if !parts.is_empty() && part_rows + groups.len() > self.batch_size {
                self.buffer(Candidates::concat(&std::mem::take(&mut parts))?);
                part_rows = 0;
            }
            part_rows += groups.len();
            let (rows, words) = (gather(&rows, &needed), gather(&words, &needed));
            parts.push(Candidates { batch, rows, groups, words });
        }
        if !parts.is_empty() {
            self.buffer(Candidates::concat(&parts)?);
        }
        self.kept_rows = self.buffered_rows;
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<RecordBatch>> {
        self.prune()?;
        Ok(self.candidates.into_iter().map(|candidates| candidates.batch).collect())
    }
}

/// Inserts words into the `count` smallest of their groups. Returns the rows that may be among
/// them, and how many filled an empty slot.
fn keep_smallest(
    all: &mut [u64],
    count: usize,
    groups: &[usize],
    words: &[u64],
) -> (Vec<u32>, usize) {
    let bound_of = |group: usize| group * count + count - 1;
    let is_within = |row: usize| {
        prefetch_ahead(all, groups, row, bound_of);
        words[row] <= all[bound_of(groups[row])]
    };
    let mut rows = set_indices(&BooleanBuffer::collect_bool(words.len(), is_within));
    let mut added_count = 0;
    rows.retain(|row| {
        let (group, word) = (groups[*row as usize], words[*row as usize]);
        let smallest = &mut all[group * count..][..count];
        let bound = smallest[count - 1];
        if word > bound {
            return false;
        }
        added_count += usize::from(bound == u64::MAX && word < bound);
        let mut at = count - 1;
        while at > 0 && smallest[at - 1] > word {
            smallest[at] = smallest[at - 1];
            at -= 1;
        }
        smallest[at] = word;
        true
    });
    (rows, added_count)
}

/// [`keep_smallest`] for a count of 1, in one pass without branches.
fn keep_minimum(all: &mut [u64], groups: &[usize], words: &[u64]) -> (Vec<u32>, usize) {
    let (mut rows, mut len, mut added_count) = (vec![0; words.len()], 0_usize, 0_usize);
    for row in 0..words.len() {
        prefetch_ahead(all, groups, row, |group| group);
        let smallest = &mut all[groups[row]];
        let word = words[row];
        let bound = *smallest;
        (*smallest, rows[len]) = (bound.min(word), row as u32);
        len = len.wrapping_add(usize::from(word <= bound));
        added_count = added_count.wrapping_add(usize::from((bound == u64::MAX) & (word < bound)));
    }
    rows.truncate(len);
    rows.shrink_to_fit();
    (rows, added_count)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::Int32Array;
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::catalog::memory::MemorySourceConfig;
    use datafusion::execution::config::SessionConfig;
    use datafusion::physical_expr::expressions::col;
    use datafusion::physical_plan::collect;

    use super::*;

    /// Without memory, all rows are passed through, even if the first batch is empty.
    #[test]
    fn rows_pass_through_without_memory() {
        let schema = Arc::new(Schema::new(vec![Field::new("key", DataType::Int32, true)]));
        let batch = |count: i32| {
            let keys = Arc::new(Int32Array::from_iter_values((0..count).map(|key| key % 3)));
            RecordBatch::try_new(Arc::clone(&schema), vec![keys]).expect("a batch")
        };
        let batches = vec![batch(0), batch(30), batch(12)];
        let input = MemorySourceConfig::try_new_exec(&[batches], Arc::clone(&schema), None);
        let key = || col("key", &schema).expect("a column");
        let order = PhysicalSortExpr::new_default(key());
        let limit = GroupLimit { count: 2, keeps_ties: false };
        let top =
            PartitionedTopNExec::new(input.expect("a source"), vec![key()], order, limit, false);
        let row_count = |config: SessionConfig| {
            let context = TaskContext::default().with_session_config(config);
            let top = PartitionedTopNExec::new(
                Arc::clone(&top.input),
                top.keys.clone(),
                top.order.clone(),
                top.limit,
                false,
            );
            let batches = futures::executor::block_on(collect(Arc::new(top), Arc::new(context)));
            batches.expect("rows").iter().map(RecordBatch::num_rows).sum::<usize>()
        };
        assert_eq!(row_count(SessionConfig::new()), 6);
        assert_eq!(row_count(SessionConfig::new().with_extension(Arc::new(LowMemoryMode))), 42);
    }
}
