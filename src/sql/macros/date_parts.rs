//! The calls in which a date part such as 'month' selects a built-in macro.
//!
//! A part that is computed for each row becomes a CASE with one call per part, so that it has
//! exactly the meaning of the literal.

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::{DataType, ExactNumberInfo, Expr};
use swath_common::error::{Error, ErrorCode};
use swath_common::zone::canonical_name;
use swath_functions::datetime::parts::{PART_NAME, canonical_date_part, unit_of_date_part};

use super::builtin::find_builtin;
use super::switch::case_of;
use crate::ast::build;
use crate::ast::inspect::{text_in, unparenthesized};

/// Date parts that DataFusion does not have. Each is a macro of the same name.
const MACRO_PARTS: [&str; 9] = [
    "decade",
    "century",
    "millennium",
    "era",
    "julian",
    "yearweek",
    "timezone",
    "timezone_hour",
    "timezone_minute",
];

/// Date parts that DataFusion extracts.
const NATIVE_PARTS: [&str; 16] = [
    "year",
    "quarter",
    "month",
    "week",
    "day",
    "hour",
    "minute",
    "second",
    "millisecond",
    "microsecond",
    "nanosecond",
    "dow",
    "isodow",
    "doy",
    "isoyear",
    "epoch",
];

/// The name of the macro that extracts a date part, if DataFusion cannot extract it.
pub(super) fn extraction_macro(part: &str) -> Option<String> {
    Some(canonical_date_part(part)).filter(|part| MACRO_PARTS.contains(&part.as_str()))
}

/// Rewrites `extract(part FROM x)` to `date_part('part', x)` if DataFusion may not know the part.
pub(super) fn rewrite_extract(expr: &mut Expr) {
    let Expr::Extract { field, expr: from, .. } = expr else { return };
    let written = field.to_string().to_lowercase();
    if !NATIVE_PARTS.contains(&written.as_str()) {
        let part = build::text(written.trim_matches(['\'', '"']));
        *expr = build::call("date_part", [part, from.as_ref().clone()]);
    }
}

/// Rewrites a call of `date_part`, `date_diff` or `date_sub` whose part is not a string literal.
pub(super) fn rewrite_computed_part(function: &str, args: &[Expr]) -> Option<Expr> {
    let (part, times) = args.split_first()?;
    let is_extraction = match (function, times) {
        ("date_part" | "datepart", [_]) => true,
        ("date_diff" | "datediff" | "date_sub" | "datesub", [_, _]) => false,
        _ => return None,
    };
    let call = |part: Expr| build::call(function, std::iter::once(part).chain(times.to_vec()));
    match part {
        Expr::Value(value) if build::text_of(&value.value).is_some() => None,
        _ if !is_extraction && unquoted_unit(part).is_some() => None,
        Expr::Array(parts) if is_extraction => {
            let fields = parts.elem.iter().flat_map(|part| [part.clone(), call(part.clone())]);
            Some(build::call("named_struct", fields))
        }
        _ => {
            let mut names = [&NATIVE_PARTS[..], &MACRO_PARTS[..]].concat();
            names.retain(|name| {
                is_extraction || find_builtin(&difference_macro_of(function, name), 2).is_some()
            });
            let branches = names.iter().map(|name| {
                let value = call(build::text(*name));
                let value = match is_extraction {
                    true => build::cast(value, DataType::Double(ExactNumberInfo::None)),
                    false => value,
                };
                (build::text(*name), value)
            });
            let name = build::call(PART_NAME, [part.clone(), build::text(names.join(","))]);
            Some(case_of(Some(name), branches, None))
        }
    }
}

/// The name of the macro that `date_diff(part, ..)` or `date_sub(part, ..)` expands to. There is no
/// such macro if the part is invalid.
pub(super) fn difference_macro(function: &str, part: &Expr) -> String {
    let part = match part {
        Expr::Value(value) => value.value.clone().into_string(),
        other => unquoted_unit(other),
    };
    difference_macro_of(function, &part.unwrap_or_default())
}

/// The unit in `datediff(day, a, b)`. Other names are columns, including abbreviations: `m` is the
/// month in SQL Server and the minute in DuckDB.
fn unquoted_unit(part: &Expr) -> Option<String> {
    const UNITS: &str = "year quarter month week day hour minute second millisecond microsecond";
    let Expr::Identifier(name) = super::without_annotation(part) else { return None };
    let lower = name.value.to_lowercase();
    let unit = lower.strip_suffix('s').unwrap_or(&lower);
    let is_unit = name.quote_style.is_none() && UNITS.split(' ').any(|known| known == unit);
    is_unit.then(|| unit.to_string())
}

fn difference_macro_of(function: &str, part: &str) -> String {
    let prefix = if function.ends_with("diff") { "date_diff" } else { "date_sub" };
    format!("{prefix}_{}", unit_of_date_part(part))
}

/// Whether the third argument of `time_bucket` is a string that names a time zone, not an origin.
pub(super) fn is_time_zone(start: &Expr) -> bool {
    // A misspelled name gets the error for an unknown time zone.
    text_in(unparenthesized(start)).is_some_and(|text| {
        canonical_name(text).parse::<Tz>().is_ok()
            || text.contains('/') && text.starts_with(char::is_alphabetic)
    })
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
