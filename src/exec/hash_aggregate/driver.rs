//! Two-phase aggregation with adaptive pre-aggregation: task-local hash tables and shared,
//! partitioned ones.
//!
//! A task aggregates into its local table while that reduces the number of rows. After that the
//! table stops growing and accepts only rows of groups that it already has, as long as there are
//! many such rows: these are the frequent keys. All other rows are partitioned to the shared
//! tables, where they are buffered until the input ends, unless their groups take less memory than
//! they do. If instead the rows of a key lie together, as in sorted files, the task goes on with one
//! small table after another. What a task still holds at the end goes to the reduce side, whose
//! tasks share the work evenly even if one task of the map side saw most of the rows.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, internal_err};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::metrics::BaselineMetrics;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;

use super::input::Input;
use super::partitioning::{HashPartitions, chunks, ranges};
use super::spill::{self, SpillContext, SpillWriter};
use super::table::{Finished, Rows, Table, TableReservation};
use super::top_keys::KeyBound;
use crate::exec::YieldTimer;
use crate::exec::spill::LowMemoryMode;

/// Shared tables, about, where tasks leave the groups that they have made, ...
const PARTS_LEFT: usize = 32;
/// ... and with texts, of which tables are larger, and cost more to share out.
const PARTS_LEFT_OF_STRINGS: usize = 8;
/// Shared tables where tasks pass rows: so many that each stays in the processor's cache while it takes in its share of
/// very many rows (radix partitioning, as in Manegold, Boncz and Kersten, "Optimizing main-memory join", 2002).
const PARTS_PASSED: usize = 256;
const PARTS_PASSED_OF_STRINGS: usize = 64;
/// With so many groups the table of a task has outgrown the cache, and each row waits for memory ...
const GROUPS_NEAR: usize = 15 << 13;
/// ... which pays only where so many rows or more come for each new group.
const ROWS_PER_GROUP_MIN: usize = 16;
/// Beyond that, a task asks its table for the groups of rows while it has most of them: so many percent.
const FREQUENT_MIN_PERCENT: usize = 75;
/// Keys are clustered if there are this many rows for each group, although at most this many percent
/// of the rows find their group in an earlier table.
const CLUSTER_ROWS_MIN: usize = 2;
const CLUSTER_FOUND_MAX_PERCENT: usize = 5;
/// The groups of each table for clustered keys.
const CLUSTER_TABLE_GROUPS: usize = 100_000;
/// Rows are dealt to parts so many at a time, which the cache holds: a few less than a power of two, for which the
/// allocator would take a block a quarter longer.
const ROWS_DEALT: usize = 15 << 13;
/// Rows with long strings are partitioned when they have this size, so that those are still in the cache.
const BYTES_DEALT: usize = 10 << 20;
/// The partition that never buffers rows. It is a sample that shows how much grouping saves.
const SAMPLE_PART: usize = 0;
/// So many batches wait to be dealt before they are made one.
const BATCHES_APART_MAX: usize = 256;
/// As many pieces of rows, as they are dealt, are added to a table at once.
const PIECES_AT_ONCE: usize = 32;
/// Rows that are smaller than their groups are buffered up to this size, all partitions together.
const WAITING_MIN_BYTES: usize = 1 << 30;

/// What all tasks share.
pub(super) struct Aggregation {
    context: Arc<SpillContext>,
    /// Tasks of the reduce side.
    into: usize,
    bound: Option<KeyBound>,
    /// Made when the first groups come.
    shared: Mutex<Option<Arc<Shared>>>,
    /// What tasks that have come to their end have left.
    left: Mutex<Vec<Arc<TaskRemainder>>>,
    /// There is too little memory: groups go to disk.
    is_short: AtomicBool,
    disk: Mutex<Option<SpillWriter>>,
}

/// The last groups of a task of the map side.
pub(super) struct TaskRemainder {
    groups: Finished,
    /// Their numbers by parts.
    numbers: Vec<UInt32Array>,
}

/// What the tasks of the reduce side begin with, once those of the map side have ended.
pub(super) enum Done {
    /// In the shared tables, and in what tasks have left.
    InMemory(Vec<Arc<TaskRemainder>>),
    /// All groups are on disk: the parts of each task, until they are taken.
    OnDisk(Vec<Mutex<Vec<spill::Part>>>),
}

/// How the own table of a task has done since it was looked at last.
struct ReductionStats {
    /// With so many groups the next decision is due.
    due: usize,
    rows: usize,
    groups: usize,
}

