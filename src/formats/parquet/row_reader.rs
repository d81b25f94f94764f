//! Reads whole columns of a Parquet file outside a scan, and for the column cache. DataFusion's
//! source would skip the rows that a statement does not need.

use std::fmt::Display;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions, new_null_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::FieldRef;
use datafusion::arrow::error::ArrowError;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::Counts;

use super::raw_types::decode_column;
use crate::source_file::SourceFile;
use crate::{FileLayout, ReadRequest, Rows};

/// Reads one row group, or all.
///
/// # Errors
/// When the file cannot be opened or decoded.
pub(super) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    group: Option<usize>,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let name = file.name.clone();
    let fail = move |error: &dyn Display| {
        Error::data(format!("cannot decode the file: {error}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&name))
    };
    let stored_name = |wanted| Some(layout.columns[layout.source_of(wanted)?].name.clone());
    let names: Vec<Option<String>> = request.columns.iter().map(stored_name).collect();
    let selected = layout.parquet().ok_or_else(|| fail(&"it has no footer"))?;
    let selected = selected.select(&Vec::from_iter(names.iter().flatten().cloned()));
    let sources = names.iter().map(|name| selected.schema.index_of(name.as_ref()?).ok());
    let sources: Vec<Option<usize>> = sources.collect();
    let footer = selected.footer(file)?;
    let stored = Arc::clone(&selected.schema);
    let options = ArrowReaderOptions::new().with_schema(selected.schema);
    let metadata = ArrowReaderMetadata::try_new(Arc::clone(&footer.sanitized), options)
        .map_err(|error| fail(&error))?;
    let reader = ParquetRecordBatchReaderBuilder::new_with_metadata(file.open()?, metadata)
        .with_row_groups(group.map_or(0..footer.spans.len(), |idx| idx..idx + 1).collect())
        .with_batch_size(request.batch_rows)
        .build()
        .map_err(|error| fail(&error))?;
    let request = Arc::clone(request);
    let convert = move |batch: RecordBatch| -> Result<RecordBatch, ArrowError> {
        Counts::bump(&request.notes.counts().rows_read, batch.num_rows() as u64);
        let array = |(source, field): (&Option<usize>, &FieldRef)| match source {
            Some(position) => {
                let values = decode_column(batch.column(*position), &stored.fields()[*position])?;
                cast(&values, field.data_type())
            }
            None => Ok(new_null_array(field.data_type(), batch.num_rows())),
        };
        let arrays = sources.iter().zip(request.schema.fields()).map(array);
        let (schema, arrays) = (Arc::clone(&request.schema), arrays.collect::<Result<_, _>>()?);
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(schema, arrays, &options)
    };
    Ok(Box::new(reader.map(move |batch| batch.and_then(&convert).map_err(|error| fail(&error)))))
}
