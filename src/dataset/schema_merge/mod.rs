//! Schema merging (union by name): one schema for all files of a dataset.
//!
//! ```text
//! columns of each file -> match names case-insensitively -> merge type evidence, widen types
//! ```
//!
//! Invariant: the order of the files affects only the order of the columns, and the chosen type
//! changes no value in any sampled file. Conflicts are the exception (see `conflict`).
//!
//! A layout that files share has the evidence of them all. It is merged once, under the name of the
//! first.

mod column;
mod column_notes;
pub mod compared;
pub(crate) mod conflict;
mod earlier;
mod missing;
pub(crate) mod names;
mod nested_json;
mod notations;
mod null_words;
pub(crate) mod unrelated;
pub(crate) mod widen;

use std::collections::{BTreeMap, HashMap, HashSet};

use datafusion::arrow::datatypes::{DataType, Field};
use swath_common::error::{Error, Place, Result};
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_common::units::format_first;
use swath_common::values::parse::DateOrder;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::{FileLayout, Found};
use swath_storage::load_record::SourceColumn;

use self::column::Column;
use self::missing::{report_missing, report_unrelated};
use self::names::{MatchedColumn, match_columns};
use self::null_words::NullWordNotes;
pub use self::widen::widen;
use super::inspect::file_selection::FileSelection;
use super::options::ReadOptions;

/// Values that did not fit an inferred type, by lower-case column name.
pub type TypeMismatches = BTreeMap<String, Vec<String>>;

/// The note for a column whose type was widened because of one value.
pub fn format_widening_note(column: &str, text: &str) -> String {
    format!("widened the type of `{column}`: found {text:?}")
}

/// Merges the columns of all files. `spelling` holds the names that the statement uses elsewhere.
/// A column that is also in `partitions` is not reported as missing from a file.
///
/// # Errors
/// When a file has two columns of the same name, or contradicts an earlier load.
pub(crate) fn merge_schemas(
    files: &[(&str, &FileLayout)],
    options: &ReadOptions,
    type_mismatches: &TypeMismatches,
    spelling: &HashMap<String, String>,
    partitions: &[Field],
    selection: &FileSelection,
    notes: &Notes,
) -> Result<Vec<ColumnSpec>> {
    let (files, counts) = group_by_layout(files);
    let files = files.as_slice();
    let matched = match_columns(files, options.first_schema, spelling, notes)?;
    let unrelated = unrelated::describe_unrelated(files);
    if let Some(message) = &unrelated {
        report_unrelated(message, &matched, files, notes);
    }
    let explain = |error: Error| unrelated.iter().fold(error, Error::hint);
    let mut type_mismatches = type_mismatches.clone();
    let mut columns: Vec<Column> = Vec::with_capacity(matched.len());
    let mut shapes = Vec::with_capacity(matched.len());
    for matched in &matched {
        let shape = nested_json::merged_shape(matched, files, options, &mut type_mismatches);
        // A part without values in one load may have had some in another.
        let unknown =
            if options.earlier_loads.is_some() { DataType::Null } else { DataType::Utf8View };
        let shape_type = shape.as_ref().map(|shape| shape.data_type_with(&unknown));
        let mut column = merge_column(matched, files, shape_type.as_ref());
        if let Some(compared) = &options.compared_files
            && shape_type.is_none()
            && matched.sources.iter().all(|source| source.evidence(files).is_some())
        {
            compared.add_to(&mut column);
        }
        let first = || options.first_schema.then(|| matched.sources[0].own_type(files));
        column.unify_types(|| selection.requested_type(&matched.name).or_else(first));
        columns.push(column);
        shapes.push(shape);
    }
    let type_mismatches = &type_mismatches;
    let is_partition =
        |name: &str| partitions.iter().any(|field| field.name().eq_ignore_ascii_case(name));
    let in_files = matched.iter().filter(|column| !is_partition(&column.name));
    let is_load = options.earlier_loads.is_some();
    if unrelated.is_none() || is_load {
        report_missing(in_files, files, &counts, is_load, notes);
    }
    let decide = |(column, matched): (&mut Column, &MatchedColumn)| {
        let spec = column.decide(options, type_mismatches, notes);
        spec.map_err(|error| explain(locate_in_files(error, matched, files, options)))
    };
    let mut specs: Vec<ColumnSpec> =
        columns.iter_mut().zip(&matched).map(decide).collect::<Result<_>>()?;
    let null_words =
        NullWordNotes { columns: columns.iter().zip(&specs).collect(), options, notes };
    null_words.report_stray_words();
    null_words.report_kept_words();
    for ((spec, matched), shape) in specs.iter_mut().zip(matched).zip(shapes) {
        if let Some(shape) = shape
            && !options.types.contains_key(&spec.name.to_lowercase())
        {
            spec.guessed = matched.sources.iter().all(|source| source.evidence(files).is_some());
            if spec.guessed && spec.data_type.is_nested() && !options.format.csv.all_varchar {
                spec.string_orders = shape.string_orders();
            }
            // The strings of another format are not JSON.
            let is_json = matched.sources.iter().all(|source| source.json_member(files).is_some());
            if is_json && !options.format.csv.all_varchar {
                spec.conversion.logical_type = shape.logical_type().map(Box::new);
            }
        }
        spec.source_name = matched.source_name;
    }
    let notation = &options.format.csv.notation;
    if let Some(format) = notation.date_format.as_ref().or(notation.timestamp_format.as_ref())
        && !partitions.iter().any(|key| key.data_type().is_temporal())
        && specs.iter().all(|spec| spec.order != DateOrder::Given && !has_nested_dates(spec))
    {
        notes.add(NoteKind::DateOrder, format!("no column matches the date format {format}"));
    }
    Ok(specs)
}

