//! Changes to the rows of a catalog table: data files with edits are replaced, and new rows go to
//! one more file. Small files at the end of the table are merged into that one.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use swath_common::error::Result;
use swath_common::row_edits::RowEdits;
use swath_dataset::Dataset;
use swath_dataset::provider::row_ids::with_row_ids;
use swath_exec::spool::Spool;
use swath_output::patch::{PatchOptions, Patcher};
use swath_output::{OutputFormat, RowWriter};
use swath_sql::binder::definition::Definition;
use swath_storage::load_record::Load;

use super::{data_file_options, kept_file_count, read_data_files, stage_files};
use crate::catalog::store::{DataWriter, StagedFile};
use crate::catalog::stored::Catalog;
use crate::catalog::table::StoredTable;
use crate::runtime::executor::Executor;
use crate::table::Staged;
use crate::table::change::{ChangeTarget, ChangeWriter};
use crate::table::context::Context;
use crate::table::memory_writer::EditedBatches;
use crate::table::validator::conform;

struct StoredWriter {
    catalog: Arc<Catalog>,
    table: Arc<StoredTable>,
    executor: Executor,
    dataset: Dataset,
    /// The data files after the change. Until it is finished, those before the small ones.
    files: Vec<String>,
    /// A batch for each small file.
    small_files: EditedBatches,
    patcher: Patcher,
    /// The index of the file that each of the first staged files replaces.
    patched: Vec<usize>,
    appender: Option<Box<dyn RowWriter>>,
    staged: Vec<(StagedFile, DataWriter)>,
    load: Option<Load>,
}

pub(super) async fn open_stored(
    context: &dyn Context,
    table: Arc<StoredTable>,
    definition: Definition,
) -> Result<ChangeTarget> {
    let schema = Arc::clone(&definition.schema);
    let catalog = Arc::clone(&context.catalog().open_snapshot()?.catalog);
    let dataset = catalog.open_dataset(&schema, &table.files)?;
    let rows = match table.files.is_empty() {
        true => Arc::new(Spool::from_batches(&schema, &[])),
        false => with_row_ids(&dataset)?,
    };
    let (kept, small) = table.files.split_at(kept_file_count(&catalog, &table.files));
    let mut small_files = EditedBatches::default();
    for file in small.chunks(1) {
        small_files.push(concat_batches(&schema, &read_data_files(context, &table, file).await?)?);
    }
    let writer = Box::new(StoredWriter {
        files: kept.to_vec(),
        catalog,
        table,
        executor: context.executor().clone(),
        dataset,
        small_files,
        patcher: Patcher::new(),
        patched: Vec::new(),
        appender: None,
        staged: Vec::new(),
        load: None,
    });
    Ok(ChangeTarget { definition, rows, writer })
}

impl StoredWriter {
    fn stage_file(&mut self) -> Result<DataWriter> {
        let (staged, file) = self.catalog.store.stage(&self.table.name, &self.executor.runtime)?;
        self.staged.push((staged, file.clone()));
        Ok(file)
    }

    /// Writes the rows of the small files, and then `rows`. No edit can follow, because only a
    /// partitioned table gets new rows between its edits.
    fn append(&mut self, rows: Option<RecordBatch>) -> Result<()> {
        let (schema, catalog) = (self.table.schema()?, Arc::clone(&self.catalog));
        let failed = |error| catalog.store.cannot_write(&error);
        for batch in self.small_files.take()?.into_iter().chain(rows) {
            let appender = match self.appender.take() {
                Some(appender) => appender,
                None => {
                    let file = self.stage_file()?;
                    let options = data_file_options(&self.executor, &catalog);
                    OutputFormat::Parquet
                        .file_writer(Box::new(file), &schema, &options)
                        .map_err(failed)?
                }
            };
            let batch = conform(batch.columns(), &schema)?;
            self.appender.insert(appender).write(&batch).map_err(failed)?;
        }
        Ok(())
    }
}

impl ChangeWriter for StoredWriter {
    fn edit(&mut self, file: usize, edits: RowEdits) -> Result<()> {
        if let Some(small) = file.checked_sub(self.files.len()) {
            return self.small_files.edit(small, &edits);
        }
        if self.patched.last() != Some(&file) {
            let options = PatchOptions {
                fields: self.table.schema()?.fields().iter().cloned().map(Some).collect(),
                matches_field_ids: false,
                deleted_rows: Vec::new(),
                thread_count: self.executor.runtime.thread_count(),
                memory_bytes: self.executor.runtime.row_group_len_max_bytes(),
                commit_point: self.executor.cancellation.commit_point.clone(),
            };
            let (source, output) =
                (Arc::clone(&self.dataset.files[file].source), self.stage_file()?);
            self.patcher.start_file(source, options, Box::new(move || Ok(Box::new(output))))?;
            self.patched.push(file);
        }
        self.patcher.edit(edits)
    }

    fn insert(&mut self, rows: RecordBatch) -> Result<()> {
        self.append(Some(rows))
    }

    fn truncate(&mut self) -> Result<u64> {
        (self.files, self.small_files) = Default::default();
        self.dataset.parquet_row_count()
    }

    fn load_record(&self) -> Result<HashSet<String>> {
        Ok(self.table.load_record())
    }

    fn set_load(&mut self, load: Load) -> Result<()> {
        self.load = Some(load);
        Ok(())
    }

    fn stage(mut self: Box<Self>) -> Result<Staged> {
        self.append(None)?;
        let failed = |error| self.catalog.store.cannot_write(&error);
        self.appender.take().map_or(Ok(()), |appender| appender.finish()).map_err(failed)?;
        let mut files: Vec<Option<String>> = self.files.drain(..).map(Some).collect();
        let mut names = self.staged.iter().map(|(staged, _)| staged.name().to_string());
        for (file, footer) in self.patched.iter().zip(self.patcher.finish()?) {
            files[*file] = names.next().filter(|_| footer.is_some());
        }
        self.files = files.into_iter().flatten().chain(names).collect();
        self.staged.retain(|(staged, _)| self.files.iter().any(|name| name == staged.name()));
        self.staged.iter().try_for_each(|(_, file)| file.finish()).map_err(failed)?;
        // This also fails for a file that would not read back with the types of its table.
        self.catalog.scan(&self.dataset.schema, &self.files)?;
        let StoredWriter { catalog, table, executor, files, staged, load, .. } = *self;
        let staged = staged.into_iter().map(|(staged, _)| staged).collect();
        Ok(stage_files((catalog, executor, table), (&files[..], staged), load))
    }
}
