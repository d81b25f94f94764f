//! Attribution of Parquet decoder errors to files.
//!
//! Errors and panics of the decoder carry no file name. After one, the files that tasks opened last
//! are decoded again to find the one that caused it.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use parking_lot::Mutex;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use swath_common::error::{Detail, Error, ErrorCode, Place, Result};

use super::{Footer, inspect};
use crate::compression::Compression;
use crate::convert::with_time_unit;
use crate::source_file::SourceFile;

/// The error for a file whose pages cannot be decoded.
pub(super) fn undecodable(file_name: &str, cause: &str) -> Error {
    Error::data(format!("cannot decode the file: {cause}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(file_name))
        .hint("the file is corrupt or uses an unsupported feature; check it with another Parquet reader")
}

/// Decodes a whole file and returns what is wrong with it, if anything.
///
/// Errors and panics of the decoder come without a name when many files are read at once; this
/// finds the file that they came from.
pub(super) fn diagnose(file: &Arc<SourceFile>) -> Option<Error> {
    let fail = |message: String| Some(undecodable(&file.name, &message));
    if file.is_stream() {
        return None;
    }
    let footer = match Footer::read(file) {
        Ok(footer) => Arc::clone(&footer.sanitized),
        Err(error) => return Some(error),
    };
    let decode = || -> Result<(), String> {
        let open = file.open().map_err(|error| error.to_string())?;
        let reader = ArrowReaderMetadata::try_new(footer, ArrowReaderOptions::new())
            .and_then(|footer| {
                ParquetRecordBatchReaderBuilder::new_with_metadata(open, footer).build()
            })
            .map_err(|error| error.to_string())?;
        for batch in reader {
            batch.map_err(|error| error.to_string())?;
        }
        Ok(())
    };
    match catch_unwind(AssertUnwindSafe(decode)) {
        Ok(Ok(())) => None,
        Ok(Err(message)) => {
            fail(message.trim_start_matches("Parquet argument error: ").to_string())
        }
        Err(_) => fail("malformed pages".to_string()),
    }
}

/// Whether a column of a file has a value that cannot be read in nanoseconds.
fn has_far_timestamp(file: &Arc<SourceFile>, column: &str) -> Option<bool> {
    let layout = inspect(file, Compression::None).ok()?;
    let data_type = match layout.column_type(layout.position_of(column)?) {
        DataType::Date32 => DataType::Timestamp(TimeUnit::Nanosecond, None),
        other => with_time_unit(&other, TimeUnit::Nanosecond),
    };
    let columns = [Field::new(column, data_type, true)];
    Some(layout.parquet()?.read_columns(file, &columns, |_, _| Ok(())).is_err())
}

/// The file that each task opened last. An error without a file name comes from one of them.
#[derive(Debug, Clone, Default)]
pub struct InFlight(Arc<Mutex<BTreeMap<usize, Arc<SourceFile>>>>);

impl InFlight {
    pub(super) fn opened(&self, task: usize, file: &Arc<SourceFile>) {
        self.0.lock().insert(task, Arc::clone(file));
    }

    /// The first of these files that can have caused an error, with what is wrong with it.
    pub fn diagnose(&self, error: &Error) -> Option<Error> {
        let files: Vec<_> = self.0.lock().values().cloned().collect();
        if let Some(column) = error.subjects().next()
            && error.has_detail(&Detail::FarTimestamp)
        {
            let file = files.iter().find(|file| has_far_timestamp(file, column) == Some(true))?;
            return Some(error.clone().at(Place::file(&file.name)));
        }
        files.iter().find_map(diagnose)
    }
}
