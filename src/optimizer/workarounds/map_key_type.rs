//! Map lookup by a literal of another type than the keys, as in `m[1]` with INTEGER keys.
//! DataFusion's `get_field` compares the two without coercion and fails. It also compares floats
//! and intervals by their bits.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable};
use swath_common::comparison_key::needs_equality_key;
use swath_common::values::nested::entry_types;
use swath_functions::struct_map::lookup;

use crate::rule::ExprRule;

/// The rule.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "map_key_type", is_wanted: is_field_access, change: use_lookup };

pub(crate) fn is_field_access(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == "get_field")
}

fn use_lookup(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let (get_field, mut value, path) = match &expr {
        Expr::ScalarFunction(call) if is_field_access(&expr) && call.args.len() > 1 => {
            (&call.func, call.args[0].clone(), &call.args[1..])
        }
        _ => return Ok(Transformed::no(expr)),
    };
    let mut is_changed = false;
    for key in path {
        let differs = match (value.get_type(schema), key.get_type(schema)) {
            (Ok(map @ DataType::Map(..)), Ok(key)) => {
                *entry_types(&map)?.0 != key || needs_equality_key(&key)
            }
            _ => false,
        };
        let args = vec![value, key.clone()];
        value = if differs { lookup::function().call(args) } else { get_field.call(args) };
        is_changed |= differs;
    }
    Ok(if is_changed { Transformed::yes(value) } else { Transformed::no(expr) })
}
