//! COPY ... TO and INSERT INTO 'folder': an answer into files, which appear when all are whole.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::logical_expr::expr::Sort as SortExpr;
use datafusion::logical_expr::{Distinct, DistinctOn, Expr, LogicalPlan, LogicalPlanBuilder, col};
use datafusion::sql::parser::{CopyToStatement, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::Value;
use futures::{Stream, StreamExt, TryStreamExt};
use tokio::sync::mpsc;

use super::append_check::{self, FolderColumn, are_reordered, cast_to};
use crate::common::commit_gate::{CommitGate, interrupted};
use crate::common::error::{Error, ErrorKind, Place, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::dataset::Dataset;
use crate::dataset::listing::StorageContext;
use crate::engine::attempt::Attempt;
use crate::formats::InputFormat;
use crate::optimizer::logical::tie_break::last_sort;
use crate::output::commit::{IfExists, Version};
use crate::output::{
    Compression, FileOptions, FolderOptions, FolderWriter, OutputFile, OutputFormat, Written,
};
use crate::sql::ast::build;
use crate::storage::object_store::{self, Objects};

/// Batches that may wait for the disk.
const BATCHES_WAITING_MAX: usize = 4;
/// The options of COPY.
pub(crate) const OPTIONS: [&str; 17] = [
    "FORMAT",
    "PARTITION_BY",
    "ERROR",
    "OVERWRITE",
    "APPEND",
    "REPLACE_PARTITIONS",
    "BATCH",
    "FILE_SIZE_BYTES",
    "WRITE_PARTITION_COLUMNS",
    "RETURN_STATS",
    "COMPRESSION",
    "ROW_GROUP_SIZE",
    "BLOOM_FILTER",
    "STATISTICS",
    "DELIMITER",
    "HEADER",
    "NULLSTR",
];

/// Where the rows of a statement go.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    path: PathBuf,
    format: OutputFormat,
    file: FileOptions,
    /// For many files.
    folder: Option<Folder>,
    returns_stats: bool,
    /// Whether one file may take the place of another.
    may_replace: bool,
    places: StorageContext,
}

/// How rows go into a folder.
#[derive(Debug, Clone, Default)]
struct Folder {
    options: FolderOptions,
    /// The names of the partition keys.
    keys: Vec<String>,
    /// The columns that the folder's files have, keys last; rows are cast to them.
    columns: Option<Vec<FolderColumn>>,
}

fn is_stdout(path: &Path) -> bool {
    path == Path::new("/dev/stdout") || path == Path::new("/dev/fd/1")
}

impl Target {
    /// What is there already is written over only by those that say so.
    pub(crate) fn check_free(&mut self, may_replace: bool) -> Result<()> {
        self.may_replace &= may_replace;
        if may_replace || !self.path.exists() {
            return Ok(());
        }
        Err(Error::sql("there is such a file already")
            .at(Place::file(self.path.display().to_string()))
            .hint("CREATE OR REPLACE TABLE 'file' AS SELECT ..., or COPY (SELECT ...) TO 'file'"))
    }

    /// Reads the target and the query of a COPY.
    ///
    /// # Errors
    /// When an option is not known, the format cannot be told, or the target lies outside the roots.
    pub(crate) fn of(
        copy: &CopyToStatement,
        places: &StorageContext,
    ) -> Result<(Self, DfStatement)> {
        let path = match (copy.target.strip_prefix("~/"), &places.home) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => PathBuf::from(&copy.target),
        };
        let is_object = object_store::is_url(&copy.target);
        if is_object {
            Objects::check_writable(&copy.target)?;
        }
        places.roots.check_target(&path)?;
        let mut format = copy.stored_as.clone();
        let mut file = FileOptions::default();
        let mut options = FolderOptions::default();
        let (mut returns_stats, mut ways) = (false, Vec::new());
        let mut is_folder =
            !copy.partitioned_by.is_empty() || copy.target.ends_with('/') || path.is_dir();
        for (name, value) in &copy.options {
            let value = OptionValue { name, value };
            match name.strip_prefix("format.").unwrap_or(name) {
                "format" => format = Some(value.text()),
                "error" => ways.extend(value.flag()?.then_some(IfExists::Error)),
                "append" => ways.extend(value.flag()?.then_some(IfExists::Append)),
                "replace_partitions" => {
                    ways.extend(value.flag()?.then_some(IfExists::ReplacePartitions))
                }
                // DuckDB's word for what leaves other partitions as they are.
                "overwrite_or_ignore" if !copy.partitioned_by.is_empty() => {
                    ways.extend(value.flag()?.then_some(IfExists::ReplacePartitions));
                }
                "overwrite" | "overwrite_or_ignore" => {
                    ways.extend(value.flag()?.then_some(IfExists::Overwrite))
                }
                "batch" | "bloom_filter" if matches!(value.value, Value::Boolean(_)) => {
                    return Err(Error::sql(format!("{} needs a name", name.to_uppercase()))
                        .hint("BATCH '2024-12-31', BLOOM_FILTER (id)"));
                }
                "statistics" => file.no_statistics = !value.flag()?,
                "batch" => (options.batch, is_folder) = (Some(value.text()), true),
                "file_size_bytes" => {
                    let len = value.len_bytes()?;
                    (options.file_len_bytes, is_folder) = (Some(len), true);
                    // A file ends between two row groups.
                    file.row_group_len_bytes =
                        Some(usize::try_from(len / 4).unwrap_or(usize::MAX).max(1 << 20));
                }
                "write_partition_columns" => options.keeps_keys = value.flag()?,
                "return_stats" => returns_stats = value.flag()?,
                "compression" | "codec" => {
                    let known = Compression::parse(&value.text());
                    let hint = format!("there are {}", Compression::NAMES.join(", "));
                    let unknown = || value.wrong("the name of a compression").hint(hint);
                    file.compression = Some(known.ok_or_else(unknown)?);
                }
                "row_group_size" | "max_row_group_size" => {
                    let rows = usize::try_from(value.number()?).unwrap_or(usize::MAX);
                    file.row_group_rows = Some(rows.max(1));
                }
                "bloom_filter" => {
                    file.bloom_filters =
                        value.text().split(',').map(|name| name.trim().to_string()).collect();
                }
                "delim" | "delimiter" | "sep" => match value.text().as_bytes() {
                    [byte] if byte.is_ascii() && !b"\"\r\n".contains(byte) => {
                        file.delimiter = Some(*byte);
                    }
                    br"\t" => file.delimiter = Some(b'\t'),
                    _ => return Err(value.wrong("one ASCII character")),
                },
                "header" | "has_header" => file.no_header = !value.flag()?,
                "nullstr" | "null" | "null_value" => file.null_text = value.text(),
                _ => {
                    return Err(Error::sql(format!("COPY has no option {name}"))
                        .hint(format!("there are {}", OPTIONS.join(", "))));
                }
            }
        }
        if ways.len() > 1 {
            return Err(Error::sql("ERROR, OVERWRITE, APPEND and REPLACE_PARTITIONS each go with no other way to write")
                .hint("name one of them"));
        }
        let is_new = ways == [IfExists::Error];
        if is_new && is_object {
            return Err(Error::sql("ERROR does not go with an object store")
                .hint("leave it out: an object that is there is replaced"));
        }
        options.if_exists = ways.pop().unwrap_or_default();
        if options.if_exists == IfExists::ReplacePartitions && copy.partitioned_by.is_empty() {
            return Err(Error::sql("REPLACE_PARTITIONS needs PARTITION_BY")
                .hint("COPY .. TO 'folder' (PARTITION_BY (day), REPLACE_PARTITIONS)")
                .hint("OVERWRITE replaces the whole folder"));
        }
        let adds = matches!(options.if_exists, IfExists::Append | IfExists::ReplacePartitions);
        if adds && !is_folder && OutputFormat::of_path(&path).is_ok() {
            return Err(Error::sql(format!("rows cannot be added to the file {}", path.display()))
                .hint(
                    "APPEND adds a file to a folder: COPY .. TO 'folder/' (FORMAT csv, APPEND)",
                ));
        }
        if let Some(key) =
            copy.partitioned_by.iter().find(|key| key.is_empty() || key.starts_with('.'))
        {
            return Err(Error::sql(format!(
                "readers would not take folders named `{key}=` for partitions"
            ))
            .hint("give the column another name with AS"));
        }
        is_folder |= adds;
        if matches!(options.if_exists, IfExists::Overwrite | IfExists::ReplacePartitions)
            && path.is_dir()
        {
            let version = Version::of(&path)
                .map_err(|error| Error::cannot_write(&path, &error).transient())?;
            options.made_from = Some(version);
        }
        let format = match format {
            Some(name) if name.eq_ignore_ascii_case("ndjson") => OutputFormat::Jsonl,
            Some(name) => OutputFormat::parse(&name)?,
            // What is added is as what is there.
            None if is_folder => append_check::format(&path).unwrap_or(OutputFormat::Parquet),
            None if is_stdout(&path) => OutputFormat::Csv,
            None => OutputFormat::of_path(&path)?,
        };
        check_fits(format, &file)?;
        if adds {
            append_check::check_keys(&path, &copy.partitioned_by, format)?;
        }
        if let (false, false, Some(_)) = (is_folder, format.is_binary(), file.compression) {
            // Text is packed by the name of its file, so that readers see it.
            let wanted = format.extension(&file);
            if !copy.target.ends_with(&format!(".{wanted}")) {
                let stem = path.with_extension("");
                let name = format!("{}.{wanted}", stem.display());
                return Err(Error::sql(format!("to pack it, name the file {name}"))
                    .hint("readers go by the end of the name"));
            }
        }
        let query = crate::sql::statement::copy::query_of(copy)?;
        let keys = copy.partitioned_by.clone();
        if is_folder && is_object {
            return Err(Error::sql("an object store gets one object, not a folder of files")
                .hint("name the object: COPY ... TO 's3://bucket/result.parquet'")
                .hint("or write the folder to this machine, and copy it from there"));
        }
        let folder = is_folder.then_some(Folder { options, keys, columns: None });
        let places = places.clone();
        let mut target =
            Target { path, format, file, folder, returns_stats, may_replace: true, places };
        target.check_free(is_folder || !is_new)?;
        Ok((target, query))
    }

    /// More rows for a dataset that is one folder.
    ///
    /// # Errors
    /// When it is a file, or of a format that is not written.
    pub(crate) fn into_dataset(
        path: PathBuf,
        dataset: &Dataset,
        places: &StorageContext,
    ) -> Result<Self> {
        if !path.is_dir() {
            return Err(Error::sql(format!("rows cannot be added to {}", path.display()))
                .hint("a file is written as a whole, by COPY; name the folder to add one to it"));
        }
        let layouts = || dataset.files.iter().filter_map(|file| file.layout.as_ref().ok());
        let format = match layouts().map(|layout| layout.format).max() {
            Some(InputFormat::Csv) => OutputFormat::Csv,
            Some(InputFormat::Json) => OutputFormat::Jsonl,
            Some(InputFormat::Arrow) => OutputFormat::Arrow,
            Some(InputFormat::Parquet) | None => OutputFormat::Parquet,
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
        let is_tsv =
            format == OutputFormat::Csv && append_check::format(&path) == Some(OutputFormat::Tsv);
        let format = if is_tsv { OutputFormat::Tsv } else { format };
        let (columns, keys) = append_check::columns(&path, dataset);
        let options = FolderOptions { if_exists: IfExists::Append, ..FolderOptions::default() };
        let folder = Some(Folder { options, keys, columns: Some(columns) });
        let places = places.clone();
        Ok(Target { path, format, file, folder, returns_stats: false, may_replace: true, places })
    }

    /// Tells what the rows are made from: only if that is the folder itself must it stay as it is until they are in.
    pub(crate) fn reads<'a>(&mut self, datasets: impl Iterator<Item = &'a Dataset>) {
        let (Some(folder), Ok(own)) = (&mut self.folder, self.path.canonicalize()) else { return };
        folder.options.made_from.take_if(|_| {
            let files = datasets.flat_map(|dataset| &dataset.files);
            let read: BTreeSet<&Path> =
                files.filter_map(|file| file.source.path()?.parent()).collect();
            !read.iter().any(|read| {
                read.join(".").canonicalize().map_or(true, |read| read.starts_with(&own))
            })
        });
    }

    /// Bounds the row groups of Parquet, unless the user has said how many rows they have.
    pub(crate) fn with_row_groups_of(mut self, len_max_bytes: usize) -> Self {
        if self.file.row_group_rows.is_none() {
            let len = self.file.row_group_len_bytes.get_or_insert(len_max_bytes);
            *len = len_max_bytes.min(*len);
        }
        self
    }

    /// Whether rows go to where answers go.
    pub(crate) fn is_stdout(&self) -> bool {
        is_stdout(&self.path)
    }

    /// Whether rows are out as soon as they are written.
    pub(crate) fn is_pipe(&self) -> bool {
        self.is_stdout()
            || self.path != Path::new("/dev/null")
                && self.path.metadata().is_ok_and(|there| !there.is_file() && !there.is_dir())
    }

    /// Whether rows get the columns of a folder.
    pub(crate) fn has_columns(&self) -> bool {
        self.folder.as_ref().is_some_and(|folder| folder.columns.is_some())
    }

    /// The plan whose rows can be written one after the other: columns as the folder has them, rows of
    /// one partition together, in the order of the query within.
    ///
    /// # Errors
    /// When a partition key is no column, or columns do not fit those of the folder.
    pub(crate) fn shaped(
        &self,
        logical: LogicalPlan,
        into: &[String],
        headers: Option<&[Option<String>]>,
        notes: &Notes,
    ) -> Result<LogicalPlan> {
        let Some(folder) = &self.folder else { return Ok(logical) };
        let own = names(&logical, headers);
        // Partition keys come last in a folder, wherever they stood in the query that has written it.
        let is_reordered = into.is_empty()
            && folder.columns.as_ref().is_some_and(|columns| are_reordered(columns, &own));
        if is_reordered {
            let message =
                "the columns have the names of the folder's in another order: added by name";
            notes.add(NoteKind::Layout, message.to_string());
        }
        let by_name = is_reordered
            || matches!(into, [only] if only == crate::sql::parser::token_rewrite::BY_NAME);
        let into = if by_name { &own[..] } else { into };
        let logical = match &folder.columns {
            Some(columns) => cast_to(logical, columns, into)?,
            None => logical,
        };
        if folder.keys.is_empty() {
            return Ok(logical);
        }
        let headers = if folder.columns.is_some() { None } else { headers };
        let names = names(&logical, headers);
        let column = |at| Expr::Column(Column::from(logical.schema().qualified_field(at)));
        Ok(sorted(&logical, positions(&folder.keys, &names)?.into_iter().map(column).collect())?)
    }

    /// Writes all rows and returns their count, or what is known of each file, as one batch.
    ///
    /// # Errors
    /// The first error of the rows or of the disk; the files are then as they were.
    pub(crate) async fn write(
        self,
        schema: SchemaRef,
        attempt: &Attempt,
        batches: impl Stream<Item = Result<RecordBatch>> + Unpin,
    ) -> Result<RecordBatch> {
        let (notes, gate) = (&attempt.notes, attempt.stop.gate.clone());
        let returns_stats = self.returns_stats;
        let batch = self.folder.as_ref().and_then(|folder| folder.options.batch.clone());
        let format = self.format;
        let batches = batches.inspect_ok(|batch| {
            if let Some(loss) = format.loss(batch) {
                notes.add(NoteKind::Lost, loss);
            }
        });
        let writer = blocking(move || Writer::begin(&self, &schema, gate)).await?;
        let written = match writer {
            Some(writer) => fill(writer, batches).await?,
            None => None,
        };
        let written = written.unwrap_or_else(|| {
            let batch = batch.unwrap_or_default();
            let message = format!("batch {batch:?} is in the folder already: nothing was written (under another name it would be)");
            notes.add(NoteKind::Duplicate, message);
            Vec::new()
        });
        if returns_stats {
            return statistics(&written);
        }
        counted(written.iter().map(|file| file.row_count as i64).sum())
    }
}

