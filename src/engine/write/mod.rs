//! Writes the rows of a COPY or an INSERT to a file, a directory or a Delta table.
//!
//! Nothing is visible until all files are complete, so a failed statement can be retried.

pub(super) mod append_check;
#[cfg(feature = "cluster")]
mod delegated;
#[cfg(feature = "delta")]
mod delta;
mod existing_files;
pub(super) mod immediate;
pub(super) mod load_record;
mod logical_types;
mod null_partitions;
pub(super) mod options;
pub(super) mod overwrite_check;
pub(super) mod padded_keys;
pub(super) mod plan;
mod read_back;
mod refused_value;
mod replaced_rows;
mod time_formats;
mod time_zones;
pub(super) mod type_guard;
pub(super) mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::is_stdout;
use swath_common::platform::paths::{path_text, portable_path};
use swath_common::units::quote_literal;
use swath_dataset::Dataset;
use swath_dataset::listing::{self, StorageContext};
use swath_dataset::partitions::hive_partitions;
use swath_formats::InputFormat;
use swath_output::commit::{
    DeclarationsChange, DirectoryChanges, DirectorySchema, DirectoryVersion, IfExists, JOURNAL,
    check_outside_declared, contains_files, recover_target,
};
#[cfg(feature = "delta")]
use swath_output::delta::DeltaWrite;
use swath_output::{
    FileOptions, OutputFormat, ParquetTemplate, PartitionedWriteOptions, StoreDirectory,
};
use swath_sql::statement::copy::WrittenOptions;
use swath_sql::statement::create::DELTA_HINT;
use swath_sql::statement::table_names::quote_name;
use swath_sql::types::logical::LogicalType;
use swath_storage::object_store::{self, Objects};
use swath_storage::table_format;

use self::existing_files::ExistingFiles;
use self::options::CopyOptions;
pub use self::options::OPTION_DOCS;
use self::type_guard::TypeGuard;
use super::catalog::logical_types::with_embedded_json;
use super::runtime::read_set::ReadSet;
use super::runtime::session_runtime::SessionRuntime;

/// Where the rows of a statement are written.
#[derive(Debug, Clone)]
pub(super) struct Target {
    path: PathBuf,
    format: OutputFormat,
    file: FileOptions,
    /// Set if the target is a directory.
    directory: Option<Directory>,
    returns_stats: bool,
    /// Whether one file may replace an existing one.
    may_replace: bool,
    /// Whether the statement says OVERWRITE of one file, so that its old rows are reported.
    overwrites_file: bool,
    storage: StorageContext,
    /// The existing files as an INSERT has opened them, with the options of its view.
    stored: Option<Arc<Dataset>>,
    existing: Option<ExistingFiles>,
    /// The dataset of which the write creates or replaces a part, without appending.
    enclosing: Option<ExistingFiles>,
    guard: Option<TypeGuard>,
    /// Whether the rows have exactly the columns of an existing table.
    is_insert: bool,
    /// Whether they were checked against its rows, so that any other commit is a conflict.
    depends_on_rows: bool,
    /// Set for COPY INTO.
    pub(super) load: Option<load_record::LoadTurn>,
    /// Where the rows come from, if that is one plan. Executors may then write them.
    pub(super) query: Option<WrittenQuery>,
}

#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "cluster"), expect(dead_code))]
pub(super) struct WrittenQuery {
    pub(super) plan: Arc<dyn ExecutionPlan>,
    /// Whether the statement checks, completes or returns the rows on their way.
    pub(super) is_checked: bool,
}

/// How rows are written into a directory.
#[derive(Debug, Clone)]
struct Directory {
    kind: DirectoryKind,
    options: PartitionedWriteOptions,
    /// The names of the partition keys.
    keys: Vec<String>,
}

#[derive(Debug, Clone)]
enum DirectoryKind {
    /// With the changes of the transaction, if there is one.
    Local(DirectoryChanges),
    Store(StoreDirectory),
    #[cfg(feature = "delta")]
    Delta(DeltaWrite),
}

impl DirectoryKind {
    /// The kind for plain files at a path or URL.
    fn plain(path: &Path, storage: &StorageContext) -> Result<Self> {
        let location = path.to_string_lossy();
        if !object_store::is_url(&location) {
            return Ok(DirectoryKind::Local(storage.directory_changes()));
        }
        StoreDirectory::list(&location, &storage.objects, &storage.sandbox)
            .map(DirectoryKind::Store)
    }

