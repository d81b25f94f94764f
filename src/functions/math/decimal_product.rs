//! Products of decimals whose scales add up to more than a DECIMAL can have.
//!
//! Such a product is a DECIMAL(38,20), and is exact or an error. All factors of a chain are
//! multiplied in one call, because the partial products have hardly any room for integer digits.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Decimal128Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL128_MAX_SCALE, DataType, Decimal128Type, DecimalType, i256,
};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Operator, ScalarUDF, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};

use crate::array_function::udf_with_signature;

pub(crate) const NAME: &str = "swath_decimal_product";
const SCALE: i8 = 20;
const PRODUCT: DataType = DataType::Decimal128(DECIMAL128_MAX_PRECISION, SCALE);

/// Plans the product of two operands of the given types, if its scale must be reduced.
pub(crate) fn plan(operands: [&Expr; 2], types: [&DataType; 2], schema: &DFSchema) -> Option<Expr> {
    let scale = scale_of(types[0])?.saturating_add(scale_of(types[1])?);
    let is_reduced =
        |operand: &Expr| matches!(operand, Expr::ScalarFunction(call) if call.name() == NAME);
    if scale <= DECIMAL128_MAX_SCALE && !operands.into_iter().any(is_reduced) {
        return None;
    }
    let is_exact = |factor: &Expr| {
        factor.get_type(schema).is_ok_and(|data_type| scale_of(&data_type).is_some())
    };
    let (mut factors, mut pending) = (Vec::new(), vec![operands[1], operands[0]]);
    while let Some(operand) = pending.pop() {
        match operand {
            Expr::ScalarFunction(call) if call.name() == NAME => {
                factors.extend_from_slice(&call.args)
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Multiply, right })
                if is_exact(left) && is_exact(right) =>
            {
                pending.extend([&**right, &**left]);
            }
            factor => factors.push(factor.clone()),
        }
    }
    Some(function().call(factors))
}

/// The scale of an exact numeric type of up to 38 digits.
fn scale_of(data_type: &DataType) -> Option<i8> {
    use DataType::{Decimal32, Decimal64, Decimal128};
    match data_type {
        Decimal32(_, scale) | Decimal64(_, scale) | Decimal128(_, scale) => Some(*scale),
        other => other.is_integer().then_some(0),
    }
}

pub(crate) fn function() -> ScalarUDF {
    udf_with_signature(
        NAME,
        Signature::variadic_any(Volatility::Immutable),
        PRODUCT,
        multiply_arrays,
    )
}

fn multiply_arrays(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let mut factors: Vec<Decimal128Array> = Vec::with_capacity(arrays.len());
    for array in arrays {
        let scale = scale_of(array.data_type()).ok_or_else(does_not_fit)?;
        let wide = cast(array, &DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale))?;
        factors.push(wide.as_primitive::<Decimal128Type>().clone());
    }
    let products = (0..arrays[0].len()).map(|row| {
        let is_valid = factors.iter().all(|factor| factor.is_valid(row));
        is_valid.then(|| multiply_row(&factors, row).ok_or_else(does_not_fit)).transpose()
    });
    Ok(Arc::new(products.collect::<Result<Decimal128Array, Error>>()?.with_data_type(PRODUCT)))
}

/// The unscaled product, unless it would lose a digit at either end.
fn multiply_row(factors: &[Decimal128Array], row: usize) -> Option<i128> {
    if factors.iter().any(|factor| factor.value(row) == 0) {
        return Some(0);
    }
    let (mut product, mut exponent) = (i256::ONE, i32::from(SCALE));
    for factor in factors {
        let mut digits = factor.value(row);
        exponent -= i32::from(factor.scale());
        while digits % 10 == 0 {
            digits /= 10;
            exponent += 1;
        }
        product = product.checked_mul(i256::from_i128(digits))?;
    }
    let power = i256::from_i128(10).checked_pow(exponent.unsigned_abs())?;
    let product = match exponent {
        0.. => product.checked_mul(power)?,
        _ if product.checked_rem(power)? == i256::ZERO => product.checked_div(power)?,
        _ => return None,
    };
    product.to_i128().filter(|product| {
        Decimal128Type::is_valid_decimal_precision(*product, DECIMAL128_MAX_PRECISION)
    })
}

fn does_not_fit() -> Error {
    Error::data(format!("the exact product does not fit DECIMAL(38,{SCALE})"))
        .with_code(ErrorCode::NumericOutOfRange)
        .hint("for an approximate result, cast the first factor: a::DOUBLE * b")
}
