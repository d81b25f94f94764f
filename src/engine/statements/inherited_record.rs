//! What the target of a write inherits from the tables and files that the write has read. Without
//! it, the next load would add their rows again, including those that were deleted.
//!
//! ```text
//! all rows of a loaded table     its entries: a load skips their files
//! some rows of a loaded table    traces of its files: a load of one of them stops
//! rows of plain files            traces of those files
//! ```
//!
//! A directory or Delta table without entries gets no traces, so that an export has no record. Its
//! first load compares the values of the new files with its rows.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_dataset::Dataset;
use swath_dataset::listing::{StorageContext, canonical_address};
use swath_dataset::provider::DatasetTable;
use swath_output::commit::JOURNAL;
use swath_sql::binder::definition::TableKind;
use swath_storage::load_record::{Load, LoadRecord, Trace, concurrent_load};
use swath_storage::object_store::{is_url, shown};

use crate::catalog::names::relation_key;
use crate::planner::Planner;
use crate::planner::load_records::{path_of, read_record_at};
use crate::planner::read_tables::{ReadTable, ReadTables};

/// The inputs of one write.
#[derive(Default)]
pub(super) struct Inheritance(Vec<ReadTable>);

impl Inheritance {
    /// Plans the queries of a write, and also returns the tables that they scan.
    pub(super) async fn find<'a, T>(
        planner: &mut Planner<'a>,
        plan: impl AsyncFnOnce(&mut Planner<'a>) -> Result<T>,
    ) -> Result<(T, Self)> {
        let tables = ReadTables::default();
        let outer = planner.inherited.read_tables.replace(Arc::clone(&tables));
        let planned = plan(planner).await;
        planner.inherited.read_tables = outer;
        let tables = std::mem::take(&mut *tables.lock());
        Ok((planned?, Inheritance(tables)))
    }

    /// `rows` is the plan of the new rows, if all of them are written. Returns `None` if there is
    /// nothing to inherit.
    pub(super) fn for_rows(self, rows: Option<&Arc<dyn ExecutionPlan>>) -> Option<Self> {
        let mut tables = self.0;
        tables.iter_mut().for_each(|table| table.is_whole &= rows.is_some());
        // A copy of only the columns is a new table, into which all files are to be loaded.
        let has_no_rows = rows.is_some_and(|plan| plan.is::<EmptyExec>());
        tables.retain(|table| table.is_whole || !has_no_rows);
        (!tables.is_empty()).then_some(Inheritance(tables))
    }

    /// KEEP_LOAD_RECORD: the first loaded table counts as copied whole. Any other may only serve
    /// to look values up.
    pub(super) fn keep_first(&mut self, planner: &Planner<'_>) -> Result<()> {
        let (storage, mut kept) = (&planner.executor.storage, None);
        for table in &mut self.0 {
            let (parts, directories) = read_record(table, storage)?;
            if !LoadRecord::decode(&parts)?.has_files() {
                continue;
            }
            if kept.is_none() {
                if !has_all_files(table, &directories, storage) {
                    let named = canonical_address(&path_of(&table.locations[0], storage));
                    let is_outdated = named.as_slice() == directories;
                    return Err(if is_outdated { concurrent_load() } else { cannot_keep() });
                }
                (table.is_whole, kept) = (true, Some(parts));
            } else if !table.is_whole && kept.as_ref() != Some(&parts) {
                let location = table.locations.first().map(|it| format!("'{}'", shown(it)));
                let name = location.unwrap_or_else(|| table.name.to_string());
                let message = format!(
                    "KEEP_LOAD_RECORD keeps the record of the first table, but not that of {name}; COPY INTO needs the option ON_UNRECORDED for its files"
                );
                planner.executor.notes.add(NoteKind::Duplicate, message);
            }
        }
        kept.map(drop).ok_or_else(cannot_keep)
    }

    /// The parts of the record of a new table in memory or in the catalog. It keeps those of the
    /// table with this key, which it replaces, if it is computed from that.
    pub(super) fn for_new_table(
        mut self,
        planner: &Planner<'_>,
        key: &str,
    ) -> Result<HashSet<String>> {
        let replaced = self.0.extract_if(.., |table| relation_key(&table.name) == key);
        let mut parts: HashSet<String> = replaced.flat_map(|table| table.parts).collect();
        let (added, _) = self.find_added(planner, &parts, true)?;
        parts.extend(added.encode(usize::MAX));
        Ok(parts)
    }

