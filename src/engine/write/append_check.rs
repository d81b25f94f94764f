//! Checks that appended rows fit the existing files of a directory, so that they are read back as
//! they were written.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::path_text;
use swath_common::sql_type::sql_type_name;
use swath_common::values::parse::{DateOrder, Notation};
use swath_dataset::Dataset;
use swath_dataset::listing::is_hidden;
use swath_dataset::partitions::hive_partitions;
use swath_dataset::schema_merge::widen;
use swath_formats::compression::Compression;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::TotalRows;
use swath_formats::parquet;
use swath_formats::source_file::SourceFile;
use swath_output::commit::DirectoryChanges;
use swath_output::{FileOptions, OutputFormat, ParquetTemplate, StoreDirectory};
use swath_sql::locations::sources::Source;
use swath_storage::object_store::Objects;
use swath_storage::sandbox::Sandbox;

use crate::planner::Planner;
use crate::planner::column_use::decimal_comma_error;

/// The format of the first file with rows in a directory, by its name.
pub(crate) fn format(directory: &Path, changes: &DirectoryChanges) -> Option<OutputFormat> {
    format_of(&first_data_file(directory, changes)?)
}

/// The first file in a directory whose name says that it has rows.
pub(crate) fn first_data_file(directory: &Path, changes: &DirectoryChanges) -> Option<PathBuf> {
    first_file(directory, changes, &|file| format_of(file).is_some())
}

pub(super) fn format_of(file: &Path) -> Option<OutputFormat> {
    OutputFormat::from_path(file).ok().filter(|format| {
        format.is_binary()
            || matches!(
                format,
                OutputFormat::Csv | OutputFormat::Tsv | OutputFormat::Json | OutputFormat::Jsonl
            )
    })
}

/// The first such file that a reader finds. Files in partitions come before the files beside them.
fn first_file(
    directory: &Path,
    changes: &DirectoryChanges,
    is_meant: &impl Fn(&Path) -> bool,
) -> Option<PathBuf> {
    let listing = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let names = listing.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names.chain(changes.staged_names(directory)).collect();
    names.sort_by_cached_key(|name| (!name.contains('='), name.clone()));
    names.iter().filter(|name| !is_hidden(name)).map(|name| directory.join(name)).find_map(|path| {
        match changes.find_staged(&path).as_ref().unwrap_or(&path).is_dir() && !path.is_symlink() {
            true => first_file(&path, changes, is_meant),
            false => (is_meant(&path) && !changes.is_removed(&path)).then_some(path),
        }
    })
}

/// Rejects other partition keys than those of the files in a directory.
pub(crate) fn check_keys(
    directory: &Path,
    changes: &DirectoryChanges,
    keys: &[String],
    format: OutputFormat,
) -> Result<()> {
    let keys_of = |file: &Path| -> Vec<String> {
        let below = path_text(file.strip_prefix(directory).unwrap_or(file));
        hive_partitions::keys_in(&below).into_iter().map(|(key, _)| key).collect()
    };
    let has_rows = |file: &Path| format_of(file) == Some(format) || !keys_of(file).is_empty();
    let Some(file) = first_file(directory, changes, &has_rows) else { return Ok(()) };
    check_same_keys(&directory.to_string_lossy(), &keys_of(&file), keys)
}

/// The first object with rows in a directory of a store, relative to it, and its format.
pub(super) fn first_object(directory: &StoreDirectory) -> Option<(&str, OutputFormat)> {
    let visible = directory.names().iter().filter(|name| !name.split('/').any(is_hidden));
    let with_rows = visible.filter_map(|name| Some((name.as_str(), format_of(Path::new(name))?)));
    with_rows.min_by_key(|(name, _)| !name.contains('='))
}

/// Rejects other partition keys than the `existing` ones of the target `shown`.
pub(super) fn check_same_keys(shown: &str, existing: &[String], keys: &[String]) -> Result<()> {
    let there = existing.join(", ");
    let error = match there.as_str() {
        _ if there.eq_ignore_ascii_case(&keys.join(", ")) => return Ok(()),
        "" => Error::sql(format!("{shown} is not partitioned")).hint("remove PARTITION_BY"),
        _ => Error::sql(format!("{shown} is partitioned by {there}"))
            .hint(format!("use PARTITION_BY ({there})")),
    };
    Err(error.hint("to change the partition keys, use OVERWRITE, which deletes all existing rows"))
}

/// The first Parquet file in a directory.
pub(super) fn first_parquet_file(
    directory: &Path,
    changes: &DirectoryChanges,
    sandbox: &Sandbox,
) -> Option<SourceFile> {
    let path =
        first_file(directory, changes, &|file| format_of(file) == Some(OutputFormat::Parquet))?;
    let (name, path) = (path_text(&path), changes.find_staged(&path).unwrap_or(path));
    let found = path.metadata().ok()?;
    Some(SourceFile::within(sandbox.clone(), name, path, &found))
}

/// The same for a directory in a store.
pub(super) fn first_parquet_object(
    url: &Path,
    directory: &StoreDirectory,
    objects: &Objects,
) -> Result<Option<SourceFile>> {
    let first = match first_object(directory) {
        Some((name, OutputFormat::Parquet)) => objects.find(&path_text(&url.join(name)))?,
        _ => None,
    };
    Ok(first.map(SourceFile::object))
}