/// The rows of a plan by some keys, and where those are the same in the order that it asks for.
fn sorted(logical: &LogicalPlan, keys: Vec<Expr>) -> datafusion::error::Result<LogicalPlan> {
    let (input, within) = match logical {
        // The order may go by columns that are not written.
        LogicalPlan::Projection(projection)
            if last_sort(logical).is_some() && !projection.expr.iter().any(Expr::is_volatile) =>
        {
            let computed = |expr: Expr| {
                let Expr::Column(column) = &expr else { return Ok(Transformed::no(expr)) };
                let at = projection.schema.index_of_column(column)?;
                Ok(Transformed::yes(projection.expr[at].clone().unalias()))
            };
            let keys = keys.into_iter().map(|key| key.transform_up(computed).data());
            let input = sorted(&projection.input, keys.collect::<Result<_, _>>()?)?;
            return logical.with_new_exprs(projection.expr.clone(), vec![input]);
        }
        // It has its ORDER BY within.
        LogicalPlan::Distinct(Distinct::On(first @ DistinctOn { sort_expr: Some(order), .. })) => {
            let (mut columns, mut outside) = (first.select_expr.clone(), Vec::new());
            for (idx, key) in order.iter().enumerate() {
                let name = format!("swath_order_{idx}");
                columns.push(key.expr.clone().alias(&name));
                outside.push(key.with_expr(col(name)));
            }
            let rows = LogicalPlanBuilder::from(Arc::clone(&first.input))
                .distinct_on(first.on_expr.clone(), columns, Some(order.clone()))?
                .sort(outside)?
                .project(logical.schema().columns().into_iter().map(Expr::Column))?;
            return sorted(&rows.build()?, keys);
        }
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => (sort.input.as_ref(), &sort.expr[..]),
        LogicalPlan::Limit(limit) => match limit.input.as_ref() {
            LogicalPlan::Sort(sort) => (logical, &sort.expr[..]),
            _ => (logical, &[][..]),
        },
        _ => (logical, &[][..]),
    };
    let order =
        keys.into_iter().map(|key| SortExpr::new(key, true, true)).chain(within.iter().cloned());
    LogicalPlanBuilder::from(input.clone()).sort(order)?.build()
}

