//! Read-ahead from object stores. The footers give the byte ranges of all row groups, so a task
//! that starts one also requests those after it, in its file and in the files that no task has
//! opened yet. The blocks count against the read-ahead budget of the store, and are dropped once
//! they are read.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_formats::parquet::Footer;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::Lease;

use super::program::Program;
use super::pruning::{Pruner, Survivors, required_values};
use super::row_groups::{RowGroupPart, list_row_groups};
use super::{SelectiveParquetSource, file_plan};

/// What one task requests ahead.
const WINDOW_BYTES: u64 = 32 << 20;
const WINDOW_REQUESTS: usize = 64;
/// What a scan requests before it starts. A dynamic filter may turn out to exclude it.
const EARLY_BYTES: u64 = 16 << 20;
/// Fetching a gap of this length costs less than another request.
const GAP_MAX_BYTES: u64 = 64 << 10;

/// Starts the read-ahead of the scans in a plan that will run later.
pub(crate) fn prefetch(plan: &Arc<dyn ExecutionPlan>) {
    let scan = plan.downcast_ref::<DataSourceExec>();
    if let Some((config, source)) =
        scan.and_then(DataSourceExec::downcast_to_file_source::<SelectiveParquetSource>)
        && let Some(scan) = source.read_ahead(config)
    {
        let mut scan = scan.lock();
        let window_bytes = scan.window_bytes.min(EARLY_BYTES);
        scan.request(source, None, window_bytes);
    }
    plan.children().into_iter().for_each(prefetch);
}

/// Whether Bloom filters let DataFusion's source fetch less of an object.
pub(super) fn has_bloom_filters(program: &Program, footer: &Footer) -> bool {
    footer.metadata.row_groups().first().is_some_and(|group| {
        required_values(program)
            .iter()
            .any(|(column, _)| group.column(column.leaf).bloom_filter_offset().is_some())
    })
}

/// The column chunks that a program reads of a row group, with near ones merged.
pub(super) fn chunk_ranges(program: &Program, footer: &Footer, group: usize) -> Vec<Range<u64>> {
    let chunks = program
        .leaves()
        .map(|column| footer.metadata.row_group(group).column(column.leaf).byte_range());
    let mut ranges: Vec<_> = chunks.map(|(start, len)| start..start + len).collect();
    ranges.sort_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let is_near = next.start <= last.end + GAP_MAX_BYTES;
        if is_near {
            last.end = last.end.max(next.end);
        }
        is_near
    });
    ranges
}

struct UnreadGroup {
    idx: usize,
    ranges: Vec<Range<u64>>,
    leases: Vec<Lease>,
}

struct ScanFile {
    file: PartitionedFile,
    /// In reading order; listed when the window reaches the file.
    groups: Option<VecDeque<UnreadGroup>>,
    /// Held for as long as `groups`.
    footer: Option<Footer>,
    survivors: Survivors,
    is_opened: bool,
}

/// The files of a scan, which all its tasks share.
pub(super) struct ReadAhead {
    files: Vec<ScanFile>,
    positions: HashMap<(usize, Option<i64>), usize>,
    program: Option<Program>,
    pruner: Pruner,
    /// Under a LIMIT or a top-N, this starts at 0 and grows with what was read.
    window_bytes: u64,
}

fn key(file: &PartitionedFile) -> Option<(usize, Option<i64>)> {
    let source: &Arc<SourceFile> = &file_plan(file)?.0.file;
    source
        .as_object()
        .map(|_| (Arc::as_ptr(source).addr(), file.range.as_ref().map(|range| range.start)))
}

impl ReadAhead {
    /// `None` for local files.
    pub(super) fn new(source: &SelectiveParquetSource, config: &FileScanConfig) -> Option<Self> {
        let (mut files, mut positions) = (Vec::new(), HashMap::new());
        for file in config.file_groups.iter().flat_map(|group| group.files()) {
            positions.insert(key(file)?, files.len());
            files.push(ScanFile {
                file: file.clone(),
                groups: None,
                footer: None,
                survivors: Survivors::default(),
                is_opened: false,
            });
        }
        let may_stop = config.limit.is_some() || source.preferred_order.is_some();
        let window_bytes = if may_stop { 0 } else { WINDOW_BYTES };
        Some(ReadAhead { files, positions, program: None, pruner: Pruner::default(), window_bytes })
    }

