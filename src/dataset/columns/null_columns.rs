//! Columns without values, whose declared type must not decide the type of a dataset's column.
//!
//! A writer that sees only NULLs has to guess: pandas writes DOUBLE, DuckDB INTEGER, and others
//! VARCHAR. Widening would then turn the timestamps or integers of the other files into strings
//! or doubles.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use swath_common::error::Result;
use swath_formats::source_file::SourceFile;
use swath_formats::text::type_inference::Evidence;
use swath_formats::{FileLayout, Found};

use crate::schema_merge::widen;

/// Replacements for layouts, by their addresses: a Parquet column that has only NULLs in all files
/// of a layout loses its type if other files have values of another kind.
pub(crate) fn untype_null_columns(
    sources: &[Arc<SourceFile>],
    layouts: &[Result<Arc<FileLayout>>],
) -> HashMap<*const FileLayout, FileLayout> {
    let mut groups: HashMap<_, (&FileLayout, Vec<&Arc<SourceFile>>)> = HashMap::new();
    let mut untyped = HashMap::new();
    let Some(first) = layouts.iter().flatten().find(|it| it.parquet().is_some()) else {
        return untyped;
    };
    if layouts.iter().flatten().all(|layout| Arc::ptr_eq(layout, first)) {
        return untyped;
    }
    for (source, layout) in sources.iter().zip(layouts) {
        let Ok(layout) = layout else { continue };
        groups.entry(Arc::as_ptr(layout)).or_insert((layout, Vec::new())).1.push(source);
    }
    let groups = Vec::from_iter(groups.into_values());
    let mut columns: HashMap<String, Vec<Occurrence>> = HashMap::new();
    for (group, (layout, _)) in groups.iter().enumerate() {
        for (position, column) in layout.columns.iter().enumerate() {
            let data_type = match &column.found {
                Found::Typed(DataType::Null) => continue,
                Found::Typed(data_type) => data_type.clone(),
                Found::Sniffed(evidence) if evidence.is_empty() => continue,
                Found::Sniffed(evidence) => evidence.decide().data_type,
            };
            let occurrence = Occurrence { group, position, data_type };
            columns.entry(column.name.to_lowercase()).or_default().push(occurrence);
        }
    }
    for column in columns.values() {
        if column.iter().all(|other| other.data_type == column[0].data_type) {
            continue;
        }
        let (nulls, filled): (Vec<&Occurrence>, Vec<&Occurrence>) =
            column.iter().partition(|item| {
                let (layout, files) = &groups[item.group];
                let name = &layout.columns[item.position].name;
                layout
                    .parquet()
                    .is_some_and(|footer| footer.is_all_null(name, files.iter().copied()))
            });
        for item in nulls {
            if !filled.iter().all(|other| is_same_kind(&item.data_type, &other.data_type)) {
                let layout = groups[item.group].0;
                let copy =
                    untyped.entry(std::ptr::from_ref(layout)).or_insert_with(|| layout.clone());
                copy.columns[item.position].found = Found::Sniffed(Evidence::default());
            }
        }
    }
    untyped
}

/// A column in the files of one layout.
struct Occurrence {
    group: usize,
    position: usize,
    data_type: DataType,
}

/// Whether two types differ at most in width or in their fields, which is no sign of a guess.
fn is_same_kind(a: &DataType, b: &DataType) -> bool {
    let is_alike = a.is_integer() && b.is_integer()
        || a.is_decimal() && b.is_decimal()
        || a.is_nested() && b.is_nested();
    a == b || is_alike && widen(a, b).is_some()
}
