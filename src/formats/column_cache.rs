//! Column cache: keeps decoded columns in memory after an engine has read them twice.
//!
//! ```text
//! first scan of a file    reads as usual and records which columns were decoded in full
//! second scan             decodes all rows and caches the arrays
//! later scans             return the cached arrays, still applying the dynamic filters of joins
//! ```
//!
//! The unit of caching is one column of one split of one version of a file. Cached arrays count
//! against the memory limit of the engine and are released as soon as a statement needs the memory.
//!
//! Invariant: a split is cached only if it was read to its end without a note or an error. The
//! cache therefore returns what the file would, and no note or error is lost.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DECIMAL64_MAX_PRECISION, DataType, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, MemoryReservation};
use parking_lot::{Mutex, MutexGuard};

use super::csv::decode::ColumnSpec;
use super::csv::dialect::Ragged;
use super::csv::reject::OnError;
use super::file_source::FilePlan;
use super::parquet::Chunk;
use super::source_file::SourceFile;
use super::{ReadRequest, Rows, Wanted};
use crate::common::error::Result;
use crate::common::notes::Notes;
use crate::common::string_view;
use crate::values::dictionary_codes::Codes;

/// Shorter files are read about as fast as they are looked up.
const FILE_LEN_MIN_BYTES: u64 = 256 * 1024;
/// What was used so shortly before is not given up for something new: a dataset that is too long for
/// memory would push itself out again and again.
const IN_USE: Duration = Duration::from_secs(30);
/// How many times what they use may texts that are kept hold.
const WASTE_MAX: f64 = 1.25;
/// A batch of strings gets dictionary codes if it has at most this many values.
const DISTINCT_STRINGS_MAX: usize = 256;
/// Files of which is known what was read of them, at most.
const SEEN_MAX: usize = 100_000;

/// The columns that an engine keeps; cheap to clone.
#[derive(Clone)]
pub(crate) struct ColumnCache(Arc<Shared>);

struct Shared {
    limit_bytes: usize,
    /// Where what is kept counts.
    pool: Arc<dyn MemoryPool>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Columns of files that were decoded in all rows of a piece, and for which dataset first: its other pieces are
    /// no second pass.
    seen: HashMap<String, HashMap<String, u64>>,
    /// What was read of Parquet files: where each stretch begins and ends.
    read: HashMap<String, BTreeMap<u64, u64>>,
    pieces: HashMap<String, Piece>,
    len_bytes: usize,
    /// What passes that are under way hold.
    passes: Vec<Weak<Pass>>,
}

/// What a pass has decoded so far; None once the memory was needed.
type Pass = Mutex<Option<Held>>;

struct Piece {
    /// The state of the file that it belongs to.
    file: String,
    columns: HashMap<String, Column>,
    last_used: Instant,
}

struct Column {
    /// One array for each batch.
    arrays: Vec<ArrayRef>,
    memory: MemoryReservation,
}

impl std::fmt::Debug for ColumnCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ColumnCache")
    }
}

impl ColumnCache {
    /// A cache for so many bytes at most, which count in a pool.
    pub(crate) fn new(limit_bytes: usize, pool: Arc<dyn MemoryPool>) -> Self {
        ColumnCache(Arc::new(Shared { limit_bytes, pool, state: Mutex::default() }))
    }

    /// Gives all memory back, also what passes hold that are under way; false if there was none.
    pub(crate) fn give_back(&self) -> bool {
        let mut state = self.state();
        state.len_bytes = 0;
        let pieces = std::mem::take(&mut state.pieces);
        let passes = std::mem::take(&mut state.passes);
        drop(state);
        let held: Vec<Held> =
            passes.iter().filter_map(Weak::upgrade).filter_map(|pass| taken(&pass)).collect();
        !pieces.is_empty() || !held.is_empty()
    }

