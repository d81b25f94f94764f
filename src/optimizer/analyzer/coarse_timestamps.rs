//! Intermediate timestamps in microseconds. `time_bucket` of a DATE has nanoseconds, which end in
//! 2262. If the operation that reads such a result does not show its unit, it is computed in
//! microseconds, and so works for 9999-12-31:
//!
//! ```text
//! date_bin(w, day::TIMESTAMP_NS)::DATE  ->  date_bin(w, day::TIMESTAMP)::DATE
//! ```
//!
//! Invariant: the operation keeps its type, and its value wherever it had one.

use datafusion::arrow::datatypes::TimeUnit::{Microsecond, Nanosecond};
use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, cast, lit};
use swath_common::traverse::Traverse;
use swath_functions::cast::from_string::cast_constant;
use swath_functions::cast::implicit::{self, Mode, as_written};
use swath_functions::datetime::units::{Extent, extent_of, is_coarse};
use swath_plan::inspect::compares;

use crate::rule::ExprRule;

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// The rule. It needs the marks of implicit casts.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "coarse_timestamps", is_wanted: reads_computed_value, change: rewrite };

/// Whether the type of an operation is the same for all units, and it has a computed operand.
fn reads_computed_value(expr: &Expr) -> bool {
    let is_computed = |operand: &Expr| match as_written(operand) {
        Expr::BinaryExpr(sum) => matches!(sum.op, Operator::Plus | Operator::Minus),
        other => matches!(other, Expr::ScalarFunction(_) | Expr::Case(_)),
    };
    match expr {
        Expr::Cast(cast) => {
            let target = cast.field.data_type();
            (is_coarse(target) || target.is_string()) && is_computed(&cast.expr)
        }
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            compares(*op) && (is_computed(left) || is_computed(right))
        }
        Expr::Between(it) => is_computed(&it.expr) || is_computed(&it.low) || is_computed(&it.high),
        Expr::InList(test) => is_computed(&test.expr),
        Expr::ScalarFunction(call) => {
            matches!(call.name(), "date_part" | "to_char" | "swath_strftime")
                && call.args.iter().any(is_computed)
        }
        _ => false,
    }
}

/// Whether an operation ignores the digits after the microseconds.
fn truncates(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(cast) => !implicit::is_cast(expr) && is_coarse(cast.field.data_type()),
        Expr::ScalarFunction(call) if call.name() == "date_part" => {
            let part = call.args.first().and_then(|part| part.as_literal()?.try_as_str()?);
            // These are `epoch`, `julian` and the names of nanoseconds.
            part.is_some_and(|part| !part.to_lowercase().starts_with(['e', 'j', 'n']))
        }
        _ => false,
    }
}

fn rewrite(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if !reads_computed_value(&expr) {
        return Ok(Transformed::no(expr));
    }
    let (mut converter, mut is_exact) = (Converter { schema, has_coarse_column: false }, true);
    let converted = expr.clone().map_children(|mut operand| {
        if matches!(converter.type_of(&operand), DataType::Timestamp(Nanosecond, _)) {
            is_exact &= converter.convert(&mut operand);
        }
        Ok(Transformed::yes(operand))
    })?;
    match expr {
        _ if !converter.has_coarse_column => Ok(Transformed::no(expr)),
        _ if is_exact || truncates(&expr) => Ok(converted),
        Expr::Cast(_) | Expr::ScalarFunction(_) => Ok(Transformed::no(expr)),
        comparison => clamp_comparison(comparison, schema),
    }
}

/// A comparison that needs nanoseconds clamps far values instead. Two of those would be equal, so
/// only one side may have any.
fn clamp_comparison(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let mut are_far = Vec::new();
    let clamped = expr.clone().map_children(|mut operand| {
        // Other rules clamp a cast.
        let is_cast = matches!(operand, Expr::Cast(_)) && extent_of(&operand) > Extent::Fine;
        are_far.push(clamp(&mut operand, schema) || is_cast);
        Ok(Transformed::yes(operand))
    })?;
    Ok(if are_far[0] && are_far[1..].contains(&true) { Transformed::no(expr) } else { clamped })
}