/// Makes new files look like an existing Parquet `file` of a directory. Rejects columns that have
/// no common type with those of that file.
pub(super) fn match_existing_file(
    directory: &Path,
    file: Option<SourceFile>,
    given: &Schema,
    options: &mut FileOptions,
) -> Result<()> {
    let footer = file.and_then(|file| {
        parquet::inspect(&Arc::new(file), Compression::None).ok()?.parquet().cloned()
    });
    if let Some(footer) = &footer {
        options.template = Some(Arc::new(ParquetTemplate::for_sibling(footer)));
    }
    for there in footer.iter().flat_map(|footer| footer.schema.fields()) {
        let same =
            given.fields().iter().find(|field| field.name().eq_ignore_ascii_case(there.name()));
        let Some(new) = same.map(|field| field.data_type()) else { continue };
        let old = there.data_type();
        // Readers can merge other pairs of types even if they are written differently.
        let is_sure = old.is_nested() != new.is_nested() || old.is_decimal() && new.is_decimal();
        // Most other readers have no decimals of more than 38 digits.
        let is_wide = |data_type: &DataType| matches!(data_type, DataType::Decimal256(..));
        let is_portable = |common: &DataType| !is_wide(common) || is_wide(old) || is_wide(new);
        if is_sure && widen(old, new).filter(is_portable).is_none() {
            let (name, old, new) = (there.name(), sql_type_name(old), sql_type_name(new));
            return Err(Error::sql(format!(
                "column `{name}` is {new} in the query but {old} in {}, and no type holds both",
                directory.display()
            ))
            .hint(format!("cast it to {old}, or rename it")));
        }
    }
    Ok(())
}

/// Rejects CSV files that are read in another way than new ones are written.
pub(crate) fn check_notation(path: &Path, dataset: &Dataset) -> Result<()> {
    let (specified, shown) = (&dataset.options.format.csv, path.display());
    let mut layouts = dataset.files.iter().filter_map(|file| file.layout.as_ref().ok()?.csv());
    let options = [
        ("delim", layouts.any(|csv| !csv.dialect.is_writable())),
        ("decimal", specified.notation.decimal != Notation::default().decimal),
        ("dateformat", specified.notation.date_format.is_some()),
        ("timestampformat", specified.notation.timestamp_format.is_some()),
        ("skip", specified.skip_lines.is_some_and(|count| count > 0)),
        ("skip_footer", specified.skip_footer.is_some_and(|count| count > 0)),
        ("totals", specified.totals == Some(TotalRows::Skip)),
        ("comment", specified.comment.flatten().is_some()),
        ("quote", specified.quote.is_some_and(|quote| quote != Some(b'"'))),
        ("escape", specified.escape.flatten().is_some_and(|escape| escape != b'"')),
        ("encoding", specified.encoding.is_some_and(|encoding| encoding.name() != "UTF-8")),
    ];
    let has_decimal_comma = |column: &&ColumnSpec| column.notation.decimal != b'.';
    let numbers = dataset.columns.iter().find(has_decimal_comma);
    let mut columns = dataset.columns.iter();
    let dates =
        columns.find(|column| column.data_type.is_temporal() && column.order != DateOrder::Iso);
    let message = match (options.iter().find(|(_, differs)| *differs), dates, numbers) {
        (Some((name, _)), ..) => {
            format!(
                "cannot append to {shown}: it is read with the option `{name}`, but new files are written without it"
            )
        }
        (_, Some(column), _) => format!(
            "cannot append to {shown}: column {} has a date format other than YYYY-MM-DD, which new files would use",
            column.name
        ),
        (.., Some(column)) => format!(
            "cannot append to {shown}: column `{}` has decimal commas, but new files are written with periods",
            column.name
        ),
        _ => return Ok(()),
    };
    Err(Error::sql(message)
        .hint("convert it first: COPY (FROM 'directory') TO 'new/' (FORMAT parquet)"))
}

/// Rejects fractional numbers for a CSV column with decimal commas: 1.125 would read back as
/// 1125. `names` are the names under which the columns of the plan are written.
pub(super) async fn check_appended_numbers(
    planner: &Planner<'_>,
    directory: &Path,
    plan: &LogicalPlan,
    names: &[String],
) -> Result<()> {
    let fields = plan.schema().fields().iter().zip(names);
    let fractional: Vec<&String> = fields
        .filter(|(field, _)| field.data_type().is_floating() || field.data_type().is_decimal())
        .map(|(_, name)| name)
        .collect();
    if fractional.is_empty() {
        return Ok(());
    }
    let Some(stored) = open_stored(planner, directory).await else { return Ok(()) };
    let conflict = stored.columns.iter().find(|column| {
        column.notation.decimal == b','
            && fractional.iter().any(|name| name.eq_ignore_ascii_case(&column.name))
    });
    conflict.map_or(Ok(()), |column| Err(decimal_comma_error(&column.name)))
}

/// Opens existing files of a target as a query would. `None` if they cannot be read, as in an
/// empty directory: then there is nothing to conflict with.
pub(super) async fn open_stored(planner: &Planner<'_>, path: &Path) -> Option<Arc<Dataset>> {
    // The notes about these files do not concern the statement.
    planner.quiet().open_dataset(&Source::at(path.to_string_lossy())).await.ok()
}
