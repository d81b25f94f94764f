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
use zstd::bulk::{Compressor, Decompressor};

use super::multi_file::Bundle;
use super::{FILES_REUSED, Fragment};
use crate::common::notes::{Counts, NoteKind, Notes};
use crate::exec::phase;
use crate::formats::file_source::FilePlan;

/// States of one file are kept up to this length when packed, whatever the file's, ...
const STATE_LEN_SMALL_BYTES: usize = 64 * 1024;
/// ... up to this share of the file, and never beyond the last.
const STATE_SHARE_MAX: u64 = 20;
const STATE_LEN_MAX_BYTES: usize = 64 << 20;
/// After so many files whose states were too large a task reads the others as if nothing were to be kept.
const REFUSED_MAX: usize = 2;
/// Files are bundled until they are so many times as long as their states.
const BUNDLE_LEN_FACTOR: u64 = 1000;
/// So many bundles that are much shorter, as those of files that came one by one, are kept as one more.
const SHORT_BUNDLES_MAX: usize = 8;
/// States are not packed where their files are so many times as long.
const UNPACKED_FACTOR: u64 = 25;
/// Fast rather than small.
const PACKING_LEVEL: i32 = 1;

type States = BoxStream<'static, Result<RecordBatch>>;

/// Files that have to be read, and whether each may be read with others.
type Unread = VecDeque<(PartitionedFile, bool)>;

