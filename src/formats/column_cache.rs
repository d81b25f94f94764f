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
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_common::string_view;
use swath_common::values::dictionary_codes::Codes;

use super::csv::decode::ColumnSpec;
use super::csv::dialect::Ragged;
use super::csv::reject::OnError;
use super::file_source::FilePlan;
use super::parquet::Chunk;
use super::source_file::SourceFile;
use super::{ReadRequest, Rows, Wanted};

/// Shorter files are read about as fast as they are looked up.
const FILE_LEN_MIN_BYTES: u64 = 256 * 1024;
/// A split that was used this recently is not evicted. Otherwise a dataset that is larger than the
/// cache would keep evicting itself.
const EVICTION_AGE_MIN: Duration = Duration::from_secs(30);
/// Cached strings are compacted if their buffers exceed the bytes in use by this factor.
const STRING_OVERHEAD_MAX: f64 = 1.25;
/// A batch of strings is dictionary-encoded if it has at most this many distinct values.
const DISTINCT_STRINGS_MAX: usize = 256;
/// The maximum number of files whose earlier reads are tracked.
const SEEN_MAX: usize = 100_000;

/// The column cache of an engine. It is cheap to clone.
#[derive(Clone)]
pub struct ColumnCache(Arc<Shared>);

struct Shared {
    limit_bytes: usize,
    /// The pool that accounts for the cached arrays.
    pool: Arc<dyn MemoryPool>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// For each file, the columns that were decoded in all rows of a split, with the id of the
    /// first dataset that did so. Other splits of that dataset do not count as a second scan.
    seen: HashMap<String, HashMap<String, u64>>,
    /// The byte ranges that were read from each Parquet file, as a map from start to end.
    read: HashMap<String, BTreeMap<u64, u64>>,
    splits: HashMap<String, CachedSplit>,
    len_bytes: usize,
    /// The buffers of the scans that are in progress.
    scans: Vec<Weak<SharedScanBuffer>>,
}

/// The columns that a scan has decoded so far, or `None` once their memory was reclaimed.
type SharedScanBuffer = Mutex<Option<ScanBuffer>>;

struct CachedSplit {
    /// The key of the file version that it belongs to.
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
    /// Creates a cache of at most `limit_bytes`, which are reserved from `pool`.
    pub fn new(limit_bytes: usize, pool: Arc<dyn MemoryPool>) -> Self {
        ColumnCache(Arc::new(Shared { limit_bytes, pool, state: Mutex::default() }))
    }

    /// Releases all memory, including that of scans in progress. Returns false if there was none.
    pub fn release_memory(&self) -> bool {
        let mut state = self.state();
        state.len_bytes = 0;
        let splits = std::mem::take(&mut state.splits);
        let scans = std::mem::take(&mut state.scans);
        drop(state);
        let buffers: Vec<ScanBuffer> =
            scans.iter().filter_map(Weak::upgrade).filter_map(|scan| take_buffer(&scan)).collect();
        !splits.is_empty() || !buffers.is_empty()
    }

    /// Registers a buffer for the columns that a scan decodes.
    fn begin_scan(&self, column_count: usize) -> Arc<SharedScanBuffer> {
        let columns = vec![Vec::new(); column_count];
        let memory = MemoryConsumer::new("column cache").register(&self.0.pool);
        let scan = Arc::new(Mutex::new(Some(ScanBuffer { columns, memory })));
        let mut state = self.state();
        state.scans.retain(|scan| scan.strong_count() > 0);
        state.scans.push(Arc::downgrade(&scan));
        scan
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Whether `len_bytes` more bytes fit, after evicting splits that have not been used recently.
    pub(crate) fn has_room(&self, len_bytes: usize) -> bool {
        let mut evicted = Vec::new();
        let mut state = self.state();
        while state.len_bytes + len_bytes > self.0.limit_bytes {
            let idle = state
                .splits
                .iter()
                .filter(|(_, split)| split.last_used.elapsed() > EVICTION_AGE_MIN);
            let oldest = idle.min_by_key(|(_, split)| split.last_used).map(|(key, _)| key.clone());
            let Some(split) = oldest.and_then(|key| state.splits.remove(&key)) else {
                return false;
            };
            state.len_bytes -= split.len_bytes();
            evicted.push(split);
        }
        drop(state);
        true
    }

    /// Records that a range of a Parquet file was read.
    pub(super) fn record_range_read(&self, file_key: &str, range: &Range<u64>) {
        let mut state = self.state();
        if state.read.len() >= SEEN_MAX {
            state.read.clear();
        }
        match state.read.get_mut(file_key) {
            Some(ranges) => insert_range(ranges, range),
            None => {
                let ranges = BTreeMap::from([(range.start, range.end)]);
                state.read.insert(file_key.to_string(), ranges);
            }
        }
    }

    /// Whether a read of one of these Parquet files has been recorded.
    pub fn has_reads_of<'a>(&self, files: impl Iterator<Item = &'a SourceFile>) -> bool {
        let state = self.state();
        !state.read.is_empty()
            && files.filter_map(file_key).any(|key| state.read.contains_key(&key))
    }

