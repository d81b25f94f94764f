//! Adaptive pre-aggregation: what an input partition does with each batch of rows.
//!
//! 1. It aggregates into a local table, as long as that reduces the number of rows.
//! 2. Then the table is frozen. It still absorbs the rows of its groups while most rows hit it,
//!    because those are the frequent keys. All other rows are partitioned to the shared tables.
//! 3. If the table reduced its rows but later rows hardly ever hit it, keys are clustered, as in a
//!    sorted file. The input partition then fills and hands over one small table after another.
//!
//! If an aggregate has ORDER BY, the rows of each group must be merged in input order.

use datafusion::common::Result;
use datafusion::physical_plan::metrics::BaselineMetrics;
use futures::TryStreamExt;

use super::deferred_rows::{BucketCounts, DeferredRows};
use super::driver::{Aggregation, RowStream};
use super::rows::Rows;
use super::scatter::PendingRows;
use super::table::Table;
use crate::YieldTimer;

/// A local table is first checked at this many groups, where it exceeds the CPU cache and each
/// lookup waits for memory.
const FIRST_CHECK_GROUPS: usize = 15 << 13;
/// A table of that size is worth growing only with this many rows for each new group.
const ROWS_PER_GROUP_MIN: usize = 16;
/// A frozen table is probed as long as this percentage of the rows find their group in it.
const FREQUENT_HITS_MIN_PERCENT: usize = 75;
/// The rows per group from which pre-aggregation pays off with clustered keys or while spilling.
const REDUCTION_MIN: usize = 2;
/// Keys are clustered if a table reached [`REDUCTION_MIN`], although at most this percentage of the
/// later rows find their group in it.
const CLUSTERED_HITS_MAX_PERCENT: usize = 5;
/// With clustered keys, the local table is handed over when it has this many groups. It must not
/// exceed [`FIRST_CHECK_GROUPS`], so that the frozen table is replaced before the next batch.
const CLUSTERED_TABLE_GROUPS: usize = 100_000;
/// The hit rate of a frozen table is checked after this many rows.
const HIT_SAMPLE_ROWS: usize = 15 << 13;
/// The first check comes sooner if the table did not reach [`REDUCTION_MIN`].
const SHORT_HIT_SAMPLE_ROWS: usize = 1 << 14;

/// How well the local table has reduced rows since the last check.
struct ReductionStats {
    /// The number of groups at which the next check is due.
    next_check: usize,
    rows: usize,
    /// The number of groups at the last check.
    groups: usize,
}

impl ReductionStats {
    /// Whether the table gains groups too quickly. This is checked each time that it doubles.
    fn should_freeze(&mut self, group_count: usize) -> bool {
        if group_count < self.next_check {
            return false;
        }
        let should_freeze = self.rows < ROWS_PER_GROUP_MIN * (group_count - self.groups);
        *self = ReductionStats { next_check: 2 * group_count, rows: 0, groups: group_count };
        should_freeze
    }
}

/// The hit rate of a frozen local table, whose groups may be the most frequent keys.
struct FrequentKeys {
    is_probing: bool,
    rows: usize,
    hits: usize,
    /// The number of rows at which the next check is due.
    next_check: usize,
    /// Whether probing stopped because hardly any row found its group.
    are_absent: bool,
}

impl FrequentKeys {
    fn new() -> Self {
        FrequentKeys {
            is_probing: true,
            rows: 0,
            hits: 0,
            next_check: HIT_SAMPLE_ROWS,
            are_absent: false,
        }
    }

    /// For a table that is not frozen, and so must not be probed.
    fn disabled() -> Self {
        FrequentKeys { is_probing: false, ..FrequentKeys::new() }
    }

    /// Aggregates the rows whose groups are in the table, while the hit rate is high enough.
    /// Returns the other rows.
    fn absorb_rows(&mut self, table: &mut Table, rows: Rows) -> Result<Rows> {
        if !self.is_probing {
            return Ok(rows);
        }
        let count = rows.len();
        let misses = table.groups.update_existing(rows)?;
        self.rows += count;
        self.hits += count - misses.len();
        if self.rows >= self.next_check {
            self.is_probing = self.hits * 100 >= self.rows * FREQUENT_HITS_MIN_PERCENT;
            self.are_absent = self.hits * 100 <= self.rows * CLUSTERED_HITS_MAX_PERCENT;
            (self.rows, self.hits, self.next_check) = (0, 0, HIT_SAMPLE_ROWS);
        }
        Ok(misses)
    }
}

impl Aggregation {
    /// Rows that are no longer deferred come first, which frees their memory.
    async fn next_rows(&self, input: &mut RowStream) -> Result<Option<Rows>> {
        match self.deferred().and_then(DeferredRows::take_back) {
            Some(rows) => Ok(Some(rows)),
            None => input.try_next().await,
        }
    }

