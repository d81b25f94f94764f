//! Access to chosen files of a Delta Lake table, for a compaction that rewrites them.

use super::DeltaTable;
use crate::common::error::Result;
use crate::dataset::Dataset;
use crate::storage::delta::DataFile;

impl DeltaTable {
    /// The data files of this version, oldest first.
    pub(crate) fn files(&self) -> &[DataFile] {
        &self.0.files
    }

    /// The files at these positions of [`DeltaTable::files`] as a dataset, in the given order and
    /// with the partition columns last. Blocks.
    pub(crate) fn open_subset(&self, positions: &[usize]) -> Result<Dataset> {
        self.open_files(positions)
    }
}
