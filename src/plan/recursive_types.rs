//! The columns of a recursive CTE that its step may widen. The others have the types of the anchor.

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::field_text::{ValueSource, find_sources};

/// A scale that grows beyond this is that of a product, which gains digits in every iteration.
const GROWING_SCALE_MAX: i8 = 18;

/// The positions of the select items that add an interval to something. A date plus days is a DATE
/// here but a TIMESTAMP elsewhere, so a recursion that starts from one may add hours to it.
pub fn find_shifted_dates(plan: &LogicalPlan) -> Vec<usize> {
    let LogicalPlan::Projection(projection) = plan else { return Vec::new() };
    let is_interval =
        |expr: &Expr| matches!(expr, Expr::Literal(ScalarValue::IntervalMonthDayNano(_), _));
    let is_shifted = |expr: Expr| matches!(expr, Expr::BinaryExpr(sum) if is_interval(&sum.left) || is_interval(&sum.right));
    (0..projection.expr.len())
        .filter(|at| is_shifted(projection.expr[*at].clone().unalias()))
        .collect()
}

/// For each column, whether it is a DECIMAL whose digits are only those of a literal such as `0.0`.
pub fn find_literal_columns(anchor: &LogicalPlan) -> Vec<bool> {
    let columns = anchor.schema().iter().map(|(table, field)| {
        let (column, own) = (Expr::from((table, field)), field.data_type());
        let is_alike =
            |it: &ValueSource<'_>| matches!(it, ValueSource::Literal(it) if it.data_type() == *own);
        own.is_decimal() && find_sources(&column, &[anchor], &[]).iter().any(is_alike)
    });
    columns.collect()
}

/// The type that such a column needs for the values of the step, if its own would round them.
pub fn widen_decimal(own: &DataType, step: &DataType) -> Option<DataType> {
    let DataType::Decimal128(digits, scale) = *own else { return None };
    let is_widened = digits == DECIMAL128_MAX_PRECISION;
    let scale = match *step {
        DataType::Decimal128(_, more) | DataType::Decimal256(_, more) if more > scale => more,
        _ if step.is_floating() => return Some(DataType::Float64),
        // It has no room for a digit before the point.
        _ if digits.cast_signed() == scale && step != own && !is_widened => scale,
        _ => return None,
    };
    Some(match is_widened && scale > GROWING_SCALE_MAX {
        true => DataType::Float64,
        false => DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale),
    })
}