/// Hands batches to a writer on a thread of its own; None if another one got this batch in.
async fn fill(
    writer: Writer,
    mut batches: impl Stream<Item = Result<RecordBatch>> + Unpin,
) -> Result<Option<Vec<Written>>> {
    let (sender, receiver) = mpsc::channel(BATCHES_WAITING_MAX);
    let writing = tokio::task::spawn_blocking(move || writer.write_all(receiver));
    let mut failed = None;
    while let Some(batch) = batches.next().await {
        let part = match batch {
            Ok(batch) => Part::Rows(batch),
            Err(error) => {
                failed = Some(error);
                break;
            }
        };
        if sender.send(part).await.is_err() {
            // The writer has stopped: it says why.
            break;
        }
    }
    if failed.is_none() {
        let _ = sender.send(Part::End).await;
    }
    drop(sender);
    let written = writing.await.map_err(died)?;
    match failed {
        Some(error) => Err(error),
        None => written,
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(died)?
}

fn died(error: tokio::task::JoinError) -> Error {
    Error::new(ErrorKind::Internal, format!("the writer died: {error}"))
}

/// Writes rows, and publishes them if they came to their end.
enum Writer {
    File {
        file: OutputFile,
        format: OutputFormat,
        rows: Box<dyn crate::output::RowWriter>,
        gate: CommitGate,
    },
    Folder(Box<FolderWriter>),
}

impl Writer {
    /// None if this batch is in already.
    fn begin(target: &Target, schema: &SchemaRef, gate: CommitGate) -> Result<Option<Self>> {
        let (format, roots) = (target.format, target.places.roots.clone());
        if let Some(folder) = &target.folder {
            let names: Vec<String> =
                schema.fields().iter().map(|field| field.name().clone()).collect();
            let keys = positions(&folder.keys, &names)?;
            if matches!(folder.options.if_exists, IfExists::Append | IfExists::ReplacePartitions) {
                append_check::check_types(&target.path, schema, &roots)?;
            }
            let (file, options) =
                (target.file.clone(), FolderOptions { roots, gate, ..folder.options.clone() });
            let schema = Arc::clone(schema);
            let writer = FolderWriter::begin(&target.path, format, file, options, schema, keys)?;
            return Ok(writer.map(|writer| Writer::Folder(Box::new(writer))));
        }
        let file = OutputFile::create(&target.path, &target.places.objects, &roots)?
            .replacing(target.may_replace);
        let fail = |error: io::Error| Error::cannot_write(&target.path, &error);
        let rows =
            format.file_writer(Box::new(file.handle()), schema, &target.file).map_err(fail)?;
        Ok(Some(Writer::File { file, format, rows, gate }))
    }

    fn write_all(mut self, mut parts: mpsc::Receiver<Part>) -> Result<Option<Vec<Written>>> {
        let mut row_count = 0;
        loop {
            match parts.blocking_recv() {
                Some(Part::Rows(batch)) => {
                    row_count += batch.num_rows() as u64;
                    match &mut self {
                        Writer::Folder(folder) => folder.write(&batch)?,
                        Writer::File { file, rows, .. } => {
                            rows.write(&batch)
                                .map_err(|error| Error::cannot_write(file.target(), &error))?;
                        }
                    }
                }
                Some(Part::End) => break,
                None => return Err(interrupted()),
            }
        }
        match self {
            Writer::Folder(folder) => folder.finish(),
            Writer::File { file, format, rows, gate } => {
                rows.finish().map_err(|error| Error::cannot_write(file.target(), &error))?;
                let len_bytes = file.check(format, row_count)?;
                let path = file.target().display().to_string();
                file.publish_through(&gate)?;
                let partition = String::new();
                Ok(Some(vec![Written { path, row_count, len_bytes, partition }]))
            }
        }
    }
}

/// What the writer gets; without an end nothing is published.
enum Part {
    Rows(RecordBatch),
    End,
}

/// One option of COPY.
struct OptionValue<'a> {
    name: &'a str,
    value: &'a Value,
}

