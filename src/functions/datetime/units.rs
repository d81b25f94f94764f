//! The unit of a time or timestamp result: microseconds, unless an operand has nanoseconds.
//!
//! Nanoseconds cover only the years 1677 to 2262, and periods of validity commonly end with
//! `9999-12-31`. So where the two units meet, constants decide which of them holds all values.

use std::cell::Cell;
use std::sync::Arc;

use datafusion::arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, Operator, cast};
use swath_common::nested_types::map_scalar_types;

use super::{TIMESTAMP, ZONED_BUCKET};
use crate::cast::from_string::cast_constant;
use crate::cast::implicit;
use crate::cast::table::decoded;

const TIMESTAMP_NS: DataType = DataType::Timestamp(Nanosecond, None);
/// The name of the target field in the cast of a timestamp constant that has nanoseconds.
const FINE_LITERAL: &str = "literal";

/// What is known about points in time before they are computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extent {
    /// Both units hold them.
    Near,
    /// They need nanoseconds.
    Fine,
    Unknown,
    /// One is outside the range of nanoseconds.
    Far,
}

pub fn extent_of(value: &Expr) -> Extent {
    fn widest<'e>(values: impl IntoIterator<Item = &'e Expr>) -> Extent {
        values.into_iter().map(extent_of).max().unwrap_or(Extent::Near)
    }
    match value {
        Expr::Literal(value, _) => literal_extent(value),
        Expr::Alias(named) => extent_of(&named.expr),
        // The number may count nanoseconds.
        Expr::Cast(cast)
            if has_nanos(cast.field.data_type())
                && cast.expr.as_literal().is_some_and(|it| it.data_type().is_numeric()) =>
        {
            Extent::Unknown
        }
        Expr::Cast(cast) => extent_of(&cast.expr),
        Expr::TryCast(cast) => extent_of(&cast.expr),
        Expr::BinaryExpr(both)
            if both.op.is_numerical_operators() && both.op != Operator::Divide =>
        {
            widest([both.left.as_ref(), both.right.as_ref()])
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            widest(results.chain(&case.else_expr).map(Box::as_ref))
        }
        Expr::ScalarFunction(call) => match call.name() {
            // The start time of a statement has whole microseconds.
            "now" | "current_date" => Extent::Near,
            "at_time_zone" | "coalesce" | "date_trunc" | "greatest" | "make_array"
            | "named_struct" => widest(&call.args),
            _ => Extent::Unknown,
        },
        _ => Extent::Unknown,
    }
}

fn literal_extent(value: &ScalarValue) -> Extent {
    if let ScalarValue::IntervalMonthDayNano(Some(span)) = value {
        return if span.nanoseconds % 1_000 == 0 { Extent::Near } else { Extent::Fine };
    }
    let parse = |target: &DataType| match value.data_type() {
        DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => value.cast_to(target).ok(),
        text if text.is_string() => cast_constant(value, target),
        _ => None,
    };
    let is_usual = |text: &str| text.starts_with("20") && !text.contains('.');
    if value.try_as_str().flatten().is_some_and(is_usual) {
        return Extent::Near;
    }
    let Some(ScalarValue::TimestampMicrosecond(Some(micros), _)) = parse(&TIMESTAMP) else {
        return Extent::Near;
    };
    match micros.checked_mul(1_000) {
        None => Extent::Far,
        nanos if parse(&TIMESTAMP_NS) == Some(ScalarValue::TimestampNanosecond(nanos, None)) => {
            Extent::Near
        }
        Some(_) => Extent::Fine,
    }
}

/// Whether a string is a date or a timestamp outside the range of nanoseconds.
pub fn is_far(text: &str) -> bool {
    literal_extent(&ScalarValue::from(text)) == Extent::Far
}

/// The type with microseconds instead of nanoseconds in its timestamps.
pub fn in_micros(data_type: &DataType) -> DataType {
    map_scalar_types(data_type, &|scalar| match scalar {
        DataType::Timestamp(Nanosecond, zone) => DataType::Timestamp(Microsecond, zone.clone()),
        other => other.clone(),
    })
}

fn has_scalar(data_type: &DataType, is_wanted: fn(&DataType) -> bool) -> bool {
    let is_found = Cell::new(false);
    map_scalar_types(data_type, &|scalar| {
        is_found.set(is_found.get() || is_wanted(scalar));
        scalar.clone()
    });
    is_found.get()
}

/// Whether a type is or contains a timestamp in nanoseconds.
pub fn has_nanos(data_type: &DataType) -> bool {
    has_scalar(data_type, |scalar| matches!(scalar, DataType::Timestamp(Nanosecond, _)))
}