    /// How many bytes of these chunks of a Parquet file were read before.
    pub fn len_read(&self, file: &SourceFile, chunks: impl Iterator<Item = Chunk>) -> u64 {
        let Some(key) = file_key(file) else { return 0 };
        let state = self.state();
        let Some(ranges) = state.read.get(&key) else { return 0 };
        chunks.map(|chunk| covered_len(ranges, chunk.start, chunk.end)).sum()
    }

    /// Whether `len_bytes` of these files fit, including what is already cached of them.
    pub fn has_room_for<'a>(
        &self,
        files: impl Iterator<Item = &'a SourceFile>,
        len_bytes: usize,
    ) -> bool {
        let keys: HashSet<String> = files.filter_map(file_key).collect();
        let state = self.state();
        let cached = state.splits.values().filter(|split| keys.contains(&split.file));
        let cached_len_bytes = cached.map(CachedSplit::len_bytes).sum();
        drop(state);
        self.has_room(len_bytes.saturating_sub(cached_len_bytes))
    }

    /// The cache request for a split, if its columns may be cached.
    pub(super) fn cache_request(
        &self,
        plan: &FilePlan,
        request: &Arc<ReadRequest>,
    ) -> Option<CacheRequest> {
        let layout = &plan.layout;
        // A scan that skips rows must report them every time.
        let skips_rows = |csv: &super::csv::CsvLayout| {
            csv.on_error != OnError::Error || csv.ragged == Ragged::Reject
        };
        if request.columns.is_empty()
            || !request.checked.is_empty()
            || layout.csv().is_some_and(skips_rows)
        {
            return None;
        }
        let file = file_key(&plan.file)?;
        let reading = format!("{file}\n{:?}", (layout.format, layout.reading_key()));
        let columns = request.columns.iter().map(|wanted| match wanted {
            Wanted::Column(spec) => {
                // The key must not depend on the case in which a statement writes the name.
                let nameless = ColumnSpec { name: String::new(), ..spec.clone() };
                Some(format!("{:?} {nameless:?}", layout.source_of(wanted)))
            }
            Wanted::RowNumber => None,
        });
        let bounds = plan.split.as_ref().map(|split| split.splits.bounds(split.idx));
        let group = plan.row_group.map(|group| group.idx);
        Some(CacheRequest {
            cache: self.clone(),
            columns: columns.collect::<Option<_>>()?,
            split: format!("{reading}\n{bounds:?} {group:?} {}", request.batch_rows),
            was_read_before: plan.row_group.is_some(),
            len_bytes: usize::try_from(plan.len_bytes()).ok()?,
            request: Arc::clone(request),
            file,
            reading,
        })
    }
}

/// The cache key of a file version, or `None` if the file is not cached.
pub(super) fn file_key(file: &SourceFile) -> Option<String> {
    (file.identity.len >= FILE_LEN_MIN_BYTES && file.is_settled()).then(|| file.state_key())?
}

impl Column {
    /// Dictionary-encodes strings that have few distinct values, if there is memory for the codes.
    fn dictionary_encode(&mut self) {
        for array in &mut self.arrays {
            let Some(codes) = Codes::compute(array, DISTINCT_STRINGS_MAX) else { return };
            let len_bytes = codes.rows.inner().len() + codes.dictionary.get_array_memory_size();
            if self.memory.try_grow(len_bytes).is_ok() {
                *array = codes.attach(Arc::clone(array));
            }
        }
    }
}

impl CachedSplit {
    fn len_bytes(&self) -> usize {
        self.columns.values().map(|column| column.memory.size()).sum()
    }
}

/// A request for some columns of one split.
pub(super) struct CacheRequest {
    cache: ColumnCache,
    file: String,
    /// The key of the file and its read options.
    reading: String,
    /// The key of the split.
    split: String,
    columns: Vec<String>,
    /// Whether it is known that the columns were read before.
    was_read_before: bool,
    len_bytes: usize,
    request: Arc<ReadRequest>,
}

