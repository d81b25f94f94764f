//! Faster kernels for operators, casts and functions, chosen once for an expression.
//!
//! A kernel handles ordinary values and never fails. If it declines a batch, the original
//! expression is evaluated on the same operands, so results and errors are the same. Only finished
//! plans get kernels, so rewrites and pruning see the original expressions.

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::ColumnarValue;
use datafusion::logical_expr::sort_properties::ExprProperties;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, LikeExpr, lit,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use swath_common::cpu::with_best_instructions;
use swath_common::traverse::Traverse;

use super::memoize::MemoizedExpr;
use super::{
    case, decimal, distance, float_remainder, greatest_least, strings, subscript, temporal,
};
use crate::Expr;

/// Computes an expression from the values of its children, or declines.
pub(super) type Kernel = Box<dyn Fn(&[ColumnarValue]) -> Option<ArrayRef> + Send + Sync>;

/// A kernel that needs only one operand, as an array.
pub(super) fn unary_kernel<A: Array + 'static>(
    operand: usize,
    compute: impl Fn(&ArrayRef) -> Option<A> + Send + Sync + 'static,
) -> Kernel {
    Box::new(move |operands: &[ColumnarValue]| match operands.get(operand)? {
        ColumnarValue::Array(array) => Some(Arc::new(compute(array)?) as ArrayRef),
        ColumnarValue::Scalar(_) => None,
    })
}

/// Applies a function to all values, also those under NULLs. The loop has no early exit, so that it
/// can be vectorized.
pub(super) fn try_map_values<T: Copy, U: Copy + Default>(
    values: &[T],
    function: impl Fn(T) -> Option<U>,
) -> Option<Vec<U>> {
    with_best_instructions(
        #[inline(always)]
        move || {
            let (mut results, mut is_complete) = (vec![U::default(); values.len()], true);
            for (slot, value) in results.iter_mut().zip(values) {
                let result = function(*value);
                is_complete &= result.is_some();
                *slot = result.unwrap_or_default();
            }
            is_complete.then_some(results)
        },
    )
}

/// [`try_map_values`] for a function that accepts every value.
pub(super) fn map_values<T: Copy, U: Copy + Default>(
    values: &[T],
    function: impl Fn(T) -> U,
) -> Vec<U> {
    try_map_values(values, |value| Some(function(value))).expect("no value is declined")
}

pub(super) struct KernelExpr {
    /// The expression that it replaces, whose operands may have kernels themselves.
    original: Expr,
    kernel: Kernel,
    data_type: DataType,
}

/// Gives the parts of an expression their kernels.
///
/// # Errors
/// When the expression cannot be rebuilt.
pub(super) fn with_kernels(expr: Expr, schema: &Schema) -> Result<Expr> {
    // Replacing a part of a wrapper would remove the wrapper.
    let skip_wrappers = |expr: Expr| {
        Ok(match expr.is::<MemoizedExpr>() || expr.is::<KernelExpr>() {
            true => Transformed::new(expr, false, TreeNodeRecursion::Jump),
            false => Transformed::no(expr),
        })
    };
    let wrap = |expr: Expr| {
        Ok(match KernelExpr::new(&expr, schema) {
            Some(fast) => Transformed::yes(Arc::new(fast) as Expr),
            None => Transformed::no(expr),
        })
    };
    expr.transform_down_up(skip_wrappers, wrap).data()
}

impl KernelExpr {
    fn new(expr: &Expr, schema: &Schema) -> Option<Self> {
        if !(expr.is::<BinaryExpr>()
            || expr.is::<CaseExpr>()
            || expr.is::<CastExpr>()
            || expr.is::<LikeExpr>()
            || expr.is::<ScalarFunctionExpr>())
        {
            return None;
        }
        let data_type = expr.data_type(schema).ok()?;
        let kernel = case::find_kernel(expr, &data_type, schema)
            .or_else(|| decimal::find_kernel(expr, &data_type, schema))
            .or_else(|| distance::find_kernel(expr))
            .or_else(|| float_remainder::find_kernel(expr, &data_type))
            .or_else(|| greatest_least::find_kernel(expr, &data_type))
            .or_else(|| strings::find_kernel(expr, &data_type, schema))
            .or_else(|| subscript::find_kernel(expr, schema))
            .or_else(|| temporal::find_kernel(expr, &data_type, schema))?;
        (!is_volatile(expr)).then(|| KernelExpr { original: Arc::clone(expr), kernel, data_type })
    }

    fn evaluate_operands(&self, batch: &RecordBatch) -> Result<Vec<ColumnarValue>> {
        self.original.children().into_iter().map(|operand| operand.evaluate(batch)).collect()
    }
}

impl fmt::Debug for KernelExpr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KernelExpr").field(&self.original).finish()
    }
}

as_wrapped!(KernelExpr, original);

impl PhysicalExpr for KernelExpr {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.original.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let operands = match self.evaluate_operands(batch) {
            // The row for which a branch has failed may not reach it.
            Err(_) if self.original.is::<CaseExpr>() => return self.original.evaluate(batch),
            operands => operands?,
        };
        match (self.kernel)(&operands) {
            Some(result) => Ok(ColumnarValue::Array(result)),
            None => evaluate_on(&self.original, operands, batch.num_rows()),
        }
    }

    /// Operators above may rely on the order that `date_trunc` or a cast preserves.
    fn get_properties(&self, children: &[ExprProperties]) -> Result<ExprProperties> {
        Ok(children.first().cloned().unwrap_or_else(ExprProperties::new_unknown))
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.original]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(children.pop().unwrap_or(self))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.original.fmt_sql(f)
    }
}

/// Evaluates an operation on operands that are already computed.
fn evaluate_on(
    operation: &Expr,
    operands: Vec<ColumnarValue>,
    row_count: usize,
) -> Result<ColumnarValue> {
    let (mut fields, mut arrays) = (Vec::new(), Vec::new());
    let children = operands.into_iter().map(|operand| match operand {
        ColumnarValue::Scalar(value) => lit(value),
        ColumnarValue::Array(array) => {
            fields.push(Field::new("operand", array.data_type().clone(), true));
            arrays.push(array);
            Arc::new(Column::new("operand", arrays.len() - 1)) as Expr
        }
    });
    let operation = Arc::clone(operation).with_new_children(children.collect())?;
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    operation.evaluate(&RecordBatch::try_new_with_options(
        Arc::new(Schema::new(fields)),
        arrays,
        &options,
    )?)
}
