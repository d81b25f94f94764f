//! Kernels for DECIMAL arithmetic, rounding and casts, for values that fit in 64 bits, as nearly
//! all do. Arrow checks each 128-bit operation for overflow; here one check covers a batch.

use std::num::NonZero;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, PrimitiveArray};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Decimal128Type, Float64Type, Int32Type, Int64Type, Schema,
    UInt64Type,
};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Literal};

use super::kernel::{Kernel, try_map_values, unary_kernel};
use crate::Expr;

#[derive(Clone, Copy)]
enum Rounding {
    HalfAwayFromZero,
    Floor,
    Ceiling,
}

/// The kernel for an expression of the type `result`, if there is one.
pub(super) fn find_kernel(expr: &Expr, result: &DataType, schema: &Schema) -> Option<Kernel> {
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        return cast_kernel(&cast.expr().data_type(schema).ok()?, result);
    }
    let DataType::Decimal128(_, scale) = *result else { return None };
    let scale_of = |operand: &Expr| match operand.data_type(schema).ok()? {
        DataType::Decimal128(_, scale) => Some(scale),
        _ => None,
    };
    if let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>() {
        let (rounding, places) = match (call.name(), call.args()) {
            ("floor", [_]) => (Rounding::Floor, 0),
            ("ceil", [_]) => (Rounding::Ceiling, 0),
            ("round", [_]) => (Rounding::HalfAwayFromZero, 0),
            ("round", [_, places]) => match places.downcast_ref::<Literal>()?.value() {
                ScalarValue::Int64(Some(places)) => {
                    (Rounding::HalfAwayFromZero, i8::try_from(*places).ok()?)
                }
                _ => return None,
            },
            _ => return None,
        };
        return rounding_kernel(scale_of(&call.args()[0])?, places, rounding, result);
    }
    let binary = expr.downcast_ref::<BinaryExpr>()?;
    let (left, right) = (scale_of(binary.left())?, scale_of(binary.right())?);
    let sign: i64 = match binary.op() {
        Operator::Plus => 1,
        Operator::Minus => -1,
        Operator::Multiply if left.checked_add(right) == Some(scale) => {
            return Some(binary_kernel(result.clone(), widening_mul));
        }
        Operator::Modulo => return remainder_kernel(left, binary.right(), result),
        _ => return None,
    };
    let (of_left, of_right) = (scale_factor(left, scale)?, sign * scale_factor(right, scale)?);
    Some(binary_kernel(result.clone(), move |left, right| {
        widening_mul(left, of_left).wrapping_add(widening_mul(right, of_right))
    }))
}

/// The remainder of values of the scale `from` and a constant.
fn remainder_kernel(from: i8, divisor: &Expr, result: &DataType) -> Option<Kernel> {
    let DataType::Decimal128(_, scale) = *result else { return None };
    let ScalarValue::Decimal128(Some(divisor), _, divisor_scale) =
        *divisor.downcast_ref::<Literal>()?.value()
    else {
        return None;
    };
    let magnitude = |value: i128, factor: i64| {
        u64::try_from(value.unsigned_abs()).ok()?.checked_mul(factor.unsigned_abs())
    };
    let divisor = NonZero::new(magnitude(divisor, scale_factor(divisor_scale, scale)?)?)?;
    let factor = scale_factor(from, scale)?;
    Some(value_kernel::<Decimal128Type, Decimal128Type>(result.clone(), move |value| {
        let remainder = i128::from(magnitude(value, factor)? % divisor);
        Some(if value < 0 { remainder.wrapping_neg() } else { remainder })
    }))
}

/// The factor that converts values to a scale that is not smaller.
fn scale_factor(from: i8, to: i8) -> Option<i64> {
    10_i64.checked_pow(u32::try_from(to.checked_sub(from)?).ok()?)
}