    /// The format of the existing files.
    fn format(&self, path: &Path) -> Option<OutputFormat> {
        match self {
            DirectoryKind::Store(directory) => Some(append_check::first_object(directory)?.1),
            DirectoryKind::Local(changes) => append_check::format(path, changes),
            #[cfg(feature = "delta")]
            DirectoryKind::Delta(_) => None,
        }
    }

    /// The path or URL of one of the existing data files.
    fn first_file(&self, path: &Path) -> Option<PathBuf> {
        match self {
            DirectoryKind::Store(directory) => {
                Some(portable_path(path.join(append_check::first_object(directory)?.0)))
            }
            DirectoryKind::Local(changes) => append_check::first_data_file(path, changes),
            #[cfg(feature = "delta")]
            DirectoryKind::Delta(_) => None,
        }
    }

    /// The partition keys of the existing files, if there are files.
    fn existing_keys(&self, path: &Path) -> Option<Vec<String>> {
        let first = self.first_file(path)?;
        let keys = hive_partitions::keys_in(&path_text(first.strip_prefix(path).ok()?));
        Some(keys.into_iter().map(|(key, _)| key).collect())
    }

    /// Rejects other partition keys than those of the existing files.
    fn check_keys(&self, path: &Path, keys: &[String], format: OutputFormat) -> Result<()> {
        let directory = match self {
            DirectoryKind::Local(changes) => {
                return append_check::check_keys(path, changes, keys, format);
            }
            DirectoryKind::Store(directory) => directory,
            #[cfg(feature = "delta")]
            DirectoryKind::Delta(_) => return Ok(()),
        };
        let Some((name, _)) = append_check::first_object(directory) else { return Ok(()) };
        let existing: Vec<_> =
            hive_partitions::keys_in(name).into_iter().map(|(key, _)| key).collect();
        append_check::check_same_keys(&path.to_string_lossy(), &existing, keys)
    }
}

/// The options of a COPY that replaces a location and keeps its partitions.
pub(super) fn rewrite_options(runtime: &SessionRuntime, location: &str) -> String {
    let storage = runtime.storage();
    let find_keys = || {
        let path = PathBuf::from(match object_store::is_url(location) {
            true => location.to_string(),
            false => listing::resolve(location, storage).ok()?,
        });
        storage.sandbox.check_target(&path).ok()?;
        // A Delta table keeps its partition columns by itself.
        table_format::check_outside_table(&path, &storage.objects, &storage.sandbox).ok()?;
        DirectoryKind::plain(&path, storage).ok()?.existing_keys(&path)
    };
    format_rewrite_options(&find_keys().unwrap_or_default())
}

/// The options of a COPY that replaces a directory and keeps its partition keys.
fn format_rewrite_options(keys: &[String]) -> String {
    let keys: Vec<String> = keys.iter().map(|key| quote_name(key)).collect();
    match keys.is_empty() {
        true => "OVERWRITE".to_string(),
        false => format!("OVERWRITE, PARTITION_BY ({})", keys.join(", ")),
    }
}

/// Whether a location cannot be a file: it ends with a separator, or is a whole bucket.
fn names_directory(location: &str) -> bool {
    location.ends_with(std::path::is_separator)
        || object_store::bucket_and_key(location).is_ok_and(|(_, key)| key.is_empty())
}

/// Whether there are objects below a URL, apart from the marker of an empty directory.
fn has_objects(url: &str, storage: &StorageContext) -> Result<bool> {
    let key = object_store::bucket_and_key(url)?.1.trim_end_matches('/');
    let names = storage.objects.probe_prefixes(url, &[key.to_string()], 2)?;
    Ok(names.iter().flatten().any(|name| !name.is_empty()))
}

impl Target {
    fn new(
        path: PathBuf,
        format: OutputFormat,
        directory: Option<Directory>,
        storage: &StorageContext,
    ) -> Self {
        Target {
            path,
            format,
            file: FileOptions::default(),
            directory,
            returns_stats: false,
            may_replace: true,
            overwrites_file: false,
            storage: storage.clone(),
            stored: None,
            existing: None,
            enclosing: None,
            guard: None,
            is_insert: false,
            depends_on_rows: false,
            load: None,
            query: None,
        }
    }