impl CacheRequest {
    /// Returns the rows, if all columns are cached.
    pub(super) fn rows(&self) -> Option<CachedRows> {
        let mut state = self.cache.state();
        let split = state.splits.get_mut(&self.split)?;
        split.last_used = Instant::now();
        let columns: Vec<&[ArrayRef]> = self
            .columns
            .iter()
            .map(|key| split.columns.get(key).map(|column| &column.arrays[..]))
            .collect::<Option<_>>()?;
        // Columns that different statements have read may have different batch boundaries.
        let first = columns.first()?;
        if !columns.iter().all(|column| batch_lens(column).eq(batch_lens(first))) {
            return None;
        }
        let batch = |idx: usize| columns.iter().map(|column| Arc::clone(&column[idx])).collect();
        let batches: Vec<Vec<ArrayRef>> = (0..first.len()).map(batch).collect();
        Some(CachedRows {
            schema: Arc::clone(&self.request.schema),
            row_count: batch_lens(first).sum(),
            batches: batches.into_iter(),
        })
    }

    /// Reads the rows with `open`. A first scan is only recorded, and a second one fills the cache.
    pub(super) fn read(self, open: impl FnOnce(&Arc<ReadRequest>) -> Result<Rows>) -> Result<Rows> {
        let has_seen = || {
            let state = self.cache.state();
            let seen = state.seen.get(&self.reading);
            let first = |column| seen?.get(column);
            self.columns
                .iter()
                .all(|column| first(column).is_some_and(|id| *id != self.request.dataset))
        };
        let should_cache =
            (self.was_read_before || has_seen()) && self.cache.has_room(self.len_bytes);
        let scan = should_cache.then(|| self.cache.begin_scan(self.columns.len()));
        // The reader's notes are collected separately, to see whether there are any.
        let notes = Notes::default();
        let mut request = ReadRequest { notes: notes.clone(), ..self.request.as_ref().clone() };
        if scan.is_some() {
            request.predicate = None;
        }
        Ok(Box::new(CachingReader {
            rows: open(&Arc::new(request))?,
            cache_request: self,
            notes,
            is_clean: true,
            counts: (0, 0),
            scan,
        }))
    }

    fn record_scan(&self) {
        let mut state = self.cache.state();
        if state.seen.len() >= SEEN_MAX {
            state.seen.clear();
        }
        let seen = state.seen.entry(self.reading.clone()).or_default();
        for column in &self.columns {
            seen.entry(column.clone()).or_insert(self.request.dataset);
        }
    }

    /// Moves the columns that a scan has buffered into the cache, unless they are already cached.
    fn insert_columns(&self, buffer: ScanBuffer) {
        let ScanBuffer { columns, memory } = buffer;
        for (key, arrays) in self.columns.iter().zip(columns) {
            let mut column = Column { memory: memory.split(len_bytes(&arrays)), arrays };
            let is_cached = |state: &State| {
                let cached = state.splits.get(&self.split)?.columns.get(key)?;
                Some(batch_lens(&cached.arrays).eq(batch_lens(&column.arrays)))
            };
            let len = column.memory.size();
            if is_cached(&self.cache.state()) == Some(true) || !self.cache.has_room(len) {
                continue;
            }
            column.dictionary_encode();
            let len = column.memory.size();
            let mut state = self.cache.state();
            let empty = || CachedSplit {
                file: self.file.clone(),
                columns: HashMap::new(),
                last_used: Instant::now(),
            };
            let split = state.splits.entry(self.split.clone()).or_insert_with(empty);
            let before = split.columns.insert(key.clone(), column);
            state.len_bytes += len;
            state.len_bytes -= before.as_ref().map_or(0, |column| column.memory.size());
        }
    }
}

/// The cached batches of a split.
pub(super) struct CachedRows {
    schema: SchemaRef,
    /// The total number of rows.
    pub row_count: usize,
    batches: std::vec::IntoIter<Vec<ArrayRef>>,
}

impl Iterator for CachedRows {
    type Item = datafusion::error::Result<RecordBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        let columns = self.batches.next()?.into_iter().zip(self.schema.fields());
        let columns =
            columns.map(|(cached, field)| match cached.data_type() == field.data_type() {
                true => Ok(cached),
                false => cast(&cached, field.data_type()),
            });
        let columns: Result<Vec<ArrayRef>, ArrowError> = columns.collect();
        let batch =
            columns.and_then(|columns| RecordBatch::try_new(Arc::clone(&self.schema), columns));
        Some(batch.map_err(DataFusionError::from))
    }
}

/// The type in which a column is cached. Short decimals are narrowed, which halves their memory and
/// the time to load them.
pub(super) fn cached_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Decimal128(precision @ ..=DECIMAL64_MAX_PRECISION, scale) => {
            DataType::Decimal64(*precision, *scale)
        }
        other => other.clone(),
    }
}

