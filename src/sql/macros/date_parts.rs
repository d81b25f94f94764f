//! Date parts such as 'month': their alternative names, and the calls in which a date part selects
//! a built-in macro.

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::{DataType, Expr};

use crate::common::error::{Error, ErrorCode};
use crate::sql::ast::build;

/// Date parts that DataFusion does not have. Each is a macro of the same name.
const MACRO_PARTS: [&str; 3] = ["decade", "century", "millennium"];

/// The canonical name of a date part: `d`, `days` and `dayofmonth` become `day`.
pub(crate) fn canonical_date_part(text: &str) -> String {
    let lower = text.to_lowercase();
    let one = match lower.strip_suffix('s') {
        Some(one) if one.len() > 2 => one,
        _ => &lower,
    };
    let known = match one {
        "y" | "yr" | "yrs" => "year",
        "mon" => "month",
        "w" | "weekofyear" => "week",
        "d" | "dayofmonth" => "day",
        "dayofweek" | "weekday" => "dow",
        "dayofyear" => "doy",
        "h" | "hr" | "hrs" => "hour",
        "m" | "min" => "minute",
        "s" | "sec" => "second",
        "ms" | "msec" => "millisecond",
        "us" | "usec" => "microsecond",
        "centurie" | "cent" => "century",
        "dec" => "decade",
        other => other,
    };
    known.to_string()
}

/// The name of the macro that extracts a date part, if DataFusion cannot extract it.
pub(super) fn extraction_macro(part: &str) -> Option<String> {
    Some(canonical_date_part(part)).filter(|part| MACRO_PARTS.contains(&part.as_str()))
}

/// Rewrites `extract(century FROM x)` to `century(x)`.
pub(super) fn rewrite_extract(expr: &mut Expr) {
    if let Expr::Extract { field, expr: from, .. } = expr
        && let Some(name) = extraction_macro(&field.to_string())
    {
        *expr = build::call(&name, vec![from.as_ref().clone()]);
    }
}

/// The name of the macro that `date_diff(part, ..)` or `date_sub(part, ..)` expands to. There is no
/// such macro if the part is invalid.
pub(super) fn difference_macro(function: &str, part: &Expr) -> String {
    let part = match part {
        Expr::Value(value) => value.value.clone().into_string(),
        // `datediff(day, a, b)`, but no abbreviations: `m` is the month in SQL Server and the
        // minute in DuckDB.
        Expr::Identifier(name) => Some(name.value.to_lowercase())
            .filter(|name| canonical_date_part(name) == name.trim_end_matches('s')),
        _ => None,
    };
    let prefix = if function.ends_with("diff") { "date_diff" } else { "date_sub" };
    format!("{prefix}_{}", canonical_date_part(&part.unwrap_or_default()))
}

/// The macro for a `time_bucket` whose third argument is an offset or a time zone, not an origin.
pub(super) fn bucket_macro(start: &Expr) -> Option<&'static str> {
    match start {
        Expr::Nested(inner) | Expr::UnaryOp { expr: inner, .. } => bucket_macro(inner),
        Expr::Interval(_) | Expr::Cast { data_type: DataType::Interval { .. }, .. } => {
            Some("time_bucket_shifted")
        }
        Expr::Value(value) => {
            let text = build::text_of(&value.value)?;
            // A misspelled name gets the error for an unknown time zone.
            let is_zone = text.parse::<Tz>().is_ok()
                || text.contains('/') && text.starts_with(char::is_alphabetic);
            is_zone.then_some("time_bucket_in_zone")
        }
        _ => None,
    }
}

pub(super) fn missing_part_error(function: &str) -> Error {
    Error::sql(format!("`{function}` requires a date part as its first argument"))
        .with_code(ErrorCode::UndefinedFunction)
        .hint(format!("to count days: {function}('day', from, to)"))
}

pub(super) fn invalid_part_error(function: &str, part: &Expr) -> Error {
    Error::sql(format!("invalid date part {part} for {function}"))
        .with_code(ErrorCode::InvalidParameterValue)
        .hint("valid parts: 'year', 'quarter', 'month', 'week', 'day', 'hour', 'minute', 'second'")
}
