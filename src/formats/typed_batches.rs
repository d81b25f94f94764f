//! What the readers of Arrow and Avro files share: a decoder of the Arrow project gives batches with
//! the types of the file, which become those that the scan requests.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Int64Array, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::notes::Counts;
use swath_common::values::canonical_nan::one_nan;

use super::convert::convert_named;
use super::{ReadRequest, Rows, Wanted};

/// The decoder panics on some invalid lengths and types.
pub(crate) fn catch_panic<T>(
    decode: impl FnOnce() -> Result<T, ArrowError>,
) -> Result<T, ArrowError> {
    catch_unwind(AssertUnwindSafe(decode))
        .unwrap_or_else(|_| Err(ArrowError::ParseError("malformed data".into())))
}

/// Adds the file name to an error of the decoder. A swath error keeps its message.
pub(crate) fn file_error(name: &str, before: &str, error: &ArrowError) -> Error {
    let swath_error =
        std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<Error>());
    let error = swath_error.cloned().unwrap_or_else(|| {
        Error::data(format!("{before}{error}")).with_code(ErrorCode::BadFileFormat)
    });
    error.at(Place::file(name))
}

/// `sources` has the position in the batches of each requested column.
pub(crate) fn select_columns(
    batches: impl Iterator<Item = Result<RecordBatch, ArrowError>> + Send + 'static,
    file_name: &str,
    sources: Vec<Option<usize>>,
    request: &Arc<ReadRequest>,
) -> Rows {
    let name = file_name.to_string();
    let request = Arc::clone(request);
    let mut rows_before = 0;
    Box::new(batches.map(move |batch| {
        let fail = |error: ArrowError| file_error(&name, "", &error);
        let batch = batch.map_err(fail)?;
        let start = rows_before;
        rows_before += batch.num_rows() as i64;
        Counts::bump(&request.notes.counts().rows_read, batch.num_rows() as u64);
        map_columns(&batch, &request, &sources, start)
            .map_err(|error| fail(error).at(Place::file(&name)))
    }))
}

/// Selects the requested columns of a batch and casts them to the requested types.
fn map_columns(
    batch: &RecordBatch,
    request: &ReadRequest,
    sources: &[Option<usize>],
    rows_before: i64,
) -> Result<RecordBatch, ArrowError> {
    let row_count = batch.num_rows();
    let arrays = request
        .columns
        .iter()
        .zip(sources)
        .zip(request.schema.fields())
        .map(|((wanted, source), field)| match (wanted, source) {
            (Wanted::RowNumber, _) => {
                let numbers = rows_before..rows_before + row_count as i64;
                Ok(Arc::new(Int64Array::from_iter_values(numbers)) as ArrayRef)
            }
            (Wanted::Column(_), None) => Ok(new_null_array(field.data_type(), row_count)),
            (Wanted::Column(_), Some(idx)) => {
                convert_named(field.name(), &one_nan(batch.column(*idx)), field)
            }
        })
        .collect::<Result<Vec<_>, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    RecordBatch::try_new_with_options(Arc::clone(&request.schema), arrays, &options)
}
