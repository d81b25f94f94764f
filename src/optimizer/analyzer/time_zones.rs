//! Time zone conversion: casts between TIMESTAMP and TIMESTAMPTZ in zones other than UTC.
//!
//! DataFusion simplifies `CAST(x AS TIMESTAMPTZ) = literal` to `x = literal`, which loses the
//! offset. It also casts a TIMESTAMPTZ to the wall-clock time in UTC, although it extracts the date
//! and hour in the value's zone. This rule turns such casts, and those of lists, into calls of our
//! own cast function. It runs after type coercion, which inserts those of arguments.
//!
//! The epoch seconds of a TIMESTAMPTZ are the same in every zone. DataFusion computes them from the
//! wall-clock time of the zone.
//!
//! In TRY_CAST and TRY, our own functions are used in UTC too. Unlike Arrow's, they distinguish an
//! invalid value, which becomes NULL, from a valid timestamp that TIMESTAMPTZ cannot hold.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast, lit};
use swath_common::traverse::Traverse;
use swath_common::zone::has_daylight_saving;
use swath_functions::cast::from_string;
use swath_functions::datetime;
use swath_functions::list::higher_order::CAUGHT;

use crate::rule::ExprRule;
use crate::tree::has_right_operand;

/// The rule.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "time_zones", is_wanted: may_involve_time_zone, change: rewrite_expr };

fn may_involve_time_zone(expr: &Expr) -> bool {
    match expr {
        Expr::ScalarFunction(call) => {
            ["date_part", "age"].contains(&call.name())
                || reads_local_time(call)
                || is_try_cast(call)
        }
        Expr::BinaryExpr(both) => matches!(both.op, Operator::Plus | Operator::Minus),
        other => crate::is_cast(other),
    }
}

fn rewrite_expr(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    Ok(match &expr {
        Expr::ScalarFunction(call) if call.name() == "age" => rewrite_age(expr, schema),
        Expr::ScalarFunction(call) if reads_local_time(call) => pass_local_time(expr, schema)?,
        Expr::ScalarFunction(call) if is_try_cast(call) => check_range(expr, schema)?,
        Expr::ScalarFunction(_) => rewrite_epoch(expr, schema),
        Expr::HigherOrderFunction(call) if call.func.name() == CAUGHT => {
            expr.transform_up(|part| check_range(part, schema))?
        }
        Expr::TryCast(_) => {
            convert_local_times(expr, schema)?.transform_data(|kept| check_range(kept, schema))?
        }
        _ if has_right_operand(&expr, schema, DataType::is_numeric) => Transformed::no(expr),
        Expr::BinaryExpr(both) => match (both.left.get_type(schema), both.right.get_type(schema)) {
            (Ok(DataType::Interval(_)), _) | (_, Ok(DataType::Interval(_))) => {
                add_interval(expr, |operand| zone_of(operand, schema).is_some())
            }
            _ => Transformed::no(expr),
        },
        _ => convert_local_times(expr, schema)?,
    })
}

/// The zone of an expression that has one other than UTC.
fn zone_of(expr: &Expr, schema: &DFSchema) -> Option<Arc<str>> {
    match expr.get_type(schema) {
        Ok(DataType::Timestamp(_, Some(zone))) if !is_utc(&zone) => Some(zone),
        _ => None,
    }
}

