//! EXTRACT from an interval or a timestamp difference. The difference is days plus a time of day,
//! so `extract(hour FROM a - b)` is less than 24, even after it has become an interval.
//!
//! DataFusion returns the total hours, minutes and seconds of a difference, and drops the fraction
//! of a second from `epoch`, `millisecond` and `microsecond`.

use datafusion::arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use swath_common::time_zone::ticks_per_second;
use swath_functions::operators;

use crate::rule::ExprRule;

/// The rule.
pub(crate) const RULE: ExprRule = ExprRule {
    name: "interval_extract",
    is_wanted: may_extract_from_duration,
    change: rewrite_extract,
};

fn may_extract_from_duration(expr: &Expr) -> bool {
    match expr {
        Expr::ScalarFunction(call) => call.name() == "date_part",
        Expr::Cast(cast) => matches!(cast.field.data_type(), DataType::Interval(_)),
        _ => false,
    }
}

fn rewrite_extract(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if let Expr::Cast(cast_expr) = &expr
        && may_extract_from_duration(&expr)
    {
        return Ok(match cast_expr.expr.get_type(schema)? {
            DataType::Duration(_) => Transformed::yes(as_interval(&cast_expr.expr)),
            _ => Transformed::no(expr),
        });
    }
    let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
    let ("date_part", [Expr::Literal(part, _), span]) = (call.name(), &call.args[..]) else {
        return Ok(Transformed::no(expr));
    };
    let is_duration = match span.get_type(schema) {
        Ok(DataType::Duration(_)) => true,
        Ok(DataType::Interval(IntervalUnit::MonthDayNano)) => false,
        _ => return Ok(Transformed::no(expr)),
    };
    let part = part.try_as_str().flatten().unwrap_or_default().to_lowercase();
    let interval = || if is_duration { as_interval(span) } else { span.clone() };
    let micros = || match is_duration {
        true => ticks(span, TimeUnit::Microsecond) % lit(60_000_000_i64),
        false => operators::microseconds_of_minute().call(vec![span.clone()]),
    };
    let field = |name: &str| call.func.call(vec![lit(name), interval()]);
    let value = match part.trim_end_matches('s') {
        "epoch" if let Ok(DataType::Duration(unit)) = span.get_type(schema) => {
            cast(ticks(span, unit), DataType::Float64) / lit(ticks_per_second(unit) as f64)
        }
        "epoch" => operators::seconds_of_interval().call(vec![span.clone()]),
        "nanosecond" if is_duration => ticks(span, TimeUnit::Nanosecond) % lit(60_000_000_000_i64),
        "nanosecond" => micros() * lit(1_000_i64) + expr.clone() % lit(1_000_i64),
        "microsecond" => micros(),
        "millisecond" => micros() / lit(1_000_i64),
        "quarter" => field("month") / lit(3_i32) + lit(1_i32),
        name @ ("year" | "month") if is_duration => field(name),
        "hour" if is_duration => expr.clone() % lit(24_i32),
        "minute" | "second" if is_duration => expr.clone() % lit(60_i32),
        _ => return Ok(Transformed::no(expr)),
    };
    value.cast_to(&expr.get_type(schema)?, schema).map(Transformed::yes)
}

fn as_interval(duration: &Expr) -> Expr {
    operators::duration_to_interval().call(vec![duration.clone()])
}

fn ticks(duration: &Expr, unit: TimeUnit) -> Expr {
    cast(cast(duration.clone(), DataType::Duration(unit)), DataType::Int64)
}
