//! Row counts with which a `LIMIT` reads only the first files of a location in an object store.
//!
//! Invariant: a count is never higher than the number of rows that a scan of the file returns.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use swath_common::notes::Notes;
use swath_formats::csv::reject::{OnError, Rejects};
use swath_formats::{FilePart, ReadRequest};

use super::unlisted::is_placeholder;
use crate::{Dataset, DatasetFile, REQUESTS_MAX, in_parallel};

const BATCH_ROWS_MAX: usize = 8192;
/// By which factor the number of inspected files grows at most from one attempt to the next.
const GROWTH_MAX: usize = 32;

/// Lower bounds of the row counts of some files, by name.
#[derive(Debug)]
pub(crate) struct RowCounts(HashMap<String, usize>);

impl RowCounts {
    /// Counts up to `count_max` rows in each of some files of a dataset.
    pub(crate) fn count(dataset: &Dataset, files: &[&DatasetFile], count_max: usize) -> Self {
        // No column is decoded, unless an invalid value would remove its row.
        let rejects_rows = dataset.options.format.csv.on_error == OnError::Reject;
        let request = Arc::new(ReadRequest {
            dataset: dataset.id,
            schema: Arc::new(Schema::empty()),
            columns: Vec::new(),
            batch_rows: count_max.clamp(1, BATCH_ROWS_MAX),
            predicate: None,
            checked: if rejects_rows { dataset.columns.clone() } else { Vec::new() },
            rejects: Arc::new(Rejects::counted(None)),
            notes: Notes::default(),
        });
        let count = |idx: usize| count_rows(files[idx], &request, count_max);
        let counts = in_parallel(files.len(), REQUESTS_MAX, count).into_iter();
        let names = files.iter().map(|file| file.source.name.clone());
        RowCounts(names.zip(counts.map(|count| count.flatten().unwrap_or(0))).collect())
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// How many of the first files have `limit` rows. If the counted ones do not, it is an estimate
    /// that includes at least one file that is not counted yet.
    pub(crate) fn files_needed<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
        limit: usize,
    ) -> usize {
        let (mut file_count, mut row_count) = (0_usize, 0_usize);
        for count in names.map_while(|name| self.0.get(name)) {
            file_count += 1;
            row_count = row_count.saturating_add(*count);
            if row_count >= limit {
                return file_count;
            }
        }
        let growth = limit.div_ceil(row_count.max(1)).clamp(2, GROWTH_MAX);
        (file_count * growth).max(1)
    }
}

impl Dataset {
    /// Counts the rows of the files that a scan with a limit may read, unless all are inspected.
    pub(crate) fn count_first_rows(&self, limit: usize) {
        if self.files.iter().all(|file| file.is_seen) {
            return;
        }
        let first = self.files.iter().position(|file| !is_placeholder(&file.source));
        let is_needed = |(idx, file): &(usize, &DatasetFile)| {
            file.is_seen && (Some(*idx) == first || self.selection.is_wanted(&file.source.name))
        };
        let files = self.files.iter().enumerate().filter(is_needed);
        let files: Vec<&DatasetFile> = files.map(|(_, file)| file).collect();
        self.selection.set_row_counts(self.id, RowCounts::count(self, &files, limit));
    }
}

/// Counts the rows before the first error, which is left to the scan to report.
fn count_rows(file: &DatasetFile, request: &Arc<ReadRequest>, count_max: usize) -> Option<usize> {
    let layout = file.layout.as_ref().ok()?;
    if let Some(parquet) = layout.parquet() {
        return usize::try_from(parquet.row_count(&file.source).ok()?).ok();
    }
    let batches = layout.open(&file.source, FilePart::default(), request);
    let mut count = 0;
    for batch in batches.ok()?.map_while(Result::ok) {
        count += batch.num_rows();
        if count >= count_max {
            break;
        }
    }
    Some(count)
}
