//! File inspection: turns a snapshot into a dataset by inspecting its files and merging their
//! schemas.
//!
//! A file that cannot be inspected is an error only when a scan would read it, or when no file can
//! be inspected. Cached layouts and statistics make this step faster.

pub(crate) mod declared;
pub(crate) mod file_notes;
pub(crate) mod file_rows;
pub mod file_selection;
pub(crate) mod limit;
pub mod remote_inspection;
pub(crate) mod restored_rows;
pub(crate) mod sample;
pub(crate) mod siblings;
pub(crate) mod unlisted;

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::interruption::check_interruption;
use swath_common::nested_types::{contains_type, map_scalar_types};
use swath_common::notes::Counts;
use swath_common::time_zone::{UTC, in_time_zone};
use swath_formats::convert::Drift;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileColumn, FileLayout, Found};
use swath_output::partition;
use swath_storage::object_store::shown;

use self::file_notes::report_file_notes;
use self::file_selection::Deferred;
use self::restored_rows::restore_rows;
use self::sample::Sample;
use self::siblings::inspect_files;
use self::unlisted::add_placeholders;
use super::cache::layout_cache::Layouts;
use super::cache::metadata_cache::{Entry, digest_reading};
use super::columns::null_columns::untype_null_columns;
use super::columns::renames::RenamedLayouts;
use super::options::ReadOptions;
use super::partitions::hive_partitions::{KeyTyping, Partitions};
use super::partitions::stored_keys::take_stored_keys;
use super::schema_merge::TypeMismatches;
use super::snapshot::Snapshot;
use super::snapshot::copies::Repetitions;
use super::snapshot::equal_files::{Comparison, compare_files};
use super::{
    Dataset, DatasetFile, OpenRequest, in_parallel, is_worth_caching, options_key, provider,
    schema_merge,
};

