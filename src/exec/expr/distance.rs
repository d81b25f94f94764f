//! A kernel for `array_distance`. DataFusion makes an array of each vector, and copies a constant
//! one for each row.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use datafusion::arrow::datatypes::Float64Type;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::ScalarFunctionExpr;

use super::kernel::Kernel;
use crate::Expr;

/// The kernel for an expression, if there is one.
pub(super) fn find_kernel(expr: &Expr) -> Option<Kernel> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    (call.name() == "array_distance").then(|| Box::new(measure) as Kernel)
}

/// Declines NULL elements and vectors of different lengths.
fn measure(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    let (column, other) = match operands {
        [ColumnarValue::Array(column), other] | [other, ColumnarValue::Array(column)] => {
            (column, other.to_array(1).ok()?)
        }
        _ => return None,
    };
    let left = vectors_of(column)?;
    let right = vectors_of(&other)?;
    let distance = |row: usize| match (left(row), right(row.min(other.len() - 1))) {
        (Some(left), Some(right)) => (left.len() == right.len()).then(|| {
            Some(left.iter().zip(right).map(|(a, b)| (a - b) * (a - b)).sum::<f64>().sqrt())
        }),
        _ => Some(None),
    };
    Some(Arc::new((0..column.len()).map(distance).collect::<Option<Float64Array>>()?))
}

/// A function that gives the vector of a row, unless that is NULL.
fn vectors_of<'a>(lists: &'a ArrayRef) -> Option<impl Fn(usize) -> Option<&'a [f64]>> {
    let lists = lists.as_list_opt::<i32>()?;
    let items = lists.values().as_primitive_opt::<Float64Type>()?;
    let offsets = lists.value_offsets();
    (items.null_count() == 0).then_some(move |row: usize| {
        lists
            .is_valid(row)
            .then(|| &items.values()[offsets[row] as usize..offsets[row + 1] as usize])
    })
}