impl ReductionStats {
    /// Whether the table is of no use any more.
    fn is_lost(&mut self, group_count: usize) -> bool {
        if group_count < self.due {
            return false;
        }
        let is_lost = self.rows < ROWS_PER_GROUP_MIN * (group_count - self.groups);
        *self = ReductionStats { due: 2 * group_count, rows: 0, groups: group_count };
        is_lost
    }
}

/// How much of what comes has its group in the table of a task that no longer grows.
struct Frequent {
    are_asked_for: bool,
    rows: usize,
    found: usize,
    /// Whether the lookups stopped because hardly any row found its group.
    are_absent: bool,
}

impl Frequent {
    fn new() -> Self {
        Frequent { are_asked_for: true, rows: 0, found: 0, are_absent: false }
    }

    /// For a table that is not frozen, and so must not be searched.
    fn none() -> Self {
        Frequent { are_asked_for: false, ..Frequent::new() }
    }

    /// Adds the rows whose groups are there, as long as that pays; returns the others.
    fn take_in(&mut self, table: &mut Table, rows: Rows) -> Result<Rows> {
        if !self.are_asked_for {
            return Ok(rows);
        }
        let count = rows.len();
        let others = table.groups.update_known(rows)?;
        self.rows += count;
        self.found += count - others.len();
        if self.rows >= ROWS_DEALT {
            self.are_asked_for = self.found * 100 >= self.rows * FREQUENT_MIN_PERCENT;
            self.are_absent = self.found * 100 <= self.rows * CLUSTER_FOUND_MAX_PERCENT;
            (self.rows, self.found) = (0, 0);
        }
        Ok(others)
    }
}

/// The tables that all tasks share.
struct Shared {
    parts: HashPartitions,
    /// Each until it is taken.
    tables: Vec<Mutex<Option<Part>>>,
    /// Whether the groups of [`SAMPLE_PART`] take less memory than their rows did.
    groups_are_smaller: AtomicBool,
}

impl Shared {
    /// How many bytes of rows a partition may buffer.
    fn buffer_bytes(&self, idx: usize, part: &Part, has_long_strings: bool) -> usize {
        match self.groups_are_smaller.load(Ordering::Relaxed) {
            _ if idx == SAMPLE_PART => 0,
            true if has_long_strings => 0,
            true => part.table.groups.size(),
            false => part.table.groups.size().max(WAITING_MIN_BYTES / self.parts.count()),
        }
    }
}

/// The groups of some hashes, and rows that have still to be added to them.
///
/// Where each row makes a group of its own, rows take much less memory than groups, and a table that comes and
/// goes within the processor's cache is filled much faster.
struct Part {
    table: Table,
    rows: Vec<Piece>,
    rows_bytes: usize,
    /// The size of all rows so far, including those in the table.
    received_bytes: usize,
    rows_held: TableReservation,
    /// What tables of other parts have had: a table that has to grow moves all that it has.
    likely: Arc<Mutex<Lens>>,
}

/// Rows that were dealt to a part together, among those of others: hundreds of arrays of their own would take as much
/// memory as a quarter of the rows.
struct Piece {
    all: Arc<Rows>,
    range: Range<usize>,
}

fn concat_pieces(pieces: &[Piece]) -> Result<Rows> {
    Rows::concat(
        &pieces.iter().map(|piece| piece.all.slice(&piece.range)).collect::<Result<Vec<_>>>()?,
    )
}

/// The lengths that tables of so many rows have come to.
#[derive(Default)]
struct Lens {
    row_count: usize,
    lens: Vec<usize>,
}

impl Lens {
    /// Those of a table of so many rows, with a little more, since no two parts are the same.
    fn of(&self, row_count: usize) -> Vec<usize> {
        let len = |len: &usize| len * row_count / self.row_count.max(1);
        self.lens.iter().map(len).map(|len| len + len / 32).collect()
    }
}

impl Part {
    fn new(context: &SpillContext, likely: &Arc<Mutex<Lens>>) -> Result<Self> {
        let table = Table::new(&context.spec, &context.memory)?;
        let rows_held = TableReservation::new(&context.memory);
        let likely = Arc::clone(likely);
        Ok(Part { table, rows: Vec::new(), rows_bytes: 0, received_bytes: 0, rows_held, likely })
    }