impl Dataset {
    /// Inspects the files of a snapshot and merges their schemas. Blocks on I/O. Returns `None` if
    /// the types of the partition keys depend on directories that were not listed.
    ///
    /// # Errors
    /// When no file can be read, or the schemas cannot be merged.
    pub(super) fn from_snapshot(
        mut snapshot: Snapshot,
        request: &OpenRequest<'_>,
    ) -> Result<Option<Self>> {
        let OpenRequest { locations, options, notes, .. } = request;
        let Deferred { unlisted, limit } = request.selection.take_deferred(request.id);
        let listed = add_placeholders(&mut snapshot, unlisted);
        let is_partly_listed = listed.is_some();
        let mut partitions = std::mem::take(&mut snapshot.partitions);
        let files = &snapshot.files;
        // The key is written to disk, so it must not contain credentials.
        let shown: Vec<String> = locations.iter().map(|location| shown(location)).collect();
        // The layouts of a few directories must not replace those of all.
        let extent = if is_partly_listed { "\npartly listed" } else { "" };
        let location_key = format!("{shown:?}\n{}{extent}", options_key(options));
        let mut known =
            Layouts::load(request.layouts, request.cache, &location_key, files, &options.format);
        let names = snapshot.file_names();
        let (sample, seen) = Sample::choose(files, &partitions, limit, request);
        known.findings.inspector = request.inspector.clone().filter(|_| !sample.allows_provisional);
        let mut layouts = inspect_files(files, &seen, &sample, &known, request);
        check_interruption()?;
        restore_rows(&mut layouts, !partitions.fields.is_empty());
        let provisional = layouts.iter().flatten().filter_map(|layout| layout.confirmation());
        request.selection.add_provisional_layouts(request.id, provisional.cloned().collect());
        let untyped = untype_null_columns(files, &layouts);
        let readable: Vec<(&str, &FileLayout)> = names
            .iter()
            .zip(&layouts)
            .filter_map(|(name, layout)| {
                let layout = layout.as_ref().ok()?;
                Some((*name, untyped.get(&Arc::as_ptr(layout)).unwrap_or(layout)))
            })
            .collect();
        if readable.is_empty() {
            let mut inspected = layouts.into_iter().zip(&seen).filter(|(_, seen)| **seen);
            let first = inspected.next().and_then(|(layout, _)| layout.err());
            return Err(first.unwrap_or_else(|| {
                Error::data("no files to read").with_code(ErrorCode::UndefinedFile)
            }));
        }
        let renamed = RenamedLayouts::new(&readable, options, request.mentioned)?;
        renamed.report_variants(notes);
        let readable = renamed.apply(&readable);
        if seen.iter().all(|is_seen| *is_seen) {
            renamed.report_unused(options, notes);
        }
        let mut options = options.clone();
        if let Some(earlier) = &mut options.earlier_loads {
            *earlier = Arc::new(earlier.for_files(&readable, &partitions.fields));
        }
        options.name_types(&readable[0].1.columns)?;
        options.report_ignored(&readable.iter().map(|(_, layout)| layout.format).collect(), notes);
        report_file_notes(&readable, files.len(), notes);
        // The sample is the same for every statement, so the types are too.
        let was_varchar = |key: &str| {
            let sampled = layouts.iter().enumerate().filter(|(idx, _)| sample.contains(*idx));
            let mut sampled = sampled.filter_map(|(_, layout)| layout.as_ref().ok()).peekable();
            let earlier = options.earlier_loads.as_ref().and_then(|it| it.column(key));
            sampled.peek().is_some() && sampled.all(|layout| records_varchar_key(layout, key))
                || earlier.is_some_and(|it| it.data_type.is_string() && it.uses.is_operand)
        };
        let zone = request.zone.as_ref();
        let typing = KeyTyping { options: &options, zone, was_varchar: &was_varchar };
        let typed = partitions.assign_types(&names, &typing, notes);
        if listed.is_some_and(|listed| typed.is_err() || !listed.agrees_with(&partitions, &typing))
        {
            return Ok(None);
        }
        typed?;
        let entries = load_cache_entries(files, &layouts, request);
        let mismatches = collect_mismatches(&entries, request);
        let mut columns = merge_columns(&readable, &mismatches, &partitions, &options, request)?;
        if columns.is_empty() {
            return Err(no_columns_error(&readable).at(Place::file(names[0])));
        }
        renamed.add_stored_names(&mut columns);
        for column in columns.iter().filter(|column| column.refused_type.is_some()) {
            options.types.insert(column.name.to_lowercase(), column.data_type.clone());
            options.types_from_use.insert(column.name.to_lowercase());
        }
        let Comparison { groups, fingerprints } = if sample.compares_files {
            let compared = choose_compared(files, &layouts, &partitions, request);
            compare_files(files, &compared, Some(&known), request.thread_count)
        } else {
            Comparison::default()
        };
        let repetitions = Repetitions::new(files, &groups, snapshot.named.clone());
        // A read that was interrupted may have been taken for a finding.
        check_interruption()?;
        known.store(request.cache, &location_key, files, fingerprints);
        check_unpartitioned_files(&readable, &columns, &partitions)?;
        let stored_keys = take_stored_keys(&mut columns, &partitions.fields);
        check_types_option(&options, &columns, &partitions)?;
        request
            .selection
            .name_columns(request.id, columns.iter().map(|column| column.name.clone()));
        let has = |name: &str| columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
        // A column of that name in the files takes precedence.
        let is_key =
            |name: &str| partitions.fields.iter().any(|it| it.name().eq_ignore_ascii_case(name));
        options.resolve_filename(|name| has(name) || is_key(name))?;
        options.file_row_number &= !has(provider::FILE_ROW_NUMBER);
        let schema = provider::table_schema(&columns, &partitions, &options);
        let counts = notes.counts();
        Counts::bump(&counts.files_total, files.len() as u64);
        Counts::bump(&counts.partitions_total, partitions.count as u64);
        let files = snapshot
            .files
            .into_iter()
            .zip(layouts)
            .zip(seen)
            .zip(&partitions.values)
            .zip(entries)
            .map(|((((source, layout), is_seen), values), entry)| DatasetFile {
                source,
                layout,
                is_seen,
                partition_values: Arc::clone(values),
                statistics: OnceLock::new(),
                zone_map: entry
                    .map(|entry| entry.zone_map)
                    .filter(|zone_map| !zone_map.ranges.is_empty())
                    .map(Arc::new),
            })
            .collect();
        let dataset = Dataset {
            id: request.id,
            files,
            skipped: snapshot.skipped,
            repetitions,
            columns,
            mismatches,
            partitions,
            schema,
            options,
            notes: request.notes.clone(),
            in_flight: request.in_flight.clone(),
            sqlite: request.storage.sqlite.clone(),
            cache: request.cache.filter(|_| request.uses_zone_maps).cloned(),
            column_cache: request.column_cache.clone(),
            selection: request.selection.clone(),
            stored_keys,
            mentioned: request.mentioned.clone(),
            thread_count: request.thread_count,
        };
        if let Some(limit) = limit {
            dataset.count_first_rows(limit);
        }
        Ok(Some(dataset))
    }
}

