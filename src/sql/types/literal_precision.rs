//! Decimal precision of integer literals: next to a DECIMAL, an integer literal has only the digits
//! that it is written with.
//!
//! DataFusion coerces every BIGINT to DECIMAL(20,0). Then `price * (1 - discount)` could exceed 38
//! digits, and every row would need an overflow check.

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, lit};

/// Narrows the literal in a sum, a difference or a product.
pub(crate) fn narrow_literal(operation: &mut Expr, schema: &DFSchema) {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = operation else { return };
    let (literal, other) = match left.as_literal() {
        Some(ScalarValue::Int64(_)) => (left, right),
        _ => (right, left),
    };
    if let Some(ScalarValue::Int64(Some(value))) = literal.as_literal()
        && matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply)
        && let Ok(beside) = other.get_type(schema)
        && let Some(narrow) = decimal(*value, *op, &beside)
    {
        **literal = lit(narrow);
    }
}

/// An integer as the narrowest decimal for an operation with `beside`. For a sum or a difference it
/// gets the same scale, so that neither operand has to be rescaled.
fn decimal(value: i64, op: Operator, beside: &DataType) -> Option<ScalarValue> {
    let DataType::Decimal128(_, scale) = beside else { return None };
    let scale = match op {
        Operator::Plus | Operator::Minus => u8::try_from(*scale).ok()?,
        Operator::Multiply => 0,
        _ => return None,
    };
    let digits = value.unsigned_abs().checked_ilog10().unwrap_or(0) + 1;
    let precision = u8::try_from(digits).ok()? + scale;
    let value = i128::from(value).checked_mul(10_i128.checked_pow(scale.into())?)?;
    let fits = precision <= DECIMAL128_MAX_PRECISION;
    fits.then(|| ScalarValue::Decimal128(Some(value), precision, scale.cast_signed()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_in_sums_take_the_other_scale() {
        let beside = DataType::Decimal128(15, 2);
        let decimal = |value, op| decimal(value, op, &beside);
        let expected =
            |value, precision, scale| Some(ScalarValue::Decimal128(Some(value), precision, scale));
        assert_eq!(decimal(1, Operator::Minus), expected(100, 3, 2));
        assert_eq!(decimal(-120, Operator::Plus), expected(-12_000, 5, 2));
        assert_eq!(decimal(0, Operator::Multiply), expected(0, 1, 0));
        assert_eq!(decimal(i64::MIN, Operator::Multiply), expected(i64::MIN.into(), 19, 0));
        assert_eq!(decimal(2, Operator::Divide), None);
    }
}