    /// Fails if the target exists and may not be replaced.
    pub(super) fn check_free(&mut self, may_replace: bool) -> Result<()> {
        self.may_replace &= may_replace;
        if may_replace {
            return Ok(());
        }
        let location = self.path.to_string_lossy();
        let exists = match object_store::is_url(&location) {
            true => self.storage.objects.is_known_to_exist(&location)?,
            // A transaction that was killed leaves the journal of a table that it was creating.
            false if self.path.join(JOURNAL).is_dir() => {
                contains_files(&self.path).unwrap_or(true)
                    || self.storage.directory_changes().find_staged(&self.path).is_some()
            }
            false => self.path.exists(),
        };
        if exists { Err(object_store::already_exists(&location)) } else { Ok(()) }
    }

    pub(super) fn from_copy(
        location: &str,
        written: &WrittenOptions,
        storage: &StorageContext,
    ) -> Result<Self> {
        let is_object = object_store::is_url(location);
        let path = match is_object || location == "~" {
            true => PathBuf::from(location),
            false => listing::resolve(location, storage)?.into(),
        };
        if is_object {
            Objects::check_writable(location)?;
        }
        storage.sandbox.check_target(&path)?;
        let parsed = CopyOptions::parse(written)?;
        let names_delta = parsed.format.as_ref().map(|name| name.eq_ignore_ascii_case("delta"));
        #[cfg(feature = "delta")]
        if names_delta.map_or_else(|| delta::is_table(&path, storage), Ok)? {
            return Target::for_delta_copy(path, &written.partition_by, parsed, storage);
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
        options::check_keys(options.if_exists, &written.partition_by)?;
        // Objects are checked only when the file is created, because that takes requests.
        if !is_object && !is_stdout(&path) {
            recover_target(&path, &storage.commit_access())?;
            table_format::check_outside_table(&path, &storage.objects, &storage.sandbox)?;
            if matches!(options.if_exists, IfExists::Overwrite | IfExists::ReplacePartitions) {
                table_format::check_no_table_below(&path, &storage.sandbox)?;
            }
        }
        let is_directory = is_directory || names_directory(location) || path.is_dir();
        let adds = options.if_exists.keeps_existing_files();
        if adds && !is_directory && OutputFormat::from_path(&path).is_ok() {
            return Err(Error::sql(format!("cannot append to the file {}", path.display())).hint(
                "APPEND adds a file to a directory: COPY ... TO 'directory/' (FORMAT csv, APPEND)",
            ));
        }
        let may_be_prefix = is_object
            && options.if_exists == IfExists::Overwrite
            && OutputFormat::from_path(&path).is_err();
        let is_directory = is_directory || adds || may_be_prefix && has_objects(location, storage)?;
        if matches!(options.if_exists, IfExists::Overwrite | IfExists::ReplacePartitions)
            && path.is_dir()
        {
            let version = DirectoryVersion::read(&path)
                .map_err(|error| Error::cannot_write(&path, &error).transient())?;
            options.read_version = Some(version);
        }
        let kind = is_directory.then(|| DirectoryKind::plain(&path, storage)).transpose()?;
        let format = choose_format(format, &path, kind.as_ref())?;
        options::check_format(format, &file)?;
        let format = match file.is_json_array {
            Some(true) => OutputFormat::Json,
            Some(false) => OutputFormat::Jsonl,
            None => format,
        };
        let mut keys = written.partition_by.clone();
        if let Some(kind) = kind.as_ref().filter(|_| adds) {
            if keys.is_empty() {
                keys = kind.existing_keys(&path).unwrap_or_default();
            }
            kind.check_keys(&path, &keys, format)?;
        }
        if !is_directory {
            options::check_no_pattern(&options)?;
            check_extension(&path, format, &file)?;
        }
        let overwrites_file = !is_directory
            && options.if_exists == IfExists::Overwrite
            && (is_object || path.is_file() && !is_stdout(&path));
        let directory = kind.map(|kind| Directory { kind, options, keys });
        let mut target = Target {
            file,
            returns_stats,
            overwrites_file,
            ..Target::new(path, format, directory, storage)
        };
        target.check_free(is_directory || !must_be_new)?;
        target.inspect().map(Target::sample_columns)
    }

    /// The target of an INSERT into a dataset, which must be one directory. Rows are cast to the
    /// columns of `dataset`, and must keep the types that queries see, which are those of
    /// `inferred`.
    pub(super) fn from_dataset(
        path: PathBuf,
        dataset: &Dataset,
        inferred: Arc<Dataset>,
        storage: &StorageContext,
    ) -> Result<Self> {
        let kind = DirectoryKind::plain(&path, storage)?;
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
            file.null_text = null_words.min().cloned();
        }
        let is_tsv = format == OutputFormat::Csv && kind.format(&path) == Some(OutputFormat::Tsv);
        let format = if is_tsv { OutputFormat::Tsv } else { format };
        let above = format!("{}/", path.display());
        let keys = dataset.partitions.fields.iter().map(|key| key.name().clone());
        let keys = keys.filter(|key| !hive_partitions::has_key(&above, key)).collect();
        let options = PartitionedWriteOptions {
            if_exists: IfExists::Append,
            read_schema: sample_dataset(&path, dataset).map(Arc::new),
            ..PartitionedWriteOptions::default()
        };
        let directory = Some(Directory { kind, options, keys });
        let mut target = Target {
            file,
            stored: Some(inferred),
            is_insert: true,
            ..Target::new(path, format, directory, storage)
        };
        target.depend_on_columns();
        target.inspect()
    }

