//! Band joins: `abs(a - b) < k` implies that `a` is between `b - k` and `b + k`.
//!
//! The bounds are doubles, so they cannot overflow, and are wider than any rounding error. The
//! condition itself remains in the residual filter.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{JoinSide, ScalarValue};
use datafusion::functions::math::abs;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Literal, lit};
use datafusion::physical_plan::joins::utils::JoinFilter;

use super::condition::{Inequality, Operand, over_input};
use crate::exec::Expr;
use crate::exec::expr::conjunction::{Cost, cost};
use crate::formats::canonical_nan;
use crate::functions::math::checked_arithmetic;

/// More than the relative error of a difference, which may be a FLOAT.
const DISTANCE_ERROR: f64 = 1e-6;
/// More than the relative error of converting the operands to DOUBLE.
const VALUE_ERROR: f64 = 1e-14;

/// The two inequalities that a conjunct implies, if it limits a distance to a constant.
pub(super) fn parse_band(conjunct: &Expr, filter: &JoinFilter) -> Option<Vec<Inequality>> {
    let comparison = conjunct.downcast_ref::<BinaryExpr>()?;
    let (distance, limit) = match comparison.op() {
        Operator::Lt | Operator::LtEq => (comparison.left(), comparison.right()),
        Operator::Gt | Operator::GtEq => (comparison.right(), comparison.left()),
        _ => return None,
    };
    let limit = match limit.downcast_ref::<Literal>()?.value().cast_to(&DataType::Float64).ok()? {
        ScalarValue::Float64(Some(limit)) if limit.is_finite() => limit,
        _ => return None,
    };
    let (left, right) = distance_operands(distance, filter.schema())?;
    let (build, probe) = match (as_double(left, filter)?, as_double(right, filter)?) {
        ((JoinSide::Left, build), (JoinSide::Right, probe))
        | ((JoinSide::Right, probe), (JoinSide::Left, build)) => (build, probe),
        _ => return None,
    };
    let binary =
        |left: Expr, op, right: Expr| -> Expr { Arc::new(BinaryExpr::new(left, op, right)) };
    let field = Arc::new(Field::new("abs", DataType::Float64, true));
    let magnitude: Expr = Arc::new(ScalarFunctionExpr::new(
        "abs",
        abs(),
        vec![Arc::clone(&probe)],
        field,
        Arc::default(),
    ));
    let error = binary(magnitude, Operator::Multiply, lit(VALUE_ERROR));
    let width = binary(error, Operator::Plus, lit(limit * (1.0 + DISTANCE_ERROR)));
    let bound = |op, is_descending| Inequality {
        build: Operand { value: Arc::clone(&build), guard: None },
        probe: Operand { value: binary(Arc::clone(&probe), op, Arc::clone(&width)), guard: None },
        is_descending,
        is_strict: false,
    };
    Some(vec![bound(Operator::Plus, false), bound(Operator::Minus, true)])
}

/// `a` and `b` of `abs(a - b)`.
fn distance_operands<'e>(expr: &'e Expr, schema: &Schema) -> Option<(&'e Expr, &'e Expr)> {
    let call = unwrap_number(expr, schema).downcast_ref::<ScalarFunctionExpr>()?;
    let argument = call.args().first().filter(|_| *call.fun() == *abs())?;
    let difference = unwrap_number(argument, schema);
    let is_subtraction = match difference.downcast_ref::<ScalarFunctionExpr>() {
        Some(call) => checked_arithmetic::is_subtraction(call.fun()),
        None => *difference.downcast_ref::<BinaryExpr>()?.op() == Operator::Minus,
    };
    let &[left, right] = &difference.children()[..] else { return None };
    (is_subtraction && difference.data_type(schema).ok()?.is_numeric()).then_some((left, right))
}

/// Removes the conversions that keep the value of a number.
fn unwrap_number<'e>(expr: &'e Expr, schema: &Schema) -> &'e Expr {
    let keeps_value = |cast: &&CastExpr| match (cast.expr().data_type(schema), cast.cast_type()) {
        (Ok(DataType::Decimal128(_, from)), DataType::Decimal128(_, to)) => from <= *to,
        (Ok(from), DataType::Float64) => from.is_numeric(),
        (Ok(from), to) => {
            from.is_integer() && (to.is_integer() || matches!(to, DataType::Decimal128(_, 0..)))
        }
        _ => false,
    };
    let inner = expr.downcast_ref::<CastExpr>().filter(keeps_value).map(CastExpr::expr);
    inner
        .or_else(|| canonical_nan::argument(expr))
        .map_or(expr, |inner| unwrap_number(inner, schema))
}

fn can_fail(expr: &Expr, schema: &Schema) -> bool {
    let Some(cast) = expr.downcast_ref::<CastExpr>() else {
        return cost(expr, schema) == Cost::MayFail;
    };
    let widens = cast.expr().data_type(schema).is_ok_and(|from| {
        cast.is_bigger_cast(&from) || from.is_numeric() && *cast.cast_type() == DataType::Float64
    });
    !widens || can_fail(cast.expr(), schema)
}

/// A number, or the days of a date, as a double over the columns of one input.
fn as_double(expr: &Expr, filter: &JoinFilter) -> Option<(JoinSide, Expr)> {
    let cast = |value: Expr, data_type| -> Expr { Arc::new(CastExpr::new(value, data_type, None)) };
    // The index evaluates all rows, including those that keys or other conjuncts would reject.
    if can_fail(expr, filter.schema()) {
        return None;
    }
    let (side, value) = over_input(expr, filter)?;
    let number = match expr.data_type(filter.schema()).ok()? {
        DataType::Date32 => cast(value, DataType::Int32),
        other if other.is_numeric() && other != DataType::Float16 => value,
        _ => return None,
    };
    Some((side, cast(number, DataType::Float64)))
}