/// For each file that may equal another, a number that identifies its partition.
fn choose_compared(
    files: &[Arc<SourceFile>],
    layouts: &[Result<Arc<FileLayout>>],
    partitions: &Partitions,
    request: &OpenRequest<'_>,
) -> Vec<Option<usize>> {
    // A preview has no rows of the later files.
    let count = request.hints.preview_rows.unwrap_or(usize::MAX);
    let partition_of = |idx: usize| {
        let is_compared = idx < count && layouts[idx].is_ok() && !files[idx].is_stream();
        // The files of a partition share one allocation of its values.
        is_compared.then(|| partitions.values[idx].as_ptr().addr())
    };
    (0..files.len()).map(partition_of).collect()
}

/// The values that did not fit their types in earlier scans.
fn collect_mismatches(entries: &[Option<Box<Entry>>], request: &OpenRequest<'_>) -> TypeMismatches {
    let mut mismatches = request.mismatches.clone();
    let cached = entries.iter().flatten().flat_map(|entry| &entry.mismatches);
    let compared = request.options.compared_files.iter().flat_map(|files| &files.mismatches);
    for (column, strings) in cached.chain(compared) {
        mismatches.entry(column.clone()).or_default().extend(strings.iter().cloned());
    }
    mismatches
}

/// Merges the columns of the files, widened for those values.
fn merge_columns(
    readable: &[(&str, &FileLayout)],
    mismatches: &TypeMismatches,
    partitions: &Partitions,
    options: &ReadOptions,
    request: &OpenRequest<'_>,
) -> Result<Vec<ColumnSpec>> {
    let mut columns = schema_merge::merge_schemas(
        readable,
        options,
        mismatches,
        request.spelling,
        &partitions.fields,
        request.selection,
        request.notes,
    )?;
    if options.earlier_loads.is_some() && !columns.is_empty() {
        let keys = partitions.fields.iter().map(Field::name);
        let present = columns.iter().map(|column| &column.name).chain(keys);
        let present: HashSet<String> = present.map(|name| name.to_lowercase()).collect();
        columns.extend(schema_merge::find_absent_columns(
            readable[0].0,
            |name| present.contains(name),
            options,
            request.mentioned,
            request.notes,
        )?);
    }
    for column in &mut columns {
        // SQL has no coarser TIME than one in microseconds.
        column.data_type = map_scalar_types(&column.data_type, &|scalar| match scalar {
            DataType::Time32(_) => DataType::Time64(TimeUnit::Microsecond),
            DataType::Null if column.guessed => DataType::Utf8View,
            other => other.clone(),
        });
        column.data_type = in_time_zone(&column.data_type, request.zone.as_deref().unwrap_or(UTC));
        if request.zone.is_some()
            && column.drift == Drift::None
            && has_local_times(column, readable)
        {
            column.drift = Drift::LocalTimes;
        }
    }
    Ok(columns)
}

