//! Timestamp clamping in comparisons, for casts of values outside the nanosecond range:
//! `valid_to > seen_at`, where the DATE is 9999-12-31 and the timestamp has nanoseconds.
//!
//! Nanoseconds since 1970 end in 2262. Compared with a timestamp, every value beyond that range
//! behaves like the last one in it.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::Cast;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, cast, lit};
use swath_functions::datetime;
use swath_functions::datetime::units::is_coarse;

use crate::rule::ExprRule;

/// The rule.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "clamp_timestamps", is_wanted: is_comparison, change: clamp_comparison };

fn is_comparison(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(both) => swath_plan::inspect::compares(both.op),
        Expr::Between(_) => true,
        _ => false,
    }
}

fn clamp_comparison(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if !is_comparison(&expr) {
        return Ok(Transformed::no(expr));
    }
    let sides = match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, right, .. }) => {
            // Where possible, a DATE is compared with a literal without clamping.
            if compare_with_literal(left, right, schema)
                || compare_with_literal(right, left, schema)
            {
                return Ok(Transformed::yes(expr));
            }
            vec![left, right]
        }
        Expr::Between(between) => vec![&mut between.expr, &mut between.low, &mut between.high],
        _ => return Ok(Transformed::no(expr)),
    };
    let mut is_changed = false;
    for side in sides {
        let Some(clamped) = clamp_operand(side, schema) else { continue };
        **side = clamped;
        is_changed = true;
    }
    Ok(if is_changed { Transformed::yes(expr) } else { Transformed::no(expr) })
}

/// Replaces a cast to nanoseconds by one that saturates at the ends of their range.
pub(super) fn clamp_operand(side: &Expr, schema: &DFSchema) -> Option<Expr> {
    let (inner, target) = as_nanosecond_cast(side)?;
    let micros_type = with_unit(target, TimeUnit::Microsecond)?;
    if let Expr::Literal(value, _) = inner {
        if value.is_null() || value.cast_to(target).is_ok() {
            return None;
        }
        let micros = value.cast_to(&micros_type).ok()?;
        let is_late = micros > ScalarValue::from(0_i64).cast_to(&micros.data_type()).ok()?;
        let last = if is_late { i64::MAX } else { i64::MIN };
        return ScalarValue::from(last).cast_to(target).ok().map(lit);
    }
    let is_coarse = is_coarse(&inner.get_type(schema).ok()?);
    is_coarse.then(|| datetime::clamp_to_nanos().call(vec![cast(inner.clone(), micros_type)]))
}

/// Compares a coarser value with a literal in microseconds, if that keeps the literal exact.
/// Returns whether it did.
fn compare_with_literal(side: &mut Expr, other: &mut Expr, schema: &DFSchema) -> bool {
    let Some((inner, target)) = as_nanosecond_cast(side) else { return false };
    let Some(micros_type) = with_unit(target, TimeUnit::Microsecond) else { return false };
    let is_date = inner.get_type(schema).is_ok_and(|data_type| is_coarse(&data_type));
    let literal = match &*other {
        Expr::Literal(value, _) => value.cast_to(target).ok(),
        other => match as_nanosecond_cast(other) {
            Some((Expr::Literal(value, _), _)) => {
                value.cast_to(target).or_else(|_| value.cast_to(&micros_type)).ok()
            }
            _ => None,
        },
    };
    let (true, false, Some(literal)) = (is_date, matches!(inner, Expr::Literal(..)), literal)
    else {
        return false;
    };
    let Ok(micros) = literal.cast_to(&micros_type) else { return false };
    if literal.data_type() != micros_type && micros.cast_to(target).ok().as_ref() != Some(&literal)
    {
        return false;
    }
    *side = cast(inner.clone(), micros_type);
    *other = lit(micros);
    true
}

/// The operand and the target type of a cast to a timestamp in nanoseconds.
fn as_nanosecond_cast(expr: &Expr) -> Option<(&Expr, &DataType)> {
    let Expr::Cast(Cast { expr: inner, field }) = expr else { return None };
    matches!(field.data_type(), DataType::Timestamp(TimeUnit::Nanosecond, _))
        .then(|| (inner.as_ref(), field.data_type()))
}

fn with_unit(target: &DataType, unit: TimeUnit) -> Option<DataType> {
    let DataType::Timestamp(_, zone) = target else { return None };
    Some(DataType::Timestamp(unit, zone.clone()))
}
