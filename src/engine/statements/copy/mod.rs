//! COPY ... TO: writes the result of a query to a file, a directory or a Delta table.
//!
//! Nothing is visible until all files are complete, so a failed statement can be retried.

#[cfg(feature = "delta")]
mod delta;
#[cfg(feature = "delta")]
mod delta_checks;
mod existing_files;
mod load;
mod options;
mod refused_value;
mod replaced_rows;
mod shape;
mod time_formats;
mod time_zones;
mod type_guard;
pub(super) mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::sql::parser::{CopyToStatement, Statement as DfStatement};

use self::existing_files::ExistingFiles;
use self::options::CopyOptions;
#[cfg(feature = "shell")]
pub(crate) use self::options::OPTION_DOCS;
use self::time_formats::format_times;
use self::time_zones::cast_appended_times;
use self::type_guard::{TypeGuard, plan_type_guard};
use super::append_check::{self, DirectoryColumn, check_appended_numbers};
use crate::common::error::{Error, Result};
use crate::common::platform::files::is_stdout;
use crate::common::platform::paths::{path_text, portable_path};
use crate::dataset::listing::{self, StorageContext};
use crate::dataset::{Dataset, hive_partitions};
use crate::engine::logical_types::with_embedded_json;
use crate::engine::planner::load_source::LoadSource;
use crate::engine::planner::logical::is_query;
use crate::engine::planner::rebind::Planning;
use crate::engine::planner::{Bound, Planned, Planner, Request};
use crate::engine::read_set::ReadSet;
use crate::engine::session_runtime::SessionRuntime;
use crate::engine::stored::quote_name;
use crate::exec::write_spill::WriteSpill;
use crate::formats::InputFormat;
use crate::optimizer::logical::tie_break;
use crate::output::commit::{IfExists, Version};
#[cfg(feature = "delta")]
use crate::output::delta::DeltaWrite;
use crate::output::{FileOptions, OutputFormat, PartitionedWriteOptions, StoreDirectory};
use crate::sql::types::logical::convert_columns;
use crate::storage::object_store::{self, Objects};
use crate::storage::table_format;

/// Where the rows of a statement are written.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    path: PathBuf,
    format: OutputFormat,
    file: FileOptions,
    /// Set if the target is a directory.
    folder: Option<Directory>,
    returns_stats: bool,
    /// Whether one file may replace an existing one.
    may_replace: bool,
    /// Whether the statement says OVERWRITE of one file, so that its old rows are reported.
    overwrites_file: bool,
    places: StorageContext,
    /// The existing files as an INSERT has opened them, with the options of its view.
    stored: Option<Arc<Dataset>>,
    existing: Option<ExistingFiles>,
    guard: Option<TypeGuard>,
    #[cfg(feature = "delta")]
    checks: Option<Arc<delta_checks::DeltaChecks>>,
    /// Set for COPY INTO.
    load: Option<load::LoadedColumns>,
}

/// How rows are written into a directory.
#[derive(Debug, Clone)]
struct Directory {
    kind: DirectoryKind,
    options: PartitionedWriteOptions,
    /// The names of the partition keys.
    keys: Vec<String>,
    /// The columns that the directory's files have, partition keys last; rows are cast to them.
    columns: Option<Vec<DirectoryColumn>>,
}

#[derive(Debug, Clone)]
enum DirectoryKind {
    Local,
    Store(StoreDirectory),
    #[cfg(feature = "delta")]
    Delta(DeltaWrite),
}

impl DirectoryKind {
    /// The kind for plain files at a path or URL.
    fn plain(path: &Path, places: &StorageContext) -> Result<Self> {
        let location = path.to_string_lossy();
        if !object_store::is_url(&location) {
            return Ok(DirectoryKind::Local);
        }
        StoreDirectory::list(&location, &places.objects, &places.roots).map(DirectoryKind::Store)
    }

    /// The format of the existing files.
    fn format(&self, path: &Path) -> Option<OutputFormat> {
        match self {
            DirectoryKind::Store(directory) => Some(append_check::first_object(directory)?.1),
            _ => append_check::format(path),
        }
    }

    /// The path or URL of one of the existing data files.
    fn first_file(&self, path: &Path) -> Option<PathBuf> {
        match self {
            DirectoryKind::Store(directory) => {
                Some(portable_path(path.join(append_check::first_object(directory)?.0)))
            }
            _ => append_check::first_data_file(path),
        }
    }

