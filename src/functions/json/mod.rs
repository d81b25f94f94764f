//! JSON functions, which extend those of `datafusion-functions-json`.

pub mod arguments;
pub mod blobs;
pub(crate) mod catalog;
mod children;
pub mod computed_path;
pub(crate) mod contains;
mod deep;
pub mod documents;
mod edit;
pub mod encode;
pub mod entries;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod index;
pub mod leaves;
pub mod lookup;
pub mod path;
mod projection;
pub(super) mod scan;
mod select;
pub(crate) mod strict;
pub mod structure;
pub mod transform;
pub mod unquote;
mod value;
pub mod variant;

use datafusion::logical_expr::ScalarUDF;

/// Whether the function with this lower-case name is in the JSON category.
pub fn is_json_function(name: &str) -> bool {
    super::registry::is_in_catalog(name, &[catalog::FUNCTIONS])
}

/// The functions that parse whole documents.
pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    documents::functions()
        .chain(lookup::functions())
        .chain(transform::functions())
        .chain(entries::functions())
        .chain(encode::functions())
        .chain([blobs::function()])
        .chain(variant::functions())
        .chain(unquote::functions())
        .chain([leaves::function()])
}
