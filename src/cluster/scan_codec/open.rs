//! Opening described scans on an executor, which also rejects the operators that it must not run.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use ballista_core::execution_plans::ShuffleReaderExec;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue, internal_datafusion_err, internal_err, plan_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::ExecutionPlan;
use datafusion_proto::protobuf;
use prost::Message;
use swath_common::error::Error;
use swath_common::notes::Notes;
use swath_common::traverse::Traverse;
use swath_dataset::provider::CaselessAdapterFactory;
use swath_dataset::{REQUESTS_MAX, in_parallel};
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::csv::split::Splits;
use swath_formats::csv::{Depth, Split};
use swath_formats::file_source::{FilePlan, MIXED_LABEL, RowSource};
use swath_formats::parquet::{InFlight, ParquetReaderFactory, SharedLayouts};
use swath_formats::{FormatOptions, InputFormat, Wanted, parquet};

use super::{
    FileDescriptor, Part, Reading, ScanDescriptor, ScanReader, as_described_scan, splits_of,
};
use crate::codec::packing;
use crate::executor::state::ExecutorState;
use crate::planning::distribute;

/// Replaces the described scans of a task with real ones.
///
/// # Errors
/// When a file is not the version that the client saw, or an operator is not allowed.
pub(crate) fn open_scans(
    plan: Arc<dyn ExecutionPlan>,
    executor: &ExecutorState,
    notes: &Notes,
    in_flight: &InFlight,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        if let Some((config, source)) = as_described_scan(&node) {
            let scan = open_scan(config, source, executor, notes, in_flight)?;
            return Ok(Transformed::yes(scan));
        }
        // Anyone who can reach an executor can send it any plan, including one that writes files or
        // reads them outside the sandbox.
        let scan = node.downcast_ref::<DataSourceExec>();
        let reads_files = scan.is_some_and(|scan| scan.data_source().is::<FileScanConfig>());
        if reads_files
            || !distribute::is_distributable(node.name()) && !node.is::<ShuffleReaderExec>()
        {
            return plan_err!("operator {} is not allowed on an executor", node.name());
        }
        Ok(Transformed::no(node))
    })
    .data()
}

fn open_scan(
    config: &FileScanConfig,
    described: &ScanDescriptor,
    executor: &ExecutorState,
    notes: &Notes,
    in_flight: &InFlight,
) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = &described.table_schema;
    let readers = Arc::new(ParquetReaderFactory {
        notes: notes.clone(),
        in_flight: in_flight.clone(),
        columns: None,
        counted: Default::default(),
        memory_bytes: executor.memory_bytes,
    });
    let source: Arc<dyn FileSource> = match described.reading.as_ref() {
        ScanReader::Parquet { .. } => {
            let source = parquet::source(schema.clone(), Arc::clone(&readers) as _);
            Arc::new(match &described.predicate {
                Some(predicate) => source.with_predicate(Arc::clone(predicate)),
                None => source,
            })
        }
        ScanReader::Rows { dataset, on_error, counts_rows, columns } => {
            let fields = schema.file_schema().fields();
            let wanted = columns.iter().zip(fields).map(|(column, field)| match column {
                Some(column) => Wanted::Column(column.to_spec(field)),
                None => Wanted::RowNumber,
            });
            let options = CsvOptions { on_error: *on_error, ..CsvOptions::default() };
            let label = InputFormat::all()
                .map(|format| format.reader().label())
                .find(|label| *label == described.label);
            let (wanted, label) = (wanted.collect(), label.unwrap_or(MIXED_LABEL));
            let notes = notes.clone();
            let source = RowSource::new(*dataset, schema.clone(), wanted, label, &options, notes);
            Arc::new(
                source.with_row_counts(*counts_rows).with_predicate(described.predicate.clone()),
            )
        }
    };
    let source = match config.file_source().projection() {
        Some(projection) => source.try_pushdown_projection(projection)?.unwrap_or(source),
        None => source,
    };
    let files = open_files(config, executor)?;
    let mut groups = Vec::with_capacity(config.file_groups.len());
    for group in &config.file_groups {
        let entries = splits_of(group).iter().map(|split| {
            let Some(file) = files.get(&Arc::as_ptr(&split.file)) else {
                return internal_err!("cannot open {}", split.file.version.name);
            };
            Ok(file.plan_entry(split.part, &described.reading, &readers))
        });
        groups.push(FileGroup::new(entries.collect::<Result<_>>()?));
    }
    let config = FileScanConfigBuilder::from(config.clone())
        .with_source(source)
        .with_file_groups(groups)
        .with_expr_adapter(Some(Arc::new(CaselessAdapterFactory)))
        .build();
    Ok(DataSourceExec::from_data_source(config))
}

