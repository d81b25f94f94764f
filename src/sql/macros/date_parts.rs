//! The calls in which a date part such as 'month' selects a built-in macro.
//!
//! A part that is computed for each row becomes a CASE with one call per part, so that it has
//! exactly the meaning of the literal.

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::{DataType, ExactNumberInfo, Expr};
use swath_common::zone::canonical_name;
use swath_functions::datetime::parts::{PART_NAME, canonical_date_part};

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

/// Rewrites a call of `date_part` whose part is not a string literal.
pub(super) fn rewrite_computed_part(function: &str, args: &[Expr]) -> Option<Expr> {
    let ("date_part" | "datepart", [part, time]) = (function, args) else { return None };
    let call = |part: Expr| build::call(function, [part, time.clone()]);
    match part {
        Expr::Value(value) if build::text_of(&value.value).is_some() => None,
        Expr::Array(parts) => {
            let fields = parts.elem.iter().flat_map(|part| [part.clone(), call(part.clone())]);
            Some(build::call("named_struct", fields))
        }
        _ => {
            let names = [&NATIVE_PARTS[..], &MACRO_PARTS[..]].concat();
            let branches = names.iter().map(|name| {
                let value = call(build::text(*name));
                (build::text(*name), build::cast(value, DataType::Double(ExactNumberInfo::None)))
            });
            let name = build::call(PART_NAME, [part.clone(), build::text(names.join(","))]);
            Some(case_of(Some(name), branches, None))
        }
    }
}

/// Whether the third argument of `time_bucket` is a string that names a time zone, not an origin.
pub(super) fn is_time_zone(start: &Expr) -> bool {
    // A misspelled name gets the error for an unknown time zone.
    text_in(unparenthesized(start)).is_some_and(|text| {
        canonical_name(text).parse::<Tz>().is_ok()
            || text.contains('/') && text.starts_with(char::is_alphabetic)
    })
}