/// What tasks have still to read or load: whichever is done first takes more. Who adds files stays until there are none.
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
    /// Own bundles that were not looked for yet.
    bundles: Vec<Bundle>,
    has_just_loaded: bool,
    /// Own files of which nothing was kept; they go into the queue together, so that neighbours stay neighbours.
    unread: Unread,
    queue: Queue,
    /// Bundles that were loaded and are short.
    short: Vec<(Vec<PartitionedFile>, Vec<RecordBatch>)>,
    /// How long the files of a bundle should be, by the last states.
    bundle_len_bytes: u64,
    /// Its tables are longer than most states; they are made once.
    packer: Compressor<'static>,
    unpacker: Decompressor<'static>,
    /// How often states were too large to keep.
    refused_count: usize,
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
            short: Vec::new(),
            bundle_len_bytes: 0,
            packer: Compressor::new(PACKING_LEVEL)?,
            unpacker: Decompressor::new()?,
            refused_count: 0,
            reused: MetricBuilder::new(metrics).counter(FILES_REUSED, partition),
            work: MetricBuilder::new(metrics).elapsed_compute(partition),
        })
    }

    /// The states of all files.
    pub(super) fn states(mut self, bundles: Vec<Bundle>) -> States {
        self.bundles = bundles;
        let next = async |mut task: Task| {
            let states = match task.next_bundle() {
                Some(bundle) => ready(task.kept(bundle).await?),
                None => match task.next_unread() {
                    files if files.is_empty() => return Ok(None),
                    files => task.computed(files).await?,
                },
            };
            Ok::<_, DataFusionError>(Some((states, task)))
        };
        stream::try_unfold(self, next).try_flatten().boxed()
    }

    /// What is to be loaded next, the last first: new files mostly have the last names. None if files are to be read
    /// now, while others load.
    fn next_bundle(&mut self) -> Option<Bundle> {
        if std::mem::take(&mut self.has_just_loaded) && !self.unread.is_empty() {
            self.queue.bundles.lock().append(&mut self.bundles);
            return None;
        }
        self.bundles.pop().or_else(|| self.queue.bundles.lock().pop())
    }

    /// The states of a bundle from the store; none if its files have to be read.
    async fn kept(&mut self, Bundle { files, was_tried }: Bundle) -> Result<Vec<RecordBatch>> {
        let Some(states) = self.load(&files) else {
            for file in files.into_iter().rev() {
                let may_join = !was_tried && is_settled(&file);
                self.unread.push_front((file, may_join));
            }
            return Ok(Vec::new());
        };
        let counts = self.fragment.notes.counts();
        self.has_just_loaded = true;
        self.reused.add(files.len());
        Counts::bump(&counts.files_reused, files.len() as u64);
        Counts::bump(&counts.bytes_passed, len_bytes(&files));
        let may_wait = self.bundle_len_bytes / BUNDLE_LEN_FACTOR
            <= (STATE_LEN_MAX_BYTES / SHORT_BUNDLES_MAX) as u64;
        if may_wait && 2 * len_bytes(&files) < self.bundle_len_bytes {
            self.short.push((files, states.clone()));
        }
        if self.short.len() == SHORT_BUNDLES_MAX {
            self.bundle_short().await?;
        }
        Ok(states)
    }

    /// Keeps the short bundles as one; they stay, for the day on which one of its files changes.
    async fn bundle_short(&mut self) -> Result<()> {
        let (files, states): (Vec<_>, Vec<_>) = self.short.drain(..).unzip();
        let partial = &self.fragment.partial;
        let states = MemorySourceConfig::try_new_exec(&[states.concat()], partial.schema(), None)?;
        let reduced = Arc::new(phase(partial, AggregateMode::PartialReduce, states)?);
        let (files, states) = (files.concat(), collect(reduced, Arc::clone(&self.context)).await?);
        if self.keep(&files, &states) {
            self.enter(&files);
        }
        Ok(())
    }

    /// The states of files that have to be read.
    async fn computed(&mut self, files: Vec<PartitionedFile>) -> Result<States> {
        if self.refused_count >= REFUSED_MAX {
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
                // Too much to keep: nothing more is held back.
                self.refuse();
                return Ok(ready(states).chain(rest).boxed());
            }
        }
        // Also if they are not kept: one file that gives a note shall not have the others read each time.
        self.enter(&files);
        let may_keep = !has_notes.load(Ordering::Relaxed) && files.iter().all(is_settled);
        if may_keep && !self.keep(&files, &states) {
            self.refuse();
        }
        Ok(ready(states))
    }

    /// The next file, with those behind it if states are long or not kept; none at the end.
    fn next_unread(&mut self) -> Vec<PartitionedFile> {
        let mut unread = self.queue.unread.lock();
        unread.append(&mut self.unread);
        let (share, mut len) = (unread.len().div_ceil(self.queue.task_count), 0);
        let joining = unread.iter().take(self.fragment.bundle_files_max);
        let joining = joining.take_while(|(file, may_join)| {
            len += file.object_meta.size;
            *may_join && len <= self.bundle_len_bytes
        });
        let count = if self.refused_count >= REFUSED_MAX {
            share
        } else {
            // The last ones are shorter, so that tasks end together; but each has to be loaded.
            joining
                .count()
                .max(1)
                .min(share.max(self.fragment.bundle_files_max / 8))
                .min(unread.len())
        };
        unread.drain(..count).map(|(file, _)| file).collect()
    }

    /// Computes the states of files. When they end, the notes of the files move to the statement,
    /// and `has_notes` says whether there were any.
    fn execute(&self, files: &[PartitionedFile], has_notes: Arc<AtomicBool>) -> Result<States> {
        let own_notes = Notes::default();
        let states = self.fragment.execute(files, &own_notes, Arc::clone(&self.context))?;
        let notes = self.fragment.notes.clone();
        let end = stream::poll_fn(move |_| {
            has_notes.fetch_or(!own_notes.is_empty(), Ordering::Relaxed);
            notes.absorb(&own_notes);
            Poll::Ready(None)
        });
        Ok(states.chain(end).boxed())
    }

    /// Tells the index of a bundle.
    fn enter(&self, files: &[PartitionedFile]) {
        if let Fragment { index: Some(index), key, store, .. } = &*self.fragment
            && files.len() > 1
        {
            index.add(files, key, store);
        }
    }

    /// Takes in how long states are before they are packed.
    fn learn(&mut self, states_len_bytes: usize) {
        let are_long = self.fragment.index.is_some() && states_len_bytes > STATE_LEN_SMALL_BYTES;
        self.bundle_len_bytes =
            if are_long { states_len_bytes as u64 * BUNDLE_LEN_FACTOR } else { 0 };
    }

    fn load(&mut self, files: &[PartitionedFile]) -> Option<Vec<RecordBatch>> {
        let mut bytes = self.fragment.store.load(&self.fragment.key.of(files)?)?;
        if let Ok(len) = zstd::zstd_safe::get_frame_content_size(&bytes) {
            let len = usize::try_from(len?).ok().filter(|len| *len <= STATE_LEN_MAX_BYTES)?;
            bytes = self.unpacker.decompress(&bytes, len).ok()?;
        }
        self.learn(bytes.len());
        let mut bytes = Buffer::from_vec(bytes);
        let (mut decoder, mut states) = (StreamDecoder::new(), Vec::new());
        while let Some(batch) = decoder.decode(&mut bytes).ok()? {
            states.push(batch);
        }
        decoder.finish().ok()?;
        (decoder.schema()? == self.fragment.partial.schema()).then_some(states)
    }

    /// Keeps the states of files; false if they are too large.
    fn keep(&mut self, files: &[PartitionedFile], states: &[RecordBatch]) -> bool {
        let Some(key) = self.fragment.key.of(files) else { return true };
        let writer = StreamWriter::try_new(Vec::new(), &self.fragment.partial.schema());
        let written = writer.and_then(|mut writer| {
            states.iter().try_for_each(|batch| writer.write(batch))?;
            writer.into_inner()
        });
        let Some(mut bytes) = written.ok().filter(|bytes| bytes.len() <= STATE_LEN_MAX_BYTES)
        else {
            return false;
        };
        self.learn(bytes.len());
        if bytes.len() as u64 * UNPACKED_FACTOR <= len_bytes(files) {
            bytes.shrink_to_fit();
            self.fragment.store.keep(&key, bytes);
            return true;
        }
        // Sketches are soon loaded with those of other files: they may be as long as their own.
        let share = if self.fragment.index.is_some() { 1 } else { STATE_SHARE_MAX };
        let len_max = (len_bytes(files) / share).max(STATE_LEN_SMALL_BYTES as u64);
        let packed = self.packer.compress(&bytes).ok();
        let Some(mut packed) = packed.filter(|packed| packed.len() as u64 <= len_max) else {
            return false;
        };
        packed.shrink_to_fit();
        self.fragment.store.keep(&key, packed);
        true
    }

    /// Counts states that are too large, and says when that is enough to keep no more.
    fn refuse(&mut self) {
        self.refused_count += 1;
        if self.refused_count == REFUSED_MAX {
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