    /// The partition keys of the existing files, if there are files.
    fn existing_keys(&self, path: &Path) -> Option<Vec<String>> {
        let first = self.first_file(path)?;
        let keys = hive_partitions::keys_in(&path_text(first.strip_prefix(path).ok()?));
        Some(keys.into_iter().map(|(key, _)| key).collect())
    }

    /// Refuses other partition keys than those of the existing files.
    fn check_keys(&self, path: &Path, keys: &[String], format: OutputFormat) -> Result<()> {
        let DirectoryKind::Store(directory) = self else {
            return append_check::check_keys(path, keys, format);
        };
        let Some((name, _)) = append_check::first_object(directory) else { return Ok(()) };
        let existing: Vec<_> =
            hive_partitions::keys_in(name).into_iter().map(|(key, _)| key).collect();
        append_check::check_same_keys(&path.to_string_lossy(), &existing, keys)
    }
}

/// `may_replace` is false for `CREATE TABLE 'file' AS`, which must not overwrite a file.
pub(super) async fn plan_copy(
    planner: &mut Planner<'_>,
    copy: &CopyToStatement,
    may_replace: bool,
    request: Request<'_>,
) -> Result<Planned> {
    if crate::sql::statement::copy::is_load(copy) {
        return Box::pin(load::plan_load(planner, copy, request)).await;
    }
    let mut target = Target::from_copy(copy, planner.executor.runtime.places())?;
    target.check_free(may_replace)?;
    #[cfg(feature = "delta")]
    if let Some(Directory { kind: DirectoryKind::Delta(write), .. }) = &mut target.folder {
        write.table.set_time_zone(planner.catalog.time_zone());
    }
    #[cfg(feature = "delta")]
    if may_replace && !matches!(request.statement.parsed, DfStatement::CopyTo(_)) {
        target.replace_delta_table();
    }
    let mut query = crate::sql::statement::copy::query_of(copy)?;
    planner.catalog.resolve_table_case(&mut query);
    plan_write(planner, query, target, &[], request).await
}

/// The options of a COPY that replaces a location and keeps its partitions.
pub(super) fn rewrite_options(runtime: &SessionRuntime, location: &str) -> String {
    let places = runtime.places();
    let find_keys = || {
        let path = PathBuf::from(match object_store::is_url(location) {
            true => location.to_string(),
            false => listing::resolve(location, places).ok()?,
        });
        places.roots.check_target(&path).ok()?;
        // A Delta table keeps its partition columns by itself.
        table_format::check_outside_table(&path, &places.objects, &places.roots).ok()?;
        DirectoryKind::plain(&path, places).ok()?.existing_keys(&path)
    };
    format_rewrite_options(&find_keys().unwrap_or_default())
}

/// Plans a query whose rows are written to a target, into `columns` if any are named.
pub(super) async fn plan_write(
    planner: &mut Planner<'_>,
    query: DfStatement,
    target: Target,
    columns: &[String],
    request: Request<'_>,
) -> Result<Planned> {
    let read_set = ReadSet::default();
    planner.runner.read_set = Some(read_set.clone());
    let planned = planner
        .plan_with(&query, request, async |planner, bound| {
            plan_written_rows(planner, bound, target.clone(), columns, &read_set).await
        })
        .await?;
    #[cfg(feature = "delta")]
    let planned = Box::pin(delta_checks::DeltaChecks::attach(planner, planned, request)).await?;
    Ok(planned)
}

