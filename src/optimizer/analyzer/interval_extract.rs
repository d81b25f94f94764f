//! EXTRACT from a timestamp difference: the difference is days plus a time of day, so
//! `extract(hour FROM a - b)` is less than 24, even after it has become an interval.
//!
//! DataFusion returns the total hours, minutes and seconds. `extract(day ...)` and
//! `extract(epoch ...)` are totals in SQL too, but DataFusion drops the fraction of the latter.

use datafusion::arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};

use crate::functions::operators;
use crate::optimizer::rule::ExprRule;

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
    if let Expr::Cast(given) = &expr {
        return Ok(match given.expr.get_type(schema)? {
            DataType::Duration(_) => {
                let nanos = cast(*given.expr.clone(), DataType::Duration(TimeUnit::Nanosecond));
                Transformed::yes(operators::days_and_rest().call(vec![nanos]))
            }
            _ => Transformed::no(expr),
        });
    }
    let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
    let [Expr::Literal(part, _), elapsed] = &call.args[..] else {
        return Ok(Transformed::no(expr));
    };
    let part = part.try_as_str().flatten().unwrap_or_default().to_lowercase();
    match elapsed.get_type(schema) {
        Ok(DataType::Duration(_)) => {}
        Ok(DataType::Interval(IntervalUnit::MonthDayNano)) if part == "epoch" => {
            return Ok(Transformed::yes(
                operators::seconds_of_interval().call(vec![elapsed.clone()]),
            ));
        }
        _ => return Ok(Transformed::no(expr)),
    }
    if part == "epoch" {
        let nanos = cast(elapsed.clone(), DataType::Duration(TimeUnit::Nanosecond));
        let nanos = cast(cast(nanos, DataType::Int64), DataType::Float64);
        return Ok(Transformed::yes(nanos / lit(1_000_000_000_f64)));
    }
    let count: i64 = match part.trim_end_matches('s') {
        "hour" => 24,
        "minute" => 60,
        "second" => 60,
        "millisecond" => 60_000,
        "microsecond" => 60_000_000,
        _ => return Ok(Transformed::no(expr)),
    };
    let count = ScalarValue::from(count).cast_to(&expr.get_type(schema)?)?;
    Ok(Transformed::yes(expr % lit(count)))
}
