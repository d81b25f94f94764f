//! One task of the aggregate cache: loads cached states, and computes and stores those of the other
//! files.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::ipc::reader::StreamDecoder;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::aggregates::AggregateMode;
use datafusion::physical_plan::metrics::{Count, ExecutionPlanMetricsSet, MetricBuilder, Time};
use datafusion::physical_plan::{ExecutionPlan, collect};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use swath_common::notes::{Counts, NoteKind, Notes};
use swath_formats::file_source::FilePlan;
use zstd::bulk::{Compressor, Decompressor};

use super::multi_file::Bundle;
use super::{FILES_REUSED, Fragment};
use crate::phase;

/// Compressed states are cached up to this size, however small their files are, ...
const STATE_LEN_SMALL_BYTES: usize = 64 * 1024;
/// ... or up to the size of their files divided by this. No states exceed the limit that follows.
const STATE_SHARE_MAX: u64 = 20;
const STATE_LEN_MAX_BYTES: usize = 64 << 20;
/// Once states were too large this many times, a task reads its other files without caching.
const OVERSIZED_MAX: usize = 2;
/// Files are bundled until they are this many times as large as their states.
const BUNDLE_LEN_FACTOR: u64 = 1000;
/// This many undersized bundles, such as those of files that arrived one by one, are merged into an
/// additional one.
const SMALL_BUNDLES_MAX: usize = 8;
/// States are not compressed if their files are at least this many times as large.
const UNCOMPRESSED_FACTOR: u64 = 25;
/// The zstd level, chosen for speed.
const COMPRESSION_LEVEL: i32 = 1;

type States = BoxStream<'static, Result<RecordBatch>>;

/// Files that must be read, and whether each may be bundled with others.
type Unread = VecDeque<(PartitionedFile, bool)>;

/// The files to read and the bundles to load, from which a task takes more whenever it is done. A
/// task that adds work does not end until the queue is empty.
#[derive(Clone)]
pub(super) struct Queue {
    unread: Arc<Mutex<Unread>>,
    bundles: Arc<Mutex<Vec<Bundle>>>,
    task_count: usize,
}

impl Queue {
    pub(super) fn new(task_count: usize) -> Self {
        Queue { unread: Arc::default(), bundles: Arc::default(), task_count }
    }
}

pub(super) struct Task {
    fragment: Arc<Fragment>,
    context: Arc<TaskContext>,
    /// This task's bundles that have not been looked up in the cache yet.
    bundles: Vec<Bundle>,
    has_just_loaded: bool,
    /// This task's cache misses. They are queued together, so that adjacent files stay adjacent.
    unread: Unread,
    queue: Queue,
    /// Undersized bundles that were loaded, with their states.
    small_bundles: Vec<(Vec<PartitionedFile>, Vec<RecordBatch>)>,
    /// The target size of the files of a bundle, derived from the size of the latest states.
    bundle_len_bytes: u64,
    /// Reused, because its tables are larger than most states.
    compressor: Compressor<'static>,
    decompressor: Decompressor<'static>,
    /// How often states were too large to cache.
    oversized_count: usize,
    reused: Count,
    work: Time,
}

impl Task {
    pub(super) fn new(
        fragment: Arc<Fragment>,
        queue: Queue,
        context: Arc<TaskContext>,
        metrics: &ExecutionPlanMetricsSet,
        partition: usize,
    ) -> Result<Self> {
        Ok(Task {
            fragment,
            context,
            bundles: Vec::new(),
            has_just_loaded: false,
            unread: VecDeque::new(),
            queue,
            small_bundles: Vec::new(),
            bundle_len_bytes: 0,
            compressor: Compressor::new(COMPRESSION_LEVEL)?,
            decompressor: Decompressor::new()?,
            oversized_count: 0,
            reused: MetricBuilder::new(metrics).counter(FILES_REUSED, partition),
            work: MetricBuilder::new(metrics).elapsed_compute(partition),
        })
    }

    /// The states of all files.
    pub(super) fn states(mut self, bundles: Vec<Bundle>) -> States {
        self.bundles = bundles;
        let next = async |mut task: Task| {
            let states = match task.next_bundle() {
                Some(bundle) => ready(task.load_bundle(bundle).await?),
                None => match task.next_unread() {
                    files if files.is_empty() => return Ok(None),
                    files => task.compute_states(files).await?,
                },
            };
            Ok::<_, DataFusionError>(Some((states, task)))
        };
        stream::try_unfold(self, next).try_flatten().boxed()
    }