async fn plan_written_rows(
    planner: &Planner<'_>,
    bound: &Bound<'_>,
    mut target: Target,
    columns: &[String],
    read_set: &ReadSet,
) -> Planning<Planned> {
    target.record_inputs(read_set);
    let query = planner.bind_plan(&bound.statement).await?;
    let names = shape::names(&query.plan, bound.headers.as_deref());
    let writes = target.assign(&query.plan, &names, columns, &planner.expected_columns);
    let (logical, mut types) = planner.review(query, &writes)?;
    if !is_query(&logical) {
        return Err(Error::sql("only the result of a query can be written to files").into());
    }
    if target.load.is_some() {
        LoadSource::check_plan(&logical)?;
    }
    planner.insert_columns.check_numbers(&logical)?;
    target.existing = target.find_existing_files();
    if let Some(existing) = target.existing.as_ref().filter(|_| target.adds_unchecked_csv()) {
        check_appended_numbers(planner, &existing.directory, &logical, &names).await?;
    }
    let logical = tie_break::break_ties(logical, planner.ties)?;
    let logical = cast_appended_times(planner, &target, logical, &names).await?;
    let logical = format_times(planner, &target, logical, &names)?;
    if let Some(folder) = &mut target.folder {
        folder.options.spill = Some(Arc::new(WriteSpill(planner.executor.runtime.task_context())));
    }
    let config = planner.catalog.context().copied_config();
    let logical = target.shape(
        logical,
        columns,
        bound.headers.as_deref(),
        &planner.executor.notes,
        &config,
    )?;
    // Columns that were cast for a directory already have its names.
    let mut headers = bound.headers.clone().filter(|_| !target.has_columns());
    let logical = match &target.load {
        Some(load) => load.put_in_order(logical, &mut headers)?,
        None => logical,
    };
    let logical = match target.has_columns() {
        true => {
            types = target.declared_logical_types(&logical);
            convert_columns(logical, &types, &planner.catalog.context().state())?
        }
        false => logical,
    };
    let physical = planner.runnable(&logical, bound.keeps_order).await?;
    let mut planned = Planned::from_plan(physical, headers);
    if !target.embeds_json(&planner.executor.runtime) {
        types.clear();
    }
    planned.schema = with_embedded_json(&planned.schema, &types);
    target.match_loaded_columns(&planned.schema, &planner.executor.notes)?;
    target.guard = plan_type_guard(planner, &target, &planned.schema, read_set).await;
    Ok(Planned { target: Some(target), ..planned })
}

/// The options of a COPY that replaces a directory and keeps its partition keys.
fn format_rewrite_options(keys: &[String]) -> String {
    let keys: Vec<String> = keys.iter().map(|key| quote_name(key)).collect();
    match keys.is_empty() {
        true => "OVERWRITE".to_string(),
        false => format!("OVERWRITE, PARTITION_BY ({})", keys.join(", ")),
    }
}

/// Whether there are objects below a URL, apart from the marker of an empty directory.
fn has_objects(url: &str, places: &StorageContext) -> Result<bool> {
    let key = object_store::bucket_and_key(url)?.1.trim_end_matches('/');
    let names = places.objects.probe_prefixes(url, &[key.to_string()], 2)?;
    Ok(names.iter().flatten().any(|name| !name.is_empty()))
}

impl Target {
    fn new(
        path: PathBuf,
        format: OutputFormat,
        folder: Option<Directory>,
        places: &StorageContext,
    ) -> Self {
        Target {
            path,
            format,
            file: FileOptions::default(),
            folder,
            returns_stats: false,
            may_replace: true,
            overwrites_file: false,
            places: places.clone(),
            stored: None,
            existing: None,
            guard: None,
            #[cfg(feature = "delta")]
            checks: None,
            load: None,
        }
    }

    /// Fails if the target exists and may not be replaced.
    fn check_free(&mut self, may_replace: bool) -> Result<()> {
        self.may_replace &= may_replace;
        if may_replace {
            return Ok(());
        }
        let location = self.path.to_string_lossy();
        let exists = match object_store::is_url(&location) {
            true => self.places.objects.is_known_to_exist(&location)?,
            false => self.path.exists(),
        };
        if exists { Err(object_store::already_exists(&location)) } else { Ok(()) }
    }