fn to_cached_array(column: &ArrayRef) -> ArrayRef {
    let cached_type = cached_type(column.data_type());
    let narrow = (cached_type != *column.data_type()).then(|| cast(column, &cached_type).ok());
    // A malformed file may have values that exceed their precision, and the cast makes them NULL.
    let narrow = narrow.flatten().filter(|narrow| narrow.null_count() == column.null_count());
    narrow.unwrap_or_else(|| string_view::compact(column, STRING_OVERHEAD_MAX))
}

/// The columns that a scan has decoded so far.
struct ScanBuffer {
    /// The arrays of each column.
    columns: Vec<Vec<ArrayRef>>,
    memory: MemoryReservation,
}

impl ScanBuffer {
    /// Appends a batch. Returns false if there is no memory for it.
    fn append(&mut self, batch: &RecordBatch) -> bool {
        let columns = batch.columns().iter();
        let arrays: Vec<_> = columns.map(to_cached_array).collect();
        let has_room = self.memory.try_grow(len_bytes(&arrays)).is_ok();
        self.columns.iter_mut().zip(arrays).for_each(|(column, array)| column.push(array));
        has_room
    }
}

fn take_buffer(scan: &SharedScanBuffer) -> Option<ScanBuffer> {
    scan.lock().take()
}

fn len_bytes(arrays: &[ArrayRef]) -> usize {
    arrays.iter().map(|array| array.get_array_memory_size()).sum()
}

/// Inserts a range into a set of disjoint ranges, merging those that it overlaps or touches.
fn insert_range(ranges: &mut BTreeMap<u64, u64>, range: &Range<u64>) {
    let (mut start, mut end) = (range.start, range.end);
    while let Some((&from, &to)) = ranges.range(..=end).next_back()
        && to >= start
    {
        ranges.remove(&from);
        (start, end) = (start.min(from), end.max(to));
    }
    ranges.insert(start, end);
}

/// The number of bytes in `start..end` that the ranges cover.
fn covered_len(ranges: &BTreeMap<u64, u64>, start: u64, end: u64) -> u64 {
    let within = ranges.range(..end).rev().take_while(|(_, to)| **to > start);
    within.map(|(from, to)| (*to).min(end) - (*from).max(start)).sum()
}

fn batch_lens(arrays: &[ArrayRef]) -> impl Iterator<Item = usize> {
    arrays.iter().map(|array| array.len())
}

/// Passes on the batches of a reader, and updates the cache when they end.
struct CachingReader {
    rows: Rows,
    cache_request: CacheRequest,
    /// The notes that the reader adds for the next batch.
    notes: Notes,
    is_clean: bool,
    /// The numbers of rows that were read and that were returned.
    counts: (u64, u64),
    scan: Option<Arc<SharedScanBuffer>>,
}

impl Iterator for CachingReader {
    type Item = Result<RecordBatch>;

    fn next(&mut self) -> Option<Result<RecordBatch>> {
        let next = self.rows.next();
        self.is_clean &= self.notes.is_empty();
        self.counts.0 += self.notes.counts().rows_read.load(Ordering::Relaxed);
        self.cache_request.request.notes.absorb(&self.notes);
        match &next {
            Some(Ok(batch)) => {
                self.counts.1 += batch.num_rows() as u64;
                if let Some(scan) = &self.scan {
                    let mut buffer = scan.lock();
                    if buffer.as_mut().is_some_and(|buffer| !buffer.append(batch)) {
                        *buffer = None;
                    }
                }
            }
            Some(Err(_)) => self.is_clean = false,
            None if self.is_clean => match self.scan.take() {
                Some(scan) => take_buffer(&scan)
                    .into_iter()
                    .for_each(|buffer| self.cache_request.insert_columns(buffer)),
                // With a selective filter, it is faster to decode only the matching rows.
                None if self.counts.1 >= self.counts.0 / 2 => self.cache_request.record_scan(),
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
    fn adjacent_ranges_are_merged() {
        let mut ranges = BTreeMap::new();
        for range in [10..20, 40..50, 20..25, 60..70, 5..12, 45..61] {
            insert_range(&mut ranges, &range);
        }
        assert_eq!(ranges, BTreeMap::from([(5, 25), (40, 70)]));
        for (start, end, len) in [(0, 100, 50), (0, 5, 0), (20, 45, 10), (25, 40, 0), (50, 60, 10)]
        {
            assert_eq!(covered_len(&ranges, start, end), len, "{start}..{end}");
        }
    }
}
