//! The unit of a timestamp result. Nanoseconds cover only the years 1677 to 2262, and periods of
//! validity commonly end with `9999-12-31`.
//!
//! A TIMESTAMPTZ has either unit, so it gets microseconds if a value may lie outside those years
//! and none can have nanoseconds. A TIMESTAMP_NS is a type of its own, which only a constant outside
//! them turns into a TIMESTAMP.

use std::cell::Cell;
use std::sync::Arc;

use datafusion::arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, Operator, lit};
use swath_common::nested_types::map_scalar_types;

use super::to_timestamp::{far_epoch_micros, is_far_in_format};
use super::{TIMESTAMP, ZONED_BUCKET};
use crate::cast::from_string::cast_constant;
use crate::cast::implicit;
use crate::cast::table::decoded;

const TIMESTAMP_NS: DataType = DataType::Timestamp(Nanosecond, None);
/// The name of the target field in the cast of a TIMESTAMP literal that has nanoseconds.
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
pub(crate) fn in_micros(data_type: &DataType) -> DataType {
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

/// The cast of a constant that the usual unit of `target` does not hold: to a TIMESTAMPTZ outside
/// the range of nanoseconds, or of a literal `TIMESTAMP '...'` with more than six digits.
pub fn cast_unusual_constant(
    value: &Expr,
    target: &DataType,
    is_timestamp_literal: bool,
) -> Option<Expr> {
    let field = match target {
        DataType::Timestamp(Nanosecond, Some(_)) => {
            let literal = if let Expr::Cast(typed) = value { &*typed.expr } else { value };
            let is_far = literal_extent(literal.as_literal()?) == Extent::Far;
            is_far.then(|| Field::new("", in_micros(target), true))?
        }
        DataType::Timestamp(Microsecond, None) if is_timestamp_literal => {
            let text = value.as_literal().filter(|text| text.data_type().is_string())?;
            let is_fine = literal_extent(text) == Extent::Fine;
            is_fine.then(|| Field::new(FINE_LITERAL, TIMESTAMP_NS, true))?
        }
        _ => return None,
    };
    Some(Expr::Cast(Cast::new_from_field(Box::new(value.clone()), Arc::new(field))))
}

/// Whether a value is written as a TIMESTAMP literal, and has nanoseconds.
pub fn is_fine_literal(value: &Expr) -> bool {
    matches!(value, Expr::Cast(cast) if cast.field.name() == FINE_LITERAL)
}

/// Whether a value is computed from the start time of the statement, which both units hold.
pub fn is_current_time(value: &Expr) -> bool {
    match value {
        Expr::ScalarFunction(call) if call.name() == "date_trunc" => {
            call.args.last().is_some_and(is_current_time)
        }
        Expr::ScalarFunction(call) => call.name() == "now",
        Expr::BinaryExpr(sum) => is_current_time(&sum.left) && extent_of(value) == Extent::Near,
        _ => false,
    }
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
    let (mut has_timestamp_ns, mut has_coarse, mut are_literals) = (false, false, true);
    for (position, (value, data_type)) in values.enumerate() {
        if has_nanos(data_type) {
            fine = fine.max(extent_of(value));
            has_timestamp_ns |= has_scalar(data_type, |scalar| *scalar == TIMESTAMP_NS);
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
        false if coarse == Extent::Unknown => !has_timestamp_ns && fine == Extent::Near,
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
        ("at_time_zone", [time, _]) => {
            let unit = times.result_unit(time, times.zone_of(time).is_none());
            if unit == Microsecond || is_coarse(&times.type_of(time)) {
                times.cast_to_unit(time, unit);
            }
        }
        (ZONED_BUCKET, [_, time, ..]) => {
            let unit = times.result_unit(time, true);
            times.cast(time, DataType::Timestamp(unit, Some(zone.into())));
        }
        ("date_bin", [width, time, origin @ ..]) => {
            times.cast_binned(width, time, origin.first_mut());
        }
        ("range" | "generate_series", [start, stop, _])
            if matches!(times.type_of(start), DataType::Timestamp(..)) =>
        {
            let unit = times.result_unit(start, false).min(times.result_unit(stop, false));
            times.cast_to_unit(start, unit);
            times.cast_to_unit(stop, unit);
        }
        ("date_part", [Expr::Literal(part, _), text]) if times.type_of(text).is_string() => {
            let part = part.try_as_str().flatten().unwrap_or_default().to_lowercase();
            if !part.starts_with("nano") && part != "epoch" || extent_of(text) == Extent::Far {
                times.cast(text, TIMESTAMP);
            }
        }
        ("to_timestamp", [time]) => {
            if let Some(micros) = time.as_literal().and_then(far_epoch_micros) {
                *time = lit(micros);
            } else if times.type_of(time) == DataType::Date32
                || times.result_unit(time, true) == Nanosecond
            {
                return None;
            }
            return Some("to_timestamp_micros");
        }
        ("to_timestamp", args) => return is_far_in_format(args).then_some("to_timestamp_micros"),
        _ => {}
    }
    None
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

    fn result_unit(&self, time: &Expr, is_instant: bool) -> TimeUnit {
        let given = self.type_of(time);
        match extent_of(time) {
            Extent::Far if is_coarse(&given) || given.is_string() => Microsecond,
            Extent::Unknown if is_coarse(&given) && is_instant => Microsecond,
            _ => Nanosecond,
        }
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
        let (given, is_instant) = (self.type_of(time), self.zone_of(time).is_some());
        let (origin_type, origin_extent) = match origin.as_deref() {
            Some(origin) => (self.type_of(origin), extent_of(origin)),
            None => (TIMESTAMP_NS, Extent::Near),
        };
        let is_timestamp = matches!(given, DataType::Timestamp(..));
        let is_fine = has_nanos(&origin_type) && origin_extent != Extent::Near;
        let unit = self.result_unit(time, is_instant && !is_fine);
        let is_far = unit == Microsecond || origin_extent == Extent::Far;
        if is_far && !self.type_of(width).is_numeric() {
            self.cast(width, DataType::Interval(IntervalUnit::MonthDayNano));
        }
        // Without an origin, or with one in nanoseconds, a local time keeps its unit.
        if is_far || is_timestamp && (is_instant || origin_type != TIMESTAMP_NS) {
            self.cast_to_unit(time, unit);
        }
        if let Some(origin) = origin.filter(|_| is_far && !has_nanos(&origin_type)) {
            self.cast_to_unit(origin, Microsecond);
        }
    }
}

/// The time as an instant in `zone`, in a unit that holds it.
pub fn cast_to_instant(time: &mut Expr, schema: &DFSchema, zone: &str) {
    let times = TimeArguments { schema };
    let given = times.type_of(time);
    let is_fine = has_nanos(&given) || given.is_string() && extent_of(time) == Extent::Fine;
    if times.zone_of(time).is_none() && (is_fine || is_coarse(&given) || given.is_string()) {
        let unit = if is_fine { Nanosecond } else { Microsecond };
        times.cast(time, DataType::Timestamp(unit, Some(zone.into())));
    }
}
