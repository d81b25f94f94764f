//! String casts in SQL format: strings to numbers, temporal values, intervals, lists, structs and
//! maps, and timestamps and lists to strings. Casts between structs and maps convert their elements
//! alike.
//!
//! Arrow writes `2024-01-01T10:00:00`, and cannot parse `2024-01-01 10:00`, `1e3` as an integer, or
//! `[1, 2]`.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use swath_functions::cast::from_string;
use swath_functions::cast::implicit::Mode;
use swath_functions::cast::nested_to_string::{self, has_custom_format};
use swath_functions::cast::table::{TypeClass, intermediate_type};
use swath_functions::datetime::units::{has_nanos, in_micros, is_coarse, is_far};

use super::clamp_timestamps::clamp_operand;
use crate::rule::ExprRule;
use crate::{cast_parts, is_cast};

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// The rule for casts that round, unescape or match fields. It also removes the mark of implicit
/// casts, which do not round: in the comparison `s > 2`, the string `2.4` must not become 2.
pub(crate) const EXPLICIT_RULE: ExprRule = ExprRule {
    name: "string_casts_explicit",
    is_wanted: is_any_cast,
    change: rewrite_explicit_cast,
};

/// The rule for the other casts. It runs after type coercion, so that the casts of arguments and of
/// `||` are present.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "string_casts", is_wanted: is_cast, change: rewrite_cast };

fn is_any_cast(expr: &Expr) -> bool {
    is_cast(expr) || matches!(expr, Expr::ScalarFunction(call) if is_arrow_cast(call))
}

fn is_arrow_cast(call: &ScalarFunction) -> bool {
    matches!(call.name(), "arrow_cast" | "arrow_try_cast")
}

fn rewrite_explicit_cast(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    // `arrow_cast` keeps Arrow's rules, except in the one cast that Arrow gets wrong.
    if let Expr::ScalarFunction(call) = &expr
        && is_arrow_cast(call)
    {
        return match (call.args[0].get_type(schema)?, expr.get_type(schema)?) {
            (DataType::List(_) | DataType::LargeList(_), target @ DataType::FixedSizeList(..)) => {
                let is_try = call.name() == "arrow_try_cast";
                from_string::call(call.args[0].clone(), &target, is_try).map(Transformed::yes)
            }
            _ => Ok(Transformed::no(expr)),
        };
    }
    let mode = Mode::from_cast(&expr);
    let Some((inner, target)) = cast_parts(&mut expr) else { return Ok(Transformed::no(expr)) };
    let given = inner.get_type(schema).unwrap_or(DataType::Null);
    let source = needs_parsing(&given, target).then_some(&given);
    let Some(mode) = mode else {
        return if source.is_some() { parse(expr) } else { Ok(Transformed::no(expr)) };
    };
    let value = std::mem::take(inner);
    if mode == Mode::Compared && is_coarse(&given) {
        let plain = cast(value, target.clone());
        return Ok(Transformed::yes(clamp_operand(&plain, schema).unwrap_or(plain)));
    }
    let may_differ = match mode {
        Mode::Plain => false,
        Mode::Lossless => is_string(&given) && target.is_temporal(),
        Mode::Compared => is_string(&given) || given.is_nested() && has_nanos(target),
    };
    if may_differ {
        return from_string::implicit_call(mode, value, target).map(Transformed::yes);
    }
    // A literal beyond the range of REAL is left to Arrow, and so compares as infinity.
    let is_parsed_literal = source.is_some()
        && value.as_literal().is_some_and(|text| {
            !target.is_floating() || from_string::cast_constant(text, target).is_some()
        });
    Ok(Transformed::yes(match source {
        // The binder has chosen a type that holds the literal.
        Some(_) if is_parsed_literal => parse(cast(value, target.clone()))?.data,
        // Arrow's casts to these types round no string to fewer places.
        Some(_) if !target.is_integer() && !target.is_floating() => {
            from_string::implicit_call(mode, value, target)?
        }
        // Within a subquery, the cast runs once for each of its rows instead of each outer row.
        None if matches!(value, Expr::ScalarSubquery(_)) => {
            value.clone().cast_to(target, schema).unwrap_or_else(|_| cast(value, target.clone()))
        }
        _ => cast(value, target.clone()),
    }))
}

