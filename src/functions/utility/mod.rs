//! Utility functions that fit no other category.

pub(crate) mod catalog;
mod hash;
mod raise_error;
mod uuids;

use datafusion::logical_expr::ScalarUDF;

/// The UDFs of this category.
pub(crate) fn functions() -> Vec<ScalarUDF> {
    let mut all = vec![hash::function(), raise_error::function()];
    all.extend(uuids::functions());
    all
}
