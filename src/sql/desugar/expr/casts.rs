//! Casts and typed literals that DataFusion does not know or validates too little: JSON and UUID.

use datafusion::sql::sqlparser::ast::{DataType, Expr};

use crate::ast::build;

/// Rewrites a cast to a type that the planner knows by another name, or does not validate.
pub(super) fn rewrite_cast(data_type: &DataType, value: &Expr, is_try: bool) -> Option<Expr> {
    let attempt = if is_try { "try_" } else { "" };
    match data_type {
        DataType::JSON | DataType::JSONB => {
            Some(build::call(&format!("swath_{attempt}json"), [value.clone()]))
        }
        DataType::Uuid => Some(build::call(&format!("swath_{attempt}uuid"), [value.clone()])),
        _ => None,
    }
}
