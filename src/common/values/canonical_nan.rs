//! NaN canonicalization: every NaN becomes one value, which is greater than all numbers.
//!
//! Processors produce NaN with either sign (0.0 / 0.0 is negative on x86), and writers preserve the
//! bits. DataFusion compares by the IEEE 754 total order, in which a negative NaN is the smallest
//! value and each bit pattern is a separate group. So every value that may be a NaN passes through
//! this function.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{
    ArrayRef, ArrowPrimitiveType, AsArray, FixedSizeListArray, GenericListArray, OffsetSizeTrait,
    PrimitiveArray,
};
use datafusion::arrow::datatypes::{DataType, FieldRef, Float32Type, Float64Type};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::config::ConfigOptions;
use datafusion::logical_expr::expr::schema_name_from_exprs;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};

use crate::cpu::with_best_instructions;
use crate::nested_types::{element_of, trim_elements};

/// The name of the function in plans.
pub const NAME: &str = "swath_one_nan";

static FUNCTION: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let signature = Signature::any(1, Volatility::Immutable);
    Arc::new(ScalarUDF::new_from_impl(NormalizeNan { signature }))
});

/// The function.
pub fn function() -> Arc<ScalarUDF> {
    Arc::clone(&FUNCTION)
}

/// Whether a type has NaN.
pub fn has_nan(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Float32 | DataType::Float64)
}

/// Wraps `expr` in a call of the function. `expr` has a type with NaN, and the field `field`.
pub fn physical(expr: Arc<dyn PhysicalExpr>, field: FieldRef) -> Arc<dyn PhysicalExpr> {
    let options = Arc::new(ConfigOptions::default());
    Arc::new(ScalarFunctionExpr::new(NAME, function(), vec![expr], field, options))
}

/// The argument of an expression, if it is a call of the function.
pub fn argument(expr: &Arc<dyn PhysicalExpr>) -> Option<&Arc<dyn PhysicalExpr>> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>().filter(|call| call.name() == NAME)?;
    call.args().first()
}

/// Replaces every NaN in an array of floats, or of lists of floats, by the canonical one.
pub fn one_nan(array: &ArrayRef) -> ArrayRef {
    match array.data_type() {
        DataType::Float64 => canonicalize::<Float64Type>(array, f64::NAN, |value| {
            if value.is_nan() { value.to_bits() ^ f64::NAN.to_bits() } else { 0 }
        }),
        DataType::Float32 => canonicalize::<Float32Type>(array, f32::NAN, |value| {
            let bits = value.to_bits() ^ f32::NAN.to_bits();
            if value.is_nan() { u64::from(bits) } else { 0 }
        }),
        list if element_of(list).is_some_and(has_nan) => canonicalize_elements(array),
        _ => Arc::clone(array),
    }
}

fn canonicalize_elements(lists: &ArrayRef) -> ArrayRef {
    fn replace<O: OffsetSizeTrait>(lists: &GenericListArray<O>) -> ArrayRef {
        let (field, offsets, elements, nulls) = lists.clone().into_parts();
        let (offsets, elements) = trim_elements(&offsets, elements.as_ref());
        Arc::new(GenericListArray::new(field, offsets, one_nan(&elements), nulls))
    }
    match lists.data_type() {
        DataType::List(_) => replace(lists.as_list::<i32>()),
        DataType::LargeList(_) => replace(lists.as_list::<i64>()),
        DataType::FixedSizeList(_, 1..) => {
            let (field, len, elements, nulls) = lists.as_fixed_size_list().clone().into_parts();
            Arc::new(FixedSizeListArray::new(field, len, one_nan(&elements), nulls))
        }
        _ => Arc::clone(lists),
    }
}

/// `nan` is the canonical NaN. `other_bits` returns the bits in which a NaN differs from it, and 0
/// for any other value.
fn canonicalize<T: ArrowPrimitiveType>(
    array: &ArrayRef,
    nan: T::Native,
    other_bits: impl Fn(T::Native) -> u64,
) -> ArrayRef {
    let values = array.as_primitive::<T>();
    let differing = with_best_instructions(
        #[inline(always)]
        || values.values().iter().fold(0, |bits, value| bits | other_bits(*value)),
    );
    if differing == 0 {
        return Arc::clone(array);
    }
    let same: PrimitiveArray<T> =
        values.unary(|value| if other_bits(value) == 0 { value } else { nan });
    Arc::new(same)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct NormalizeNan {
    signature: Signature,
}

impl ScalarUDFImpl for NormalizeNan {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    // The wrapper must not change the name of a column.
    fn display_name(&self, args: &[Expr]) -> Result<String> {
        Ok(args.iter().map(ToString::to_string).collect())
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        Ok(schema_name_from_exprs(args)?)
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match arg_types {
            [data_type] => Ok(data_type.clone()),
            _ => internal_err!("{NAME} requires exactly one argument"),
        }
    }

    // The result is nullable only if the argument is.
    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        match args.arg_fields {
            [field] => Ok(Arc::clone(field)),
            _ => internal_err!("{NAME} requires exactly one argument"),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Ok(match args.args.as_slice() {
            [ColumnarValue::Array(array)] => ColumnarValue::Array(one_nan(array)),
            [ColumnarValue::Scalar(scalar)] => ColumnarValue::Scalar(ScalarValue::try_from_array(
                &one_nan(&scalar.to_array()?),
                0,
            )?),
            _ => return internal_err!("{NAME} requires exactly one argument"),
        })
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Array, Float32Array, Float64Array};

    use super::*;

    #[test]
    fn all_patterns_of_nan_become_one_and_nothing_else_changes() {
        let odd = [-f64::NAN, f64::from_bits(0x7ff0_0000_0000_0001), f64::from_bits(u64::MAX)];
        for nan in odd {
            let values =
                [Some(1.5), None, Some(nan), Some(f64::NAN), Some(-0.0), Some(f64::INFINITY)];
            let array: ArrayRef = Arc::new(Float64Array::from(values.to_vec()));
            let same = one_nan(&array);
            let bits = |idx: usize| same.as_primitive::<Float64Type>().value(idx).to_bits();
            assert_eq!((bits(2), bits(3)), (f64::NAN.to_bits(), f64::NAN.to_bits()));
            assert_eq!((bits(0), bits(4)), (1.5_f64.to_bits(), (-0.0_f64).to_bits()));
            assert_eq!(bits(5), f64::INFINITY.to_bits());
            assert_eq!(same.null_count(), 1);
        }
        let array: ArrayRef = Arc::new(Float32Array::from(vec![-f32::NAN, 1.0]));
        let same = one_nan(&array);
        let first = same.as_primitive::<Float32Type>().value(0);
        assert_eq!(first.to_bits(), f32::NAN.to_bits());
        let plain: ArrayRef = Arc::new(Float64Array::from(vec![1.0, f64::NAN]));
        assert!(Arc::ptr_eq(&plain, &one_nan(&plain)));
    }
}
