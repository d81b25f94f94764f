//! COPY and INSERT into a Delta table: recognizes the target, and checks the statement against it.

use std::path::{Path, PathBuf};

use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::listing::StorageContext;
use swath_output::commit::{IfExists, contains_files};
use swath_output::delta::DeltaWrite;
use swath_output::{OutputFormat, PartitionedWriteOptions};
use swath_storage::delta::DeltaLog;
use swath_storage::delta::write::{DeltaTable, Operation};
use swath_storage::object_store;
use swath_storage::table_format::check_outside_table;

use super::options::CopyOptions;
use super::{Directory, DirectoryKind, Target, append_check};

/// Whether a COPY without FORMAT goes to an existing Delta table.
pub(super) fn is_table(path: &Path, storage: &StorageContext) -> Result<bool> {
    has_log(&path.to_string_lossy(), storage)
}

fn has_log(location: &str, storage: &StorageContext) -> Result<bool> {
    Ok(DeltaLog::find(location, &storage.objects, &storage.sandbox)?.is_some())
}

impl Target {
    /// The target of a COPY to a new or existing table.
    pub(super) fn for_delta_copy(
        path: PathBuf,
        keys: &[String],
        options: CopyOptions,
        storage: &StorageContext,
    ) -> Result<Self> {
        let CopyOptions { file, directory: options, returns_stats, .. } = options;
        super::options::check_format(OutputFormat::Parquet, &file)?;
        super::options::check_no_pattern(&options)?;
        if options.keeps_other_files {
            return Err(Error::sql("OVERWRITE_OR_IGNORE does not apply to a Delta table")
                .hint("to delete the existing rows, use OVERWRITE or REPLACE_PARTITIONS; to keep them, use APPEND"));
        }
        if path.is_file() {
            return Err(Error::usage(format!("{} is a file, not a directory", path.display()))
                .with_code(ErrorCode::DuplicateFile)
                .hint("a Delta table is a directory; choose another name"));
        }
        let table = storage.open_delta_table(&path.to_string_lossy())?;
        if table.version().is_none() {
            check_new_table(&path, storage)?;
        }
        let operation = match options.if_exists {
            IfExists::Error | IfExists::Append => Operation::Append,
            IfExists::Overwrite => Operation::Overwrite,
            IfExists::ReplacePartitions => Operation::ReplacePartitions,
        };
        let keys = if keys.is_empty() { table.partition_columns() } else { keys }.to_vec();
        if options.if_exists.keeps_existing_files() && table.version().is_some() {
            append_check::check_same_keys(table.shown(), table.partition_columns(), &keys)?;
        }
        super::options::check_keys(options.if_exists, &keys)?;
        let kind = DirectoryKind::Delta(DeltaWrite { table, operation, reads_table: false });
        let directory = Directory { kind, options, keys };
        Ok(Target { file, returns_stats, ..Target::for_delta(path, directory, storage) })
    }

    pub(crate) fn for_delta_insert(
        path: PathBuf,
        table: DeltaTable,
        storage: &StorageContext,
    ) -> Self {
        let keys = table.partition_columns().to_vec();
        let kind = DirectoryKind::Delta(DeltaWrite {
            table,
            operation: Operation::Append,
            reads_table: false,
        });
        let options = PartitionedWriteOptions { if_exists: IfExists::Append, ..Default::default() };
        Target {
            is_insert: true,
            ..Target::for_delta(path, Directory { kind, options, keys }, storage)
        }
    }

    pub(crate) fn as_delta(&self) -> Option<&DeltaWrite> {
        match &self.directory.as_ref()?.kind {
            DirectoryKind::Delta(write) => Some(write),
            _ => None,
        }
    }

    pub(crate) fn as_delta_mut(&mut self) -> Option<&mut DeltaWrite> {
        match &mut self.directory.as_mut()?.kind {
            DirectoryKind::Delta(write) => Some(write),
            _ => None,
        }
    }

    fn for_delta(path: PathBuf, directory: Directory, storage: &StorageContext) -> Self {
        Target::new(path, OutputFormat::Parquet, Some(directory), storage)
    }

    /// Adapts a COPY to a Delta table to its session. `CREATE OR REPLACE TABLE` replaces the table
    /// by one with the partition columns `new_keys`.
    pub(crate) fn configure_delta(&mut self, zone: String, new_keys: Option<&[String]>) {
        let Some(Directory { kind: DirectoryKind::Delta(write), keys, .. }) = &mut self.directory
        else {
            return;
        };
        write.table.set_time_zone(zone);
        if let Some(new_keys) = new_keys {
            write.operation = Operation::Overwrite;
            *keys = new_keys.to_vec();
        }
    }
}

/// Rejects creating a table among other files, which it would hide, or in another table.
fn check_new_table(path: &Path, storage: &StorageContext) -> Result<()> {
    let location = path.to_string_lossy();
    let is_empty = match object_store::is_url(&location) {
        true => !super::has_objects(&location, storage)?,
        false => {
            !contains_files(path).unwrap_or(false)
                && storage.directory_changes().find_staged(path).is_none()
        }
    };
    let outside = check_outside_table(path, &storage.objects, &storage.sandbox);
    // Checked last, because a concurrent writer creates the log directory before its files.
    if has_log(&location, storage)? {
        return Ok(());
    }
    outside?;
    if is_empty {
        return Ok(());
    }
    let shown = object_store::shown(&location);
    Err(Error::usage(format!("directory {shown} is not empty and is not a Delta table"))
        .with_code(ErrorCode::DuplicateFile)
        .hint("write the table to a new directory"))
}
