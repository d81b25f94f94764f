//! String casts in SQL format: timestamps and lists to strings, and strings to dates and
//! timestamps.
//!
//! Arrow writes `2024-01-01T10:00:00` and cannot parse `2024-01-01 10:00`. Runs after type
//! coercion, so that the implicit casts of comparisons and `||` are present.

use std::borrow::Cow;
use std::sync::LazyLock;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, ExprSchemable, ScalarUDF, cast, lit};
use regex::Regex;

use crate::functions::cast::nested_to_string;
use crate::functions::datetime;
use crate::optimizer::rule::ExprRule;

/// A timestamp to the minute, and a zone.
static TO_THE_MINUTE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"^\s*(\d{4}-\d{2}-\d{2}[ T]\d{2}:\d{2})(\s*(?:Z|[+-]\d{2}(?::?\d{2})?)?)\s*$").ok()
});

/// The rule.
pub(crate) const RULE: ExprRule = ExprRule {
    name: "string_casts",
    is_wanted: crate::optimizer::is_cast,
    change: |expr, schema| Ok(rewrite_cast(expr, schema)),
};

fn rewrite_cast(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Some((inner, into)) = crate::optimizer::cast_parts(&mut expr) else {
        return Transformed::no(expr);
    };
    match into {
        DataType::Timestamp(_, zone) => {
            let has_zone = zone.is_some();
            if let Some(text) = text_of(inner) {
                let spelled = match has_zone {
                    true => with_seconds(text).unwrap_or_else(|| text.to_string()),
                    false => datetime::clock_of(text).into_owned(),
                };
                *inner = lit(spelled);
            } else if !has_zone && inner.get_type(schema).is_ok_and(|given| given.is_string()) {
                let text = cast(std::mem::take(inner), DataType::Utf8View);
                *inner = datetime::clock_text().call(vec![text]);
            } else {
                return Transformed::no(expr);
            }
            Transformed::yes(expr)
        }
        DataType::Date32 => respelled(expr, schema, datetime::date_of, datetime::date_text),
        DataType::Time64(_) => respelled(expr, schema, datetime::time_of, datetime::time_text),
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View
            if inner.get_type(schema).is_ok_and(|given| {
                let is_time = matches!(
                    given,
                    DataType::Timestamp(..) | DataType::Interval(_) | DataType::Duration(_)
                );
                given.is_nested() || is_time
            }) =>
        {
            let shown = std::mem::take(inner);
            *inner = nested_to_string::shown().call(vec![shown]);
            Transformed::yes(expr)
        }
        _ => Transformed::no(expr),
    }
}

/// A cast with another spelling of its text: now if it is a literal, else by a function.
fn respelled(
    mut expr: Expr,
    schema: &DFSchema,
    spell: fn(&str) -> Cow<'_, str>,
    speller: fn() -> ScalarUDF,
) -> Transformed<Expr> {
    let Some((inner, _)) = crate::optimizer::cast_parts(&mut expr) else {
        return Transformed::no(expr);
    };
    if let Some(text) = text_of(inner) {
        *inner = lit(spell(text).into_owned());
    } else if inner.get_type(schema).is_ok_and(|given| given.is_string()) {
        let text = cast(std::mem::take(inner), DataType::Utf8View);
        *inner = speller().call(vec![text]);
    } else {
        return Transformed::no(expr);
    }
    Transformed::yes(expr)
}

fn text_of(expr: &Expr) -> Option<&str> {
    let Expr::Literal(value, _) = expr else { return None };
    value.try_as_str().flatten()
}

/// A timestamp that ends with its minute, with the seconds that it does not have.
fn with_seconds(text: &str) -> Option<String> {
    let found = TO_THE_MINUTE.as_ref()?.captures(text)?;
    Some(format!("{}:00{}", &found[1], &found[2]))
}
