//! Compaction of a Delta table: scans the small files, and writes their rows in an OPTIMIZE commit.
//!
//! The scan applies deletion vectors and column mapping as it does for a query. The old files stay
//! for time travel, and the commit fails if another writer has changed one of them.
//!
//! `OPTIMIZE` rewrites each file that has rows hidden by a deletion vector, and `swath compact`
//! each small one. Partition values without an offset stay as they are logged, in a commit of their
//! own.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::physical_plan::execute_stream;
use futures::StreamExt;
use swath_common::error::{Error, Result};
use swath_common::notes::Notes;
use swath_dataset::delta::DeltaTable as TableReader;
use swath_dataset::inspect::file_selection::FileSelection;
use swath_dataset::options::{AsOf, ReadOptions};
use swath_dataset::provider::DatasetTable;
use swath_dataset::{Dataset, OpenRequest};
use swath_output::delta::DeltaWrite;
use swath_output::{FileOptions, PartitionedWriteOptions, PartitionedWriter, WrittenFile};
use swath_sql::types::type_names::UTC;
use swath_storage::delta::DataFile;
use swath_storage::delta::write::Operation;

use super::{CompactReport, Job};

/// Compacts the latest version of a table, and adds what it commits to `report`.
pub(super) fn compact(
    location: &str,
    job: &Job,
    report: &mut CompactReport,
    notes: &Notes,
) -> Result<()> {
    let storage = job.storage();
    let table = storage.open_delta_table(location)?;
    let Some(version) = table.version() else { return Ok(()) };
    table.check_writable(&Operation::Optimize(Vec::new()))?;
    let reader = open_reader(location, version, job, notes)?;
    let files = reader.files();
    let partitions = choose_files(files, job);
    if job.options.is_dry_run || partitions.is_empty() {
        for positions in &partitions {
            let lens: Vec<_> = positions.iter().map(|idx| files[*idx].len_bytes).collect();
            let len: u64 = lens.iter().sum();
            report.record(lens, len);
            report.files_added += len.saturating_sub(1) / job.options.target_len_bytes;
        }
        return Ok(());
    }
    // The writer groups rows by value, and would merge a local time with the same time in UTC. So
    // partitions without an offset are committed separately.
    let mut commits: BTreeMap<&[usize], Vec<usize>> = BTreeMap::new();
    for positions in partitions {
        commits.entry(&files[positions[0]].local_time_columns[..]).or_default().extend(positions);
    }
    let live = table.files()?.live;
    for positions in commits.into_values() {
        let paths: HashSet<&str> = positions.iter().map(|idx| files[*idx].path.as_str()).collect();
        let removed: Vec<_> =
            live.iter().filter(|file| paths.contains(file.path.as_str())).cloned().collect();
        if removed.len() != positions.len() {
            let name = table.shown();
            let message = format!("cannot compact {name}: its log lists a data file twice");
            return Err(Error::data(message));
        }
        let operation = Operation::Optimize(removed);
        let write = DeltaWrite { table: table.clone(), operation, reads_table: false };
        let written = rewrite(reader.open_subset(&positions)?, (location, write), job, notes)?;
        report.files_removed += positions.len() as u64;
        report.bytes_removed += positions.iter().map(|idx| files[*idx].len_bytes).sum::<u64>();
        written.iter().for_each(|file| report.record([], file.len_bytes));
    }
    Ok(())
}

fn open_reader(location: &str, version: u64, job: &Job, notes: &Notes) -> Result<TableReader> {
    let request = OpenRequest {
        uses_zone_maps: false,
        id: 0,
        locations: &[location.to_string()],
        options: ReadOptions {
            as_of: Some(AsOf::Version(version.cast_signed())),
            ..ReadOptions::default()
        },
        storage: job.storage(),
        mismatches: &Default::default(),
        spelling: &HashMap::new(),
        mentioned: &HashSet::new(),
        hints: Default::default(),
        selection: &FileSelection::default(),
        layouts: &Arc::default(),
        zone: None,
        cache: None,
        column_cache: None,
        thread_count: job.runtime.thread_count(),
        notes,
        in_flight: &Default::default(),
        inspector: job.runtime.remote().inspector(&job.runtime),
    };
    let run = Arc::new(|work: &mut dyn FnMut()| work());
    let log = request.storage.find_delta_log(&request.locations[0])?;
    let log = log.ok_or_else(|| Error::data("the log of the Delta table was deleted"))?;
    TableReader::open(&log, &request, &UTC.into(), run)
}