/// The columns of earlier loads that the statement names and none of the new files has.
pub(crate) fn find_absent_columns(
    file: &str,
    is_present: impl Fn(&str) -> bool,
    options: &ReadOptions,
    mentioned: &HashSet<String>,
    notes: &Notes,
) -> Result<Vec<ColumnSpec>> {
    let mut absent = Vec::new();
    for SourceColumn { name, .. } in options.earlier_loads.iter().flat_map(|it| it.columns()) {
        let lower = name.to_lowercase();
        if !is_present(&lower) && (mentioned.contains(&lower) || options.types.contains_key(&lower))
        {
            absent.push(Column::new(name.clone()).decide(
                options,
                &TypeMismatches::new(),
                notes,
            )?);
            let message = format!("{file} has no column `{name}`, so it is NULL");
            let note = FileNote::new(NoteKind::MissingColumn, message);
            notes.add_file_note(&note.about([name.as_str()]));
        }
    }
    Ok(absent)
}

/// The first file of each layout, and the number of files that have it.
fn group_by_layout<'a>(
    files: &[(&'a str, &'a FileLayout)],
) -> (Vec<(&'a str, &'a FileLayout)>, Vec<usize>) {
    let (mut firsts, mut counts, mut positions) = (Vec::new(), Vec::new(), HashMap::new());
    for run in files.chunk_by(|one, other| std::ptr::eq(one.1, other.1)) {
        let position = *positions.entry(std::ptr::from_ref(run[0].1)).or_insert(firsts.len());
        if position == firsts.len() {
            firsts.push(run[0]);
            counts.push(0);
        }
        counts[position] += run.len();
    }
    (firsts, counts)
}

/// Adds what each file knows of a column. `shape_type` replaces the inferred types of the files.
fn merge_column(
    matched: &MatchedColumn,
    files: &[(&str, &FileLayout)],
    shape_type: Option<&DataType>,
) -> Column {
    let mut column = Column::new(matched.name.clone());
    for sources in matched.sources.chunk_by(|one, other| one.file == other.file) {
        let (file, first) = (files[sources[0].file].0, sources[0].column(files));
        match (&first.found, shape_type, &sources[1..]) {
            (Found::Sniffed(_), Some(data_type), _) => {
                column.add(file, &Found::Typed(data_type.clone()));
            }
            // The objects of a JSON file spell the key in several ways.
            (Found::Sniffed(evidence), None, others @ [_, ..]) => {
                let mut evidence = evidence.clone();
                let others = others.iter().filter_map(|source| source.evidence(files));
                others.for_each(|other| evidence.merge(other));
                column.add(file, &Found::Sniffed(evidence));
            }
            (found, ..) => column.add(file, found),
        }
        let layout = files[sources[0].file].1;
        let position = layout.columns.iter().position(|it| std::ptr::eq(it, first));
        if let (Found::Sniffed(evidence), None) = (&first.found, shape_type)
            && let Some(key) = position.and_then(|position| layout.notation_key(position))
        {
            column.notations.add(file, key, evidence);
        }
    }
    column
}

/// Points an error about a column at the first file that causes it alone, or else has the column.
fn locate_in_files(
    error: Error,
    matched: &MatchedColumn,
    files: &[(&str, &FileLayout)],
    options: &ReadOptions,
) -> Error {
    if error.place().is_some() {
        return error;
    }
    let cause = matched.sources.iter().find(|source| {
        let mut alone = Column::new(matched.name.clone());
        alone.add(files[source.file].0, &source.column(files).found);
        alone.unify_types(|| None);
        alone.decide(options, &TypeMismatches::new(), &Notes::default()).is_err()
    });
    match cause.or(matched.sources.first()) {
        Some(source) => error.at(Place::file(files[source.file].0)),
        None => error,
    }
}

/// Whether a struct or list contains dates or timestamps, to which a date format applies.
fn has_nested_dates(spec: &ColumnSpec) -> bool {
    fn contains_dates(data_type: &DataType) -> bool {
        match data_type {
            DataType::Struct(fields) => {
                fields.iter().any(|field| contains_dates(field.data_type()))
            }
            DataType::List(item) => contains_dates(item.data_type()),
            other => other.is_temporal(),
        }
    }
    spec.data_type.is_nested() && contains_dates(&spec.data_type)
}

/// The first names, and how many more there are.
fn shown_names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    const NAMES_SHOWN_MAX: usize = 8;
    format_first(names.map(|name| format!("`{name}`")), NAMES_SHOWN_MAX)
}