    /// A pass that begins to hold what it decodes.
    fn begin(&self, column_count: usize) -> Arc<Pass> {
        let columns = vec![Vec::new(); column_count];
        let memory = MemoryConsumer::new("column cache").register(&self.0.pool);
        let pass = Arc::new(Mutex::new(Some(Held { columns, memory })));
        let mut state = self.state();
        state.passes.retain(|pass| pass.strong_count() > 0);
        state.passes.push(Arc::downgrade(&pass));
        pass
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Whether there is room for so much; gives up what was not used for a while.
    pub(crate) fn has_room(&self, len_bytes: usize) -> bool {
        let mut given_up = Vec::new();
        let mut state = self.state();
        while state.len_bytes + len_bytes > self.0.limit_bytes {
            let unused =
                state.pieces.iter().filter(|(_, piece)| piece.last_used.elapsed() > IN_USE);
            let oldest =
                unused.min_by_key(|(_, piece)| piece.last_used).map(|(key, _)| key.clone());
            let Some(piece) = oldest.and_then(|key| state.pieces.remove(&key)) else {
                return false;
            };
            state.len_bytes -= piece.len_bytes();
            given_up.push(piece);
        }
        drop(state);
        true
    }

    /// Takes note that a range of a Parquet file was read.
    pub(super) fn saw_range(&self, file_key: &str, range: &Range<u64>) {
        let mut state = self.state();
        if state.read.len() >= SEEN_MAX {
            state.read.clear();
        }
        match state.read.get_mut(file_key) {
            Some(stretches) => join(stretches, range),
            None => {
                let stretches = BTreeMap::from([(range.start, range.end)]);
                state.read.insert(file_key.to_string(), stretches);
            }
        }
    }

    /// Whether nothing of any Parquet file was read yet.
    pub(crate) fn is_new_to_parquet(&self) -> bool {
        self.state().read.is_empty()
    }

    /// How many bytes of these chunks of a Parquet file were read before.
    pub(crate) fn len_read(&self, file: &SourceFile, chunks: impl Iterator<Item = Chunk>) -> u64 {
        let Some(key) = file_key(file) else { return 0 };
        let state = self.state();
        let Some(stretches) = state.read.get(&key) else { return 0 };
        chunks.map(|chunk| len_within(stretches, chunk.start, chunk.end)).sum()
    }

    /// Whether there is room for so much of these files, with what is kept of them.
    pub(crate) fn has_room_for<'a>(
        &self,
        files: impl Iterator<Item = &'a SourceFile>,
        len_bytes: usize,
    ) -> bool {
        let keys: HashSet<String> = files.filter_map(file_key).collect();
        let state = self.state();
        let kept = state.pieces.values().filter(|piece| keys.contains(&piece.file));
        let kept_len_bytes = kept.map(Piece::len_bytes).sum();
        drop(state);
        self.has_room(len_bytes.saturating_sub(kept_len_bytes))
    }

    /// What is asked of a piece, if its columns may be kept.
    pub(super) fn ask(&self, plan: &FilePlan, request: &Arc<ReadRequest>) -> Option<CacheRequest> {
        let layout = &plan.layout;
        // Whoever leaves rows out must say so each time.
        let leaves_out = |csv: &super::csv::CsvLayout| {
            csv.on_error != OnError::Error || csv.ragged == Ragged::Reject
        };
        if request.columns.is_empty()
            || !request.checked.is_empty()
            || layout.csv().is_some_and(leaves_out)
        {
            return None;
        }
        let file = file_key(&plan.file)?;
        let reading = format!("{file}\n{:?}", (layout.format, layout.reading_key()));
        let columns = request.columns.iter().map(|wanted| match wanted {
            Wanted::Column(spec) => {
                // However a statement spells its name.
                let nameless = ColumnSpec { name: String::new(), ..spec.clone() };
                Some(format!("{:?} {nameless:?}", layout.source_of(wanted)))
            }
            Wanted::RowNumber => None,
        });
        let cut = plan.piece.as_ref().map(|piece| piece.splits.bounds(piece.idx));
        let group = plan.row_group.map(|group| group.idx);
        Some(CacheRequest {
            cache: self.clone(),
            columns: columns.collect::<Option<_>>()?,
            piece: format!("{reading}\n{cut:?} {group:?} {}", request.batch_rows),
            is_known: plan.row_group.is_some(),
            len_bytes: usize::try_from(plan.len_bytes()).ok()?,
            request: Arc::clone(request),
            file,
            reading,
        })
    }
}

/// Names the state of a file of which something may be kept.
pub(super) fn file_key(file: &SourceFile) -> Option<String> {
    (file.identity.len >= FILE_LEN_MIN_BYTES && file.is_settled()).then(|| file.state_key())?
}

impl Column {
    /// Gives dictionary codes to strings with few values, if there is memory for them.
    fn add_codes(&mut self) {
        for array in &mut self.arrays {
            let Some(codes) = Codes::compute(array, DISTINCT_STRINGS_MAX) else { return };
            if self.memory.try_grow(codes.rows.inner().len()).is_ok() {
                *array = codes.attach(Arc::clone(array));
            }
        }
    }
}

impl Piece {
    fn len_bytes(&self) -> usize {
        self.columns.values().map(|column| column.memory.size()).sum()
    }
}

