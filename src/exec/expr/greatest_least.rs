//! Kernels for `greatest` and `least` of numbers and temporal values, which keep a running result
//! in place.
//!
//! DataFusion builds a mask and a new array for each argument, and copies one run of rows at a
//! time.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, PrimitiveArray,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Float64Type, Int32Type, Int64Type, TimeUnit,
    TimestampMicrosecondType,
};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::ScalarFunctionExpr;

use super::kernel::Kernel;
use crate::Expr;

/// The kernel for an expression, if there is one.
pub(super) fn find_kernel(expr: &Expr, data_type: &DataType) -> Option<Kernel> {
    let is_greatest = match expr.downcast_ref::<ScalarFunctionExpr>()?.name() {
        "greatest" => true,
        "least" => false,
        _ => return None,
    };
    Some(match data_type {
        DataType::Int32 => build_kernel::<Int32Type>(is_greatest),
        DataType::Int64 => build_kernel::<Int64Type>(is_greatest),
        DataType::Float64 => build_kernel::<Float64Type>(is_greatest),
        DataType::Decimal128(..) => build_kernel::<Decimal128Type>(is_greatest),
        DataType::Date32 => build_kernel::<Date32Type>(is_greatest),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            build_kernel::<TimestampMicrosecondType>(is_greatest)
        }
        _ => return None,
    })
}

fn build_kernel<T: ArrowPrimitiveType>(is_greatest: bool) -> Kernel {
    Box::new(move |operands: &[ColumnarValue]| match is_greatest {
        true => select_best::<T>(operands, T::Native::MIN_TOTAL_ORDER, ArrowNativeTypeOp::is_gt),
        false => select_best::<T>(operands, T::Native::MAX_TOTAL_ORDER, ArrowNativeTypeOp::is_lt),
    })
}

/// The best value of each row that is not NULL. No value may be worse than `worst`.
fn select_best<T: ArrowPrimitiveType>(
    operands: &[ColumnarValue],
    worst: T::Native,
    is_better: impl Fn(T::Native, T::Native) -> bool,
) -> Option<ArrayRef> {
    let (len, data_type) = operands.iter().find_map(|operand| match operand {
        ColumnarValue::Array(array) => Some((array.len(), array.data_type())),
        ColumnarValue::Scalar(_) => None,
    })?;
    let (mut results, mut has_value) = (vec![worst; len], BooleanBuffer::new_unset(len));
    let choose = |value, best| if is_better(value, best) { value } else { best };
    for operand in operands {
        let array = operand.to_array(len).ok().filter(|array| array.data_type() == data_type)?;
        let values: &[T::Native] = array.as_primitive_opt::<T>()?.values();
        if let Some(nulls) = array.nulls() {
            for row in nulls.valid_indices() {
                results[row] = choose(values[row], results[row]);
            }
            has_value = &has_value | nulls.inner();
        } else {
            for (best, value) in results.iter_mut().zip(values) {
                *best = choose(*value, *best);
            }
            has_value = BooleanBuffer::new_set(len);
        }
    }
    // Other kernels would decline a batch with extreme values under its NULLs.
    for row in (!&has_value).set_indices() {
        results[row] = T::Native::ZERO;
    }
    let nulls = Some(NullBuffer::new(has_value)).filter(|nulls| nulls.null_count() > 0);
    Some(Arc::new(
        PrimitiveArray::<T>::new(results.into(), nulls).with_data_type(data_type.clone()),
    ))
}
