//! Finds the deleted rows of data files, so that their scan is that of a file with a deletion
//! vector.
//!
//! A position delete applies to the data files that are not newer than it. A deletion vector
//! replaces all position deletes of its file.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::datatypes::{DataType, Field, Int64Type};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, MemoryReservation};
use roaring::RoaringTreemap;
use swath_common::commit_point::interrupted;
use swath_common::error::Result;
use swath_storage::iceberg::{Content, ContentFile, Literal, invalid};

use super::{IcebergTable, equality_deletes, footer_of};
use crate::DatasetFile;

/// A partition, with the ID of its spec.
pub(super) type Partition<'a> = (i32, &'a [Option<Literal>]);

/// The memory and the time that finding deleted rows may take.
pub(super) struct DeleteBudget {
    memory: Option<MemoryReservation>,
    is_canceled: AtomicBool,
}

impl DeleteBudget {
    pub(super) fn new(pool: &Arc<dyn MemoryPool>) -> Self {
        let memory = Some(MemoryConsumer::new("Iceberg deletes").register(pool));
        DeleteBudget { memory, ..Self::unlimited() }
    }

    pub(super) fn unlimited() -> Self {
        DeleteBudget { memory: None, is_canceled: AtomicBool::new(false) }
    }

    pub(super) fn cancel(&self) {
        self.is_canceled.store(true, Ordering::Relaxed);
    }

    /// Fails if the statement has ended, or has no room for so many more bytes.
    pub(super) fn reserve(&self, len_bytes: usize) -> Result<()> {
        if self.is_canceled.load(Ordering::Relaxed) {
            return Err(interrupted());
        }
        Ok(self.memory.as_ref().map_or(Ok(()), |memory| memory.try_grow(len_bytes))?)
    }
}

pub(super) fn partition_of(file: &ContentFile) -> Partition<'_> {
    (file.spec_id, &file.partition)
}

/// The deleted positions of each of the files `data`, ascending. `stored` has their footers.
/// Blocks.
pub(super) fn find_deleted_rows(
    table: &IcebergTable,
    data: &[Arc<ContentFile>],
    stored: &[DatasetFile],
    deletes: &[Arc<ContentFile>],
    budget: &DeleteBudget,
) -> Result<Vec<Vec<u64>>> {
    if deletes.is_empty() {
        return Ok(vec![Vec::new(); data.len()]);
    }
    let mut oldest: HashMap<Partition<'_>, i64> = HashMap::new();
    for file in data {
        let known = oldest.entry(partition_of(file)).or_insert(i64::MAX);
        *known = file.sequence_number.min(*known);
    }
    let by_position = find_deleted_positions(table, data, deletes, &oldest, budget)?;
    let by_key =
        equality_deletes::find_deleted_keys(table, data, stored, deletes, &oldest, budget)?;
    let deleted = by_position.into_iter().zip(by_key).zip(stored).map(|((one, other), file)| {
        let rows = one | other;
        // First, because a few bytes of a bitmap can stand for billions of rows.
        if let Some(last) = rows.max()
            && last >= file.parquet_row_count()?
        {
            return Err(invalid(
                &file.source.name,
                format!("row {last} is deleted, but does not exist"),
            ));
        }
        budget.reserve((rows.len() as usize).saturating_mul(size_of::<u64>()))?;
        Ok(rows.into_iter().collect())
    });
    deleted.collect()
}

/// Applies position delete files and deletion vectors. `oldest` has the lowest sequence number of
/// the data files in each partition.
fn find_deleted_positions(
    table: &IcebergTable,
    data: &[Arc<ContentFile>],
    deletes: &[Arc<ContentFile>],
    oldest: &HashMap<Partition<'_>, i64>,
    budget: &DeleteBudget,
) -> Result<Vec<RoaringTreemap>> {
    let (state, opener) = (&table.0.state, &table.0.opener);
    let by_path = HashMap::<&str, usize>::from_iter(data.iter().map(|it| &*it.path).zip(0..));
    let find_target = |delete: &ContentFile, path: &str| {
        by_path
            .get(path)
            .copied()
            .filter(|idx| data[*idx].sequence_number <= delete.sequence_number)
    };
    let (mut vectors, mut has_vector) = (Vec::new(), vec![false; data.len()]);
    for delete in deletes {
        if let Content::DeletionVector(path, range) = &delete.content
            && let Some(idx) = find_target(delete, path)
        {
            if std::mem::replace(&mut has_vector[idx], true) {
                return Err(invalid(&state.name, format!("{path} has two deletion vectors")));
            }
            vectors.push((idx, delete, range));
        }
    }
    let mut deleted = vec![RoaringTreemap::new(); data.len()];
    for (idx, rows) in
        opener.read_each(&vectors, state.files.is_remote, |(idx, delete, range)| {
            if let Some(feature) = &delete.unsupported {
                return Err(swath_storage::iceberg::unsupported(&state.name, feature));
            }
            Ok((*idx, state.read_deletion_vector(delete, (*range).clone())?))
        })?
    {
        deleted[idx] = rows;
    }
    let find_target = |delete: &ContentFile, path: &str| {
        find_target(delete, path).filter(|idx| !has_vector[*idx])
    };
    let files = Vec::from_iter(deletes.iter().filter(|delete| match &delete.content {
        Content::PositionDeletes(Some(path)) => find_target(delete, path).is_some(),
        Content::PositionDeletes(None) => {
            oldest.get(&partition_of(delete)).is_some_and(|it| *it <= delete.sequence_number)
        }
        _ => false,
    }));
    let layouts = opener.layouts();
    let found = opener.read_each(&files, state.files.is_remote, |delete| {
        read_positions(&table.open_file(delete, &layouts)?, budget, |path| {
            find_target(delete, path)
        })
    })?;
    for (idx, rows) in found.into_iter().flatten() {
        deleted[idx] |= rows;
    }
    Ok(deleted)
}

/// The positions in a position delete file, by the index that `find_target` gives for their path.
fn read_positions(
    file: &DatasetFile,
    budget: &DeleteBudget,
    find_target: impl Fn(&str) -> Option<usize>,
) -> Result<HashMap<usize, RoaringTreemap>> {
    let columns = [
        Field::new("file_path", DataType::Utf8View, true),
        Field::new("pos", DataType::Int64, true),
    ];
    let malformed =
        || invalid(&file.source.name, "a position delete lacks its path or its position");
    let mut deleted: HashMap<usize, RoaringTreemap> = HashMap::new();
    footer_of(file)?.read_columns(&file.source, &columns, |_, arrays| {
        budget.reserve(0)?;
        let [Some(paths), Some(positions)] = &arrays[..] else { return Err(malformed()) };
        if paths.null_count() + positions.null_count() > 0 {
            return Err(malformed());
        }
        let (paths, positions) = (paths.as_string_view(), positions.as_primitive::<Int64Type>());
        let mut start = 0;
        while start < paths.len() {
            let path = paths.value(start);
            let len = (start..paths.len()).take_while(|row| paths.value(*row) == path).count();
            if let Some(idx) = find_target(path) {
                // A negative position becomes one that no file has.
                let rows =
                    positions.values()[start..start + len].iter().map(|it| it.cast_unsigned());
                deleted.entry(idx).or_default().extend(rows);
            }
            start += len;
        }
        Ok(())
    })?;
    Ok(deleted)
}