    /// The next bundle to load, starting with the last, because new files usually have the last
    /// names. `None` if this task should read files now, while other tasks load.
    fn next_bundle(&mut self) -> Option<Bundle> {
        if std::mem::take(&mut self.has_just_loaded) && !self.unread.is_empty() {
            self.queue.bundles.lock().append(&mut self.bundles);
            return None;
        }
        self.bundles.pop().or_else(|| self.queue.bundles.lock().pop())
    }

    /// The cached states of a bundle. On a cache miss there are none, and its files become unread.
    async fn load_bundle(
        &mut self,
        Bundle { files, was_bundled }: Bundle,
    ) -> Result<Vec<RecordBatch>> {
        let Some(states) = self.load(&files) else {
            for file in files.into_iter().rev() {
                let may_bundle = !was_bundled && is_settled(&file);
                self.unread.push_front((file, may_bundle));
            }
            return Ok(Vec::new());
        };
        let counts = self.fragment.notes.counts();
        self.has_just_loaded = true;
        self.reused.add(files.len());
        Counts::bump(&counts.files_reused, files.len() as u64);
        Counts::bump(&counts.bytes_passed, len_bytes(&files));
        let may_wait = self.bundle_len_bytes / BUNDLE_LEN_FACTOR
            <= (STATE_LEN_MAX_BYTES / SMALL_BUNDLES_MAX) as u64;
        if may_wait && 2 * len_bytes(&files) < self.bundle_len_bytes {
            self.small_bundles.push((files, states.clone()));
        }
        if self.small_bundles.len() == SMALL_BUNDLES_MAX {
            self.merge_small_bundles().await?;
        }
        Ok(states)
    }

    /// Caches the undersized bundles as one. Their entries stay, for when one of its files changes.
    async fn merge_small_bundles(&mut self) -> Result<()> {
        let (files, states): (Vec<_>, Vec<_>) = self.small_bundles.drain(..).unzip();
        let partial = &self.fragment.partial;
        let states = MemorySourceConfig::try_new_exec(&[states.concat()], partial.schema(), None)?;
        let reduced = Arc::new(phase(partial, AggregateMode::PartialReduce, states)?);
        let (files, states) = (files.concat(), collect(reduced, Arc::clone(&self.context)).await?);
        if self.store_states(&files, &states) {
            self.add_to_index(&files);
        }
        Ok(())
    }

    /// Computes the states of files, and caches them if possible.
    async fn compute_states(&mut self, files: Vec<PartitionedFile>) -> Result<States> {
        if self.oversized_count >= OVERSIZED_MAX {
            return self.execute(&files, Arc::default());
        }
        let has_notes = Arc::new(AtomicBool::new(false));
        let work = self.work.clone();
        let _timer = work.timer();
        let mut rest = self.execute(&files, Arc::clone(&has_notes))?;
        let (mut states, mut len) = (Vec::new(), 0);
        while let Some(batch) = rest.try_next().await? {
            let columns = batch.columns().iter();
            len +=
                columns.flat_map(|column| column.to_data().get_slice_memory_size()).sum::<usize>();
            states.push(batch);
            if len > STATE_LEN_MAX_BYTES {
                // Too large to cache, so the rest is streamed instead of buffered.
                self.record_oversized();
                return Ok(ready(states).chain(rest).boxed());
            }
        }
        // The bundle is recorded even if it is not cached. Otherwise one file that produces a note
        // would cause the others to be read every time.
        self.add_to_index(&files);
        let may_cache = !has_notes.load(Ordering::Relaxed) && files.iter().all(is_settled);
        if may_cache && !self.store_states(&files, &states) {
            self.record_oversized();
        }
        Ok(ready(states))
    }

    /// The next file to read, and those after it if states are large or not cached; empty at the
    /// end.
    fn next_unread(&mut self) -> Vec<PartitionedFile> {
        let mut unread = self.queue.unread.lock();
        unread.append(&mut self.unread);
        let (share, mut len) = (unread.len().div_ceil(self.queue.task_count), 0);
        let bundled = unread.iter().take(self.fragment.bundle_files_max);
        let bundled = bundled.take_while(|(file, may_bundle)| {
            len += file.object_meta.size;
            *may_bundle && len <= self.bundle_len_bytes
        });
        let count = if self.oversized_count >= OVERSIZED_MAX {
            share
        } else {
            // The last bundles are smaller, so that tasks finish together, but not tiny, because
            // each must be loaded separately.
            bundled
                .count()
                .max(1)
                .min(share.max(self.fragment.bundle_files_max / 8))
                .min(unread.len())
        };
        unread.drain(..count).map(|(file, _)| file).collect()
    }