    /// Takes in rows; false if there is too little memory.
    fn push(&mut self, rows: Piece, bytes: usize, buffer_bytes: usize) -> Result<bool> {
        self.received_bytes += bytes;
        self.rows_bytes += bytes;
        self.rows.push(rows);
        let mut has_room = self.rows_held.set(self.rows_bytes);
        if self.rows_bytes > buffer_bytes {
            self.add_up(|_| {
                has_room = false;
                Ok(())
            })?;
        }
        Ok(has_room)
    }

    /// Adds the rows that wait to the table, which `make_room` empties where there is too little memory.
    fn add_up(&mut self, mut make_room: impl FnMut(&mut Table) -> Result<()>) -> Result<()> {
        let row_count = self.row_count();
        let is_new = self.table.groups.len() == 0;
        if is_new {
            self.table.groups.reserve(&self.likely.lock().of(row_count));
        }
        for pieces in std::mem::take(&mut self.rows).chunks(PIECES_AT_ONCE) {
            self.table.groups.update(&concat_pieces(pieces)?)?;
            if !self.table.book() {
                make_room(&mut self.table)?;
            }
        }
        if is_new {
            *self.likely.lock() = Lens { row_count, lens: self.table.groups.lens() };
        }
        self.rows_bytes = 0;
        self.rows_held.set(0);
        Ok(())
    }

    fn take_rows(&mut self) -> Vec<Piece> {
        self.rows_bytes = 0;
        self.rows_held.set(0);
        std::mem::take(&mut self.rows)
    }

    /// Rows that wait.
    fn row_count(&self) -> usize {
        self.rows.iter().map(|piece| piece.range.len()).sum()
    }

    /// Groups, at most.
    fn group_count_max(&self) -> usize {
        self.table.groups.len() + self.row_count()
    }
}

impl Aggregation {
    /// A run for so many tasks of the reduce side.
    pub(super) fn new(context: Arc<SpillContext>, into: usize, bound: Option<KeyBound>) -> Self {
        let is_short = AtomicBool::new(LowMemoryMode::is_on(&context.task));
        Aggregation {
            context,
            into,
            bound,
            shared: Mutex::default(),
            left: Mutex::default(),
            is_short,
            disk: Mutex::new(None),
        }
    }

    /// The shared tables; how many there are depends on what they are first needed for.
    fn shared(&self, are_passed: bool) -> Result<Arc<Shared>> {
        let mut shared = self.shared.lock();
        if let Some(shared) = shared.as_ref() {
            return Ok(Arc::clone(shared));
        }
        let count = match (are_passed, self.context.spec.has_strings()) {
            (true, false) => PARTS_PASSED,
            (true, true) => PARTS_PASSED_OF_STRINGS,
            (false, false) => PARTS_LEFT,
            (false, true) => PARTS_LEFT_OF_STRINGS,
        };
        let parts =
            HashPartitions { task_count: self.into, per_task: count.div_ceil(self.into), level: 0 };
        let likely = Arc::default();
        let part = |_| Ok(Mutex::new(Some(Part::new(&self.context, &likely)?)));
        let tables = (0..parts.count()).map(part).collect::<Result<_>>()?;
        let groups_are_smaller = AtomicBool::new(false);
        Ok(Arc::clone(shared.insert(Arc::new(Shared { parts, tables, groups_are_smaller }))))
    }

    fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    fn note(&self, has_room: bool) {
        if !has_room {
            self.is_short.store(true, Ordering::Relaxed);
        }
    }

    /// Does the work of a task of the map side.
    pub(super) async fn drive(
        &self,
        task: usize,
        input: SendableRecordBatchStream,
        metrics: BaselineMetrics,
    ) -> Result<()> {
        let table = self.take_in(task, input, &metrics).await?;
        let _timer = metrics.elapsed_compute().timer();
        metrics.record_output(self.leave(table)?);
        Ok(())
    }

    /// All groups of a single task.
    pub(super) async fn alone(
        self: Arc<Self>,
        input: SendableRecordBatchStream,
        metrics: BaselineMetrics,
        schema: SchemaRef,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let table = self.take_in(0, input, &metrics.intermediate()).await?;
        let is_all = !self.is_short() && self.shared.lock().is_none();
        let batches = if is_all {
            table.values(&schema, self.context.batch_size)?
        } else {
            self.leave(table)?;
            self.answers(&self.done()?, 0, &schema)?
        };
        let batches = self.complete_groups(batches);
        Ok(batches.inspect_ok(move |batch| metrics.record_output(batch.num_rows())).boxed())
    }