impl OptionValue<'_> {
    fn text(&self) -> String {
        match self.value {
            Value::DoubleQuotedString(text) => text.clone(),
            other => build::text_of(other).map_or_else(|| other.to_string(), str::to_string),
        }
    }

    fn wrong(&self, wanted: &str) -> Error {
        Error::sql(format!("{} must be {wanted}, found {}", self.name, self.text()))
    }

    fn flag(&self) -> Result<bool> {
        match self.text().to_lowercase().as_str() {
            "true" | "1" | "on" => Ok(true),
            "false" | "0" | "off" => Ok(false),
            _ => Err(self.wrong("true or false")),
        }
    }

    fn number(&self) -> Result<u64> {
        self.text().parse().map_err(|_| self.wrong("a whole number"))
    }

    fn len_bytes(&self) -> Result<u64> {
        crate::common::units::parse_bytes(&self.text())
            .map_err(|_| self.wrong("a size such as 256MB"))
            .map(|len| len as u64)
    }
}

/// An option that a format would ignore is a mistake.
fn check_fits(format: OutputFormat, file: &FileOptions) -> Result<()> {
    let is_csv = matches!(format, OutputFormat::Csv | OutputFormat::Tsv);
    let of_csv = file.delimiter.is_some() || file.no_header || !file.null_text.is_empty();
    let of_parquet =
        file.row_group_rows.is_some() || !file.bloom_filters.is_empty() || file.no_statistics;
    let wrong = |what: &str| {
        Err(Error::sql(format!("{what} means nothing to {}", format.name()))
            .hint("leave it out, or name another FORMAT"))
    };
    if of_csv && !is_csv {
        return wrong("DELIMITER, HEADER or NULLSTR");
    }
    if of_parquet && format != OutputFormat::Parquet {
        return wrong("ROW_GROUP_SIZE, BLOOM_FILTER or STATISTICS");
    }
    match file.compression {
        Some(Compression::Snappy | Compression::Lz4 | Compression::Brotli)
            if format != OutputFormat::Parquet =>
        {
            wrong("this compression")
        }
        Some(_) if format == OutputFormat::Arrow => wrong("COMPRESSION"),
        _ => Ok(()),
    }
}