    /// Finds the plain files and the declarations that the rows must fit.
    fn inspect(mut self) -> Result<Self> {
        self.existing = self.find_existing_files();
        self.enclosing = self.find_other_partitions();
        if object_store::is_url(&self.path.to_string_lossy()) || self.is_pipe() {
            return Ok(self);
        }
        check_outside_declared(&self.path, &self.storage.sandbox)?;
        if let Some(directory) = &mut self.directory {
            let text = self
                .storage
                .directory_changes()
                .read_declarations(&self.path)
                .map_err(|it| Error::cannot_write(&self.path, &it).transient())?;
            directory.options.declarations = Some(DeclarationsChange::unchanged(text));
        }
        Ok(self)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Its location in quotes, for messages.
    pub(super) fn shown(&self) -> String {
        quote_literal(&object_store::shown(&self.path.to_string_lossy()))
    }

    pub(super) fn partition_keys(&self) -> &[String] {
        self.directory.as_ref().map_or(&[], |directory| &directory.keys)
    }

    pub(super) fn if_exists(&self) -> IfExists {
        self.directory.as_ref().map_or(IfExists::Overwrite, |directory| directory.options.if_exists)
    }

    /// The text in which its table stores constraints and defaults.
    pub(super) fn declarations(&self) -> Option<&str> {
        #[cfg(feature = "delta")]
        if let Some(write) = self.as_delta() {
            return write.table.property(swath_storage::delta::write::DECLARATIONS);
        }
        self.directory.as_ref()?.options.declarations.as_ref()?.after.as_deref()
    }

    /// Gives a new directory these declarations.
    pub(super) fn set_declarations(&mut self, text: String) -> Result<()> {
        if self.path.file_name().is_some_and(|name| name.as_encoded_bytes().contains(&b'=')) {
            return Err(Error::unsupported("a partition with constraints or defaults of its own")
                .hint("add them to the directory above it with ALTER TABLE"));
        }
        let change =
            self.directory.as_mut().and_then(|directory| directory.options.declarations.as_mut());
        let unsupported = || {
            Error::unsupported("creating this location with constraints or defaults")
                .hint(DELTA_HINT)
        };
        change.ok_or_else(unsupported)?.after = Some(text);
        Ok(())
    }

    /// Makes any other commit from now on a conflict.
    pub(super) fn depend_on_rows(&mut self) -> Result<()> {
        self.depends_on_rows = true;
        if let Some(Directory { kind: DirectoryKind::Local(_), options, .. }) = &mut self.directory
            && options.read_version.is_none()
        {
            let version = DirectoryVersion::read(&self.path)
                .map_err(|it| Error::cannot_write(&self.path, &it).transient());
            options.read_version = Some(version?);
        }
        Ok(())
    }

    /// Records the columns of one file for an append, before its query or its load reads them.
    fn sample_columns(mut self) -> Self {
        if let Some(Directory { kind, options, .. }) = &mut self.directory
            && matches!(kind, DirectoryKind::Local(_))
            && options.if_exists == IfExists::Append
            && let Some(existing) = &self.existing
        {
            let first = match existing.directory == self.path {
                true => existing.first.clone(),
                false => kind.first_file(&self.path),
            };
            let is_parquet = self.format == OutputFormat::Parquet;
            let schema = first.and_then(|first| {
                DirectorySchema::read_sample(&self.path, &first, is_parquet, &self.storage.sandbox)
            });
            options.read_schema = schema.map(Arc::new);
        }
        self
    }

    /// Makes a change of the columns a conflict for an append, so that it does not bring back a
    /// column that was renamed or dropped. A transaction checks that at its commit. The directory
    /// is listed only if no file could serve as a sample, as when it is empty.
    fn depend_on_columns(&mut self) {
        if let Some(Directory { kind: DirectoryKind::Local(_), options, .. }) = &mut self.directory
            && options.if_exists == IfExists::Append
            && options.read_schema.is_none()
            && self.storage.pending_writes().is_none()
        {
            // An append does not need the permission to list every subdirectory.
            let schema = DirectorySchema::read(&self.path, &self.storage.sandbox);
            options.read_schema = schema.ok().map(Arc::new);
        }
    }

    /// The schema of rows with these logical types, with marks on the JSON that is written as it
    /// is.
    pub(super) fn mark_json(&self, schema: &SchemaRef, types: &[Option<LogicalType>]) -> SchemaRef {
        let is_json = matches!(self.format, OutputFormat::Json | OutputFormat::Jsonl);
        let marked = with_embedded_json(schema, if is_json { types } else { &[] });
        self.format.mark_types(&marked, types)
    }

    /// Adapts the write to what its query reads. Another commit is a conflict only if that
    /// includes the target.
    fn record_inputs(&mut self, read_set: &ReadSet) {
        if self.if_exists() == IfExists::Append && read_set.includes(&self.path, &self.storage) {
            self.depend_on_columns();
        } else if let Some(directory) = &mut self.directory {
            // The columns of any other COPY TO do not come from its target.
            directory.options.read_schema.take_if(|_| !self.is_insert && self.load.is_none());
        }
        let Some(directory) = &mut self.directory else { return };
        let reads_target = || self.depends_on_rows || read_set.includes(&self.path, &self.storage);
        directory.options.read_version.take_if(|_| !reads_target());
        let replaces = matches!(
            directory.options.if_exists,
            IfExists::Overwrite | IfExists::ReplacePartitions
        );
        directory.options.moves_rows = replaces && reads_target();
        #[cfg(feature = "delta")]
        if let DirectoryKind::Delta(write) = &mut directory.kind {
            write.reads_table = read_set.includes(&self.path, &self.storage);
            write.table.checks_keys = self.depends_on_rows;
        }
    }

    /// Gives new Parquet files the schema and metadata of the one dataset whose columns are copied.
    pub(super) fn take_schema_of(&mut self, reads: Option<&ReadSet>) {
        if let [input] = &reads.map(ReadSet::datasets).unwrap_or_default()[..]
            && !self.is_delta()
        {
            let layouts = input.dataset.distinct_layouts();
            let footers: Option<Vec<_>> = layouts.map(|layout| layout.parquet()).collect();
            let template = footers.and_then(|all| ParquetTemplate::for_copy(all.into_iter()));
            self.file.template = template.map(Arc::new);
        }
    }

    /// Sets the threads and the memory for encoding. The memory also bounds the size of Parquet row
    /// groups, unless the user has set their row count.
    fn with_resources(mut self, thread_count: usize, len_max_bytes: usize) -> Self {
        self.file.thread_count = thread_count;
        if let Some(directory) = &mut self.directory {
            directory.options.memory_bytes = len_max_bytes;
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
}

/// The schema of a local directory as it was when it was opened as `dataset`.
fn sample_dataset(path: &Path, dataset: &Dataset) -> Option<DirectorySchema> {
    let inspected = dataset.files.iter().filter(|file| file.layout.is_ok());
    let first = inspected.min_by(|one, other| one.source.path().cmp(&other.source.path()))?;
    DirectorySchema::from_file(path, &first.source, first.layout.as_ref().ok()?.parquet())
}

/// The positions of columns, matched without regard to case.
pub(super) fn partition_positions(wanted: &[String], names: &[String]) -> Result<Vec<usize>> {
    let position = |wanted: &String| {
        names.iter().position(|name| name.eq_ignore_ascii_case(wanted)).ok_or_else(|| {
            Error::sql(format!("partition column `{wanted}` does not exist"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", ")))
        })
    };
    wanted.iter().map(position).collect()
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
        None => OutputFormat::from_path(path),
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
