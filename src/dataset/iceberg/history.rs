//! `history('path')` of an Iceberg table: one row for each snapshot that has not expired.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, TimestampMillisecondArray};
use swath_common::error::{Error, Result};
use swath_storage::iceberg::{Snapshot, TableState};

use crate::table_functions::files::{numbers, strings};

/// The columns of a Delta Lake table, and then those that place a snapshot on its branch.
pub(crate) fn history_table(table: &TableState, zone: &str) -> Result<RecordBatch> {
    let mut all = Vec::from_iter(&table.metadata.snapshots);
    all.sort_by_key(|snapshot| (snapshot.sequence_number, snapshot.timestamp_ms));
    all.reverse();
    let ids = |id: fn(&Snapshot) -> Option<i64>| -> ArrayRef {
        Arc::new(all.iter().map(|snapshot| id(snapshot)).collect::<Int64Array>())
    };
    let counts = |key: &str| numbers(&all, |snapshot| Some(snapshot.count(key).unwrap_or(0)));
    let summary_column =
        |key: &str| strings(&all, |it| it.summary[key].as_str().map(str::to_string));
    let times = TimestampMillisecondArray::from_iter_values(all.iter().map(|it| it.timestamp_ms));
    let names = |snapshot: &&Snapshot| table.metadata.names_of(snapshot).join(", ");
    let batch = RecordBatch::try_from_iter_with_nullable([
        ("version", ids(|snapshot| Some(snapshot.snapshot_id)), false),
        ("timestamp", Arc::new(times.with_timezone(zone)), false),
        ("operation", summary_column("operation"), true),
        ("files_added", counts("added-data-files"), false),
        ("files_removed", counts("deleted-data-files"), false),
        (
            "parameters",
            strings(&all, |it| it.summary.is_object().then(|| it.summary.to_string())),
            true,
        ),
        ("engine", summary_column("engine-name"), true),
        ("parent_version", ids(|snapshot| snapshot.parent_snapshot_id), true),
        ("refs", strings(&all, |it| Some(names(it)).filter(|names| !names.is_empty())), true),
    ]);
    batch.map_err(|error| Error::internal(error.to_string()))
}
