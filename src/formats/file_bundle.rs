//! File bundles: one entry of a scan that stands for many small files.
//!
//! DataFusion's entry for a file takes about 600 bytes, and optimizer rules copy all of them several
//! times. The members of a bundle get their entries only when a task reaches them.
//!
//! Invariant: a plan has bundles only if it asked for them with [`AllowsBundles`], because only our
//! own sources can open one.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileOpenFuture, FileOpener, FileScanConfig};
use datafusion::error::Result;
use futures::{FutureExt, StreamExt, TryStreamExt};

/// An extension of a session's configuration: scans may have bundles.
#[derive(Debug)]
pub struct AllowsBundles;

/// An extension of an entry, which has the total size and the merged statistics of the members. It
/// has partition values only if they all have the same.
#[derive(Clone)]
pub struct FileBundle {
    pub file_count: usize,
    /// Makes the entry of the member at a position.
    pub member: Arc<dyn Fn(usize) -> PartitionedFile + Send + Sync>,
}

impl FileBundle {
    /// The members of an entry, if it is a bundle. A byte range selects the same share of them.
    fn members(entry: &PartitionedFile) -> Option<impl Iterator<Item = PartitionedFile> + use<>> {
        let FileBundle { file_count, member } = entry.extension::<FileBundle>()?.clone();
        let position = |offset: i64| {
            let scaled = u128::from(offset.unsigned_abs()) * file_count as u128;
            (scaled / u128::from(entry.object_meta.size.max(1))) as usize
        };
        let range = entry.range.as_ref().map(|it| position(it.start)..position(it.end));
        Some(range.unwrap_or(0..file_count).map(move |idx| member(idx)))
    }

    /// Makes an opener of files open bundles too. It skips the entries that `is_pruned` accepts.
    pub fn opener(
        files: Arc<dyn FileOpener>,
        is_pruned: impl Fn(&PartitionedFile) -> bool + Send + Sync + 'static,
    ) -> Arc<dyn FileOpener> {
        Arc::new(BundleOpener { files, is_pruned: Box::new(is_pruned) })
    }
}

/// The number of files that an entry without a byte range stands for.
pub fn count_members(entry: &PartitionedFile) -> usize {
    entry.extension::<FileBundle>().map_or(1, |bundle| bundle.file_count)
}

/// The members of an entry, or else the entry itself.
pub fn unbundle(entry: &PartitionedFile) -> impl Iterator<Item = Cow<'_, PartitionedFile>> {
    let members = FileBundle::members(entry);
    let itself = members.is_none().then_some(Cow::Borrowed(entry));
    members.into_iter().flatten().map(Cow::Owned).chain(itself)
}

/// The files and splits of a scan.
pub fn scanned_files(config: &FileScanConfig) -> impl Iterator<Item = Cow<'_, PartitionedFile>> {
    config.file_groups.iter().flat_map(|group| group.files()).flat_map(unbundle)
}

struct BundleOpener {
    files: Arc<dyn FileOpener>,
    is_pruned: Box<dyn Fn(&PartitionedFile) -> bool + Send + Sync>,
}

impl FileOpener for BundleOpener {
    fn open(&self, entry: PartitionedFile) -> Result<FileOpenFuture> {
        let Some(members) = FileBundle::members(&entry) else { return self.files.open(entry) };
        let (files, count) =
            (Arc::clone(&self.files), if (self.is_pruned)(&entry) { 0 } else { usize::MAX });
        let opened = futures::stream::iter(members.take(count)).then(move |file| {
            let opening = files.open(file);
            async move { opening?.await }
        });
        Ok(std::future::ready(Ok(opened.try_flatten().boxed())).boxed())
    }
}
