//! The fields of text files that a bound value comes from.

use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::TableScan;
use swath_dataset::columns::field_text::TextField;
pub(crate) use swath_dataset::columns::field_text::{has_no_values, has_text_fields};
use swath_dataset::columns::string_order::{Ordering, find_scanned_dataset};
pub(crate) use swath_dataset::partitions::key_text::KeyText;
use swath_plan::field_text::ValueSource;

pub(crate) type Fields = Vec<TextField>;

/// Those that have text or a notation of their own.
pub fn find_fields(sources: &[ValueSource<'_>]) -> Vec<TextField> {
    let field = |source: &ValueSource<'_>| {
        let ValueSource::Column(scan, column) = source else { return None };
        TextField::find(source_as_provider(&scan.source).ok()?.as_ref(), *column)
    };
    sources.iter().filter_map(field).collect()
}

/// Whether a column, or the field at a `path` in its structs, has strings that are ordered by value.
pub(crate) fn has_number_strings(scan: &TableScan, column: usize, path: &[usize]) -> bool {
    find_scanned_dataset(scan).is_some_and(|dataset| {
        dataset.string_order(column, path).is_some_and(|it| it.ordering != Ordering::Unknown)
    })
}
