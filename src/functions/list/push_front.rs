//! The argument order of `array_push_front`, which is an alias of `array_prepend(element, list)` in
//! DataFusion but takes the list first in DuckDB. Both orders are accepted.

use datafusion::common::DFSchema;
use datafusion::common::utils::{base_type, list_ndims};
use datafusion::logical_expr::{Expr, ExprSchemable};

/// Puts the list last. It is the argument with more dimensions, or else the untyped NULL or `[]`,
/// which can have any number of them.
pub fn order_arguments(args: &mut [Expr], schema: &DFSchema) {
    let depth = |arg: &Expr| {
        arg.get_type(schema)
            .ok()
            .map(|data_type| (list_ndims(&data_type), base_type(&data_type).is_null()))
    };
    if let [first, second] = args
        && depth(first).zip(depth(second)).is_some_and(|(first, second)| first > second)
    {
        std::mem::swap(first, second);
    }
}
