//! Chooses which files of a scan share a [`FileBundle`].
//!
//! A bundle has a small share of the files and of the bytes before it. So a scan of few files has
//! none, and the number of entries grows with the logarithm of the number of files.

use std::sync::Arc;

use datafusion::catalog::Session;
use datafusion::datasource::listing::PartitionedFile;
use swath_formats::file_bundle::{AllowsBundles, FileBundle};
use swath_formats::parquet::ParquetReaderFactory;

use super::DatasetTable;
use crate::DatasetFile;

/// A bundle is at most one part in this many, ...
const SHARES_MIN: usize = 128;
/// ... and one part in this many of the work of a task.
const SHARES_PER_TASK: usize = 8;
/// With up to this many partitions, no bundle spans two, so GROUP BY a key needs no exchange.
const SEPARATE_PARTITIONS_MAX: usize = 1024;

pub(super) struct Bundler<'a> {
    table: &'a DatasetTable,
    /// `None` if the plan may have no bundles.
    share_count: Option<u64>,
    /// The last file, if another may join it.
    last: Option<&'a DatasetFile>,
    /// The files and the bytes of the last entry, and of all.
    current: (u64, u64),
    total: (u64, u64),
}

impl<'a> Bundler<'a> {
    pub(super) fn new(table: &'a DatasetTable, state: &dyn Session) -> Self {
        let count = SHARES_MIN.max(SHARES_PER_TASK * state.config().target_partitions()) as u64;
        let share_count = state.config().get_extension::<AllowsBundles>().map(|_| count);
        Bundler { table, share_count, last: None, current: (0, 0), total: (0, 0) }
    }

    /// Takes the next file, and returns whether it joins the entry of the one before.
    pub(super) fn joins(&mut self, file: &'a DatasetFile, may_join: bool) -> bool {
        // Read-ahead from a store needs an entry for each object.
        let may_join = may_join && file.source.as_object().is_none();
        let (last, len) = (self.last.take(), file.source.identity.len);
        let (count, len_bytes) = (self.current.0 + 1, self.current.1 + len);
        self.total = (self.total.0 + 1, self.total.1 + len);
        let may_mix = !(1..=SEPARATE_PARTITIONS_MAX).contains(&self.table.dataset.partitions.count);
        let joins = may_join
            && self.share_count.is_some_and(|shares| {
                count <= self.total.0 / shares && len_bytes <= self.total.1 / shares
            })
            && last.is_some_and(|last| may_mix || last.partition_values == file.partition_values);
        self.current = if joins { (count, len_bytes) } else { (1, len) };
        self.last = may_join.then_some(file);
        joins
    }
}

impl DatasetTable {
    /// One entry for several inspected files, each of which is read whole.
    pub(super) fn bundle(
        &self,
        files: &[&DatasetFile],
        readers: Option<Arc<ParquetReaderFactory>>,
    ) -> PartitionedFile {
        let len_bytes = files.iter().map(|file| file.source.identity.len).sum();
        let mut entry = PartitionedFile::new(files[0].source.name.clone(), len_bytes);
        if !self.dataset.options.filename
            && files.iter().all(|file| file.partition_values == files[0].partition_values)
        {
            entry.partition_values = self.constants_of(files[0]);
        }
        let position = |file: &&DatasetFile| self.dataset.files.element_offset(*file);
        let positions: Option<Vec<usize>> = files.iter().map(position).collect();
        let positions = positions.expect("a scan reads files of its dataset");
        let (dataset, file_counts) = (Arc::clone(&self.dataset), self.file_counts);
        let schema = Arc::clone(&self.schema);
        let table = DatasetTable { dataset, schema, known: Default::default(), file_counts };
        let member = Arc::new(move |idx: usize| {
            let file = &table.dataset.files[positions[idx]];
            let plan = table.plan_of(file).expect("a scan has no file whose inspection failed");
            readers
                .iter()
                .cloned()
                .fold(table.plan_file(file, plan), PartitionedFile::with_extension)
        });
        entry.with_extension(FileBundle { file_count: files.len(), member })
    }
}
