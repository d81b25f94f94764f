//! Interval literals that DataFusion cannot parse or misreads: quarters, a time such as `04:05:06`,
//! fractions of months, and a count that is a number or an expression instead of a string.

use datafusion::arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use datafusion::sql::sqlparser::ast::{BinaryOperator, DateTimeField, Expr, Interval, Value};
use swath_common::values::parse::parse_interval;

use crate::ast::build;
use crate::ast::inspect::text_in;

/// The same interval as a string in units that DataFusion reads correctly.
pub(in crate::desugar) fn rewrite_interval(interval: &Interval) -> Option<Expr> {
    let unit = interval.leading_field.as_ref();
    let text = match interval.value.as_ref() {
        // `INTERVAL '2' QUARTER`
        value if unit == Some(&DateTimeField::Quarter) => {
            let count = match text_in(value) {
                Some(text) => build::signed_number(text.trim())?,
                None => value.clone(),
            };
            return Some(multiply_interval("3 months", count));
        }
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) if unit.is_none() => in_basic_units(text)?,
            Value::Number(number, _) => number.replace('_', ""),
            _ => return None,
        },
        value => return Some(multiply_interval(&format!("1 {}", unit?), value.clone())),
    };
    let value = Box::new(Expr::Value(Value::SingleQuotedString(text).into()));
    Some(Expr::Interval(Interval { value, ..interval.clone() }))
}

/// `(INTERVAL 'unit' * (count))`
fn multiply_interval(unit: &str, count: Expr) -> Expr {
    build::nested(build::binary(
        build::interval(unit),
        BinaryOperator::Multiply,
        build::nested(count),
    ))
}

/// An interval in months, days and nanoseconds, unless Arrow reads the string correctly as it is.
fn in_basic_units(text: &str) -> Option<String> {
    let interval = parse_interval(text)?;
    let (months, days, nanos) = (interval.months, interval.days, interval.nanoseconds);
    (parse_interval_month_day_nano(text).ok() != Some(interval))
        .then(|| format!("{months} months {days} days {nanos} nanoseconds"))
}
