//! JSON functions.

pub mod arguments;
pub mod blobs;
pub(crate) mod catalog;
mod children;
pub mod computed_path;
pub(crate) mod contains;
pub mod documents;
mod edit;
pub mod encode;
pub mod entries;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod getters;
mod index;
pub mod leaves;
pub mod lookup;
pub mod path;
mod projection;
pub(super) mod scan;
mod select;
pub mod structure;
pub mod transform;
pub mod union;
pub mod unquote;
mod value;
pub mod variant;

use datafusion::logical_expr::ScalarUDF;

/// Whether the function with this lower-case name is in the JSON category.
pub fn is_json_function(name: &str) -> bool {
    super::registry::is_in_catalog(name, &[catalog::FUNCTIONS])
}

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    documents::functions()
        .chain(getters::functions())
        .chain(computed_path::functions())
        .chain(union::functions())
        .chain(lookup::functions())
        .chain(transform::functions())
        .chain(entries::functions())
        .chain(encode::functions())
        .chain([blobs::function()])
        .chain(variant::functions())
        .chain(unquote::functions())
        .chain([leaves::function()])
}