/// The names of a plan's columns, as their user knows them.
fn names(logical: &LogicalPlan, headers: Option<&[Option<String>]>) -> Vec<String> {
    let fields = logical.schema().fields();
    let header = |at: usize| headers.filter(|headers| headers.len() == fields.len())?[at].clone();
    (0..fields.len()).map(|at| header(at).unwrap_or_else(|| fields[at].name().clone())).collect()
}

/// Where columns stand; names match without regard to case.
fn positions(wanted: &[String], names: &[String]) -> Result<Vec<usize>> {
    let position = |wanted: &String| {
        names.iter().position(|name| name.eq_ignore_ascii_case(wanted)).ok_or_else(|| {
            Error::sql(format!("there is no column {wanted} to partition by"))
                .hint(format!("the columns are {}", names.join(", ")))
        })
    };
    wanted.iter().map(position).collect()
}

fn counted(row_count: i64) -> Result<RecordBatch> {
    let counts: ArrayRef = Arc::new(Int64Array::from(vec![row_count]));
    answer(vec![("count", counts)])
}

fn statistics(written: &[Written]) -> Result<RecordBatch> {
    let texts = |text: fn(&Written) -> &str| -> ArrayRef {
        Arc::new(StringArray::from(written.iter().map(text).collect::<Vec<_>>()))
    };
    let numbers = |number: fn(&Written) -> u64| -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(written.iter().map(|file| number(file) as i64)))
    };
    answer(vec![
        ("filename", texts(|file| &file.path)),
        ("count", numbers(|file| file.row_count)),
        ("file_size_bytes", numbers(|file| file.len_bytes)),
        ("partition", texts(|file| &file.partition)),
    ])
}

fn answer(columns: Vec<(&str, ArrayRef)>) -> Result<RecordBatch> {
    RecordBatch::try_from_iter(columns)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}
