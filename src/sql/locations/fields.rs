//! The fields of text files that a bound value comes from.

use datafusion::datasource::source_as_provider;
use swath_dataset::columns::field_text::TextField;
pub(crate) use swath_dataset::columns::field_text::{has_no_values, has_text_fields};
pub(crate) use swath_dataset::partitions::key_text::KeyText;
use swath_plan::field_text::Source;

pub(crate) type Fields = Vec<TextField>;

/// Those that have text or a notation of their own.
pub fn find_fields(sources: &[Source<'_>]) -> Vec<TextField> {
    let field = |source: &Source<'_>| {
        let Source::Column(scan, column) = source else { return None };
        TextField::find(source_as_provider(&scan.source).ok()?.as_ref(), *column)
    };
    sources.iter().filter_map(field).collect()
}