/// Whether a type has a wider range than a timestamp in nanoseconds.
pub fn is_coarse(data_type: &DataType) -> bool {
    match data_type {
        DataType::Date32 | DataType::Date64 => true,
        DataType::Timestamp(unit, _) => *unit != Nanosecond,
        _ => false,
    }
}

/// Whether a string has a fraction of more than six digits, apart from trailing zeros.
fn has_fine_digits(value: &Expr) -> bool {
    let text = value.as_literal().and_then(|text| text.try_as_str()?);
    text.and_then(|text| text.split_once('.')).is_some_and(|(_, fraction)| {
        fraction.bytes().take_while(u8::is_ascii_digit).take(9).skip(6).any(|digit| digit != b'0')
    })
}

/// The cast of a string constant to a time or a timestamp, if it is valid and has nanoseconds.
pub fn cast_fine_constant(value: &Expr, target: &DataType) -> Option<Expr> {
    let field = match target {
        _ if !has_fine_digits(value) => return None,
        DataType::Timestamp(_, zone) if extent_of(value) == Extent::Fine => {
            Field::new(FINE_LITERAL, DataType::Timestamp(Nanosecond, zone.clone()), true)
        }
        DataType::Time64(_) if cast_constant(value.as_literal()?, target).is_some() => {
            Field::new("", DataType::Time64(Nanosecond), true)
        }
        _ => return None,
    };
    Some(Expr::Cast(Cast::new_from_field(Box::new(value.clone()), Arc::new(field))))
}

/// The type with nanoseconds in its times of day and its instants, if a value of type `given` has
/// any.
pub fn keep_nanos(given: &DataType, target: DataType) -> DataType {
    let is_fine = |scalar: &DataType| {
        matches!(scalar, DataType::Timestamp(Nanosecond, _) | DataType::Time64(Nanosecond))
    };
    if !has_scalar(given, is_fine) {
        return target;
    }
    map_scalar_types(&target, &|scalar| match scalar {
        DataType::Timestamp(_, Some(zone)) => DataType::Timestamp(Nanosecond, Some(zone.clone())),
        DataType::Time64(_) => DataType::Time64(Nanosecond),
        other => other.clone(),
    })
}

/// Whether a value is a timestamp constant that has nanoseconds.
pub fn is_fine_literal(value: &Expr) -> bool {
    matches!(value, Expr::Cast(cast) if cast.field.name() == FINE_LITERAL)
}

/// The common type of `values` in the unit that holds them. `common` has the finest of their units.
pub fn choose_unit<'e>(
    common: DataType,
    values: impl Iterator<Item = (&'e Expr, &'e DataType)>,
    is_compared: bool,
) -> DataType {
    if !has_nanos(&common) {
        return common;
    }
    let (mut fine, mut first, mut others) = (Extent::Near, Extent::Near, Extent::Near);
    let mut has_coarse = false;
    let mut are_literals = true;
    for (position, (value, data_type)) in values.enumerate() {
        if has_nanos(data_type) {
            fine = fine.max(extent_of(value));
            are_literals &= is_fine_literal(value);
            continue;
        }
        let is_string = decoded(data_type).is_string();
        let is_typed = has_scalar(data_type, is_coarse);
        has_coarse |= is_typed;
        match extent_of(value) {
            Extent::Fine if is_string => fine = fine.max(Extent::Fine),
            // The strings may have nanoseconds, and a comparison clamps those that are far.
            _ if is_string && is_compared || !is_string && !is_typed => {}
            Extent::Unknown if is_string => fine = fine.max(Extent::Unknown),
            extent if position == 0 => first = extent,
            extent => others = others.max(extent),
        }
    }
    let coarse = first.max(others);
    let needs_micros = match is_compared {
        // A TIMESTAMP literal equals the value that a TIMESTAMP column has stored for it.
        _ if are_literals && has_coarse && (is_compared || coarse >= Extent::Unknown) => true,
        // Clamping would make two far values equal.
        true if first.min(others) >= Extent::Unknown => true,
        true => coarse >= Extent::Unknown && fine == Extent::Near,
        false => coarse == Extent::Far,
    };
    if needs_micros { in_micros(&common) } else { common }
}

