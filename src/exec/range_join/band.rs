//! Band joins: `abs(a - b) < k` implies that `a` is between `b - k` and `b + k`.
//!
//! The bounds are doubles, so they cannot overflow, and are wider than any rounding error. The
//! condition itself remains in the residual filter. If `k` depends on one input, the bounds are
//! around the operand of that input. A negative or NULL `k` needs no care, as it matches nothing.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::JoinSide;
use datafusion::functions::math::abs;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, lit};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::joins::utils::JoinFilter;
use swath_common::values::canonical_nan;
use swath_functions::math::checked_arithmetic;

use super::condition::{Inequality, Operand, over_input};
use crate::Expr;

/// More than the relative error of a difference, which may be a FLOAT.
const DISTANCE_ERROR: f64 = 1e-6;
/// More than the relative error of converting the operands to DOUBLE.
const VALUE_ERROR: f64 = 1e-14;

/// The two inequalities that a conjunct implies, if it limits a distance to a value that depends on
/// at most one input.
pub(super) fn parse_band(conjunct: &Expr, filter: &JoinFilter) -> Option<Vec<Inequality>> {
    let comparison = conjunct.downcast_ref::<BinaryExpr>()?;
    let (distance, limit) = match comparison.op() {
        Operator::Lt | Operator::LtEq => (comparison.left(), comparison.right()),
        Operator::Gt | Operator::GtEq => (comparison.right(), comparison.left()),
        _ => return None,
    };
    let (left, right) = distance_operands(distance, filter.schema())?;
    let (build, probe) = match (as_double(left, filter)?, as_double(right, filter)?) {
        ((JoinSide::Left, build), (JoinSide::Right, probe))
        | ((JoinSide::Right, probe), (JoinSide::Left, build)) => (build, probe),
        _ => return None,
    };
    let (side, limit) = match collect_columns(limit).is_empty() {
        true => (JoinSide::Right, cast(Arc::clone(limit), DataType::Float64)),
        false => as_double(limit, filter)?,
    };
    let is_around_build = side == JoinSide::Left;
    let (center, point) = if is_around_build { (build, probe) } else { (probe, build) };
    // NaN is greater than every distance, and an infinite limit can make a bound NaN.
    let is_unlimited = binary(magnitude(&limit), Operator::Gt, lit(f64::MAX));
    let error = binary(magnitude(&center), Operator::Multiply, lit(VALUE_ERROR));
    let limit = binary(limit, Operator::Multiply, lit(1.0 + DISTANCE_ERROR));
    let width = binary(error, Operator::Plus, limit);
    let bound = |is_descending: bool| {
        let op = if is_descending == is_around_build { Operator::Plus } else { Operator::Minus };
        let value = binary(Arc::clone(&center), op, Arc::clone(&width));
        let edge = Operand { value, guard: Some(Arc::clone(&is_unlimited)) };
        let point = Operand { value: Arc::clone(&point), guard: None };
        let (build, probe) = if is_around_build { (edge, point) } else { (point, edge) };
        Inequality { build, probe, is_descending, is_strict: false }
    };
    Some(vec![bound(false), bound(true)])
}

fn binary(left: Expr, op: Operator, right: Expr) -> Expr {
    Arc::new(BinaryExpr::new(left, op, right))
}

fn cast(value: Expr, data_type: DataType) -> Expr {
    Arc::new(CastExpr::new(value, data_type, None))
}

fn magnitude(double: &Expr) -> Expr {
    let field = Arc::new(Field::new("abs", DataType::Float64, true));
    Arc::new(ScalarFunctionExpr::new("abs", abs(), vec![Arc::clone(double)], field, Arc::default()))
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

/// A number, or the days of a date, as a double over the columns of one input.
fn as_double(expr: &Expr, filter: &JoinFilter) -> Option<(JoinSide, Expr)> {
    let (side, value) = over_input(expr, filter)?;
    let number = match expr.data_type(filter.schema()).ok()? {
        DataType::Date32 => cast(value, DataType::Int32),
        other if other.is_numeric() && other != DataType::Float16 => value,
        _ => return None,
    };
    Some((side, cast(number, DataType::Float64)))
}
