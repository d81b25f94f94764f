//! The internal functions through which plans use [comparison keys](swath_common::comparison_key).

mod kernels;
pub mod keyed;
pub mod keys;

use datafusion::logical_expr::ScalarUDF;

/// The function of this module that has a name.
pub(super) fn by_name(name: &str) -> Option<ScalarUDF> {
    match name.strip_prefix(keyed::PREFIX) {
        Some(name) => keyed::find(name).map(keyed::Definition::function),
        None => keys::by_name(name),
    }
}
