//! DataFusion's `get_field` ignores that a struct is NULL, so structs use our own function.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable};
use swath_functions::struct_map::field;

use super::map_key_type::is_field_access;
use crate::rule::ExprRule;

/// The rule.
pub(crate) const RULE: ExprRule = ExprRule {
    name: "null_struct_fields",
    is_wanted: is_field_access,
    change: use_custom_function,
};

fn use_custom_function(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
    let Some((value, path)) = call.args.split_first().filter(|_| is_field_access(&expr)) else {
        return Ok(Transformed::no(expr));
    };
    let step = |value: Expr, key: &Expr| match value.get_type(schema) {
        Ok(DataType::Struct(_)) => field::function().call(vec![value, key.clone()]),
        _ => call.func.call(vec![value, key.clone()]),
    };
    Ok(Transformed::yes(path.iter().fold(value.clone(), step)))
}