    fn from_copy(copy: &CopyToStatement, places: &StorageContext) -> Result<Self> {
        let is_object = object_store::is_url(&copy.target);
        let path = match is_object || copy.target == "~" {
            true => PathBuf::from(&copy.target),
            false => listing::resolve(&copy.target, places)?.into(),
        };
        if is_object {
            Objects::check_writable(&copy.target)?;
        }
        places.roots.check_target(&path)?;
        let parsed = CopyOptions::parse(copy)?;
        let names_delta = parsed.format.as_ref().map(|name| name.eq_ignore_ascii_case("delta"));
        #[cfg(feature = "delta")]
        if names_delta.map_or_else(|| delta::is_table(&path, places), Ok)? {
            return Target::for_delta_copy(path, &copy.partitioned_by, parsed, places);
        }
        #[cfg(not(feature = "delta"))]
        if names_delta == Some(true) {
            return Err(Error::unsupported("writing Delta tables without the `delta` feature"));
        }
        let CopyOptions {
            format,
            file,
            directory: mut options,
            returns_stats,
            is_directory,
            must_be_new,
        } = parsed;
        options::check_keys(options.if_exists, &copy.partitioned_by)?;
        // Objects are checked only when the file is created, because that takes requests.
        if !is_object && !is_stdout(&path) {
            table_format::check_outside_table(&path, &places.objects, &places.roots)?;
            if matches!(options.if_exists, IfExists::Overwrite | IfExists::ReplacePartitions) {
                table_format::check_no_table_below(&path, &places.roots)?;
            }
        }
        let is_directory =
            is_directory || copy.target.ends_with(std::path::is_separator) || path.is_dir();
        let adds = options.if_exists.adds();
        if adds && !is_directory && OutputFormat::of_path(&path).is_ok() {
            return Err(Error::sql(format!("cannot append to the file {}", path.display())).hint(
                "APPEND adds a file to a directory: COPY ... TO 'directory/' (FORMAT csv, APPEND)",
            ));
        }
        let may_be_prefix = is_object
            && options.if_exists == IfExists::Overwrite
            && OutputFormat::of_path(&path).is_err();
        let is_directory =
            is_directory || adds || may_be_prefix && has_objects(&copy.target, places)?;
        if matches!(options.if_exists, IfExists::Overwrite | IfExists::ReplacePartitions)
            && path.is_dir()
        {
            let version = Version::of(&path)
                .map_err(|error| Error::cannot_write(&path, &error).transient())?;
            options.made_from = Some(version);
        }
        let kind = is_directory.then(|| DirectoryKind::plain(&path, places)).transpose()?;
        let format = choose_format(format, &path, kind.as_ref())?;
        options::check_format(format, &file)?;
        let format = match file.is_json_array {
            Some(true) => OutputFormat::Json,
            Some(false) => OutputFormat::Jsonl,
            None => format,
        };
        let mut keys = copy.partitioned_by.clone();
        if let Some(kind) = kind.as_ref().filter(|_| adds) {
            if keys.is_empty() {
                keys = kind.existing_keys(&path).unwrap_or_default();
            }
            kind.check_keys(&path, &keys, format)?;
        }
        if !is_directory {
            check_extension(&path, format, &file)?;
        }
        let overwrites_file = !is_directory
            && options.if_exists == IfExists::Overwrite
            && (is_object || path.is_file() && !is_stdout(&path));
        let folder = kind.map(|kind| Directory { kind, options, keys, columns: None });
        let mut target = Target {
            file,
            returns_stats,
            overwrites_file,
            ..Target::new(path, format, folder, places)
        };
        target.check_free(is_directory || !must_be_new)?;
        Ok(target)
    }

    /// The target of an INSERT into a dataset, which must be one directory. Rows are cast to the
    /// columns of `dataset`, and must keep the types that queries see, which are those of `inferred`.
    pub(super) fn from_dataset(
        path: PathBuf,
        dataset: &Dataset,
        inferred: Arc<Dataset>,
        places: &StorageContext,
    ) -> Result<Self> {
        let kind = DirectoryKind::plain(&path, places)?;
        let has_objects = matches!(&kind, DirectoryKind::Store(one) if !one.names().is_empty());
        if !path.is_dir() && !has_objects {
            return Err(Error::sql(format!("cannot append to the file {}", path.display())).hint(
                "INSERT INTO its directory to add a new file, or rewrite the file with COPY",
            ));
        }
        let layouts = || dataset.files.iter().filter_map(|file| file.layout.as_ref().ok());
        let format = match layouts().map(|layout| layout.format).max() {
            Some(InputFormat::Json) => OutputFormat::Jsonl,
            Some(format) => OutputFormat::parse(format.reader().label())?,
            None => OutputFormat::Parquet,
        };
        if format == OutputFormat::Csv {
            append_check::check_notation(&path, dataset)?;
        }
        let mut file = FileOptions::default();
        if let (OutputFormat::Csv, Some(csv)) = (format, layouts().find_map(|layout| layout.csv()))
        {
            file.delimiter = csv.dialect.delimiter;
            file.no_header = !csv.dialect.header;
            let null_words = dataset.options.format.csv.null_words.iter().flatten();
            file.null_text = null_words.min().cloned().unwrap_or_default();
        }
        let is_tsv = format == OutputFormat::Csv && kind.format(&path) == Some(OutputFormat::Tsv);
        let format = if is_tsv { OutputFormat::Tsv } else { format };
        let (columns, keys) = append_check::columns(&path, dataset);
        let options = PartitionedWriteOptions {
            if_exists: IfExists::Append,
            ..PartitionedWriteOptions::default()
        };
        let folder = Some(Directory { kind, options, keys, columns: Some(columns) });
        Ok(Target { file, stored: Some(inferred), ..Target::new(path, format, folder, places) })
    }

