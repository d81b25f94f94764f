//! Access to chosen files of a Delta Lake table, for a statement that rewrites them.

use swath_common::error::Result;
use swath_storage::delta::DataFile;

use super::DeltaTable;
use crate::{Dataset, DatasetFile};

impl DeltaTable {
    /// The data files of this version, oldest first.
    pub fn files(&self) -> &[DataFile] {
        &self.0.files
    }

    /// The files at these positions of [`DeltaTable::files`] as a dataset, in the given order and
    /// with the partition columns last. Blocks.
    pub fn open_subset(&self, positions: &[usize]) -> Result<Dataset> {
        self.open_files(positions, None).map_err(|error| self.retry_if_superseded(error))
    }

    /// A file with its layout as stored, and its deleted rows. Blocks.
    pub fn open_stored(&self, file: &DataFile) -> Result<(DatasetFile, Vec<u64>)> {
        let found = self.find_file(file, &Default::default());
        let (source, deleted_rows) = found.map_err(|error| self.retry_if_superseded(error))?;
        let stored = DatasetFile::from_source(source, &self.0.opener.layouts());
        let partition_values = file.partition_values.as_slice().into();
        Ok((DatasetFile { partition_values, ..stored }, deleted_rows))
    }
}
