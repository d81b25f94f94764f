//! Floating-point literals: a number with an exponent is a DOUBLE, and so are decimal literals in a
//! column of VALUES that contains doubles.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{
    DataType as SqlType, ExactNumberInfo, Expr, SelectItem, Value, Values,
};

use super::{Rewriter, has};
use crate::common::error::Result;
use crate::sql::ast::build;

impl Rewriter<'_> {
    /// Decimal literals of VALUES in columns in which a call gives a double: asks what the calls give.
    pub(crate) fn coerce_values_beside_calls(&self, values: &mut Values) {
        let width = values.rows.first().map_or(0, |row| row.content.len());
        for column in 0..width {
            let mut cells: Vec<&mut Expr> =
                values.rows.iter_mut().filter_map(|row| row.content.get_mut(column)).collect();
            if !cells.iter().any(|cell| is_decimal(cell)) {
                continue;
            }
            let calls: HashSet<Expr> =
                cells.iter().filter(|cell| has_call(cell)).map(|cell| (**cell).clone()).collect();
            let is_double = |call: &Expr| -> Result<bool> {
                let item = SelectItem::UnnamedExpr(build::call("typeof", [call.clone()]));
                let asked = build::select_query(build::select([item], []));
                let given = (self.lookups.values)(self.in_context(asked))?;
                let given = given.first().map(ToString::to_string).unwrap_or_default();
                Ok(["'DOUBLE'", "'REAL'"].contains(&given.as_str()))
            };
            // A call that cannot stand alone is left to the planner.
            if calls.iter().any(|call| is_double(call).unwrap_or(false)) {
                cells.iter_mut().for_each(|cell| make_double(cell));
            }
        }
    }
}

/// Decimal literals among the doubles of a column of VALUES are doubles as well: DataFusion makes all of
/// them a DECIMAL(30, 15), which holds no 1e-20 and no 1e30.
pub(crate) fn coerce_values(values: &mut Values) {
    let width = values.rows.first().map_or(0, |row| row.content.len());
    for column in 0..width {
        let mut cells: Vec<&mut Expr> =
            values.rows.iter_mut().filter_map(|row| row.content.get_mut(column)).collect();
        if cells.iter().any(|cell| is_double(cell)) {
            cells.iter_mut().for_each(|cell| make_double(cell));
        }
    }
}

fn has_call(expr: &Expr) -> bool {
    has(expr, |expr| matches!(expr, Expr::Function(_)))
}

/// Whether an expression is a literal with a point.
fn is_decimal(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(expr) | Expr::UnaryOp { expr, .. } => is_decimal(expr),
        Expr::Value(value) => matches!(&value.value, Value::Number(text, _) if text.contains('.')),
        _ => false,
    }
}

fn is_double(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(expr) | Expr::UnaryOp { expr, .. } => is_double(expr),
        Expr::Cast { data_type, .. } => matches!(
            data_type,
            SqlType::Double(_)
                | SqlType::DoublePrecision
                | SqlType::Float(_)
                | SqlType::Float4
                | SqlType::Float8
                | SqlType::Float32
                | SqlType::Float64
                | SqlType::Real
        ),
        _ => false,
    }
}

/// Makes a double of a decimal literal.
fn make_double(expr: &mut Expr) {
    match expr {
        Expr::Nested(expr) | Expr::UnaryOp { expr, .. } => make_double(expr),
        Expr::Value(value) => {
            if let Value::Number(text, _) = &value.value {
                *expr = double(text);
            }
        }
        _ => {}
    }
}

/// A number as a double.
pub(crate) fn double(text: &str) -> Expr {
    build::cast(build::text(text), SqlType::Double(ExactNumberInfo::None))
}
