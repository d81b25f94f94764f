//! Opening described scans on an executor, which also rejects the operators that it must not run.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ballista_core::execution_plans::ShuffleReaderExec;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, internal_err, plan_err};
use datafusion::datasource::physical_plan::{
    FileGroup, FileScanConfig, FileScanConfigBuilder, FileSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_common::error::Error;
use swath_common::notes::Notes;
use swath_common::traverse::Traverse;
use swath_dataset::provider::CaselessAdapterFactory;
use swath_dataset::{REQUESTS_MAX, in_parallel};
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::csv::split::{SplitBoundaries, Splits};
use swath_formats::csv::{Depth, Split};
use swath_formats::file_source::{FilePlan, MIXED_LABEL, RowSource};
use swath_formats::parquet::{InFlight, ParquetReaderFactory};
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FormatOptions, InputFormat, Wanted, parquet};

use super::{
    FileDescriptor, ScanDescriptor, ScanReader, SplitDescriptor, as_described_scan, map_file_groups,
};
use crate::distribute;
use crate::executor_state::ExecutorState;

/// The capacity of the layout cache. An evicted layout only costs inspecting the file again.
const LAYOUT_CACHE_CAPACITY: usize = 10_000;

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
    // A scan with derived columns has no statistics, and keeps DataFusion's source as it does
    // locally.
    let allows_custom_scan = matches!(*described.reading, ScanReader::Parquet)
        && config
            .file_groups
            .iter()
            .flat_map(FileGroup::files)
            .any(|file| file.statistics.is_some());
    let source: Arc<dyn FileSource> = match described.reading.as_ref() {
        ScanReader::Parquet => {
            let source = parquet::source(schema.clone(), Arc::clone(&readers) as _);
            Arc::new(match &described.predicate {
                Some(predicate) => source.with_predicate(Arc::clone(predicate)),
                None => source,
            })
        }
        ScanReader::Rows { dataset, on_error, columns } => {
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
            Arc::new(source.with_predicate(described.predicate.clone()))
        }
    };
    let source = match config.file_source().projection() {
        Some(projection) => source.try_pushdown_projection(projection)?.unwrap_or(source),
        None => source,
    };
    let files = open_files(config, executor)?;
    let mut splits: HashMap<*const SplitBoundaries, Arc<Splits>> = HashMap::new();
    let groups = map_file_groups(&config.file_groups, |file, copy| {
        let Some(descriptor) = file.extension::<SplitDescriptor>() else {
            return internal_err!("a scanned file has no description");
        };
        let Some(mut plan) = files.get(&Arc::as_ptr(&descriptor.file)).cloned() else {
            return internal_err!("cannot open {}", descriptor.file.version.name);
        };
        if allows_custom_scan {
            // Our scan needs the readers, and prunes row groups only in files with statistics.
            plan.statistics.clone_from(&copy.statistics);
            return Ok(plan.attach_to(copy).with_extension(Arc::clone(&readers)));
        }
        if let Some((cuts, idx)) = &descriptor.piece {
            // Only CSV needs a dialect to find the first record of a byte range.
            let dialect = || plan.layout.csv().map(|csv| csv.dialect.clone()).unwrap_or_default();
            let splits = splits.entry(Arc::as_ptr(cuts)).or_insert_with(|| {
                Arc::new(Splits::from_boundaries(
                    Arc::clone(&plan.file),
                    dialect(),
                    cuts.as_ref().clone(),
                ))
            });
            plan.split = Some(Split { splits: Arc::clone(splits), idx: *idx });
        }
        Ok(plan.attach_to(copy))
    })?;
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
) -> Result<HashMap<*const FileDescriptor, FilePlan>> {
    let splits = config.file_groups.iter().flat_map(FileGroup::files);
    let mut visited = HashSet::new();
    let files: Vec<&Arc<FileDescriptor>> = splits
        .filter_map(|split| split.extension::<SplitDescriptor>().map(|descriptor| &descriptor.file))
        .filter(|&file| visited.insert(Arc::as_ptr(file)))
        .collect();
    let thread_count =
        if files.iter().any(|file| file.version.is_object) { REQUESTS_MAX } else { 1 };
    let plans = in_parallel(files.len(), thread_count, |idx| executor.open_file(files[idx]));
    let mut opened = HashMap::new();
    for (file, plan) in files.into_iter().zip(plans) {
        opened.extend(plan.transpose()?.map(|plan| (Arc::as_ptr(file), plan)));
    }
    Ok(opened)
}

/// The layouts of the files that this executor has inspected, keyed by file version.
#[derive(Debug, Default)]
pub(crate) struct LayoutCache(Mutex<HashMap<String, Arc<FileLayout>>>);

impl LayoutCache {
    fn get_or_inspect(
        &self,
        file: &Arc<SourceFile>,
        descriptor: &FileDescriptor,
    ) -> swath_common::error::Result<Arc<FileLayout>> {
        if let Some(layout) = &descriptor.layout {
            return Ok(Arc::new(layout.clone()));
        }
        let key = file.state_key().unwrap_or_default();
        let cache = || self.0.lock();
        if let Some(layout) = cache().get(&key) {
            return Ok(Arc::clone(layout));
        }
        if descriptor.format.capabilities().takes_csv_options {
            // The options are not sent, so inspecting the file here could find another dialect.
            return Err(Error::internal(format!(
                "a {} file was sent without its layout",
                descriptor.format
            )));
        }
        let (reader, options) = (descriptor.format.reader(), FormatOptions::default());
        let layout =
            Arc::new(reader.inspect(file, descriptor.compression, &options, Depth::Head)?);
        let mut cache = cache();
        if cache.len() >= LAYOUT_CACHE_CAPACITY {
            cache.clear();
        }
        cache.insert(key, Arc::clone(&layout));
        Ok(layout)
    }
}

impl ExecutorState {
    fn open_file(&self, descriptor: &FileDescriptor) -> swath_common::error::Result<FilePlan> {
        let file = Arc::new(descriptor.version.resolve(self)?);
        let mut layout = self.layouts.get_or_inspect(&file, descriptor)?;
        if let Some(view) = &descriptor.view {
            layout = Arc::clone(view).apply(&layout, &file)?;
        }
        Ok(FilePlan::whole(file, layout, descriptor.dataset_file_count))
    }
}