/// Clamps the results that are computed from coarse columns. Returns whether there are any.
fn clamp(time: &mut Expr, schema: &DFSchema) -> bool {
    let (mut converter, mut micros) =
        (Converter { schema, has_coarse_column: false }, time.clone());
    let target @ DataType::Timestamp(Nanosecond, _) = converter.type_of(time) else { return false };
    if converter.convert(&mut micros) && converter.has_coarse_column {
        *time = Mode::Compared.cast(micros, target);
        return true;
    }
    choices(time).into_iter().fold(false, |is_far, choice| clamp(choice, schema) | is_far)
}

/// The operands of which an operation returns one.
fn choices(time: &mut Expr) -> Vec<&mut Expr> {
    match time {
        Expr::Case(case) => {
            let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
            results.chain(&mut case.else_expr).map(Box::as_mut).collect()
        }
        Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "greatest" | "least") => {
            call.args.iter_mut().collect()
        }
        _ => Vec::new(),
    }
}

struct Converter<'a> {
    schema: &'a DFSchema,
    /// Whether a column is no longer cast to nanoseconds.
    has_coarse_column: bool,
}

impl Converter<'_> {
    fn type_of(&self, value: &Expr) -> DataType {
        value.get_type(self.schema).unwrap_or(DataType::Null)
    }

    /// Rounds a point in time down to microseconds. Returns whether that keeps its value.
    fn convert(&mut self, time: &mut Expr) -> bool {
        let given = self.type_of(time);
        let is_exact = if is_coarse(&given) {
            self.has_coarse_column |= time.any_column_refs();
            true
        } else if implicit::is_cast(time) && self.type_of(as_written(time)).is_string() {
            *time = match as_written(time) {
                text @ Expr::Literal(..) if extent_of(text) == Extent::Far => text.clone(),
                _ => time.clone(),
            };
            time.as_literal().is_some() || extent_of(time) == Extent::Near
        } else {
            self.convert_operands(time).unwrap_or_else(|| extent_of(time) == Extent::Near)
        };
        let zone = if let DataType::Timestamp(_, zone) = given { zone } else { None };
        let target = DataType::Timestamp(Microsecond, zone);
        if ![&target, &DataType::Null].contains(&&self.type_of(time)) {
            *time = cast(std::mem::take(time), target);
        }
        is_exact
    }

    fn convert_all<'e>(&mut self, times: impl Iterator<Item = &'e mut Expr>) -> bool {
        times.fold(true, |is_exact, time| self.convert(time) & is_exact)
    }

    /// `None` if the operation has to be computed in nanoseconds.
    fn convert_operands(&mut self, time: &mut Expr) -> Option<bool> {
        if let (Expr::Cast(inner), true) = (&*time, implicit::is_cast(time)) {
            *time = inner.expr.as_ref().clone();
            return Some(self.convert(time));
        }
        let all = choices(time);
        if !all.is_empty() {
            return Some(self.convert_all(all.into_iter()));
        }
        match time {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Plus | Operator::Minus, right }) => {
                if !matches!(self.type_of(right), DataType::Time64(_)) {
                    return self.has_whole_micros(right).then(|| self.convert(left));
                }
                **right = cast(right.as_ref().clone(), INTERVAL);
                Some(self.convert(left) && self.has_whole_micros(right))
            }
            Expr::ScalarFunction(call) => match (call.func.name(), &mut call.args[..]) {
                ("at_time_zone", [time, _]) if self.type_of(time).is_temporal() => {
                    Some(self.convert(time))
                }
                ("date_trunc", [_, time]) if self.type_of(time).is_temporal() => {
                    self.convert(time);
                    Some(true)
                }
                ("date_bin", [width, times @ ..])
                    if self.has_whole_micros(width)
                        && times.iter().all(|time| self.type_of(time).is_temporal())
                        && times.get(1).is_none_or(|it| extent_of(it) == Extent::Near) =>
                {
                    self.convert_all(times.iter_mut());
                    Some(true)
                }
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether a value is a constant interval without nanoseconds.
    fn has_whole_micros(&self, span: &Expr) -> bool {
        let mut written = span;
        while let Expr::Cast(cast) = written {
            written = &cast.expr;
        }
        let constant = written.as_literal().and_then(|value| match value.data_type().is_string() {
            true => cast_constant(value, &INTERVAL),
            false => (value.data_type() == INTERVAL).then(|| value.clone()),
        });
        self.type_of(span) == INTERVAL
            && constant.is_some_and(|it| extent_of(&lit(it)) == Extent::Near)
    }
}