    /// The row groups of a file that our reader will fetch. Errors are left to that reader.
    fn list_groups(
        &mut self,
        source: &SelectiveParquetSource,
        position: usize,
    ) -> Option<VecDeque<UnreadGroup>> {
        let ScanFile { file, footer, .. } = &mut self.files[position];
        let (plan, _) = file_plan(file).filter(|(it, _)| it.file.in_memory(&(0..0)).is_none())?;
        let footer = &*footer.insert(source.footer(plan).ok()?);
        if !self.program.as_ref().is_some_and(|program| program.fits(footer)) {
            self.program = Program::new(source, footer).ok()?;
        }
        let program =
            self.program.as_ref().filter(|program| !has_bloom_filters(program, footer))?;
        let order = source.preferred_order.as_ref();
        let unread = |part: RowGroupPart| UnreadGroup {
            idx: part.row_group,
            ranges: chunk_ranges(program, footer, part.row_group),
            leases: Vec::new(),
        };
        Some(list_row_groups(footer, file, order).into_iter().map(unread).collect())
    }

    fn groups(
        &mut self,
        source: &SelectiveParquetSource,
        position: usize,
    ) -> &mut VecDeque<UnreadGroup> {
        let groups =
            self.files[position].groups.take().or_else(|| self.list_groups(source, position));
        self.files[position].groups.insert(groups.unwrap_or_default())
    }

    /// Fills the window after the `current` file of a task, or at the start of the scan.
    fn request(
        &mut self,
        source: &SelectiveParquetSource,
        current: Option<usize>,
        window_bytes: u64,
    ) {
        let (mut len_bytes, mut request_count) = (0, 0);
        for position in (current.unwrap_or(0)..self.files.len()).take(4 * WINDOW_REQUESTS) {
            if self.files[position].is_opened && current != Some(position)
                || self.groups(source, position).is_empty()
            {
                continue;
            }
            let ScanFile { file, groups, footer, survivors, .. } = &mut self.files[position];
            let Some((plan, _)) = file_plan(file) else { continue };
            let Some((object, footer)) = plan.file.as_object().zip(footer.as_ref()) else {
                continue;
            };
            let predicate = self.pruner.current(source);
            for group in groups.iter_mut().flatten() {
                if len_bytes >= window_bytes || request_count >= WINDOW_REQUESTS {
                    return;
                }
                if predicate
                    .is_some_and(|predicate| !survivors.contains(predicate, footer, group.idx))
                {
                    group.leases.clear();
                    continue;
                }
                // Blocks that exist are kept, and those that the budget refused before are tried
                // again.
                group.leases =
                    group.ranges.iter().map(|range| object.prefetch(range.clone())).collect();
                len_bytes += group.ranges.iter().map(|range| range.end - range.start).sum::<u64>();
                request_count += group.ranges.len();
            }
        }
    }
}

/// The position of one task in the read-ahead of its scan. Dropping it releases the rest of its
/// file.
pub(super) struct FileCursor {
    scan: Arc<Mutex<ReadAhead>>,
    position: usize,
}

impl FileCursor {
    pub(super) fn open(scan: &Arc<Mutex<ReadAhead>>, file: &PartitionedFile) -> Option<Self> {
        let mut shared = scan.lock();
        let position = *shared.positions.get(&key(file)?)?;
        shared.files[position].is_opened = true;
        Some(FileCursor { scan: Arc::clone(scan), position })
    }

    /// Moves past a row group, whose blocks the task must hold itself by now.
    pub(super) fn advance(&self, source: &SelectiveParquetSource, group: usize) {
        let mut scan = self.scan.lock();
        let groups = scan.groups(source, self.position);
        let count = groups.iter().position(|unread| unread.idx == group).map_or(0, |at| at + 1);
        let ranges = groups.drain(..count).next_back().map(|read| read.ranges).unwrap_or_default();
        let window_bytes = scan.window_bytes;
        scan.request(source, Some(self.position), window_bytes);
        scan.window_bytes = WINDOW_BYTES
            .min(window_bytes + ranges.iter().map(|range| range.end - range.start).sum::<u64>());
    }
}

impl Drop for FileCursor {
    fn drop(&mut self) {
        let file = &mut self.scan.lock().files[self.position];
        (file.groups, file.footer) = (None, None);
    }
}
