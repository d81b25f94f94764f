//! Interval literals that DataFusion cannot parse: quarters, a time of day such as `04:05:06`, and
//! a count that is a number or an expression instead of a string.

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{BinaryOperator, DateTimeField, Expr, Interval, Value};
use regex::{Captures, Regex};

use crate::sql::ast::build;
use crate::sql::desugar::syntax::text_in;

/// An interval whose units the planner knows, and whose number is a text.
pub(super) fn rewrite_interval(interval: &Interval) -> Option<Expr> {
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
            Value::SingleQuotedString(text) if unit.is_none() => units_in(text)?,
            Value::Number(number, _) => number.clone(),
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

/// An interval in units that the planner has no names for, or with a time, in those that it has.
fn units_in(text: &str) -> Option<String> {
    static QUARTERS: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"(?i)(-?[0-9]+(?:\.[0-9]+)?)\s*quarters?").ok());
    let months = QUARTERS.as_ref()?.replace_all(text, |found: &Captures<'_>| {
        found[1]
            .parse::<f64>()
            .map_or_else(|_| found[0].to_string(), |count| format!("{} months", count * 3.0))
    });
    clock_in(&months).or_else(|| (months != text).then(|| months.into_owned()))
}

/// `1 day 04:05:06` as `1 day 4 hours 5 minutes 6 seconds`.
fn clock_in(text: &str) -> Option<String> {
    static CLOCK: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"^(.*?)(-?)(\d+):(\d+)(?::(\d+(?:\.\d+)?))?\s*$").ok());
    let found = CLOCK.as_ref()?.captures(text)?;
    let (before, sign) = (found[1].trim(), &found[2]);
    let seconds = found.get(5).map_or("0", |seconds| seconds.as_str());
    let (hours, minutes) = (&found[3], &found[4]);
    let clock = format!("{sign}{hours} hours {sign}{minutes} minutes {sign}{seconds} seconds");
    Some(if before.is_empty() { clock } else { format!("{before} {clock}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_may_end_with_a_time() {
        let check = |text: &str, expected: Option<&str>| {
            assert_eq!(units_in(text).as_deref(), expected, "{text}");
        };
        check("1 day 04:05:06.5", Some("1 day 04 hours 05 minutes 06.5 seconds"));
        check("-4:05", Some("-4 hours -05 minutes -0 seconds"));
        check("1 day", None);
        check("1 quarter 1:00", Some("3 months 1 hours 00 minutes 0 seconds"));
        check("0.5 quarters", Some("1.5 months"));
    }
}