/// The positions of the small files of each partition that has several, or one with deleted rows.
/// The partitions are in the order of their values, so the writer has one file open at a time.
fn choose_files(files: &[DataFile], job: &Job) -> Vec<Vec<usize>> {
    let values = |idx: &usize| (&files[*idx].local_time_columns, &files[*idx].partition_values);
    let is_chosen = |file: &DataFile| {
        job.options.is_small(file.len_bytes) || job.purges && file.deleted_row_count > 0
    };
    let mut small: Vec<usize> = (0..files.len()).filter(|idx| is_chosen(&files[*idx])).collect();
    small.sort_by(|a, b| values(a).partial_cmp(&values(b)).unwrap_or(Ordering::Equal));
    let has_work = |group: &&[usize]| group.len() > 1 || files[group[0]].deleted_row_count > 0;
    small.chunk_by(|a, b| values(a) == values(b)).filter(has_work).map(<[_]>::to_vec).collect()
}

/// Writes the rows of a dataset in the order of its files, and commits them.
fn rewrite(
    dataset: Dataset,
    #[cfg_attr(not(feature = "cluster"), expect(unused_variables))] (location, write): (
        &str,
        DeltaWrite,
    ),
    job: &Job,
    notes: &Notes,
) -> Result<Vec<WrittenFile>> {
    let expected_count = dataset.parquet_row_count()?;
    let schema = Arc::clone(&dataset.schema);
    let (target_len, memory_bytes) =
        (job.options.target_len_bytes, job.runtime.row_group_len_max_bytes());
    // A file ends with the row group that takes it past the limit.
    let row_group_len = (target_len / 4).clamp(1, memory_bytes as u64);
    let file = FileOptions {
        row_group_len_bytes: Some(row_group_len as usize),
        thread_count: job.runtime.thread_count(),
        ..FileOptions::default()
    };
    let options = PartitionedWriteOptions {
        sandbox: job.storage().sandbox.clone(),
        commit_point: job.commit_point.clone(),
        file_len_bytes: Some(target_len - row_group_len),
        is_sorted: true,
        memory_bytes,
        ..PartitionedWriteOptions::default()
    };
    let keys = (dataset.columns.len()..schema.fields().len()).collect();
    let writer = write
        .begin(file, options, &schema, keys, &job.storage().objects, notes)?
        .ok_or_else(|| Error::internal("a compaction has no batch"))?;
    let mut state = job.runtime.context().state();
    state.config_mut().options_mut().execution.target_partitions = 1;
    let runtime = tokio::runtime::Handle::current();
    let plan =
        runtime.block_on(DatasetTable::new(Arc::new(dataset)).scan(&state, None, &[], None))?;
    #[cfg(feature = "cluster")]
    let delegated = job.rewrite_on_executors((location, writer), &plan, notes)?;
    #[cfg(not(feature = "cluster"))]
    let delegated = Err(writer);
    let staged = delegated.or_else(|mut writer: PartitionedWriter| {
        let mut batches = execute_stream(plan, state.task_ctx())?;
        while let Some(batch) = runtime.block_on(batches.next()).transpose()? {
            job.commit_point.check()?;
            writer.write(&batch)?;
        }
        writer.stage()
    })?;
    let row_count = staged.row_count();
    if row_count != expected_count {
        return Err(Error::data(format!(
            "cannot compact the table: its files declare {expected_count} rows but have {row_count}"
        )));
    }
    Ok(staged.commit()?.unwrap_or_default())
}
