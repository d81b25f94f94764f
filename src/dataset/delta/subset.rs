//! Access to chosen files of a Delta Lake table, for a statement that rewrites them.

use super::DeltaTable;
use crate::common::error::Result;
use crate::dataset::{Dataset, DatasetFile};
use crate::storage::delta::DataFile;

impl DeltaTable {
    /// The data files of this version, oldest first.
    pub(crate) fn files(&self) -> &[DataFile] {
        &self.0.files
    }

    /// The files at these positions of [`DeltaTable::files`] as a dataset, in the given order and
    /// with the partition columns last. Blocks.
    pub(crate) fn open_subset(&self, positions: &[usize]) -> Result<Dataset> {
        self.open_files(positions).map_err(|error| self.retry_if_superseded(error))
    }

    /// A file with its layout as stored, and its deleted rows. Blocks.
    pub(crate) fn open_stored(&self, file: &DataFile) -> Result<(DatasetFile, Vec<u64>)> {
        let layouts = self.0.opener.layouts();
        self.open_file(file, &layouts).map_err(|error| self.retry_if_superseded(error))
    }
}