fn cast_kernel(source: &DataType, target: &DataType) -> Option<Kernel> {
    use DataType::{Decimal128, Float64, Int32, Int64, UInt64};
    Some(match (source, target) {
        (&Decimal128(_, from), &Decimal128(_, to)) if to < from => {
            rounding_kernel(from, to, Rounding::HalfAwayFromZero, target)?
        }
        (Decimal128(..) | Int32 | Int64, &Decimal128(precision, to)) => {
            let from = if let Decimal128(_, from) = *source { from } else { 0 };
            let (factor, bound) = (scale_factor(from, to)?, 10_u128.checked_pow(precision.into())?);
            unary_kernel(0, move |array| {
                Some(rescale(array, factor, bound)?.with_data_type(Decimal128(precision, to)))
            })
        }
        (UInt64, Decimal128(20.., 0)) => {
            value_kernel::<UInt64Type, Decimal128Type>(target.clone(), |value| Some(value.into()))
        }
        (&Decimal128(_, scale), Float64) => {
            let divisor = 10_f64.powi(scale.into());
            value_kernel::<Decimal128Type, Float64Type>(Float64, move |value| {
                Some(i64::try_from(value).ok()? as f64 / divisor)
            })
        }
        (Decimal128(_, 0), Int32) => {
            value_kernel::<Decimal128Type, Int32Type>(Int32, |value| i32::try_from(value).ok())
        }
        (Decimal128(_, 0), Int64) => {
            value_kernel::<Decimal128Type, Int64Type>(Int64, |value| i64::try_from(value).ok())
        }
        (Float64, &Decimal128(precision, scale)) => {
            let (factor, bound) =
                (10_f64.powi(scale.into()), 10_f64.powi(precision.min(18).into()));
            value_kernel::<Float64Type, Decimal128Type>(target.clone(), move |value| {
                let scaled = (value * factor).round();
                (scaled.abs() < bound).then_some(i128::from(scaled as i64))
            })
        }
        _ => return None,
    })
}

/// Rounds values of the scale `from` to a number of decimal places.
fn rounding_kernel(from: i8, places: i8, rounding: Rounding, result: &DataType) -> Option<Kernel> {
    let DataType::Decimal128(precision, scale) = *result else { return None };
    let (divisor, factor) =
        (scale_factor(places, from)?.unsigned_abs(), scale_factor(places, scale)?);
    let bound = (10_i64.pow(precision.min(18).into()) / factor).unsigned_abs();
    let (if_positive, if_negative) = match rounding {
        Rounding::HalfAwayFromZero => (divisor / 2, divisor / 2),
        Rounding::Floor => (0, divisor - 1),
        Rounding::Ceiling => (divisor - 1, 0),
    };
    let reciprocal = u64::MAX / divisor;
    Some(value_kernel::<Decimal128Type, Decimal128Type>(result.clone(), move |value| {
        let value = i64::try_from(value).ok()?;
        let dividend =
            value.unsigned_abs().wrapping_add(if value < 0 { if_negative } else { if_positive });
        // Multiplying by the reciprocal gives the quotient, or one less.
        let estimate = ((u128::from(dividend) * u128::from(reciprocal)) >> 64) as u64;
        let remainder = dividend.wrapping_sub(estimate.wrapping_mul(divisor));
        let quotient = estimate.wrapping_add(u64::from(remainder >= divisor));
        (quotient < bound)
            .then_some(widening_mul(quotient as i64, factor.wrapping_mul(value.signum())))
    }))
}

fn value_kernel<I: ArrowPrimitiveType, O: ArrowPrimitiveType>(
    result: DataType,
    convert: impl Fn(I::Native) -> Option<O::Native> + Copy + Send + Sync + 'static,
) -> Kernel {
    unary_kernel(0, move |array| {
        let values: &[I::Native] = array.as_primitive_opt::<I>()?.values();
        let converted = PrimitiveArray::<O>::new(
            try_map_values(values, convert)?.into(),
            array.nulls().cloned(),
        );
        Some(converted.with_data_type(result.clone()))
    })
}

