//! Opens the data files that the log of a table has chosen, as an ordinary dataset.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::runtime::SpawnedTask;
use datafusion::logical_expr::Expr;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::Notes;
use swath_formats::column_cache::ColumnCache;
use swath_formats::csv::Depth;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::parquet::{InFlight, TableView};
use swath_formats::source_file::SourceFile;
use swath_formats::{FormatOptions, InputFormat};
use swath_storage::file_location::FileLocation;
use swath_storage::object_store::Objects;
use swath_storage::table_format::TableFormat;

use crate::cache::layout_cache::Layouts;
use crate::inspect::file_selection::FileSelection;
use crate::inspect::remote_inspection::{JOB_FILES_MAX, RemoteInspector};
use crate::listing::StorageContext;
use crate::options::ReadOptions;
use crate::partitions::hive_partitions::Partitions;
use crate::provider::{FILE_ROW_NUMBER, table_schema};
use crate::{Dataset, DatasetFile, LayoutCache, OpenRequest, REQUESTS_MAX, in_parallel};

/// Runs work that opens files, which does not count as planning time.
pub(crate) type UntimedRunner = Arc<dyn Fn(&mut dyn FnMut()) + Send + Sync>;

/// What a statement needs to open the files of a table later, when it is scanned.
pub(crate) struct DataFileOpener {
    /// The declared columns, then `filename` and `file_row_number` if requested.
    pub schema: SchemaRef,
    pub options: ReadOptions,
    pub storage: StorageContext,
    pub notes: Notes,
    pub inspector: Option<Arc<dyn RemoteInspector>>,
    id: u64,
    format: FormatOptions,
    layouts: Arc<LayoutCache>,
    mentioned: HashSet<String>,
    thread_count: usize,
    in_flight: InFlight,
    column_cache: Option<ColumnCache>,
    run_untimed: UntimedRunner,
}

impl DataFileOpener {
    /// `columns` are those that the log of the table `name` declares.
    pub(crate) fn new(
        request: &OpenRequest<'_>,
        (format, name): (TableFormat, &str),
        mut columns: Vec<Field>,
        run_untimed: UntimedRunner,
    ) -> Result<Self> {
        let mut options = request.options.clone();
        let overrides_types = !options.types.is_empty() || !options.types_in_order.is_empty();
        let overrides_keys = options.no_partitions || options.path_keys.is_some();
        if overrides_types || overrides_keys || options.string_partitions {
            let message = format!("the columns and types of the {format} table come from its log");
            return Err(Error::sql(message)
                .with_code(ErrorCode::FeatureNotSupported)
                .at(Place::file(name))
                .hint("remove the options for types and partitions, and use CAST in the query"));
        }
        options.report_ignored(&[InputFormat::Parquet].into(), request.notes);
        let has = |name: &str| columns.iter().any(|it| it.name().eq_ignore_ascii_case(name));
        options.resolve_filename(has)?;
        options.file_row_number &= !has(FILE_ROW_NUMBER);
        let added = table_schema(&[], &Partitions::default(), &options);
        columns.extend(added.fields().iter().map(|field| field.as_ref().clone()));
        Ok(DataFileOpener {
            schema: Arc::new(Schema::new(columns)),
            options,
            storage: request.storage.clone(),
            notes: request.notes.clone(),
            inspector: request.inspector.clone(),
            id: request.id,
            format: FormatOptions {
                format: Some(InputFormat::Parquet),
                ..FormatOptions::default()
            },
            layouts: Arc::clone(request.layouts),
            mentioned: request.mentioned.clone(),
            thread_count: request.thread_count,
            in_flight: request.in_flight.clone(),
            column_cache: request.column_cache.clone(),
            run_untimed,
        })
    }