    /// Pre-aggregates or partitions all rows of an input partition. Returns the last local table,
    /// which the caller must hand over or emit.
    pub(super) async fn aggregate_input(
        &self,
        input_partition: usize,
        mut input: RowStream,
        metrics: &BaselineMetrics,
    ) -> Result<Table> {
        let mut table = Table::new(&self.context.spec, &self.context.memory)?;
        let mut reduction = ReductionStats { next_check: FIRST_CHECK_GROUPS, rows: 0, groups: 0 };
        let mut is_partitioning = false;
        let keeps_row_order = self.context.spec.has_order_by();
        let mut frequent = FrequentKeys::new();
        // `table_rows` counts the rows that the table aggregated before it was frozen.
        let (mut table_rows, mut is_clustered) = (0, false);
        let mut pending = PendingRows::default();
        let mut yield_timer = YieldTimer::new();
        let mut bucket_counts = BucketCounts::default();
        while let Some(mut rows) = self.next_rows(&mut input).await? {
            yield_timer.rest().await;
            if let Some(bound) = &self.bound {
                rows = bound.filter_rows(rows, table.groups.len())?;
                if rows.len() == 0 {
                    continue;
                }
            }
            let was_spilling = self.is_spilling();
            // Under memory pressure, spill the table whenever it is full. If it hardly reduced the
            // rows, spill further rows as they are, unless their order matters.
            if was_spilling && (keeps_row_order || !is_partitioning) {
                if std::mem::take(&mut is_partitioning) {
                    metrics.record_output(self.spill(&mut table)?);
                }
                for rows in pending.take_batches().into_iter().chain([rows]) {
                    table.groups.update(&rows)?;
                    table_rows += rows.len();
                    if !table.try_reserve() {
                        let count = self.spill(&mut table)?;
                        metrics.record_output(count);
                        is_partitioning = !keeps_row_order
                            && std::mem::take(&mut table_rows) < REDUCTION_MIN * count;
                        (is_clustered, frequent) = (false, FrequentKeys::disabled());
                    }
                }
                continue;
            }
            if is_partitioning {
                let rows = frequent.absorb_rows(&mut table, rows)?;
                // The states of existing groups can still grow.
                if frequent.is_probing && !table.try_reserve() {
                    self.start_spilling_unless(false);
                    metrics.record_output(self.spill(&mut table)?);
                    frequent = FrequentKeys::disabled();
                }
                let is_deferred = self.deferred().map_or(Ok(false), |deferred| {
                    deferred.try_push(&rows, frequent.is_probing, &mut bucket_counts, &self.context)
                })?;
                if is_deferred {
                    // This shows that the local table lacks rows, and keeps partitions for them.
                    self.shared_tables(true)?;
                } else {
                    metrics.record_output(rows.len());
                    self.add_pending(&mut pending, rows)?;
                }
                if pending.is_full() {
                    self.partition_rows(input_partition, &mut pending, &mut yield_timer).await?;
                }
                if keeps_row_order {
                    // Rows that bypass the table must not be merged before the earlier ones in it.
                    if !frequent.is_probing && table.groups.len() > 0 {
                        let empty = Table::new(&self.context.spec, &self.context.memory)?;
                        metrics.record_output(
                            self.merge_into_shared(std::mem::replace(&mut table, empty))?,
                        );
                    }
                } else if !was_spilling
                    && frequent.are_absent
                    && table_rows >= REDUCTION_MIN * table.groups.len()
                {
                    (is_partitioning, is_clustered, frequent) = (false, true, FrequentKeys::new());
                }
            } else {
                table.groups.update(&rows)?;
                self.start_spilling_unless(table.try_reserve());
                reduction.rows += rows.len();
                table_rows += rows.len();
                if !is_clustered && reduction.should_freeze(table.groups.len()) {
                    table.groups.freeze();
                    if let Some(deferred) = self.deferred() {
                        deferred.close_if_unique(table_rows, table.groups.len());
                    }
                    is_partitioning = true;
                    if table_rows < REDUCTION_MIN * table.groups.len() {
                        frequent.next_check = SHORT_HIT_SAMPLE_ROWS;
                    }
                }
            }
            if is_clustered && table.groups.len() >= CLUSTERED_TABLE_GROUPS {
                is_clustered =
                    std::mem::take(&mut table_rows) >= REDUCTION_MIN * table.groups.len();
                reduction = ReductionStats { next_check: FIRST_CHECK_GROUPS, rows: 0, groups: 0 };
                let mut next = Table::new(&self.context.spec, &self.context.memory)?;
                next.groups.preallocate(&table.groups.entry_counts());
                // Many tables will follow, so create the larger number of hash partitions.
                self.shared_tables(true)?;
                metrics.record_output(self.hand_over(std::mem::replace(&mut table, next))?);
            }
            if self.is_spilling() && !was_spilling {
                if !is_partitioning || keeps_row_order {
                    metrics.record_output(self.spill(&mut table)?);
                    table_rows = 0;
                }
                self.spill_shared()?;
            }
        }
        self.partition_rows(input_partition, &mut pending, &mut yield_timer).await?;
        if let Some(deferred) = self.deferred() {
            deferred.add_counts(bucket_counts);
        }
        Ok(table)
    }
}
