//! JSON functions, which extend those of `datafusion-functions-json`.

pub(crate) mod arguments;
pub(crate) mod catalog;
mod children;
pub(crate) mod computed_path;
pub(crate) mod contains;
mod deep;
pub(crate) mod documents;
mod edit;
pub(crate) mod encode;
pub(crate) mod entries;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod index;
pub(crate) mod leaves;
pub(crate) mod lookup;
pub(crate) mod path;
mod projection;
pub(super) mod scan;
mod select;
pub(crate) mod strict;
pub(crate) mod structure;
pub(crate) mod transform;
mod truncation;
pub(crate) mod unquote;
mod value;

use datafusion::logical_expr::ScalarUDF;

/// Whether the function with this lower-case name is in the JSON category.
pub(crate) fn is_json_function(name: &str) -> bool {
    super::registry::is_in_catalog(name, &[catalog::FUNCTIONS])
}

/// The functions that parse whole documents.
pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    documents::functions()
        .chain(lookup::functions())
        .chain(transform::functions())
        .chain(entries::functions())
        .chain(encode::functions())
        .chain([leaves::function(), unquote::function()])
}
