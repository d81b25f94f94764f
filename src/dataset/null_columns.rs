//! Columns without values, whose declared type must not decide the type of a dataset's column.
//!
//! A writer that sees only NULLs has to guess: pandas writes DOUBLE, DuckDB INTEGER, and others
//! VARCHAR. Widening would then turn the timestamps or integers of the other files into strings
//! or doubles.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use swath_formats::text::type_inference::Evidence;
use swath_formats::{FileLayout, Found};

use super::schema_merge::widen;

/// The layouts to merge: a Parquet column that has only NULLs loses its type if other files have
/// values of another kind.
pub(super) fn untype_null_columns<'a>(
    files: &[(&str, &'a FileLayout)],
) -> Vec<Cow<'a, FileLayout>> {
    let mut layouts: Vec<_> = files.iter().map(|(_, layout)| Cow::Borrowed(*layout)).collect();
    let schemas = || files.iter().map(|(_, layout)| layout.parquet().map(|footer| &footer.schema));
    let Some(first) = schemas().flatten().next() else { return layouts };
    if schemas().all(|schema| {
        schema.is_some_and(|item| Arc::ptr_eq(item, first) || item.fields() == first.fields())
    }) {
        return layouts;
    }
    let mut columns: HashMap<String, Vec<Occurrence>> = HashMap::new();
    for (file, (_, layout)) in files.iter().enumerate() {
        for (position, column) in layout.columns.iter().enumerate() {
            let data_type = match &column.found {
                Found::Typed(DataType::Null) => continue,
                Found::Typed(data_type) => data_type.clone(),
                Found::Sniffed(evidence) if evidence.is_empty() => continue,
                Found::Sniffed(evidence) => evidence.decide().data_type,
            };
            let occurrence = Occurrence { file, position, data_type };
            columns.entry(column.name.to_lowercase()).or_default().push(occurrence);
        }
    }
    for column in columns.values() {
        if column.iter().all(|other| other.data_type == column[0].data_type) {
            continue;
        }
        let (nulls, filled): (Vec<&Occurrence>, Vec<&Occurrence>) =
            column.iter().partition(|item| {
                let layout = files[item.file].1;
                let name = &layout.columns[item.position].name;
                layout.parquet().is_some_and(|footer| footer.is_all_null(name))
            });
        for item in nulls {
            if !filled.iter().all(|other| is_same_kind(&item.data_type, &other.data_type)) {
                let found = &mut layouts[item.file].to_mut().columns[item.position].found;
                *found = Found::Sniffed(Evidence::default());
            }
        }
    }
    layouts
}

/// A column in one file.
struct Occurrence {
    file: usize,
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