/// Some columns of one piece.
pub(super) struct CacheRequest {
    cache: ColumnCache,
    file: String,
    /// The file, and how it is read.
    reading: String,
    /// The piece of it.
    piece: String,
    columns: Vec<String>,
    /// Whether it is known that the columns were read before.
    is_known: bool,
    len_bytes: usize,
    request: Arc<ReadRequest>,
}

impl CacheRequest {
    /// The rows, if all columns are in memory.
    pub(super) fn rows(&self) -> Option<KeptRows> {
        let mut state = self.cache.state();
        let piece = state.pieces.get_mut(&self.piece)?;
        piece.last_used = Instant::now();
        let columns: Vec<&[ArrayRef]> = self
            .columns
            .iter()
            .map(|key| piece.columns.get(key).map(|column| &column.arrays[..]))
            .collect::<Option<_>>()?;
        // Columns that were read by different statements may have been cut into other batches.
        let first = columns.first()?;
        if !columns.iter().all(|column| lens(column).eq(lens(first))) {
            return None;
        }
        let batch = |idx: usize| columns.iter().map(|column| Arc::clone(&column[idx])).collect();
        let batches: Vec<Vec<ArrayRef>> = (0..first.len()).map(batch).collect();
        Some(KeptRows {
            schema: Arc::clone(&self.request.schema),
            row_count: lens(first).sum(),
            batches: batches.into_iter(),
        })
    }

    /// Reads the rows with `open`, and learns from them.
    pub(super) fn read(self, open: impl FnOnce(&Arc<ReadRequest>) -> Result<Rows>) -> Result<Rows> {
        let has_seen = || {
            let state = self.cache.state();
            let seen = state.seen.get(&self.reading);
            let first = |column| seen?.get(column);
            self.columns
                .iter()
                .all(|column| first(column).is_some_and(|id| *id != self.request.dataset))
        };
        let keeps = (self.is_known || has_seen()) && self.cache.has_room(self.len_bytes);
        let pass = keeps.then(|| self.cache.begin(self.columns.len()));
        // What it has to say is looked at before it is passed on.
        let notes = Notes::default();
        let mut request = ReadRequest { notes: notes.clone(), ..self.request.as_ref().clone() };
        if pass.is_some() {
            request.predicate = None;
        }
        Ok(Box::new(Watched {
            rows: open(&Arc::new(request))?,
            ask: self,
            notes,
            is_clean: true,
            counts: (0, 0),
            pass,
        }))
    }

    fn saw(&self) {
        let mut state = self.cache.state();
        if state.seen.len() >= SEEN_MAX {
            state.seen.clear();
        }
        let seen = state.seen.entry(self.reading.clone()).or_default();
        for column in &self.columns {
            seen.entry(column.clone()).or_insert(self.request.dataset);
        }
    }

    /// Takes what a pass has held into the cache, but for columns that are there.
    fn keep(&self, held: Held) {
        let Held { columns, memory } = held;
        for (key, arrays) in self.columns.iter().zip(columns) {
            let mut column = Column { memory: memory.split(len_bytes(&arrays)), arrays };
            let is_kept = |state: &State| {
                let kept = state.pieces.get(&self.piece)?.columns.get(key)?;
                Some(lens(&kept.arrays).eq(lens(&column.arrays)))
            };
            let len = column.memory.size();
            if is_kept(&self.cache.state()) == Some(true) || !self.cache.has_room(len) {
                continue;
            }
            column.add_codes();
            let len = column.memory.size();
            let mut state = self.cache.state();
            let unused = || Piece {
                file: self.file.clone(),
                columns: HashMap::new(),
                last_used: Instant::now(),
            };
            let piece = state.pieces.entry(self.piece.clone()).or_insert_with(unused);
            let before = piece.columns.insert(key.clone(), column);
            state.len_bytes += len;
            state.len_bytes -= before.as_ref().map_or(0, |column| column.memory.size());
        }
    }
}

/// Rows that are in memory.
pub(super) struct KeptRows {
    schema: SchemaRef,
    /// How many there are in all.
    pub row_count: usize,
    batches: std::vec::IntoIter<Vec<ArrayRef>>,
}

impl Iterator for KeptRows {
    type Item = datafusion::error::Result<RecordBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        let columns = self.batches.next()?.into_iter().zip(self.schema.fields());
        let columns = columns.map(|(kept, field)| match kept.data_type() == field.data_type() {
            true => Ok(kept),
            false => cast(&kept, field.data_type()),
        });
        let columns: Result<Vec<ArrayRef>, ArrowError> = columns.collect();
        let batch =
            columns.and_then(|columns| RecordBatch::try_new(Arc::clone(&self.schema), columns));
        Some(batch.map_err(DataFusionError::from))
    }
}

