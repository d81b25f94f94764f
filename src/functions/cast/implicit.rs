//! Implicit casts in bound plans. They are marked, because they differ from those that a statement
//! writes: they never round a string, and they say nothing about how a column of a text file is
//! meant. The analyzer removes the mark (`optimizer/analyzer/string_casts.rs`).

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::{Cast, Expr};

/// The name of the target field, which is empty in other casts.
const MARK: &str = "implicit";

pub fn cast(value: Expr, target: DataType) -> Expr {
    Expr::Cast(Cast::new_from_field(Box::new(value), Arc::new(Field::new(MARK, target, true))))
}

pub fn is_cast(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(cast) if cast.field.name() == MARK)
}

/// A value without the implicit casts around it.
pub fn as_written(value: &Expr) -> &Expr {
    match value {
        Expr::Cast(cast) if is_cast(value) => as_written(&cast.expr),
        other => other,
    }
}
