//! Comparison of a 64-bit column with a constant. Arrow's kernel is compiled for the x86-64
//! baseline, which has no vector instruction for it.

use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use swath_common::cpu::with_best_instructions;

use crate::Expr;

/// The rows for which `column op constant` is true; `None` for any other expression.
pub(super) fn compare_with_constant(expr: &Expr, batch: &RecordBatch) -> Option<BooleanBuffer> {
    let comparison = expr.downcast_ref::<BinaryExpr>()?;
    let column = batch.columns().get(comparison.left().downcast_ref::<Column>()?.index())?;
    let constant = comparison.right().downcast_ref::<Literal>()?.value();
    let is_signed_word = matches!(column.data_type(), DataType::Int64 | DataType::Timestamp(..));
    if !is_signed_word || constant.is_null() || constant.data_type() != *column.data_type() {
        return None;
    }
    let (data, constant) =
        (column.to_data(), constant.to_array().ok()?.to_data().buffer::<i64>(0)[0]);
    let values = &data.buffer::<i64>(0)[..data.len()];
    let passes = match comparison.op() {
        Operator::Eq => test_each(values, move |value| value == constant),
        Operator::NotEq => test_each(values, move |value| value != constant),
        Operator::Lt => test_each(values, move |value| value < constant),
        Operator::LtEq => test_each(values, move |value| value <= constant),
        Operator::Gt => test_each(values, move |value| value > constant),
        Operator::GtEq => test_each(values, move |value| value >= constant),
        _ => return None,
    };
    Some(match column.nulls() {
        Some(nulls) => &passes & nulls.inner(),
        None => passes,
    })
}

fn test_each(values: &[i64], test: impl Fn(i64) -> bool) -> BooleanBuffer {
    let mut words = vec![0_u64; values.len().div_ceil(64)];
    with_best_instructions(
        #[inline(always)]
        || {
            for (word, values) in words.iter_mut().zip(values.chunks(64)) {
                let mut bits = 0_u64;
                for (bit, value) in values.iter().enumerate() {
                    bits |= u64::from(test(*value)).wrapping_shl(bit as u32);
                }
                *word = bits.to_le();
            }
        },
    );
    BooleanBuffer::new(words.into(), 0, values.len())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{AsArray, Int64Array};
    use datafusion::physical_expr::expressions::lit;

    use super::*;

    #[test]
    fn agrees_with_arrow_on_a_slice_with_nulls() {
        use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        let values = [Some(i64::MIN), Some(-1), None, Some(0), Some(i64::MAX)];
        let column = Int64Array::from_iter(values.into_iter().cycle().take(200)).slice(3, 150);
        let batch = RecordBatch::try_from_iter([("x", Arc::new(column) as _)]).expect("a batch");
        for op in [Eq, NotEq, Lt, LtEq, Gt, GtEq] {
            for constant in values.into_iter().flatten() {
                let expr: Expr =
                    Arc::new(BinaryExpr::new(Arc::new(Column::new("x", 0)), op, lit(constant)));
                let expected =
                    expr.evaluate(&batch).and_then(|it| it.into_array(150)).expect("booleans");
                let expected = expected.as_boolean().iter().map(|passes| passes == Some(true));
                assert_eq!(compare_with_constant(&expr, &batch), Some(expected.collect()));
            }
        }
    }
}