/// Opens each file of a scan once. Objects are opened concurrently, since each takes requests.
fn open_files(
    config: &FileScanConfig,
    executor: &ExecutorState,
) -> Result<HashMap<*const FileDescriptor, OpenedFile>> {
    let (mut files, mut positions, mut readings) = (Vec::new(), HashMap::new(), HashMap::new());
    for split in config.file_groups.iter().flat_map(splits_of) {
        let reading: &Arc<Reading> = match readings.entry(split.reading.as_ptr()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(packing::from_bytes(&split.reading)?),
        };
        let position = *positions.entry(Arc::as_ptr(&split.file)).or_insert_with(|| {
            files.push((split.file.as_ref(), Arc::clone(reading), false));
            files.len() - 1
        });
        files[position].2 |= !matches!(split.part, Part::Range { is_first: false, .. });
    }
    let thread_count = if files.iter().any(|it| it.0.version.is_object) { REQUESTS_MAX } else { 1 };
    let layouts = SharedLayouts::new(executor.footers.clone());
    let opened = in_parallel(files.len(), thread_count, |idx| {
        let (file, reading, is_counted) = &files[idx];
        OpenedFile::new(open_file(file, reading, executor, &layouts)?, file, *is_counted)
    });
    let opened = files.iter().zip(opened).filter_map(|((file, ..), opened)| {
        Some(opened?.map(|opened| (std::ptr::from_ref(*file), opened)))
    });
    opened.collect()
}

fn open_file(
    descriptor: &FileDescriptor,
    reading: &Reading,
    executor: &ExecutorState,
    layouts: &SharedLayouts,
) -> swath_common::error::Result<FilePlan> {
    let (file, format) = (Arc::new(descriptor.version.assume(executor)?), reading.format);
    let mut layout = match &reading.layout {
        Some(layout) => Arc::clone(layout),
        // The options are not sent, so inspecting the file here could find another dialect.
        None if format.capabilities().takes_csv_options => {
            return Err(Error::internal(format!("a {format} file was sent without its layout")));
        }
        None => {
            let options = FormatOptions { format: Some(format), ..FormatOptions::default() };
            layouts.get_or_inspect(&file, &options, || {
                format
                    .reader()
                    .inspect(&file, reading.compression, &options, Depth::Head)
                    .map(Arc::new)
            })?
        }
    };
    if let Some(view) = &reading.view {
        layout = Arc::clone(view).apply(&layout, &file)?;
    }
    Ok(FilePlan::whole(file, layout, reading.dataset_file_count))
}

struct OpenedFile {
    plan: FilePlan,
    constants: Vec<ScalarValue>,
    splits: Option<Arc<Splits>>,
    /// False if another task has the first range, and counts the file and its rows.
    is_counted: bool,
}

impl OpenedFile {
    fn new(plan: FilePlan, descriptor: &FileDescriptor, is_counted: bool) -> Result<Self> {
        let constants = descriptor.constants.iter().map(|bytes| {
            let value = protobuf::ScalarValue::decode(bytes.as_slice()).ok();
            let value = value.and_then(|value| ScalarValue::try_from(&value).ok());
            value.ok_or_else(|| internal_datafusion_err!("cannot decode a partition value"))
        });
        let splits = descriptor.boundaries.clone().map(|boundaries| {
            // Only CSV needs a dialect to find the first record of a byte range.
            let dialect = plan.layout.csv().map(|csv| csv.dialect.clone()).unwrap_or_default();
            Arc::new(Splits::from_boundaries(Arc::clone(&plan.file), dialect, boundaries))
        });
        Ok(OpenedFile { constants: constants.collect::<Result<_>>()?, plan, splits, is_counted })
    }

    fn plan_entry(
        &self,
        part: Part,
        reader: &ScanReader,
        readers: &Arc<ParquetReaderFactory>,
    ) -> PartitionedFile {
        let mut plan = self.plan.clone();
        if let (Part::Records(idx), Some(splits)) = (part, &self.splits) {
            plan.split = Some(Split { splits: Arc::clone(splits), idx });
        }
        let mut entry = PartitionedFile::new(plan.file.name.clone(), plan.len_bytes())
            .with_partition_values(self.constants.clone());
        if let Part::Range { start, end, .. } = part {
            entry = entry.with_range(start, end);
        }
        if !self.is_counted {
            readers.counted.lock().insert(Arc::as_ptr(&plan.file).addr());
        }
        if let ScanReader::Parquet { allows_custom_scan: true, has_unchecked_bounds } = *reader {
            plan.has_unchecked_bounds = has_unchecked_bounds;
            entry = entry.with_extension(Arc::clone(readers));
        }
        plan.attach_to(entry)
    }
}