fn needs_parsing(source: &DataType, target: &DataType) -> bool {
    use DataType::{FixedSizeList, LargeList, List};
    match (source, target) {
        // Arrow takes the wrong elements from a slice of lists.
        (List(_) | LargeList(_), FixedSizeList(..)) => true,
        (
            List(source) | LargeList(source) | FixedSizeList(source, _),
            List(target) | LargeList(target) | FixedSizeList(target, _),
        ) => {
            let (source, target) = (source.data_type(), target.data_type());
            needs_parsing(source, target)
                || is_string(source) && target.is_temporal()
                || (source.is_floating() || source.is_decimal()) && target.is_integer()
                || (source, target) == (&DataType::Float64, &DataType::Float32)
                || has_custom_format(source) && target.is_string()
                || intermediate_type(source, target).is_some()
        }
        // Arrow would convert the only item by its own rules, and make NULL an item too.
        (_, List(_) | LargeList(_) | FixedSizeList(..)) => {
            TypeClass::from_type(source).is_some_and(|class| class != TypeClass::List)
        }
        (DataType::Struct(_) | DataType::Map(..), DataType::Struct(_) | DataType::Map(..)) => {
            source != target
        }
        // Arrow rounds a time before 1970 up.
        (DataType::Timestamp(from, _), DataType::Timestamp(to, _)) => to < from,
        (DataType::Time32(_) | DataType::Time64(_), target) => *target == INTERVAL,
        (_, DataType::Binary | DataType::BinaryView) => is_string(source),
        _ => is_string(source) && (target.is_numeric() || target.is_nested()),
    }
}

fn is_string(data_type: &DataType) -> bool {
    match data_type {
        DataType::Dictionary(_, values) => values.is_string(),
        other => other.is_string(),
    }
}

/// Replaces a cast by our own. The cast of a literal is kept if Arrow gives the same number or
/// fails too, so that other rules recognize it and its error is raised during planning.
fn parse(mut expr: Expr) -> Result<Transformed<Expr>> {
    let is_try = matches!(expr, Expr::TryCast(_));
    let Some((inner, target)) = cast_parts(&mut expr) else { return Ok(Transformed::no(expr)) };
    if let Expr::Literal(value, _) = &*inner
        && !target.is_nested()
    {
        match (from_string::cast_constant(value, target), value.cast_to(target).ok()) {
            (ours, arrows) if ours == arrows => return Ok(Transformed::no(expr)),
            (Some(ours), _) => return Ok(Transformed::yes(lit(ours))),
            (None, _) => {}
        }
    }
    from_string::call(std::mem::take(inner), target, is_try).map(Transformed::yes)
}

fn rewrite_cast(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Some((inner, target)) = cast_parts(&mut expr) else { return Ok(Transformed::no(expr)) };
    let is_time =
        matches!(target, DataType::Timestamp(..) | DataType::Date32 | DataType::Time64(_));
    if is_time
        && has_nanos(target)
        && let Some(text) = string_literal(inner).filter(|text| is_far(text))
        && let Some(far) = from_string::cast_constant(&text.into(), &in_micros(target))
    {
        // The cast stays, because `clamp_timestamps` looks for it. Its error shows this string.
        *inner = lit(far.cast_to(&DataType::Utf8)?);
        return Ok(Transformed::yes(expr));
    }
    if (is_time || *target == INTERVAL)
        && inner.get_type(schema).is_ok_and(|data_type| is_string(&data_type))
    {
        return parse(expr);
    }
    if target.is_string()
        && inner.get_type(schema).is_ok_and(|data_type| has_custom_format(&data_type))
    {
        *inner = nested_to_string::display_function().call(vec![std::mem::take(inner)]);
        return Ok(Transformed::yes(expr));
    }
    Ok(Transformed::no(expr))
}

fn string_literal(expr: &Expr) -> Option<&str> {
    let Expr::Literal(value, _) = expr else { return None };
    value.try_as_str().flatten()
}
