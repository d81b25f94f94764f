//! Fast paths for DECIMAL arithmetic and casts, for values that fit in 64 bits, as nearly all do.
//!
//! Arrow checks each 128-bit operation for overflow. Here one check covers a batch, and a batch that
//! fails it goes to Arrow's kernel, so results and errors are the same.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Decimal128Array, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Field, FieldRef, Int32Type, Int64Type, Schema,
};
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, lit};
use datafusion::physical_expr_common::physical_expr::is_volatile;

use crate::exec::Expr;

#[derive(Debug, Clone, Copy)]
enum Operation {
    /// The sum of the operands, each multiplied by a factor.
    Add(i64, i64),
    Multiply,
    /// The operand times a factor; the magnitude of the result must be below the bound.
    Rescale {
        factor: i64,
        bound: u128,
    },
}

#[derive(Debug)]
pub(super) struct DecimalExpr {
    /// The expression that it stands for.
    original: Expr,
    /// The operands of that, which may have fast paths themselves.
    operands: Vec<Expr>,
    operation: Operation,
    data_type: DataType,
}

/// Gives the DECIMAL operations of an expression their fast paths.
///
/// # Errors
/// Those of rebuilding the expression.
pub(crate) fn with_fast_paths(expr: Expr, schema: &Schema) -> Result<Expr> {
    let wrap = |expr: Expr| {
        let data_type =
            (expr.is::<BinaryExpr>() || expr.is::<CastExpr>()).then(|| expr.data_type(schema).ok());
        let data_type = data_type.flatten();
        let operation =
            data_type.as_ref().and_then(|data_type| find_operation(&expr, data_type, schema));
        Ok(match operation.zip(data_type).filter(|_| !is_volatile(&expr)) {
            Some((operation, data_type)) => {
                let operands = expr.children().into_iter().cloned().collect();
                Transformed::yes(Arc::new(DecimalExpr {
                    original: expr,
                    operands,
                    operation,
                    data_type,
                }) as Expr)
            }
            None => Transformed::no(expr),
        })
    };
    expr.transform_up(wrap).data()
}

fn find_operation(expr: &Expr, result: &DataType, schema: &Schema) -> Option<Operation> {
    let DataType::Decimal128(precision, scale) = *result else { return None };
    let factor_from = |own: i8| 10_i64.checked_pow(u32::try_from(scale.checked_sub(own)?).ok()?);
    let scale_of = |operand: &Expr| match operand.data_type(schema).ok()? {
        DataType::Decimal128(_, scale) => Some(scale),
        DataType::Int32 | DataType::Int64 if expr.is::<CastExpr>() => Some(0),
        _ => None,
    };
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        let factor = factor_from(scale_of(cast.expr())?)?;
        return Some(Operation::Rescale { factor, bound: 10_u128.checked_pow(precision.into())? });
    }
    let binary = expr.downcast_ref::<BinaryExpr>()?;
    let (left, right) = (scale_of(binary.left())?, scale_of(binary.right())?);
    match binary.op() {
        Operator::Plus => Some(Operation::Add(factor_from(left)?, factor_from(right)?)),
        Operator::Minus => Some(Operation::Add(factor_from(left)?, -factor_from(right)?)),
        Operator::Multiply if left.checked_add(right) == Some(scale) => Some(Operation::Multiply),
        _ => None,
    }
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

as_wrapped!(DecimalExpr, original);

impl PhysicalExpr for DecimalExpr {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.original.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let operands =
            self.operands.iter().map(|it| it.evaluate(batch)).collect::<Result<Vec<_>>>()?;
        let result = match (self.operation, &operands[..]) {
            (Operation::Add(of_left, of_right), [left, right]) => {
                combine(left, right, |left, right| {
                    widening_mul(left, of_left).wrapping_add(widening_mul(right, of_right))
                })
            }
            (Operation::Multiply, [left, right]) => combine(left, right, widening_mul),
            (Operation::Rescale { factor, bound }, [ColumnarValue::Array(array)]) => {
                rescale(array, factor, bound)
            }
            _ => None,
        };
        match result {
            Some(result) => {
                Ok(ColumnarValue::Array(Arc::new(result.with_data_type(self.data_type.clone()))))
            }
            None => evaluate_on(&self.original, operands, batch.num_rows()),
        }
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
