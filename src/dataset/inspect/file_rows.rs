//! Reads rows of one file while a statement is planned. It leaves no notes.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::Rejects;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FilePart, ReadRequest, Wanted};

use crate::provider::file_fields;

const BATCH_ROWS: usize = 1024;

/// All batches of some columns of a file.
pub(crate) fn read_rows(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    columns: &[ColumnSpec],
) -> Result<Box<dyn Iterator<Item = Result<RecordBatch>> + Send>> {
    let request = Arc::new(ReadRequest {
        dataset: 0,
        schema: Arc::new(Schema::new(file_fields(columns))),
        columns: columns.iter().cloned().map(Wanted::Column).collect(),
        batch_rows: BATCH_ROWS,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::new(Rejects::counted(None)),
        notes: Notes::default(),
    });
    layout.open(file, FilePart::default(), &request)
}

/// The first batch of a file, or `None` if it has no rows.
pub(crate) fn read_first_rows(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    columns: &[ColumnSpec],
) -> Result<Option<RecordBatch>> {
    let mut batches = read_rows(file, layout, columns)?;
    batches.find(|batch| !batch.as_ref().is_ok_and(|it| it.num_rows() == 0)).transpose()
}
