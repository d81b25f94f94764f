//! The `files('path')` and `partitions('path')` table functions.
//!
//! They describe a location from its listing and the inspection of its files, without scanning
//! them.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, RecordBatch, StringArray, TimestampSecondArray, UInt64Array,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::scalar::ScalarValue;
use swath_common::error::{Error, Result};

use crate::listing::SkipReason;
use crate::partitions::hive_partitions;
use crate::{Dataset, DatasetFile};

/// A row of `files()`.
struct FileRow<'a> {
    name: &'a str,
    /// `None` if the file was skipped.
    file: Option<&'a DatasetFile>,
    problem: Option<String>,
}

/// One row for each file, including the skipped files that may hold data.
///
/// # Errors
/// None that a user can cause.
pub fn files_table(dataset: &Dataset) -> Result<RecordBatch, ArrowError> {
    let listed = dataset.files.iter().map(|file| FileRow {
        name: &file.source.name,
        file: Some(file),
        problem: file.layout.as_ref().err().map(|error| error.message().to_string()),
    });
    let skipped = dataset.skipped.iter().filter(|entry| entry.reason != SkipReason::Repeated);
    let skipped = skipped.map(|entry| FileRow {
        name: &entry.name,
        file: None,
        problem: Some(format!("skipped: {}", entry.reason.describe())),
    });
    let mut rows: Vec<FileRow<'_>> = listed.chain(skipped).collect();
    rows.sort_by_key(|row| row.name);
    let layout = |row: &FileRow<'_>| row.file?.layout.clone().ok();
    let modified = rows
        .iter()
        .map(|row| i64::try_from(row.file?.source.identity.modified_ns / 1_000_000_000).ok());
    RecordBatch::try_from_iter_with_nullable([
        ("file", strings(&rows, |row| Some(row.name.to_string())), false),
        ("bytes", numbers(&rows, |row| Some(row.file?.source.identity.len)), true),
        ("rows", numbers(&rows, |row| known_rows(row.file?)), true),
        ("format", strings(&rows, |row| Some(layout(row)?.format.to_string())), true),
        ("modified", Arc::new(modified.collect::<TimestampSecondArray>()), true),
        (
            "compression",
            strings(&rows, |row| Some(format!("{:?}", layout(row)?.compression).to_lowercase())),
            true,
        ),
        ("columns", numbers(&rows, |row| Some(layout(row)?.columns.len() as u64)), true),
        ("partition", strings(&rows, |row| partition_of(dataset, row.file?)), true),
        ("problem", strings(&rows, |row| row.problem.clone()), true),
    ])
}

/// The row count of a file, from its footer or its zone map.
fn known_rows(file: &DatasetFile) -> Option<u64> {
    file.parquet_row_count().ok().or_else(|| Some(file.zone_map.as_ref()?.row_count()))
}

/// `year=2024/month=1`, or None outside of partitions.
fn partition_of(dataset: &Dataset, file: &DatasetFile) -> Option<String> {
    let fields = dataset.partitions.fields.iter();
    let pairs: Vec<String> = fields
        .zip(&*file.partition_values)
        .map(|(field, value)| format!("{}={}", field.name(), hive_partitions::format_value(value)))
        .collect();
    (!pairs.is_empty()).then(|| pairs.join("/"))
}

/// One row for each partition, with its keys and its size.
///
/// # Errors
/// When the location has no partitions.
pub fn partitions_table(dataset: &Dataset) -> Result<RecordBatch, DataFusionError> {
    let fields = &dataset.partitions.fields;
    if fields.is_empty() {
        let error = Error::data("the location has no partitions: no directory is named key=value")
            .hint("to list the files: FROM files('path')");
        return Err(error.into());
    }
    let mut found: Vec<(Vec<ScalarValue>, u64, u64)> = Vec::new();
    let mut positions = std::collections::HashMap::new();
    for file in &dataset.files {
        let at = *positions.entry(&file.partition_values).or_insert_with(|| {
            found.push((file.partition_values.to_vec(), 0, 0));
            found.len() - 1
        });
        found[at].1 += 1;
        found[at].2 += file.source.identity.len;
    }
    let mut columns: Vec<(&str, ArrayRef, bool)> = Vec::new();
    for (idx, field) in fields.iter().enumerate() {
        let values = ScalarValue::iter_to_array(found.iter().map(|row| row.0[idx].clone()))?;
        columns.push((field.name(), cast(&values, field.data_type())?, true));
    }
    let counts =
        |of: fn(&(Vec<ScalarValue>, u64, u64)) -> u64| numbers(&found, |row| Some(of(row)));
    columns.push(("files", counts(|row| row.1), true));
    columns.push(("bytes", counts(|row| row.2), true));
    Ok(RecordBatch::try_from_iter_with_nullable(columns)?)
}

/// A VARCHAR column.
pub(crate) fn strings<T>(rows: &[T], of: impl Fn(&T) -> Option<String>) -> ArrayRef {
    Arc::new(rows.iter().map(of).collect::<StringArray>())
}

/// A column of counts.
pub(crate) fn numbers<T>(rows: &[T], of: impl Fn(&T) -> Option<u64>) -> ArrayRef {
    Arc::new(rows.iter().map(of).collect::<UInt64Array>())
}
