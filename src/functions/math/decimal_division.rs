//! Division that keeps the digits of decimals, for clients that expect it. `/` gives a DOUBLE.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Decimal256Array};
use datafusion::arrow::compute::{cast, kernels};
use datafusion::arrow::datatypes::{
    DECIMAL256_MAX_PRECISION, DataType, Decimal256Type, DecimalType, i256,
};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, ScalarUDF};
use swath_common::error::{Error, ErrorCode};

use crate::errors::wrong_argument_type;
use crate::polymorphic_function::{Call, polymorphic_udf};

const SCALE: i8 = 20;
const QUOTIENT: DataType = DataType::Decimal256(DECIMAL256_MAX_PRECISION, SCALE);

pub(crate) fn function() -> ScalarUDF {
    polymorphic_udf(&["decimal_div"], &[2], resolve_type, divide_arrays)
}

/// Whether PostgreSQL gives an expression an integer type, so that its `/` truncates.
pub(crate) fn is_postgres_integer(expr: &Expr, schema: &DFSchema) -> bool {
    const GIVE_DOUBLES: [&str; 9] =
        ["ceil", "ceiling", "date_part", "floor", "pow", "power", "sign", "signum", "trunc"];
    let type_of = |expr: &Expr| expr.get_type(schema).unwrap_or(DataType::Null);
    let keeps_integer =
        |part: &Expr| !type_of(part).is_numeric() || is_postgres_integer(part, schema);
    type_of(expr).is_integer()
        && match expr {
            // Clients see a UBIGINT as a `numeric`.
            Expr::Column(_) => type_of(expr) != DataType::UInt64,
            Expr::BinaryExpr(both) => keeps_integer(&both.left) && keeps_integer(&both.right),
            Expr::Negative(value) => keeps_integer(value),
            Expr::ScalarFunction(call) => {
                !GIVE_DOUBLES.contains(&call.name()) && call.args.iter().all(keeps_integer)
            }
            // The sum of a `bigint` is a `numeric`.
            Expr::AggregateFunction(call) if call.func.name() == "sum" => {
                !call.params.args.iter().any(|arg| has_bigint_column(arg, schema))
            }
            _ => true,
        }
}

/// The type of the expression would not tell, because an integer literal is a BIGINT here.
fn has_bigint_column(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::Literal(..) => false,
        Expr::BinaryExpr(both) => {
            has_bigint_column(&both.left, schema) || has_bigint_column(&both.right, schema)
        }
        Expr::Case(case) => {
            let values = case.when_then_expr.iter().map(|(_, then)| then);
            values.chain(&case.else_expr).any(|value| has_bigint_column(value, schema))
        }
        Expr::ScalarFunction(call) => call.args.iter().any(|arg| has_bigint_column(arg, schema)),
        _ => matches!(
            expr.get_type(schema),
            Ok(DataType::Int64 | DataType::UInt32 | DataType::UInt64)
        ),
    }
}

fn resolve_type(name: &str, types: &[DataType]) -> Result<DataType> {
    if let Some(other) = types.iter().find(|it| !it.is_numeric() && !it.is_null()) {
        return Err(wrong_argument_type(name, "numbers", other).into());
    }
    Ok(if types.iter().any(DataType::is_floating) { DataType::Float64 } else { QUOTIENT })
}

fn divide_arrays(call: &Call<'_>) -> Result<ArrayRef> {
    let (left, right) = (call.array(0)?, call.array(1)?);
    if call.return_type.is_floating() {
        let (left, right) = (cast(&left, call.return_type)?, cast(&right, call.return_type)?);
        return Ok(kernels::numeric::div(&left, &right)?);
    }
    let (left, right) = (widen(&left)?, widen(&right)?);
    let shift = i32::from(SCALE) + i32::from(right.scale()) - i32::from(left.scale());
    let divide_pair = |(dividend, divisor): (i256, i256)| -> Result<i256> {
        if divisor == i256::ZERO {
            let error = Error::data("division by zero").with_code(ErrorCode::DivisionByZero);
            return Err(error
                .hint("to get NULL instead, write the divisor as nullif(b, 0)")
                .into());
        }
        Ok(divide(dividend, divisor, shift).ok_or_else(does_not_fit)?)
    };
    let pairs = left.iter().zip(right.iter());
    let quotients = pairs.map(|(left, right)| left.zip(right).map(divide_pair).transpose());
    Ok(Arc::new(quotients.collect::<Result<Decimal256Array>>()?.with_data_type(QUOTIENT)))
}

fn widen(numbers: &ArrayRef) -> Result<Decimal256Array> {
    use DataType::{Decimal32, Decimal64, Decimal128, Decimal256};
    let scale = match numbers.data_type() {
        Decimal32(_, s) | Decimal64(_, s) | Decimal128(_, s) | Decimal256(_, s) => *s,
        _ => 0,
    };
    let wide = cast(numbers, &Decimal256(DECIMAL256_MAX_PRECISION, scale))?;
    Ok(wide.as_primitive::<Decimal256Type>().clone())
}

/// `dividend * 10^shift / divisor`, rounded half away from zero.
fn divide(dividend: i256, divisor: i256, shift: i32) -> Option<i256> {
    let power = i256::from_i128(10).checked_pow(shift.unsigned_abs())?;
    let (dividend, divisor) = match shift {
        0.. => (dividend.checked_mul(power)?, divisor),
        _ => (dividend, divisor.checked_mul(power)?),
    };
    let half = divisor.checked_abs()?.checked_div(i256::from_i128(2))?;
    let half = if dividend.is_negative() { half.checked_neg()? } else { half };
    let quotient = dividend.checked_add(half)?.checked_div(divisor)?;
    Decimal256Type::is_valid_decimal_precision(quotient, DECIMAL256_MAX_PRECISION)
        .then_some(quotient)
}

fn does_not_fit() -> Error {
    Error::data(format!("the division needs more than {DECIMAL256_MAX_PRECISION} digits"))
        .with_code(ErrorCode::NumericOutOfRange)
        .hint("for an approximate result, cast the dividend to DOUBLE")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quotient_is_rounded_half_away_from_zero() {
        for (dividend, divisor, shift, expected) in [
            (1, 3, 2, Some(33)),
            (2, 3, 2, Some(67)),
            (-1, 8, 2, Some(-13)),
            (1, -8, 2, Some(-13)),
            (-250, -1, -2, Some(3)),
            (1, 1, 76, None),
        ] {
            let found = divide(i256::from_i128(dividend), i256::from_i128(divisor), shift);
            assert_eq!(found, expected.map(i256::from_i128), "{dividend} / {divisor}");
        }
    }
}
