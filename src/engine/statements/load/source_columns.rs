//! The columns of the source: what the record knows of them before a load, and what the load adds.

use std::sync::Arc;

use swath_common::error::Result;
use swath_dataset::columns::earlier_loads::EarlierLoads;
use swath_sql::locations::sources::Source;
use swath_storage::load_record::{Document, LoadRecord, SourceColumn, SourceColumns};

use super::new_files::NewFiles;
use super::query::Selection;
use crate::planner::Planner;

pub(super) struct KnownColumns {
    pub(super) earlier: Arc<EarlierLoads>,
    /// The source, the number of this load, and the last columns that the record has for it.
    recorded: SourceColumns,
    /// Those of its loaded files, if an earlier release has recorded them without their columns.
    inspected: Option<Vec<SourceColumn>>,
}

impl KnownColumns {
    pub(super) async fn find(
        planner: &Planner<'_>,
        source: &Source,
        record: &LoadRecord,
        files: &NewFiles,
    ) -> Result<Self> {
        let id = files.files.first().map_or(0, |it| it.entry.source_id());
        let generation = files.history.next_generation();
        let mut sources = record.source_columns()?;
        let last = sources.iter().filter(|it| it.source == id).max_by_key(|it| it.generation);
        let columns = last.map(|it| it.columns.clone()).unwrap_or_default();
        let earlier =
            |sources| Arc::new(EarlierLoads::new(&record.columns, sources, id, &source.options));
        let mut inspected = None;
        if last.is_none() {
            inspected = inspect_loaded(planner, source, files, earlier(sources.clone())).await;
            let columns = inspected.iter().cloned();
            sources.extend(columns.map(|columns| SourceColumns {
                generation,
                source: id,
                columns,
            }));
        }
        let recorded = SourceColumns { generation, source: id, columns };
        Ok(KnownColumns { earlier: earlier(sources), recorded, inspected })
    }

    /// What a load adds to the record, if it has changed the columns. It has read `selection`.
    pub(super) fn to_document(&self, selection: Option<&Selection>) -> Result<Option<Document>> {
        let read = selection.and_then(|selection| {
            let dataset = selection.dataset.as_deref()?;
            Some(dataset.options.earlier_loads.as_ref()?.new_columns(dataset, &selection.uses))
        });
        let columns = read.or_else(|| self.inspected.clone());
        let changed = columns.filter(|columns| *columns != self.recorded.columns);
        changed.map(|columns| SourceColumns { columns, ..self.recorded }.to_document()).transpose()
    }
}

/// The columns of the loaded files that the source still has. `None` if there are none, or if they
/// cannot be read together, which is no reason to refuse new files.
async fn inspect_loaded(
    planner: &Planner<'_>,
    source: &Source,
    files: &NewFiles,
    earlier: Arc<EarlierLoads>,
) -> Option<Vec<SourceColumn>> {
    let loaded = files.files.iter().zip(&files.statuses).filter(|(_, status)| status.is_loaded());
    let loaded = Vec::from_iter(loaded.map(|(listed, _)| Arc::clone(&listed.file)));
    if loaded.is_empty() {
        return None;
    }
    let mut source = source.clone();
    source.options.subset = Some(loaded.into());
    source.options.earlier_loads = Some(earlier);
    let dataset = planner.quiet().open_dataset(&source).await.ok()?;
    Some(dataset.options.earlier_loads.as_ref()?.new_columns(&dataset, &[]))
}