    /// The change to the record of a table, which has the parts `base`. That is `None` if the write
    /// replaces the record. `has_rows` is set if the table may keep earlier rows.
    pub(super) async fn into_load(
        self,
        planner: &Planner<'_>,
        (has_rows, kind): (Option<impl Future<Output = Result<bool>>>, TableKind),
        base: Option<HashSet<String>>,
    ) -> Result<Option<Load>> {
        let parts = base.clone().unwrap_or_default();
        let needs_traces = kind != TableKind::Files;
        let (mut added, was_loaded) = self.find_added(planner, &parts, needs_traces)?;
        if !was_loaded
            && added.has_files()
            && let Some(has_rows) = has_rows
            && has_rows.await.unwrap_or(true)
        {
            added.traces.push(Trace::ANY_FILE);
        }
        let is_empty = !added.has_files() && added.traces.is_empty();
        Ok((!is_empty).then_some(Load { base, added, is_inherited: true, ..Load::default() }))
    }

    /// Returns the entries that the record `base` lacks, and whether it has files.
    fn find_added(
        mut self,
        planner: &Planner<'_>,
        base: &HashSet<String>,
        needs_traces: bool,
    ) -> Result<(LoadRecord, bool)> {
        let storage = &planner.executor.storage;
        let (mut known, mut added) = (LoadRecord::decode(base)?, LoadRecord::default());
        let keeps_traces =
            |added: &LoadRecord| needs_traces || known.has_files() || added.has_files();
        let mut datasets = Vec::new();
        self.0.sort_by_key(|table| !table.is_whole);
        for table in &self.0 {
            if !table.is_whole && !keeps_traces(&added) {
                break;
            }
            let (parts, directories) = read_record(table, storage)?;
            // The target itself.
            if !parts.is_empty() && parts == *base {
                continue;
            }
            datasets.extend(plain_files(table));
            let mut record = LoadRecord::decode(&parts)?;
            if !record.is_incomplete() {
                record.traces.retain(|it| ![Trace::ANY_FILE, Trace::SETTLED].contains(it));
            }
            if table.is_whole && has_all_files(table, &directories, storage) {
                added.extend(&record);
            } else {
                added.traces.extend(record.file_traces());
                added.traces.extend(record.traces);
            }
        }
        if !keeps_traces(&added) {
            return Ok((LoadRecord::default(), false));
        }
        added.traces.extend(datasets.into_iter().flat_map(Dataset::file_traces));
        let loaded: Vec<Trace> = known.file_traces().chain(added.file_traces()).collect();
        known.traces.extend(loaded);
        added.remove_known(&known);
        Ok((added, known.has_files()))
    }
}

fn cannot_keep() -> Error {
    Error::sql("KEEP_LOAD_RECORD does not apply to this statement").hint(
        "it needs a query of a table that COPY INTO has loaded, and a target that is a Delta table or a local Parquet directory",
    )
}

fn plain_files(table: &ReadTable) -> Option<&Dataset> {
    let files = table.provider.downcast_ref::<DatasetTable>()?;
    (!table.locations.is_empty()).then(|| files.dataset().as_ref())
}

/// The parts of the record of a table, and the directories that they are from.
fn read_record(
    table: &ReadTable,
    storage: &StorageContext,
) -> Result<(HashSet<String>, Vec<PathBuf>)> {
    #[cfg(feature = "delta")]
    if let Some(delta) = table.provider.downcast_ref::<swath_dataset::delta::DeltaTable>() {
        return Ok((delta.version().load_record()?, Vec::new()));
    }
    let (mut parts, mut directories, mut seen) = (table.parts.clone(), Vec::new(), HashSet::new());
    for location in table.locations.iter().filter(|it| !is_url(it)) {
        // A pattern, a partition or a file may be part of a loaded directory.
        let path = Path::new(".").join(path_of(location, storage));
        let existing = path.ancestors().find_map(canonical_address).unwrap_or_default();
        for directory in existing.ancestors() {
            if seen.insert(directory.to_path_buf()) && directory.join(JOURNAL).is_dir() {
                let found = read_record_at(directory, storage)?;
                directories.extend((!found.is_empty()).then(|| directory.to_path_buf()));
                parts.extend(found);
            }
        }
    }
    Ok((parts, directories))
}

fn has_all_files(table: &ReadTable, directories: &[PathBuf], storage: &StorageContext) -> bool {
    let dataset = plain_files(table);
    directories.iter().all(|path| dataset.is_some_and(|it| it.has_all_files_of(path, storage)))
}
