//! Workaround: cast unwrapping and pruning treat lossy casts as lossless.
//!
//! DataFusion 55 simplifies `CAST(price AS INT) = 2` to `price = 2.00`, which misses a price of
//! 2.40, and prunes by `CAST(t AS TIME)` of the minimum and maximum of t. The rule hides such a
//! cast inside an identity function.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator};
use swath_common::traverse::Traverse;
use swath_functions::math::range_check;

use crate::ExprRule;

/// The rule.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "unwrap_lossy_cast", is_wanted: crate::is_cast, change: hide_lossy_cast };

fn hide_lossy_cast(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if let Expr::AggregateFunction(call) = &mut expr {
        // Aggregate arguments are not predicates, and the sums of `x + 1` and `x + 2` must stay
        // recognizable to the simplifier.
        let arguments = std::mem::take(&mut call.params.args).into_iter();
        let bare = arguments.map(|argument| argument.transform_down(unhide_casts).data());
        call.params.args = bare.collect::<Result<_>>()?;
        return Ok(Transformed::yes(expr));
    }
    let is_lossy = match crate::cast_parts(&mut expr) {
        Some((inner, into)) => is_lossy(&inner.get_type(schema)?, into),
        None => false,
    };
    Ok(match is_lossy {
        true => Transformed::yes(range_check::identity().call(vec![expr])),
        false => Transformed::no(expr),
    })
}

/// Removes the identity functions from the casts and arithmetic of an aggregate argument.
fn unhide_casts(expr: Expr) -> Result<Transformed<Expr>> {
    let is_arithmetic = match &expr {
        Expr::Cast(_) => true,
        Expr::BinaryExpr(both) => {
            matches!(both.op, Operator::Plus | Operator::Minus | Operator::Multiply)
        }
        _ => false,
    };
    Ok(match expr {
        Expr::ScalarFunction(mut call) if call.name() == range_check::identity().name() => {
            Transformed::yes(call.args.remove(0))
        }
        expr if is_arithmetic => Transformed::no(expr),
        expr => Transformed::new(expr, false, TreeNodeRecursion::Jump),
    })
}

/// Whether a cast merges or reorders values, or cannot represent some of them.
fn is_lossy(from: &DataType, into: &DataType) -> bool {
    match into {
        DataType::Time32(_) | DataType::Time64(_) => matches!(from, DataType::Timestamp(..)),
        DataType::Boolean => from.is_numeric(),
        _ => match (numeric_range(from), numeric_range(into)) {
            (Some(from), Some(into)) => {
                from.scale > into.scale || from.least < into.least || from.greatest > into.greatest
            }
            _ => false,
        },
    }
}

/// The range and scale of a numeric type.
struct NumericRange {
    least: i128,
    /// The greatest integer.
    greatest: i128,
    /// The number of decimal places.
    scale: i8,
}

fn numeric_range(data_type: &DataType) -> Option<NumericRange> {
    let whole = |least, greatest| Some(NumericRange { least, greatest, scale: 0 });
    match data_type {
        DataType::Int8 => whole(i8::MIN.into(), i8::MAX.into()),
        DataType::Int16 => whole(i16::MIN.into(), i16::MAX.into()),
        DataType::Int32 => whole(i32::MIN.into(), i32::MAX.into()),
        DataType::Int64 => whole(i64::MIN.into(), i64::MAX.into()),
        DataType::UInt8 => whole(0, u8::MAX.into()),
        DataType::UInt16 => whole(0, u16::MAX.into()),
        DataType::UInt32 => whole(0, u32::MAX.into()),
        DataType::UInt64 => whole(0, u64::MAX.into()),
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale) => {
            let digits = i32::from(*precision) - i32::from(*scale);
            let greatest = 10_i128.checked_pow(u32::try_from(digits).unwrap_or(0))? - 1;
            Some(NumericRange { least: -greatest, greatest, scale: *scale })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn casts_that_keep_all_values_apart_lose_nothing() {
        use DataType::{
            Boolean, Decimal128, Float64, Int16, Int32, Int64, Time64, Timestamp, UInt8, Utf8,
        };
        let timestamp = Timestamp(TimeUnit::Microsecond, None);
        for (from, into, expected) in [
            (Int32, Int64, false),
            (Int64, Int32, true),
            (UInt8, Int16, false),
            (Int16, UInt8, true),
            (Decimal128(5, 2), Int64, true),
            (Decimal128(18, 0), Int64, false),
            (Decimal128(19, 0), Int64, true),
            (Int64, Decimal128(20, 0), false),
            (Int64, Decimal128(18, 0), true),
            (Decimal128(5, 2), Decimal128(6, 3), false),
            (Decimal128(5, 2), Decimal128(6, 1), true),
            (Decimal128(5, 2), Decimal128(5, 3), true),
            (Int32, Boolean, true),
            (timestamp.clone(), Time64(TimeUnit::Microsecond), true),
            (timestamp, Int64, false),
            (Int64, Float64, false),
            (Int64, Utf8, false),
        ] {
            assert_eq!(is_lossy(&from, &into), expected, "{from} to {into}");
        }
    }
}