    /// Removes the groups of which a [`KeyBound`] may have dropped rows.
    pub(super) fn complete_groups(
        self: &Arc<Self>,
        batches: BoxStream<'static, Result<RecordBatch>>,
    ) -> BoxStream<'static, Result<RecordBatch>> {
        let aggregation = Arc::clone(self);
        let filter = move |batch: Result<RecordBatch>| match &aggregation.bound {
            Some(bound) => bound.filter_groups(batch?),
            None => batch,
        };
        batches.map(filter).boxed()
    }

    /// Groups rows; what is returned has still to be left to the reduce side.
    async fn take_in(
        &self,
        task: usize,
        input: SendableRecordBatchStream,
        metrics: &BaselineMetrics,
    ) -> Result<Table> {
        let mut table = Table::new(&self.context.spec, &self.context.memory)?;
        let mut trial = ReductionStats { due: GROUPS_NEAR, rows: 0, groups: 0 };
        let mut passes = false;
        let keeps_row_order = self.context.spec.has_sort_keys();
        let mut frequent = Frequent::new();
        // The rows that the table took in before it was frozen.
        let (mut table_rows, mut is_clustered) = (0, false);
        let (mut waiting, mut waiting_bytes) = (Vec::new(), 0);
        let mut pace = YieldTimer::new();
        let mut input = Input::new(&self.context.spec, input, metrics.elapsed_compute().clone());
        while let Some(mut rows) = input.next_rows().await? {
            pace.rest().await;
            let _timer = metrics.elapsed_compute().timer();
            if let Some(bound) = &self.bound {
                rows = bound.filter_rows(rows, table.groups.len())?;
                if rows.len() == 0 {
                    continue;
                }
            }
            let was_short = self.is_short();
            if was_short && (keeps_row_order || !passes) {
                if std::mem::take(&mut passes) {
                    metrics.record_output(self.spill(&mut table)?);
                }
                for rows in waiting.drain(..).chain([rows]) {
                    table.groups.update(&rows)?;
                    table_rows += rows.len();
                    if !table.book() {
                        let count = self.spill(&mut table)?;
                        metrics.record_output(count);
                        passes = !keeps_row_order
                            && std::mem::take(&mut table_rows) < CLUSTER_ROWS_MIN * count;
                        (is_clustered, frequent) = (false, Frequent::none());
                    }
                }
                continue;
            }
            if passes {
                let rows = frequent.take_in(&mut table, rows)?;
                // The states of known groups can still grow.
                if frequent.are_asked_for && !table.book() {
                    self.note(false);
                    metrics.record_output(self.spill(&mut table)?);
                    frequent = Frequent::none();
                }
                metrics.record_output(rows.len());
                waiting_bytes += rows.size().total();
                waiting.push(rows);
                if waiting_bytes >= BYTES_DEALT
                    || waiting.iter().map(Rows::len).sum::<usize>() >= ROWS_DEALT
                {
                    waiting_bytes = 0;
                    self.pass(task, &mut waiting, &mut pace).await?;
                } else if waiting.len() >= BATCHES_APART_MAX {
                    // Few rows are left of each.
                    waiting = vec![Rows::concat(&waiting)?];
                }
                if keeps_row_order {
                    // Rows that bypass the table must not be merged before the earlier ones in it.
                    if !frequent.are_asked_for && table.groups.len() > 0 {
                        let empty = Table::new(&self.context.spec, &self.context.memory)?;
                        metrics
                            .record_output(self.merge_now(std::mem::replace(&mut table, empty))?);
                    }
                } else if !was_short
                    && frequent.are_absent
                    && table_rows >= CLUSTER_ROWS_MIN * table.groups.len()
                {
                    (passes, is_clustered, frequent) = (false, true, Frequent::new());
                }
            } else {
                table.groups.update(&rows)?;
                self.note(table.book());
                trial.rows += rows.len();
                table_rows += rows.len();
                if !is_clustered && trial.is_lost(table.groups.len()) {
                    table.groups.freeze();
                    passes = true;
                }
            }
            if is_clustered && table.groups.len() >= CLUSTER_TABLE_GROUPS {
                is_clustered =
                    std::mem::take(&mut table_rows) >= CLUSTER_ROWS_MIN * table.groups.len();
                trial = ReductionStats { due: GROUPS_NEAR, rows: 0, groups: 0 };
                let mut next = Table::new(&self.context.spec, &self.context.memory)?;
                next.groups.reserve(&table.groups.lens());
                self.shared(true)?;
                metrics.record_output(self.leave(std::mem::replace(&mut table, next))?);
            }
            if self.is_short() && !was_short {
                if !passes || keeps_row_order {
                    metrics.record_output(self.spill(&mut table)?);
                    table_rows = 0;
                }
                self.spill_parts()?;
            }
        }
        let _timer = metrics.elapsed_compute().timer();
        self.pass(task, &mut waiting, &mut pace).await?;
        Ok(table)
    }

    /// Leaves the groups of a table to the reduce side.
    fn leave(&self, mut table: Table) -> Result<usize> {
        if self.is_short() {
            return self.spill(&mut table);
        }
        let count = table.groups.len();
        if count > 0 {
            let groups = table.into_states()?;
            let numbers = self.shared(false)?.parts.deal(&groups.hashes(&self.context.spec)?);
            let left = Arc::new(TaskRemainder { groups, numbers });
            self.left.lock().push(left);
        }
        Ok(count)
    }

    /// Merges the groups of a table into the shared tables.
    fn merge_now(&self, table: Table) -> Result<usize> {
        let (count, shared) = (table.groups.len(), self.shared(true)?);
        let groups = table.into_states()?;
        let numbers = shared.parts.deal(&groups.hashes(&self.context.spec)?);
        for (part, numbers) in shared.tables.iter().zip(&numbers) {
            let states = groups.pick(numbers)?;
            let mut part = part.lock();
            let Some(Part { table, .. }) = part.as_mut() else {
                return internal_err!("groups arrived for a finalized hash partition");
            };
            table.groups.merge(&states)?;
            self.note(table.book());
        }
        Ok(count)
    }

    /// Writes a table to disk.
    fn spill(&self, table: &mut Table) -> Result<usize> {
        let count = table.groups.len();
        self.on_disk(|disk| disk.put(table, &self.context))?;
        Ok(count)
    }

    fn on_disk(&self, write: impl FnOnce(&mut SpillWriter) -> Result<()>) -> Result<()> {
        // Tasks write in parallel, outside the lock.
        let mut written = SpillWriter::new(self.into);
        write(&mut written)?;
        self.disk.lock().get_or_insert_with(|| SpillWriter::new(self.into)).append(written);
        Ok(())
    }

    fn take_left(&self) -> Vec<Arc<TaskRemainder>> {
        std::mem::take(&mut *self.left.lock())
    }

    /// Writes to disk what tasks share and have left; those that have not noticed yet may add to it.
    fn spill_parts(&self) -> Result<()> {
        for left in self.take_left() {
            self.on_disk(|disk| disk.write(&left.groups, &self.context))?;
        }
        for part in &self.shared(false)?.tables {
            if let Some(part) = part.lock().as_mut() {
                if self.context.spec.has_sort_keys() {
                    part.add_up(|table| self.spill(table).map(drop))?;
                }
                for pieces in part.take_rows().chunks(PIECES_AT_ONCE) {
                    self.on_disk(|disk| disk.write_rows(&concat_pieces(pieces)?, &self.context))?;
                }
                self.spill(&mut part.table)?;
            }
        }
        Ok(())
    }

    /// Where all groups are, once all tasks of the map side have ended.
    pub(super) fn done(&self) -> Result<Done> {
        if !self.is_short() {
            return Ok(Done::InMemory(self.take_left()));
        }
        self.spill_parts()?;
        let disk = self.disk.lock().take();
        let Some(disk) = disk else {
            return internal_err!("hash aggregation has no spill files after spilling");
        };
        Ok(Done::OnDisk(disk.finish_tasks().into_iter().map(Mutex::new).collect()))
    }

    /// Deals rows to the shared tables.
    async fn pass(
        &self,
        task: usize,
        waiting: &mut Vec<Rows>,
        pace: &mut YieldTimer,
    ) -> Result<()> {
        if waiting.is_empty() {
            return Ok(());
        }
        if self.is_short() && !self.context.spec.has_sort_keys() {
            let rows = Rows::concat(&std::mem::take(waiting))?;
            return self.on_disk(|disk| disk.write_rows(&rows, &self.context));
        }
        let mut hashes = Vec::with_capacity(waiting.iter().map(Rows::len).sum());
        for rows in &*waiting {
            hashes.extend(self.context.spec.hashes(rows)?);
        }
        let rows = Rows::concat_coded(&std::mem::take(waiting))?;
        let shared = self.shared(true)?;
        let Shared { parts, tables, .. } = &*shared;
        let (order, ends) = parts.order(&hashes);
        let ranges: Vec<_> = ranges(&ends).collect();
        let rows = Arc::new(rows.pick(&order)?);
        let size = rows.size();
        let row_bytes = size.total() / rows.len().max(1);
        let has_long_strings = size.long_strings > 2 * size.fixed;
        // Each task begins elsewhere, and comes back later to what another one is at.
        let first = task * parts.per_task % parts.count();
        let mut to_do: Vec<usize> = (first..parts.count()).chain(0..first).collect();
        to_do.retain(|part| !ranges[*part].is_empty());
        let mut waits = false;
        while !to_do.is_empty() {
            let count = to_do.len();
            for idx in std::mem::take(&mut to_do) {
                pace.rest().await;
                let part = if waits { Some(tables[idx].lock()) } else { tables[idx].try_lock() };
                let Some(mut part) = part else {
                    to_do.push(idx);
                    continue;
                };
                let Some(part) = part.as_mut() else {
                    return internal_err!(
                        "rows arrived for a hash partition that was already finalized"
                    );
                };
                let piece = Piece { all: Arc::clone(&rows), range: ranges[idx].clone() };
                let bytes = row_bytes * piece.range.len();
                let buffer_bytes = shared.buffer_bytes(idx, part, has_long_strings);
                self.note(part.push(piece, bytes, buffer_bytes)?);
                if idx == SAMPLE_PART {
                    // A table needs as much again to grow.
                    let are_smaller = 2 * part.table.groups.size() < part.received_bytes;
                    shared.groups_are_smaller.store(are_smaller, Ordering::Relaxed);
                }
            }
            waits = to_do.len() == count;
        }
        Ok(())
    }

    /// The groups of a task of the reduce side, one table after the other; few of them as one batch.
    pub(super) fn answers(
        self: &Arc<Self>,
        done: &Done,
        task: usize,
        schema: &SchemaRef,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let (context, batch_size) = (Arc::clone(&self.context), self.context.batch_size);
        let left = match done {
            Done::InMemory(left) => left.clone(),
            Done::OnDisk(parts) => {
                let mut parts = parts[task].lock();
                return Ok(spill::answers(
                    std::mem::take(&mut *parts),
                    context,
                    Arc::clone(schema),
                ));
            }
        };
        let shared_tables = self.shared(false)?;
        let parts = shared_tables.parts.of_task(task);
        let tables = &shared_tables.tables;
        let known = |part: usize| tables[part].lock().as_ref().map_or(0, Part::group_count_max);
        let of_left = |part: usize| left.iter().map(|left| left.numbers[part].len()).sum::<usize>();
        let count: usize = parts.clone().map(|part| known(part) + of_left(part)).sum();
        let (aggregation, shared) = (Arc::clone(self), Arc::clone(schema));
        let values = move |part: usize| {
            let (table, disk) = aggregation.merged(part, &left)?;
            match disk {
                None => table.values(&shared, batch_size),
                Some(disk) => {
                    Ok(spill::answers(disk.finish(), Arc::clone(&context), Arc::clone(&shared)))
                }
            }
        };
        let batches = futures::stream::iter(parts.map(values)).try_flatten();
        if count > batch_size {
            return Ok(batches.boxed());
        }
        let shared = Arc::clone(schema);
        let one = async move {
            let batches: Vec<RecordBatch> = batches.try_collect().await?;
            Ok(concat_batches(&shared, &batches)?)
        };
        Ok(futures::stream::once(one).boxed())
    }

    /// A shared table with what tasks have left of its part; in parts on disk if it does not fit.
    fn merged(
        &self,
        part: usize,
        left: &[Arc<TaskRemainder>],
    ) -> Result<(Table, Option<SpillWriter>)> {
        let Some(mut taken) = self.shared(false)?.tables[part].lock().take() else {
            return internal_err!("a hash partition was finalized twice");
        };
        let mut disk: Option<SpillWriter> = None;
        let mut put = |table: &mut Table| {
            disk.get_or_insert_with(SpillWriter::within).put(table, &self.context)
        };
        taken.add_up(&mut put)?;
        let Part { mut table, .. } = taken;
        if left.len() > self.into {
            let count = left.iter().map(|left| left.numbers[part].len()).sum();
            table.groups.reserve_groups(count);
        }
        for left in left {
            for numbers in chunks(&left.numbers[part], self.context.batch_size) {
                table.groups.merge(&left.groups.pick(&numbers)?)?;
                if !table.book() {
                    put(&mut table)?;
                }
            }
        }
        if let Some(disk) = &mut disk {
            disk.put(&mut table, &self.context)?;
        }
        Ok((table, disk))
    }
}
