//! Writes each file of a directory again with other columns, under the same name.
//!
//! Invariant: the rows arrive in the order of the files, and each file gets as many as it had.

use std::collections::HashSet;

use datafusion::arrow::array::RecordBatch;
use swath_common::error::{Error, Result};
use swath_common::row_edits::RowEdits;
use swath_output::{PartitionedWriter, WrittenFile};
use swath_storage::load_record::Load;

use super::directory_writer::ChangedDirectory;
use super::writer::FileTable;
use crate::table::Staged;
use crate::table::change::ChangeWriter;

pub(super) struct DirectoryRewriter {
    /// The writer of the current file, and the number of rows that it still gets. It is dropped
    /// before the directory, which deletes the files that it has written.
    current: Option<(PartitionedWriter, u64)>,
    directory: ChangedDirectory,
    started_count: usize,
    written: Vec<WrittenFile>,
}

impl DirectoryRewriter {
    pub(super) fn new(directory: ChangedDirectory) -> Self {
        DirectoryRewriter { current: None, directory, started_count: 0, written: Vec::new() }
    }

    /// Finishes the files that have all their rows, until one needs more or none is left.
    fn advance(&mut self) -> Result<()> {
        while self.current.as_ref().is_none_or(|(_, remaining)| *remaining == 0) {
            if let Some((writer, _)) = self.current.take() {
                self.written.extend(writer.finish()?.unwrap_or_default());
            }
            let Some(file) = self.directory.dataset.files.get(self.started_count) else { break };
            let row_count = file.parquet_row_count()?;
            let writer = self.directory.change()?.replacement_writer(self.started_count)?;
            self.current = Some((writer, row_count));
            self.started_count += 1;
        }
        Ok(())
    }
}

fn miscounted() -> Error {
    Error::internal("a directory has other rows than the footers of its files count")
}

impl ChangeWriter for DirectoryRewriter {
    fn edit(&mut self, _file: usize, _edits: RowEdits) -> Result<()> {
        Err(Error::internal("a directory that is written again has no edits"))
    }

    fn insert(&mut self, rows: RecordBatch) -> Result<()> {
        let mut rest = self.directory.convert_rows(rows)?;
        while rest.num_rows() > 0 {
            let (writer, remaining) = self.current.as_mut().ok_or_else(miscounted)?;
            let count = (*remaining).min(rest.num_rows() as u64) as usize;
            writer.write(&rest.slice(0, count))?;
            *remaining -= count as u64;
            rest = rest.slice(count, rest.num_rows() - count);
            self.advance()?;
        }
        Ok(())
    }

    fn truncate(&mut self) -> Result<u64> {
        self.directory.check_writable()?;
        self.advance()?;
        self.directory.dataset.parquet_row_count()
    }

    fn load_record(&self) -> Result<HashSet<String>> {
        self.directory.load_record()
    }

    fn set_load(&mut self, load: Load) -> Result<()> {
        self.directory.set_load(load)
    }

    fn stage(self: Box<Self>) -> Result<Staged> {
        if self.current.is_some() {
            return Err(miscounted());
        }
        let DirectoryRewriter { directory, started_count, written, .. } = *self;
        let removed = (0..started_count).map(|idx| (idx, None)).collect();
        Ok(Staged::new(move || directory.commit(removed, written)))
    }
}