/// Whether files declare local times for a column that has instants. INT96 timestamps have no zone
/// either, but their writers mean UTC.
fn has_local_times(column: &ColumnSpec, readable: &[(&str, &FileLayout)]) -> bool {
    if !contains_type(&column.data_type, |it| matches!(it, DataType::Timestamp(_, Some(_)))) {
        return false;
    }
    let is_local = |it: &DataType| matches!(it, DataType::Date32 | DataType::Timestamp(_, None));
    let mut is_found = false;
    for (_, layout) in readable {
        let stored = layout.columns.iter().find(|it| it.name.eq_ignore_ascii_case(&column.name));
        let Some(FileColumn { name, found: Found::Typed(declared), .. }) = stored else { continue };
        if layout.parquet().is_some_and(|file| file.has_int96(name)) {
            return false;
        }
        is_found |= contains_type(declared, is_local)
            && in_time_zone(declared, "UTC") != in_time_zone(&column.data_type, "UTC");
    }
    is_found
}

/// Whether a file records that its partition key is VARCHAR: in the metadata that COPY writes, or
/// by storing the column too.
fn records_varchar_key(layout: &FileLayout, key: &str) -> bool {
    layout.parquet().is_some_and(|footer| {
        let mut stored = footer.schema.fields().iter();
        partition::names::is_varchar_key(&footer.schema, key)
            || stored.any(|it| it.name().eq_ignore_ascii_case(key) && it.data_type().is_string())
    })
}

fn no_columns_error(readable: &[(&str, &FileLayout)]) -> Error {
    let specific =
        readable.iter().find_map(|(_, layout)| layout.format.reader().no_columns_message());
    Error::data(
        specific.unwrap_or("no columns found: the file contains only blank lines and comments"),
    )
}

/// Loads the metadata cache entry of each file.
fn load_cache_entries(
    files: &[Arc<SourceFile>],
    layouts: &[Result<Arc<FileLayout>>],
    request: &OpenRequest<'_>,
) -> Vec<Option<Box<Entry>>> {
    let options = options_key(&request.options);
    let load = |idx: usize| {
        let (file, layout) = (&files[idx], layouts[idx].as_ref().ok()?);
        let cache = request.cache.filter(|_| request.uses_zone_maps)?;
        let mut entry = cache.load(file, is_worth_caching(file, layout).then_some(&options)?)?;
        if entry.reading != digest_reading(layout) {
            entry.zone_map = Default::default();
        }
        Some(Box::new(entry))
    };
    let thread_count = request.thread_count.min(files.len() / 64);
    in_parallel(files.len(), thread_count, load).into_iter().map(Option::flatten).collect()
}

/// Rejects files outside the partition directories that store values for a partition key, because
/// the key would hide their column.
fn check_unpartitioned_files(
    files: &[(&str, &FileLayout)],
    columns: &[ColumnSpec],
    partitions: &Partitions,
) -> Result<()> {
    for key in partitions.fields.iter().map(Field::name) {
        let is_key = |name: &String| name.eq_ignore_ascii_case(key);
        // Most datasets have no such column, so their files need no check.
        if !columns.iter().any(|column| is_key(&column.name)) {
            continue;
        }
        let outsider = files.iter().find(|(name, layout)| {
            !partitions.path_keys.has_key(name, key)
                && layout.columns.iter().any(|column| is_key(&column.name))
        });
        if let Some((name, _)) = outsider {
            let error =
                format!("`{key}` is a column in this file but a partition key for other files");
            return Err(Error::data(error).at(Place::file(*name)).hint(format!(
                "read them separately: FROM 'directory/{key}=*' and FROM 'this file'; or ignore the partition keys: read_csv('..', hive_partitioning => false)"
            )));
        }
    }
    Ok(())
}

/// A type for a column that does not exist is most likely a misspelling.
fn check_types_option(
    options: &ReadOptions,
    columns: &[ColumnSpec],
    partitions: &Partitions,
) -> Result<()> {
    let keys = partitions.fields.iter().map(Field::name);
    let names = columns.iter().map(|column| &column.name).chain(keys);
    for name in options.types.keys() {
        if !names.clone().any(|known| known.to_lowercase() == *name) {
            let names: Vec<_> = names.map(String::as_str).collect();
            return Err(Error::sql(format!("column `{name}` in option `types` does not exist"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", "))));
        }
    }
    Ok(())
}