    /// Adapts the write to what its query reads. Another commit is a conflict only if that
    /// includes the target.
    fn record_inputs(&mut self, read_set: &ReadSet) {
        let inputs = read_set.datasets();
        let types = inputs.iter().flat_map(|input| append_check::nanosecond_types(&input.dataset));
        self.file.nanosecond_types = types.collect();
        let Some(folder) = &mut self.folder else { return };
        let reads_target = || read_set.includes(&self.path, &self.places);
        folder.options.made_from.take_if(|_| !reads_target());
        #[cfg(feature = "delta")]
        if let DirectoryKind::Delta(write) = &mut folder.kind {
            write.reads_table = reads_target();
        }
    }

    /// Sets the threads and the memory for encoding. The memory also bounds the size of Parquet row
    /// groups, unless the user has set their row count.
    pub(crate) fn with_resources(mut self, thread_count: usize, len_max_bytes: usize) -> Self {
        self.file.thread_count = thread_count;
        if let Some(folder) = &mut self.folder {
            folder.options.memory_bytes = len_max_bytes;
        }
        if self.file.row_group_rows.is_none() {
            let len = self.file.row_group_len_bytes.get_or_insert(len_max_bytes);
            *len = len_max_bytes.min(*len);
        }
        self
    }

    pub(crate) fn is_stdout(&self) -> bool {
        is_stdout(&self.path)
    }

    /// Whether rows become visible as soon as they are written.
    pub(crate) fn is_pipe(&self) -> bool {
        self.is_stdout()
            || self.path != Path::new("/dev/null")
                && self.path.metadata().is_ok_and(|there| !there.is_file() && !there.is_dir())
    }

    /// A column that a directory declares as JSON would read a quoted number back as a string.
    fn embeds_json(&self, runtime: &SessionRuntime) -> bool {
        let is_asked = || self.file.embeds_json.unwrap_or_else(|| runtime.settings().embed_json);
        matches!(self.format, OutputFormat::Json | OutputFormat::Jsonl)
            && (self.has_columns() || self.load.is_none() && is_asked())
    }

    /// Whether COPY adds CSV files to a directory whose columns it has not looked at.
    fn adds_unchecked_csv(&self) -> bool {
        matches!(self.format, OutputFormat::Csv | OutputFormat::Tsv) && !self.has_columns()
    }

    /// Whether rows are cast to the columns of an existing directory.
    fn has_columns(&self) -> bool {
        self.folder.as_ref().is_some_and(|folder| folder.columns.is_some())
    }
}

fn choose_format(
    name: Option<String>,
    path: &Path,
    directory: Option<&DirectoryKind>,
) -> Result<OutputFormat> {
    match name {
        Some(name) if name.eq_ignore_ascii_case("ndjson") => Ok(OutputFormat::Jsonl),
        Some(name) => OutputFormat::parse(&name)
            .map_err(|error| error.hint("for a Delta Lake table: FORMAT delta")),
        None if directory.is_some() => {
            Ok(directory.and_then(|kind| kind.format(path)).unwrap_or(OutputFormat::Parquet))
        }
        None if is_stdout(path) => Ok(OutputFormat::Csv),
        None => OutputFormat::of_path(path),
    }
}

/// A compressed text file must say so in its name, because other readers rely on the extension.
fn check_extension(path: &Path, format: OutputFormat, file: &FileOptions) -> Result<()> {
    let extension = format.extension(file);
    if format.is_binary()
        || file.compression.is_none()
        || path.to_string_lossy().ends_with(&format!(".{extension}"))
    {
        return Ok(());
    }
    Err(Error::sql(format!("the file name must end in .{extension} for this compression"))
        .hint(format!("write to {}.{extension}", path.with_extension("").display())))
}