/// Converts the argument of `date_part('epoch', t)` to UTC.
fn rewrite_epoch(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    if let Expr::ScalarFunction(call) = &mut expr
        && let [Expr::Literal(part, _), time] = &mut call.args[..]
        && part.try_as_str().flatten().is_some_and(|part| part.eq_ignore_ascii_case("epoch"))
        && let Ok(DataType::Timestamp(unit, Some(zone))) = time.get_type(schema)
        && !is_utc(&zone)
    {
        let utc = DataType::Timestamp(unit, Some("+00:00".into()));
        *time = cast(std::mem::take(time), utc);
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

/// Converts the arguments of `age(a, b)` to local time, because it compares wall-clock times.
fn rewrite_age(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::ScalarFunction(call) = &mut expr else { return Transformed::no(expr) };
    let mut is_changed = false;
    for time in &mut call.args {
        if let Some(zone) = zone_of(time, schema) {
            *time =
                datetime::at_time_zone().call(vec![std::mem::take(time), lit(zone.to_string())]);
            is_changed = true;
        }
    }
    Transformed::new_transformed(expr, is_changed)
}

fn reads_local_time(call: &ScalarFunction) -> bool {
    matches!(call.name(), "to_date" | "to_local_time" | "to_time")
}

/// Converts the argument of `to_date(t)` to local time, which DataFusion gets wrong after 2099.
fn pass_local_time(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if let Expr::ScalarFunction(call) = &mut expr
        && let [time] = &mut call.args[..]
        && let Ok(DataType::Timestamp(unit, Some(zone))) = time.get_type(schema)
        && has_daylight_saving(&zone)
    {
        *time = from_string::call(std::mem::take(time), &DataType::Timestamp(unit, None), false)?;
        return Ok(Transformed::yes(expr));
    }
    Ok(Transformed::no(expr))
}

/// Replaces the sum of a TIMESTAMPTZ and an interval by our function. DataFusion has no result if
/// adding days lands on a daylight saving transition.
fn add_interval(expr: Expr, is_instant: impl Fn(&Expr) -> bool) -> Transformed<Expr> {
    let Expr::BinaryExpr(both) = &expr else { return Transformed::no(expr) };
    let (left, right) = (both.left.as_ref().clone(), both.right.as_ref().clone());
    let args = match (is_instant(&left), is_instant(&right), both.op) {
        (true, false, Operator::Plus) => vec![left, right],
        (true, false, Operator::Minus) => vec![left, Expr::Negative(Box::new(right))],
        (false, true, Operator::Plus) => vec![right, left],
        _ => return Transformed::no(expr),
    };
    Transformed::yes(datetime::add_zoned_interval().call(args))
}

fn convert_local_times(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let is_try = matches!(expr, Expr::TryCast(_));
    let Some((inner, target)) = crate::cast_parts(&mut expr) else {
        return Ok(Transformed::no(expr));
    };
    if !inner.get_type(schema).is_ok_and(|source| applies_offset(&source, target)) {
        return Ok(Transformed::no(expr));
    }
    from_string::call(std::mem::take(inner), target, is_try).map(Transformed::yes)
}

/// Replaces a cast or a sum that may exceed the range of TIMESTAMPTZ by a function that reports it.
fn check_range(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let type_of = |operand: &Expr| operand.get_type(schema).unwrap_or(DataType::Null);
    let is_interval = |operand: &Expr| matches!(type_of(operand), DataType::Interval(_));
    let (value, is_try): (&Expr, bool) = match &expr {
        Expr::Cast(it) => (it.expr.as_ref(), false),
        Expr::TryCast(it) => (it.expr.as_ref(), true),
        Expr::ScalarFunction(call) if is_try_cast(call) => (&call.args[0], true),
        Expr::BinaryExpr(both) if is_interval(&both.left) || is_interval(&both.right) => {
            return Ok(add_interval(expr, |operand| is_narrow(&type_of(operand))));
        }
        _ => return Ok(Transformed::no(expr)),
    };
    let target = type_of(&expr);
    match may_overflow(&type_of(value), &target) {
        true => from_string::call(value.clone(), &target, is_try).map(Transformed::yes),
        false => Ok(Transformed::no(expr)),
    }
}

fn is_try_cast(call: &ScalarFunction) -> bool {
    matches!(call.name(), "arrow_try_cast" | "try_cast_to_type")
}

fn is_narrow(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(TimeUnit::Nanosecond, Some(_)))
}

/// Whether a cast is to a TIMESTAMPTZ in nanoseconds, from a type with a wider range.
fn may_overflow(source: &DataType, target: &DataType) -> bool {
    use DataType::{FixedSizeList, LargeList, List};
    match (source, target) {
        (
            List(source) | LargeList(source) | FixedSizeList(source, _),
            List(target) | LargeList(target) | FixedSizeList(target, _),
        ) => may_overflow(source.data_type(), target.data_type()),
        (DataType::Dictionary(_, values), _) => may_overflow(values, target),
        (DataType::Timestamp(unit, _), _) => *unit != TimeUnit::Nanosecond && is_narrow(target),
        (DataType::Date32 | DataType::Date64, _) => is_narrow(target),
        _ => source.is_string() && is_narrow(target),
    }
}

/// Whether a cast is between local times and instants in a zone other than UTC.
fn applies_offset(source: &DataType, target: &DataType) -> bool {
    use DataType::{FixedSizeList, LargeList, List, Timestamp};
    match (source, target) {
        (DataType::Date32 | Timestamp(_, None), Timestamp(_, Some(zone)))
        | (Timestamp(_, Some(zone)), Timestamp(_, None)) => !is_utc(zone),
        (
            Timestamp(_, Some(zone)),
            DataType::Date32 | DataType::Time32(_) | DataType::Time64(_),
        ) => has_daylight_saving(zone),
        (
            List(source) | LargeList(source) | FixedSizeList(source, _),
            List(target) | LargeList(target) | FixedSizeList(target, _),
        ) => applies_offset(source.data_type(), target.data_type()),
        _ => false,
    }
}

pub(super) fn is_utc(zone: &str) -> bool {
    ["+00:00", "00:00", "utc", "etc/utc", "z", "gmt"].contains(&zone.to_lowercase().as_str())
}
