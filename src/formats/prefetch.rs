//! Prefetching across the files and splits of a text scan on an object store.
//!
//! When a task opens a file or a split, it leases the start of it and of those that follow. Tasks
//! need no coordination, because leases on the same bytes share one request. The window grows with
//! the work that the task has done, so a scan that stops early has fetched little in vain.

use std::ops::Range;
use std::sync::Arc;

use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig};
use parking_lot::Mutex;
use swath_storage::object_store::{Lease, Object};

use super::csv::zone_map::RANGE_LEN_BYTES;
use super::file_source::FilePlan;

/// A split up to this length is leased whole, because its quotes are scanned before it is parsed.
const WHOLE_SPLIT_LEN_MAX_BYTES: u64 = 3 * RANGE_LEN_BYTES;
/// The leased part of anything else. Its reader fetches the rest.
const START_LEN_BYTES: u64 = 4 << 20;
const WINDOW_MAX_BYTES: u64 = 32 << 20;
const WINDOW_EXTENTS_MAX: usize = 32;
/// The window grows by this multiple of what the task opens.
const WINDOW_GROWTH: u64 = 4;

/// The bytes of a file or a split that are prefetched.
#[derive(Debug)]
struct Extent {
    object: Arc<Object>,
    range: Range<u64>,
}

impl PartialEq for Extent {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.object, &other.object) && self.range == other.range
    }
}

impl Extent {
    fn from_plan(plan: &FilePlan) -> Option<Self> {
        let object = Arc::clone(plan.file.as_object()?);
        let whole = 0..object.len_bytes();
        if plan.layout.format.capabilities().is_binary || plan.file.in_memory(&whole).is_some() {
            return None;
        }
        let mut range = plan.split.as_ref().map_or(whole, |split| split.splits.extent(split.idx));
        if plan.split.is_none() || plan.len_bytes() > WHOLE_SPLIT_LEN_MAX_BYTES {
            range.end = range.end.min(range.start + START_LEN_BYTES);
        }
        Some(Extent { object, range })
    }
}

/// The extents of a scan in order, each with the index of its file group.
type Extents = Arc<Vec<(usize, Extent)>>;

/// Lets the tasks of a scan share one list of extents.
#[derive(Debug, Clone, Default)]
pub(super) struct SharedExtents(Arc<Mutex<Extents>>);

impl SharedExtents {
    fn list(&self, groups: &[FileGroup]) -> Extents {
        let mut shared = self.0.lock();
        let mut extents = Vec::new();
        for (idx, group) in groups.iter().enumerate() {
            let plans = group.iter().filter_map(|file| file.extension::<FilePlan>());
            extents.extend(plans.filter_map(Extent::from_plan).map(|extent| (idx, extent)));
        }
        // Copies of a source may scan different files.
        if **shared != extents {
            *shared = Arc::new(extents);
        }
        Arc::clone(&shared)
    }
}

/// The prefetching of one task.
pub(super) struct Prefetcher {
    extents: Extents,
    /// The index after the extent that was opened last.
    next: usize,
    /// The file group of the task, until it turns out to take files from a queue of all groups.
    group: Option<usize>,
    has_limit: bool,
    window_len: u64,
    leases: Vec<Lease>,
}

impl Prefetcher {
    /// Returns `None` unless the files of the task start with an object.
    pub(super) fn new(
        shared: &SharedExtents,
        config: &FileScanConfig,
        partition: usize,
    ) -> Option<Self> {
        let first = config.file_groups.get(partition)?.iter().next()?.extension::<FilePlan>()?;
        first.file.as_object().map(|_| Prefetcher {
            extents: shared.list(&config.file_groups),
            next: 0,
            group: Some(partition),
            has_limit: config.limit.is_some(),
            window_len: 0,
            leases: Vec::new(),
        })
    }

    /// Moves the window to the file or split that the task is about to read.
    pub(super) fn advance_to(&mut self, plan: &FilePlan) {
        let Some(opened) = Extent::from_plan(plan) else { return };
        let rest = &self.extents[self.next..];
        let Some(at) = rest.iter().position(|(_, extent)| *extent == opened) else { return };
        self.next += at + 1;
        // A task that skips an extent of its own group has lost it to another task.
        self.group = self
            .group
            .filter(|own| rest[at].0 == *own && rest[..at].iter().all(|(group, _)| group != own));
        let is_read_whole = !self.has_limit || plan.split.is_some();
        let window_len = self.window_len.max(u64::from(is_read_whole));
        let (mut window, mut len) = (Vec::new(), 0);
        for (group, extent) in rest[at..].iter().take(WINDOW_EXTENTS_MAX) {
            if len >= window_len || self.group.is_some_and(|own| own != *group) {
                break;
            }
            len += extent.range.end.saturating_sub(extent.range.start);
            window.push(extent);
        }
        // The blocks before the window are released first, to make room for the new ones.
        self.leases = window.iter().map(|it| it.object.lease_existing(it.range.clone())).collect();
        self.leases.extend(window.iter().map(|it| it.object.prefetch(it.range.clone())));
        let growth = plan.len_bytes().min(WINDOW_MAX_BYTES) * WINDOW_GROWTH;
        self.window_len = (self.window_len + growth).min(WINDOW_MAX_BYTES);
    }
}