/// The type that a column is kept in: decimals of few digits take half of the memory, and less time to come from it.
pub(super) fn kept_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Decimal128(precision @ ..=DECIMAL64_MAX_PRECISION, scale) => {
            DataType::Decimal64(*precision, *scale)
        }
        other => other.clone(),
    }
}

fn as_kept(column: &ArrayRef) -> ArrayRef {
    let kept_type = kept_type(column.data_type());
    let narrow = (kept_type != *column.data_type()).then(|| cast(column, &kept_type).ok());
    // Hostile files have values that are longer than their type: these would be NULL.
    let narrow = narrow.flatten().filter(|narrow| narrow.null_count() == column.null_count());
    narrow.unwrap_or_else(|| string_view::compact(column, WASTE_MAX))
}

/// What a pass has decoded so far.
struct Held {
    /// The arrays of each column.
    columns: Vec<Vec<ArrayRef>>,
    memory: MemoryReservation,
}

impl Held {
    /// False if there is no memory for it.
    fn take(&mut self, batch: &RecordBatch) -> bool {
        let columns = batch.columns().iter();
        let arrays: Vec<_> = columns.map(as_kept).collect();
        let has_room = self.memory.try_grow(len_bytes(&arrays)).is_ok();
        self.columns.iter_mut().zip(arrays).for_each(|(column, array)| column.push(array));
        has_room
    }
}

fn taken(pass: &Pass) -> Option<Held> {
    pass.lock().take()
}

fn len_bytes(arrays: &[ArrayRef]) -> usize {
    arrays.iter().map(|array| array.get_array_memory_size()).sum()
}

/// Adds a stretch to others, which never touch each other.
fn join(stretches: &mut BTreeMap<u64, u64>, range: &Range<u64>) {
    let (mut start, mut end) = (range.start, range.end);
    while let Some((&from, &to)) = stretches.range(..=end).next_back()
        && to >= start
    {
        stretches.remove(&from);
        (start, end) = (start.min(from), end.max(to));
    }
    stretches.insert(start, end);
}

/// How much of `start..end` the stretches cover.
fn len_within(stretches: &BTreeMap<u64, u64>, start: u64, end: u64) -> u64 {
    let within = stretches.range(..end).rev().take_while(|(_, to)| **to > start);
    within.map(|(from, to)| (*to).min(end) - (*from).max(start)).sum()
}

fn lens(arrays: &[ArrayRef]) -> impl Iterator<Item = usize> {
    arrays.iter().map(|array| array.len())
}

/// Rows on their way from a file.
struct Watched {
    rows: Rows,
    ask: CacheRequest,
    /// What is said about the batch that comes.
    notes: Notes,
    is_clean: bool,
    /// Rows that were read, and that came out.
    counts: (u64, u64),
    pass: Option<Arc<Pass>>,
}

impl Iterator for Watched {
    type Item = Result<RecordBatch>;

    fn next(&mut self) -> Option<Result<RecordBatch>> {
        let next = self.rows.next();
        self.is_clean &= self.notes.is_empty();
        self.counts.0 += self.notes.counts().rows_read.load(Ordering::Relaxed);
        self.ask.request.notes.absorb(&self.notes);
        match &next {
            Some(Ok(batch)) => {
                self.counts.1 += batch.num_rows() as u64;
                if let Some(pass) = &self.pass {
                    let mut held = pass.lock();
                    if held.as_mut().is_some_and(|held| !held.take(batch)) {
                        *held = None;
                    }
                }
            }
            Some(Err(_)) => self.is_clean = false,
            None if self.is_clean => match self.pass.take() {
                Some(pass) => taken(&pass).into_iter().for_each(|held| self.ask.keep(held)),
                // Where few rows are wanted, it is better to find them first and decode only these.
                None if self.counts.1 >= self.counts.0 / 2 => self.ask.saw(),
                None => {}
            },
            None => {}
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stretches_that_touch_become_one() {
        let mut stretches = BTreeMap::new();
        for range in [10..20, 40..50, 20..25, 60..70, 5..12, 45..61] {
            join(&mut stretches, &range);
        }
        assert_eq!(stretches, BTreeMap::from([(5, 25), (40, 70)]));
        for (start, end, len) in [(0, 100, 50), (0, 5, 0), (20, 45, 10), (25, 40, 0), (50, 60, 10)]
        {
            assert_eq!(len_within(&stretches, start, end), len, "{start}..{end}");
        }
    }
}
