//! Checked numeric casts: a number that is out of range for its type is an error, and a cast to an
//! integer rounds.
//!
//! DataFusion keeps decimals of 39 digits, casts a DOUBLE that is too large for REAL to infinity,
//! and truncates 3.7 to 3.

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast, try_cast};
use swath_functions::cast::from_string;
use swath_functions::cast::table::intermediate_type;
use swath_functions::math::range_check;

use crate::rule::ExprRule;
use crate::tree::has_right_operand;

/// The rule.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "checked_casts", is_wanted: needs_check, change: add_check };

fn needs_check(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(both) => {
            matches!(both.op, Operator::Plus | Operator::Minus | Operator::Multiply)
        }
        other => crate::is_cast(other),
    }
}

fn is_list_of(list: &DataType, is_it: fn(&DataType) -> bool) -> bool {
    matches!(list, DataType::List(item) if is_it(item.data_type()))
}

fn add_check(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let is_try = matches!(expr, Expr::TryCast(_));
    if let Some((inner, into)) = crate::cast_parts(&mut expr)
        && *into == DataType::Float32
        && inner.get_type(schema)? == DataType::Float64
    {
        return from_string::call(std::mem::take(inner), into, is_try).map(Transformed::yes);
    }
    if let Some((inner, into)) = crate::cast_parts(&mut expr)
        && let Some(step) = intermediate_type(&inner.get_type(schema)?, into)
    {
        let value = std::mem::take(inner);
        *inner = if is_try { try_cast(value, step) } else { cast(value, step) };
        return Ok(Transformed::yes(expr));
    }
    if let Some((inner, into)) = crate::cast_parts(&mut expr)
        && is_list_of(into, DataType::is_integer)
    {
        let source_type = inner.get_type(schema)?;
        if !is_list_of(&source_type, |item| item.is_floating() || item.is_decimal()) {
            return Ok(Transformed::no(expr));
        }
        let whole = DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0);
        *inner = cast(std::mem::take(inner), DataType::new_list(whole, true));
        return Ok(Transformed::yes(expr));
    }
    if let Some((inner, into)) = crate::cast_parts(&mut expr)
        && into.is_integer()
    {
        let rounded: fn(Expr) -> Expr = match inner.get_type(schema)? {
            DataType::Float32 | DataType::Float64 => {
                |inner| range_check::round_to_integer().call(vec![cast(inner, DataType::Float64)])
            }
            DataType::Decimal32(_, 1..)
            | DataType::Decimal64(_, 1..)
            | DataType::Decimal128(_, 1..) => {
                |inner| cast(inner, DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0))
            }
            _ => return Ok(Transformed::no(expr)),
        };
        *inner = rounded(std::mem::take(inner));
        return Ok(Transformed::yes(expr));
    }
    match expr {
        expr if matches!(expr, Expr::BinaryExpr(_))
            && needs_check(&expr)
            && !has_right_operand(&expr, schema, DataType::is_floating)
            && matches!(
                expr.get_type(schema),
                Ok(DataType::Decimal128(DECIMAL128_MAX_PRECISION, _)
                    | DataType::Decimal256(DECIMAL256_MAX_PRECISION, _))
            ) =>
        {
            Ok(Transformed::yes(range_check::decimal().call(vec![expr])))
        }
        other => Ok(Transformed::no(other)),
    }
}