    /// Runs the partial aggregate over files. At the end of the stream, the notes of the files move
    /// to the statement, and `has_notes` is set if there were any.
    fn execute(&self, files: &[PartitionedFile], has_notes: Arc<AtomicBool>) -> Result<States> {
        let file_notes = Notes::default();
        let states = self.fragment.execute(files, &file_notes, Arc::clone(&self.context))?;
        let notes = self.fragment.notes.clone();
        let end = stream::poll_fn(move |_| {
            has_notes.fetch_or(!file_notes.is_empty(), Ordering::Relaxed);
            notes.absorb(&file_notes);
            Poll::Ready(None)
        });
        Ok(states.chain(end).boxed())
    }

    /// Records a bundle in the index.
    fn add_to_index(&self, files: &[PartitionedFile]) {
        if let Fragment { index: Some(index), key, store, .. } = &*self.fragment
            && files.len() > 1
        {
            index.add(files, key, store);
        }
    }

    /// Derives the target size of bundles from the uncompressed size of some states.
    fn update_bundle_size(&mut self, states_len_bytes: usize) {
        let are_long = self.fragment.index.is_some() && states_len_bytes > STATE_LEN_SMALL_BYTES;
        self.bundle_len_bytes =
            if are_long { states_len_bytes as u64 * BUNDLE_LEN_FACTOR } else { 0 };
    }

    fn load(&mut self, files: &[PartitionedFile]) -> Option<Vec<RecordBatch>> {
        let mut bytes = self.fragment.store.load(&self.fragment.key.entry_key(files)?)?;
        if let Ok(len) = zstd::zstd_safe::get_frame_content_size(&bytes) {
            let len = usize::try_from(len?).ok().filter(|len| *len <= STATE_LEN_MAX_BYTES)?;
            bytes = self.decompressor.decompress(&bytes, len).ok()?;
        }
        self.update_bundle_size(bytes.len());
        let mut bytes = Buffer::from_vec(bytes);
        let (mut decoder, mut states) = (StreamDecoder::new(), Vec::new());
        while let Some(batch) = decoder.decode(&mut bytes).ok()? {
            states.push(batch);
        }
        decoder.finish().ok()?;
        (decoder.schema()? == self.fragment.partial.schema()).then_some(states)
    }

    /// Caches the states of files. Returns false if they are too large.
    fn store_states(&mut self, files: &[PartitionedFile], states: &[RecordBatch]) -> bool {
        let Some(key) = self.fragment.key.entry_key(files) else { return true };
        let writer = StreamWriter::try_new(Vec::new(), &self.fragment.partial.schema());
        let written = writer.and_then(|mut writer| {
            states.iter().try_for_each(|batch| writer.write(batch))?;
            writer.into_inner()
        });
        let Some(mut bytes) = written.ok().filter(|bytes| bytes.len() <= STATE_LEN_MAX_BYTES)
        else {
            return false;
        };
        self.update_bundle_size(bytes.len());
        if bytes.len() as u64 * UNCOMPRESSED_FACTOR <= len_bytes(files) {
            bytes.shrink_to_fit();
            self.fragment.store.insert(&key, bytes);
            return true;
        }
        // Sketches may be as large as their files, because they will soon be bundled with those of
        // other files.
        let share = if self.fragment.index.is_some() { 1 } else { STATE_SHARE_MAX };
        let len_max = (len_bytes(files) / share).max(STATE_LEN_SMALL_BYTES as u64);
        let compressed = self.compressor.compress(&bytes).ok();
        let Some(mut compressed) =
            compressed.filter(|compressed| compressed.len() as u64 <= len_max)
        else {
            return false;
        };
        compressed.shrink_to_fit();
        self.fragment.store.insert(&key, compressed);
        true
    }

    /// Counts states that are too large, and adds a note when that ends caching.
    fn record_oversized(&mut self) {
        self.oversized_count += 1;
        if self.oversized_count == OVERSIZED_MAX {
            let message = "the partial aggregates of these files are too large to cache, so reuse does not speed up this statement";
            self.fragment.notes.add(NoteKind::NotKept, message);
        }
    }
}

fn ready(states: Vec<RecordBatch>) -> States {
    stream::iter(states.into_iter().map(Ok)).boxed()
}

fn len_bytes(files: &[PartitionedFile]) -> u64 {
    files.iter().map(|file| file.object_meta.size).sum()
}

fn is_settled(file: &PartitionedFile) -> bool {
    file.extension::<FilePlan>().is_some_and(|plan| plan.file.is_settled())
}