/// Casts the arguments of the functions whose result has their unit. Returns the function to call
/// instead, if the unit is part of its name. `zone` is the session time zone.
pub fn cast_time_arguments(
    function: &str,
    args: &mut [Expr],
    schema: &DFSchema,
    zone: &str,
) -> Option<&'static str> {
    let times = TimeArguments { schema };
    match (function, args) {
        ("at_time_zone", [time, _]) => times.cast_to_unit(time, times.result_unit(time)),
        (ZONED_BUCKET, [_, time, ..]) => {
            times.cast(time, DataType::Timestamp(times.result_unit(time), Some(zone.into())));
        }
        ("date_bin", [width, time, origin @ ..]) => {
            times.cast_binned(width, time, origin.first_mut());
        }
        ("range" | "generate_series", [start, stop, step])
            if matches!(times.type_of(start), DataType::Timestamp(..)) =>
        {
            let unit =
                times.result_unit(start).max(times.result_unit(stop)).max(unit_of_span(step));
            times.cast_to_unit(start, unit);
            times.cast_to_unit(stop, unit);
        }
        ("date_part", [Expr::Literal(part, _), text]) if times.type_of(text).is_string() => {
            let part = part.try_as_str().flatten().unwrap_or_default().to_lowercase();
            if !part.starts_with("nano") && part != "epoch" || extent_of(text) == Extent::Far {
                times.cast(text, TIMESTAMP);
            }
        }
        ("to_timestamp", [time, ..])
            if is_coarse(&times.type_of(time))
                || decoded(&times.type_of(time)).is_string() && !has_fine_digits(time) =>
        {
            if matches!(times.type_of(time), DataType::Date32 | DataType::Date64) {
                times.cast(time, TIMESTAMP);
            }
            return Some("to_timestamp_micros");
        }
        _ => {}
    }
    None
}

/// The unit that holds the multiples of an interval, as far as that is known before it is computed.
fn unit_of_span(span: &Expr) -> TimeUnit {
    if extent_of(span) == Extent::Fine { Nanosecond } else { Microsecond }
}

struct TimeArguments<'a> {
    schema: &'a DFSchema,
}

impl TimeArguments<'_> {
    /// An invalid argument is reported later.
    fn type_of(&self, value: &Expr) -> DataType {
        value.get_type(self.schema).unwrap_or(DataType::Null)
    }

    fn zone_of(&self, time: &Expr) -> Option<Arc<str>> {
        let DataType::Timestamp(_, zone) = self.type_of(time) else { return None };
        zone
    }

    fn result_unit(&self, time: &Expr) -> TimeUnit {
        let given = self.type_of(time);
        let is_fine = has_nanos(&given) || given.is_string() && extent_of(time) == Extent::Fine;
        if is_fine { Nanosecond } else { Microsecond }
    }

    fn cast(&self, value: &mut Expr, target: DataType) {
        if self.type_of(value) != target {
            *value = implicit::cast(std::mem::take(value), target);
        }
    }

    /// A value that is no point in time is left to the signature.
    fn cast_to_unit(&self, time: &mut Expr, unit: TimeUnit) {
        let given = self.type_of(time);
        if is_coarse(&given) || given.is_string() || matches!(given, DataType::Timestamp(..)) {
            let target = DataType::Timestamp(unit, self.zone_of(time));
            self.cast(time, target);
        }
    }

    fn cast_binned(&self, width: &mut Expr, time: &mut Expr, origin: Option<&mut Expr>) {
        let given = self.type_of(time);
        let is_timestamp = matches!(given, DataType::Timestamp(..));
        if !is_timestamp && !is_coarse(&given) && !given.is_string() {
            return;
        }
        if !self.type_of(width).is_numeric() {
            self.cast(width, DataType::Interval(IntervalUnit::MonthDayNano));
        }
        let mut unit = self.result_unit(time).max(unit_of_span(width));
        match origin {
            Some(origin) => {
                unit = unit.max(self.result_unit(origin));
                self.cast_to_unit(origin, self.result_unit(origin));
            }
            // Without an origin, a local time keeps its unit.
            None if is_timestamp && self.zone_of(time).is_none() => return,
            None => {}
        }
        self.cast_to_unit(time, unit);
    }
}

/// The time as an instant in `zone`, in a unit that holds it.
pub fn cast_to_instant(time: &mut Expr, schema: &DFSchema, zone: &str) {
    let times = TimeArguments { schema };
    let given = times.type_of(time);
    let is_time = has_nanos(&given) || is_coarse(&given) || given.is_string();
    if times.zone_of(time).is_none() && is_time {
        times.cast(time, DataType::Timestamp(times.result_unit(time), Some(zone.into())));
    }
}

/// The result of `now()` or `current_time()` in microseconds. DataFusion has it in nanoseconds.
pub fn coarsen_start_time(call: Expr, schema: &DFSchema) -> Expr {
    let target = match call.get_type(schema) {
        Ok(DataType::Time64(_)) => DataType::Time64(Microsecond),
        Ok(other) => in_micros(&other),
        Err(_) => return call,
    };
    cast(call, target)
}
