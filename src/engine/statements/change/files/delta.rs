//! A Delta table as the target of a row change. The scan and the commit use the same version.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, UInt64Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::catalog::TableProvider;
use datafusion::error::DataFusionError;

use super::writer::{FileTable, FileWriter, Removed, count_rows};
use super::{IsReopened, watch_reads};
use super::{open_whole, run_untimed, write_options};
use crate::common::error::Result;
use crate::common::row_edits::ColumnEdits;
use crate::dataset::DatasetFile;
use crate::dataset::delta::DeltaTable as TableReader;
use crate::dataset::row_ids::add_row_ids;
use crate::engine::constraints::TableRules;
use crate::engine::planner::Planner;
use crate::engine::statements::change::target::{ChangeTarget, Verb};
use crate::engine::statements::maintain::delta_checks;
use crate::output::commit::CreateFile;
use crate::output::delta::DeltaChange;
use crate::output::{PartitionedWriter, Written};
use crate::sql::binder::tables::Source;
use crate::storage::delta::DeltaLog;
use crate::storage::delta::write::DeltaTable;

/// `None` if `source`, which is at `location`, is not a Delta table.
pub(super) async fn open(
    planner: &Planner<'_>,
    source: &Source,
    location: &str,
    verb: Verb,
) -> Result<Option<ChangeTarget>> {
    let (executor, places) = (&planner.executor, planner.executor.runtime.places());
    if DeltaLog::find(location, &places.objects, &places.roots)?.is_none() {
        return Ok(None);
    }
    let Some(reader) = open_whole(planner, source).await?.as_delta_table().cloned() else {
        return Ok(None);
    };
    let is_reopened = watch_reads(planner, location.into());
    let (location, own, version) =
        (location.to_string(), places.clone(), reader.version().number());
    let load = move || {
        let mut table = DeltaTable::open(&location, &own.objects, &own.roots)?;
        table.rewind_to(version).map(|()| table)
    };
    let table = run_untimed(planner, load).await?;
    let rules = TableRules { checks: delta_checks(&table)?, ..TableRules::default() };
    let name = match verb {
        Verb::Delete => "DELETE",
        Verb::Insert => "WRITE",
        Verb::Merge => "MERGE",
        Verb::Truncate => "TRUNCATE",
        Verb::Update => "UPDATE",
    };
    let (schema, options) = (reader.schema(), write_options(planner));
    let change = DeltaChange::new(table, name, &schema, options, &places.objects, &executor.notes)?;
    let fields = schema.fields().iter().zip(change.layout().logical.fields());
    let fields = fields.map(|(seen, own)| seen.as_ref().clone().with_nullable(own.is_nullable()));
    Ok(Some(ChangeTarget {
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        rows: add_row_ids(Arc::new(reader.clone()))?,
        partition_columns: change.layout().keys.clone(),
        rules,
        writer: Box::new(FileWriter::new(Table { reader, change, is_reopened }, executor)),
    }))
}

struct Table {
    reader: TableReader,
    change: DeltaChange,
    is_reopened: IsReopened,
}

impl FileTable for Table {
    fn stored_fields(&self) -> Vec<Option<FieldRef>> {
        let layout = self.change.layout();
        let fields = layout.physical.fields().iter().enumerate();
        fields
            .map(|(idx, field)| (!layout.keys.contains(&idx)).then(|| Arc::clone(field)))
            .collect()
    }

    fn matches_field_ids(&self) -> bool {
        self.change.matches_field_ids()
    }

    fn replace(&mut self, file: usize) -> Result<(DatasetFile, Vec<u64>, CreateFile)> {
        let file = &self.reader.files()[file];
        let (stored, deleted_rows) = self.reader.open_stored(file)?;
        Ok((stored, deleted_rows, self.change.replace(&file.path)?))
    }

    fn remove_all(&mut self) -> Result<Vec<u64>> {
        self.change.check_removable()?;
        let counts = self.reader.files().iter().map(|file| {
            let stored = match file.stored_row_count {
                Some(count) => count,
                None => count_rows(&self.reader.open_stored(file)?.0)?,
            };
            Ok(stored.saturating_sub(file.deleted_row_count))
        });
        counts.collect()
    }

    fn convert_values(&self, edits: &ColumnEdits) -> Result<ArrayRef> {
        // A value that is not assigned must not fail the conversion.
        let rows = edits.is_assigned.iter().zip(0_u64..);
        let rows: UInt64Array = rows.map(|(is_assigned, row)| is_assigned.then_some(row)).collect();
        let values = take(&edits.values, &rows, None).map_err(DataFusionError::from)?;
        self.change.convert(edits.column, &values)
    }

    fn row_writer(&mut self) -> Result<PartitionedWriter> {
        self.change.row_writer()
    }

    fn commit(self, removed: Vec<Removed>, added: Vec<Written>) -> Result<()> {
        let files = self.reader.files();
        let removed = removed.into_iter().map(|(idx, new)| (files[idx].path.as_str(), new));
        self.change.commit(removed.collect(), added, (self.is_reopened)())
    }
}
