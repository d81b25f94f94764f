//! The data files of a version, with the fields that a commit needs to remove them.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch, StringArray, StructArray};
use datafusion::arrow::datatypes::{Int32Type, Int64Type};
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use serde::Deserialize;
use swath_common::error::Result;

use super::{DeletionVector, DeltaTable, Files, LiveFile, PartitionValues};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Statistics {
    num_records: u64,
}

impl DeltaTable {
    /// The data files of this version.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn files(&self) -> Result<Files> {
        let Some(snapshot) = &self.snapshot else { return Ok(Files::default()) };
        if let Some((known, files)) = &*self.last_replay.lock()
            && Arc::ptr_eq(known, snapshot)
        {
            return Ok(files.clone());
        }
        let kernel = |error: delta_kernel::Error| self.log.error(error);
        let scan = Arc::clone(snapshot).scan_builder().without_row_transforms().build();
        let scan = scan.map_err(kernel)?;
        let mut files: Vec<LiveFile> = Vec::new();
        for part in scan.scan_metadata(self.log.engine()).map_err(kernel)? {
            let rows = part.map_err(kernel)?.scan_files.apply_selection_vector();
            let rows = rows.and_then(|rows| rows.try_into_record_batch());
            let rows = rows.map_err(|error| self.log.error(error))?;
            files.extend(
                read_files(&rows).ok_or_else(|| self.invalid("an `add` action is invalid"))?,
            );
        }
        let paths = files.iter().map(|file| file.path.as_str());
        let paths = self.log.find_superseded(snapshot, paths)?;
        let (superseded, live) = files.into_iter().partition(|file| paths.contains(&file.path));
        let files = Files { live, superseded };
        *self.last_replay.lock() = Some((Arc::clone(snapshot), files.clone()));
        Ok(files)
    }
}

/// Converts the rows of the kernel's list of files.
fn read_files(rows: &RecordBatch) -> Option<Vec<LiveFile>> {
    let paths = rows.column_by_name("path")?.as_string_opt::<i32>()?;
    let sizes = rows.column_by_name("size")?.as_primitive_opt::<Int64Type>()?;
    let statistics = rows.column_by_name("stats")?.as_string_opt::<i32>()?;
    let vectors = rows.column_by_name("deletionVector")?.as_struct_opt()?;
    let constants = rows.column_by_name("fileConstantValues")?.as_struct_opt()?;
    let partitions = constants.column_by_name("partitionValues")?.as_map_opt()?;
    let keys = partitions.keys().as_string_opt::<i32>()?;
    let values = partitions.values().as_string_opt::<i32>()?;
    let read = |row: usize| -> Option<LiveFile> {
        let mut partition_values = PartitionValues::new();
        if partitions.is_valid(row) {
            let offsets = partitions.value_offsets();
            for idx in offsets[row] as usize..offsets[row + 1] as usize {
                partition_values.insert(string_at(keys, idx)?, string_at(values, idx));
            }
        }
        let deletion_vector =
            if vectors.is_valid(row) { Some(read_vector(vectors, row)?) } else { None };
        let deleted = deletion_vector.as_ref().map_or(0, |it| it.cardinality.cast_unsigned());
        let stored = serde_json::from_str::<Statistics>(statistics.value(row)).ok();
        let stored = stored.filter(|_| statistics.is_valid(row));
        Some(LiveFile {
            path: string_at(paths, row)?,
            size: sizes.value(row).try_into().ok()?,
            partition_values,
            deletion_vector,
            row_count: stored.and_then(|it| it.num_records.checked_sub(deleted)),
        })
    };
    (0..rows.num_rows()).map(read).collect()
}

fn read_vector(vectors: &StructArray, row: usize) -> Option<DeletionVector> {
    let string = |name: &str| string_at(vectors.column_by_name(name)?.as_string_opt::<i32>()?, row);
    let integer = |name: &str| -> Option<i64> {
        let column = vectors.column_by_name(name)?.as_primitive_opt::<Int32Type>()?;
        column.is_valid(row).then(|| i64::from(column.value(row)))
    };
    let counts = vectors.column_by_name("cardinality")?.as_primitive_opt::<Int64Type>()?;
    Some(DeletionVector {
        storage_type: string("storageType")?,
        path_or_inline_dv: string("pathOrInlineDv")?,
        offset: integer("offset"),
        size_in_bytes: integer("sizeInBytes")?,
        cardinality: counts.value(row),
    })
}

fn string_at(strings: &StringArray, idx: usize) -> Option<String> {
    strings.is_valid(idx).then(|| strings.value(idx).to_string())
}