    /// Runs work that opens files on a thread that may block.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        mut work: impl FnMut() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let run_untimed = Arc::clone(&self.run_untimed);
        let task = SpawnedTask::spawn_blocking(move || {
            let mut done = None;
            run_untimed(&mut || done = Some(work()));
            done
        });
        let failed = || Error::internal("the task that opens data files failed");
        task.await.ok().flatten().ok_or_else(failed)?
    }

    /// Reads one file for each of `items`, in parallel. Blocks.
    pub(crate) fn read_each<I: Sync, T: Send>(
        &self,
        items: &[I],
        is_remote: bool,
        read: impl Fn(&I) -> Result<T> + Sync,
    ) -> Result<Vec<T>> {
        let thread_count =
            if is_remote { REQUESTS_MAX } else { self.thread_count.min(items.len() / 2) };
        let failed = || {
            Err(Error::data("cannot decode a file of the table")
                .with_code(ErrorCode::BadFileFormat))
        };
        let done = in_parallel(items.len(), thread_count, |idx| read(&items[idx]));
        done.into_iter().map(|result| result.unwrap_or_else(failed)).collect()
    }

    pub(crate) fn layouts(&self) -> Layouts<'_> {
        let mut layouts = Layouts::load(&self.layouts, None, "", &[], &self.format);
        layouts.findings.inspector.clone_from(&self.inspector);
        layouts
    }

    /// Files with their layouts as stored. Blocks.
    pub(crate) fn inspect_files(
        &self,
        sources: &[Arc<SourceFile>],
        layouts: &Layouts<'_>,
    ) -> Result<Vec<DatasetFile>> {
        let mut files = Vec::with_capacity(sources.len());
        for batch in sources.chunks(JOB_FILES_MAX) {
            let all = batch.iter().map(|source| (Arc::clone(source), Depth::Head));
            layouts.prefetch((layouts.options, layouts.options_id), &[], all, std::iter::empty());
            let inspect = |it: &Arc<_>| Ok(DatasetFile::from_source(Arc::clone(it), layouts));
            files.extend(self.read_each(batch, batch[0].as_object().is_some(), inspect)?);
        }
        Ok(files)
    }

    /// `None` if the file does not exist. The caller has checked a local path against the sandbox.
    /// Blocks.
    pub(crate) fn find_file(
        &self,
        (location, name): (FileLocation, &str),
        objects: &Objects,
    ) -> Result<Option<Arc<SourceFile>>> {
        let source = match location {
            FileLocation::Local(path) => match std::fs::metadata(&path) {
                Ok(found) => {
                    Some(SourceFile::within(self.storage.sandbox.clone(), name, path, &found))
                }
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
                Err(error) => return Err(Error::io("read file metadata", name, &error)),
            },
            FileLocation::Object(url) => objects.find(&url)?.map(SourceFile::object),
        };
        Ok(source.map(Arc::new))
    }

    /// A dataset of files that have the partition values `constants`, among the first
    /// `column_count` columns. These come last in it.
    pub(crate) fn build_dataset(
        &self,
        files: Vec<DatasetFile>,
        (column_count, constants): (usize, &[usize]),
        partition_count: usize,
    ) -> Dataset {
        let stored = (0..column_count).filter(|idx| !constants.contains(idx));
        let stored = stored.map(|idx| self.schema.field(idx));
        let columns =
            Vec::from_iter(stored.map(|it| ColumnSpec::new(it.name(), it.data_type().clone())));
        let partitions = Partitions {
            fields: constants.iter().map(|idx| self.schema.field(*idx).clone()).collect(),
            values: files.iter().map(|file| Arc::clone(&file.partition_values)).collect(),
            count: partition_count,
            ..Partitions::default()
        };
        Dataset {
            id: self.id,
            files,
            skipped: Vec::new(),
            repetitions: Default::default(),
            mismatches: Default::default(),
            schema: table_schema(&columns, &partitions, &self.options),
            columns,
            partitions,
            options: self.options.clone(),
            notes: self.notes.clone(),
            in_flight: self.in_flight.clone(),
            sqlite: Default::default(),
            cache: None,
            column_cache: self.column_cache.clone(),
            selection: FileSelection::default(),
            stored_keys: Vec::new(),
            mentioned: self.mentioned.clone(),
            thread_count: self.thread_count,
        }
    }

    /// Hides the notes about the columns that no scan uses.
    pub(crate) fn use_columns(&self, projection: Option<&Vec<usize>>, filters: &[Expr]) {
        let fields = self.schema.fields().iter().enumerate();
        let projected = fields.filter(|(idx, _)| projection.is_none_or(|all| all.contains(idx)));
        self.notes.use_columns(projected.map(|(_, field)| field.name().as_str()));
        self.notes.use_columns(filters.iter().flat_map(Expr::column_refs).map(|it| it.name()));
    }

    /// The positions in a dataset of some columns of the table, or of all.
    pub(crate) fn project(
        &self,
        dataset: &Dataset,
        projection: Option<&Vec<usize>>,
    ) -> datafusion::error::Result<Vec<usize>> {
        let all = Vec::from_iter(0..self.schema.fields().len());
        let names = projection.unwrap_or(&all).iter().map(|idx| self.schema.field(*idx).name());
        Ok(names.map(|name| dataset.schema.index_of(name)).collect::<Result<_, _>>()?)
    }
}

impl DatasetFile {
    /// A data file with its layout as stored. Blocks.
    pub(crate) fn from_source(source: Arc<SourceFile>, layouts: &Layouts<'_>) -> Self {
        DatasetFile {
            layout: layouts.get_or_inspect(&source, Depth::Head, false),
            source,
            is_seen: true,
            partition_values: Arc::default(),
            zone_map: None,
            statistics: OnceLock::new(),
        }
    }

    /// The file as its table sees it.
    pub(crate) fn with_view(mut self, view: TableView) -> Self {
        let apply = |stored: Arc<_>| Arc::new(view).apply(&stored, &self.source);
        self.layout = self.layout.and_then(apply);
        self
    }
}

/// Opens only as many files as `limit` rows need. `open` opens that many of the first files.
///
/// `row_counts` are those of the log, which may not count deleted rows, so the footers decide.
pub(crate) fn open_for_limit<D: AsRef<[Dataset]>>(
    mut row_counts: impl ExactSizeIterator<Item = u64>,
    limit: Option<usize>,
    open: impl Fn(usize) -> Result<D>,
) -> Result<D> {
    let file_count = row_counts.len();
    if let Some(limit) = limit.map(|limit| limit as u64) {
        let mut total = 0_u64;
        let last = row_counts.position(|count| {
            total = total.saturating_add(count);
            total >= limit
        });
        if let Some(last) = last.filter(|last| last + 1 < file_count) {
            let opened = open(last + 1)?;
            if opened.as_ref().iter().map(Dataset::parquet_row_count).sum::<Result<u64>>()? >= limit
            {
                return Ok(opened);
            }
        }
    }
    open(file_count)
}

/// The spelling that a statement already uses for the name of a column.
pub(crate) fn spell_column(request: &OpenRequest<'_>, name: &str) -> String {
    request.spelling.get(&name.to_lowercase()).map_or(name, String::as_str).to_string()
}