fn binary_kernel(
    result: DataType,
    operation: impl Fn(i64, i64) -> i128 + Copy + Send + Sync + 'static,
) -> Kernel {
    Box::new(move |operands: &[ColumnarValue]| {
        let [left, right] = operands else { return None };
        Some(Arc::new(combine(left, right, operation)?.with_data_type(result.clone())) as ArrayRef)
    })
}

/// The product of two values of 64 bits, which has at most 127.
#[inline(always)]
fn widening_mul(left: i64, right: i64) -> i128 {
    i128::from(left).wrapping_mul(right.into())
}

/// Zero if a value fits in 64 bits.
#[inline(always)]
fn excess(value: i128) -> i64 {
    (value >> 64) as i64 ^ (value as i64 >> 63)
}

/// Applies an operation to the operands of each row; `None` if one needs more than 64 bits.
///
/// This is a plain loop because iterator adapters are not inlined across codegen units.
#[inline(always)]
fn map_rows(
    row_count: usize,
    operands: impl Fn(usize) -> (i128, i128),
    mut operation: impl FnMut(i64, i64) -> i128,
) -> Option<Vec<i128>> {
    let mut results = vec![0; row_count];
    let mut all_excess = 0;
    let mut row = 0;
    while row < row_count {
        let (left, right) = operands(row);
        all_excess |= excess(left) | excess(right);
        results[row] = operation(left as i64, right as i64);
        row += 1;
    }
    (all_excess == 0).then_some(results)
}

fn combine(
    left: &ColumnarValue,
    right: &ColumnarValue,
    operation: impl Fn(i64, i64) -> i128,
) -> Option<Decimal128Array> {
    use ColumnarValue::{Array, Scalar};
    use ScalarValue::Decimal128;
    fn values(array: &ArrayRef) -> &[i128] {
        array.as_primitive::<Decimal128Type>().values()
    }
    let (results, nulls) = match (left, right) {
        (Array(left), Array(right)) => {
            let nulls = NullBuffer::union(left.nulls(), right.nulls());
            let (left, right) = (values(left), values(right).get(..left.len())?);
            (map_rows(left.len(), |row| (left[row], right[row]), operation)?, nulls)
        }
        (Array(array), Scalar(Decimal128(Some(right), ..))) => {
            let (left, right) = (values(array), *right);
            (map_rows(left.len(), |row| (left[row], right), operation)?, array.nulls().cloned())
        }
        (Scalar(Decimal128(Some(left), ..)), Array(array)) => {
            let (left, right) = (*left, values(array));
            (map_rows(right.len(), |row| (left, right[row]), operation)?, array.nulls().cloned())
        }
        _ => return None,
    };
    Some(Decimal128Array::new(results.into(), nulls))
}

fn rescale(array: &ArrayRef, factor: i64, bound: u128) -> Option<Decimal128Array> {
    let mut greatest = 0;
    let apply = |value: i64, _| {
        greatest = greatest.max(value.unsigned_abs());
        widening_mul(value, factor)
    };
    let results = match array.data_type() {
        DataType::Int32 => {
            let values: &[i32] = array.as_primitive::<Int32Type>().values();
            map_rows(values.len(), |row| (values[row].into(), 0), apply)?
        }
        DataType::Int64 => {
            let values: &[i64] = array.as_primitive::<Int64Type>().values();
            map_rows(values.len(), |row| (values[row].into(), 0), apply)?
        }
        _ => {
            let values: &[i128] = array.as_primitive_opt::<Decimal128Type>()?.values();
            map_rows(values.len(), |row| (values[row], 0), apply)?
        }
    };
    let fits = u128::from(greatest) * u128::from(factor.unsigned_abs()) < bound;
    fits.then(|| Decimal128Array::new(results.into(), array.nulls().cloned()))
}
