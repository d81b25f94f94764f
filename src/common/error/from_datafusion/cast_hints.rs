//! Hints for a string that cannot be cast to a number or a timestamp.
//!
//! Invariant: following a hint never gives a wrong value. Only one value of the column is known
//! here, so an expression removes only the characters that this value has, and fails on others.

use super::Error;
use crate::units::is_usual_null_word;

const UNITS: [&str; 6] = ["$", "€", "£", "¥", "%", " "];
const INTEGER_TYPES: [&str; 5] = ["BIGINT", "INTEGER", "SMALLINT", "TINYINT", "HUGEINT"];

pub(super) fn try_cast_hint(target: &str) -> String {
    format!("to get NULL for such values: TRY_CAST(x AS {target})")
}

/// Adds the hints for a failed cast. TRY_CAST is not suggested for a string that is a number or a
/// date in some notation, because it would drop that value.
pub(super) fn hint_cast(error: Error, value: &str, target: &str) -> Error {
    let is_integer = INTEGER_TYPES.contains(&target);
    if is_usual_null_word(value) {
        let hint = "among the numbers or dates of a file this value is read as NULL by default; \
                    test it with x IS NOT NULL";
        return error.hint(hint).hint(try_cast_hint(target));
    }
    if target == "DATE" && !date_formats(value).is_empty() {
        return error.hint(timestamp_hint(value));
    }
    let is_numeric =
        is_integer || ["DOUBLE", "REAL", "DECIMAL"].iter().any(|it| target.starts_with(it));
    if !is_numeric || !looks_numeric(value) {
        return error.hint(try_cast_hint(target));
    }
    if is_integer && value.parse::<f64>().is_ok() {
        return error.hint("for fractions and very large numbers: x::DOUBLE");
    }
    // Other values may have a fraction.
    let target = if is_integer { "DOUBLE" } else { target };
    let hints = number_cleanups(value).into_iter();
    hints.fold(error, |error, (purpose, cleaned)| {
        error.hint(format!("{purpose}: {cleaned}::{target}"))
    })
}

/// Whether a string has digits, and otherwise only separators, signs and units.
fn looks_numeric(value: &str) -> bool {
    value.contains(|c: char| c.is_ascii_digit()) && !value.contains(char::is_alphabetic)
}

/// A value and the expression over `x` that computes it, changed in step.
#[derive(Clone)]
struct Cleanup {
    value: String,
    expr: String,
}

impl Cleanup {
    fn replace(self, from: &str, to: &str) -> Self {
        if !self.value.contains(from) {
            return self;
        }
        let expr = format!("replace({}, '{from}', '{to}')", self.expr);
        Cleanup { value: self.value.replace(from, to), expr }
    }
}

/// An expression for each reading of `$1,234.50`, `(12)`, `1.234,50` or `1,234`, with its purpose.
fn number_cleanups(value: &str) -> Vec<(&'static str, String)> {
    let start = Cleanup { value: value.to_string(), expr: "x".to_string() };
    let plain = UNITS.iter().fold(start, |cleanup, unit| cleanup.replace(unit, ""));
    let plain = plain.replace("(", "-").replace(")", "").replace("\u{2212}", "-");
    let (whole, fraction) = plain.value.split_once('.').unwrap_or((&plain.value, ""));
    let has_groups = !fraction.contains(',') && whole.split(',').skip(1).all(|it| it.len() == 3);
    let (whole, fraction) = plain.value.split_once(',').unwrap_or((&plain.value, "."));
    let has_decimal_comma =
        !fraction.contains('.') && whole.split('.').skip(1).all(|it| it.len() == 3);
    let readings = [
        ("if the comma separates thousands", has_groups, plain.clone().replace(",", "")),
        (
            "if the comma is a decimal separator",
            has_decimal_comma,
            plain.clone().replace(".", "").replace(",", "."),
        ),
    ];
    let mut readings: Vec<_> = (readings.into_iter())
        .filter(|(_, fits, cleanup)| {
            *fits && cleanup.expr != "x" && cleanup.value.parse::<f64>().is_ok()
        })
        .map(|(purpose, _, cleanup)| (purpose, cleanup.expr))
        .collect();
    if let [(purpose, _)] = &mut readings[..] {
        *purpose = "to remove the formatting";
    }
    readings
}

/// The hint for a string that is not a timestamp in the standard format.
pub(super) fn timestamp_hint(value: &str) -> String {
    match &date_formats(value)[..] {
        [] => "to parse another format: strptime(x, '%d %B %Y')".to_string(),
        [format] => format!(
            "use strptime(x, '{format}'), or for a column of a file: dateformat => '{format}'"
        ),
        formats => {
            let calls = formats.iter().map(|format| format!("strptime(x, '{format}')"));
            format!(
                "the order of day, month and year is ambiguous; use {}; for a column of a file, \
                 set dateformat",
                calls.collect::<Vec<_>>().join(" or ")
            )
        }
    }
}

/// The common formats in which a string is a valid date.
fn date_formats(value: &str) -> Vec<&'static str> {
    const FORMATS: [&str; 13] = [
        "%d/%m/%Y",
        "%m/%d/%Y",
        "%d.%m.%Y",
        "%d-%m-%Y",
        "%m-%d-%Y",
        "%Y/%m/%d",
        "%d/%m/%y",
        "%m/%d/%y",
        "%y/%m/%d",
        "%d %b %Y",
        "%d-%b-%Y",
        "%b %d, %Y",
        "%b %d %Y",
    ];
    // The parser also accepts a two-digit year for %Y.
    let is_short = value.rsplit(['/', '-', '.']).next().is_some_and(|last| last.len() == 2);
    let starts_with_year = value.trim().find('/') == Some(4);
    FORMATS
        .into_iter()
        .filter(|format| !is_short || !format.ends_with("%Y"))
        .filter(|format| format.starts_with("%Y") == starts_with_year)
        .filter(|format| !format.starts_with("%y") || value.trim().find('/') == Some(2))
        .filter(|format| chrono::NaiveDate::parse_from_str(value.trim(), format).is_ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(value: &str, target: &str, expected: &[&str]) {
        assert_eq!(hint_cast(Error::data(""), value, target).hints(), expected);
    }

    #[test]
    fn hints_keep_signs_and_name_both_readings() {
        check("$10.50", "DOUBLE", &["to remove the formatting: replace(x, '$', '')::DOUBLE"]);
        check(
            "(2.25)",
            "DOUBLE",
            &["to remove the formatting: replace(replace(x, '(', '-'), ')', '')::DOUBLE"],
        );
        check("1,5", "BIGINT", &["to remove the formatting: replace(x, ',', '.')::DOUBLE"]);
        check(
            "1,234",
            "DOUBLE",
            &[
                "if the comma separates thousands: replace(x, ',', '')::DOUBLE",
                "if the comma is a decimal separator: replace(x, ',', '.')::DOUBLE",
            ],
        );
        check("12-", "DOUBLE", &[]);
        check("1.5", "BIGINT", &["for fractions and very large numbers: x::DOUBLE"]);
        check("about 2", "DOUBLE", &["to get NULL for such values: TRY_CAST(x AS DOUBLE)"]);
    }

    #[test]
    fn ambiguous_dates_get_both_formats() {
        assert_eq!(date_formats("01/02/2024"), ["%d/%m/%Y", "%m/%d/%Y"]);
        assert_eq!(date_formats("01/02/24"), ["%d/%m/%y", "%m/%d/%y", "%y/%m/%d"]);
        assert_eq!(date_formats("25/02/2024"), ["%d/%m/%Y"]);
    }
}
