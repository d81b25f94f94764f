//! Translation of errors that occur while rows are computed.

use std::sync::LazyLock;

use regex::Regex;

use super::cast_hints::{timestamp_hint, try_cast_hint};
use super::type_names::in_sql;
use super::{Detail, Error, ErrorCode, ErrorKind, Translation, between, lower_first, untranslated};

const TRANSLATIONS: &[Translation] = &[
    division_by_zero,
    invalid_cast,
    cast_overflow,
    decimal_overflow,
    arithmetic_overflow,
    not_null_violation,
    disk_full,
    too_many_open_files,
    missing_table,
    invalid_interval,
    scalar_subquery_rows,
    invalid_timestamp,
    nanosecond_overflow,
    field_of_scalar,
    scan_function,
];

pub(super) fn translate(text: &str) -> Error {
    let text = lower_first(text);
    let known = TRANSLATIONS.iter().find_map(|translation| translation(&text));
    known.unwrap_or_else(|| match text.contains("annot cast string") {
        true => Error::data(text)
            .with_code(ErrorCode::InvalidTextRepresentation)
            .with_detail(Detail::StringOperand),
        false => untranslated(ErrorKind::Data, &text),
    })
}

fn division_by_zero(text: &str) -> Option<Error> {
    text.starts_with("divide by zero").then(|| {
        Error::data("division by zero")
            .with_code(ErrorCode::DivisionByZero)
            .hint("to get NULL instead: TRY(a // b)")
    })
}

/// DataFusion finds this during planning, but reports it as an error of execution.
fn field_of_scalar(text: &str) -> Option<Error> {
    let rest = text.strip_prefix("cannot access field at argument ")?;
    let given = in_sql(between(rest, ": type ", " is not Struct")?);
    let error =
        Error::sql(format!("cannot access a field of {given}: it is not a struct or a map"));
    Some(error.with_code(ErrorCode::DatatypeMismatch))
}

/// A call that DataFusion could not push into a scan.
fn scan_function(text: &str) -> Option<Error> {
    let (call, _) = text.split_once(" is source dependent")?;
    let (files, column) = match call {
        "input_file_name()" => ("files of one format", "filename"),
        "file_row_index()" => ("Parquet files", "file_row_number"),
        _ => return None,
    };
    let error = Error::sql(format!("{call} works only directly on a scan of {files}"))
        .subject(call.trim_end_matches("()"));
    Some(error.with_code(ErrorCode::FeatureNotSupported).hint(format!("use the column `{column}`")))
}

fn invalid_cast(text: &str) -> Option<Error> {
    let value = between(text, "annot cast string '", "' to value of ")
        .or_else(|| between(text, "annot cast value '", "' to value of "))?
        .trim_end();
    let target = in_sql(between(text, "' to value of ", " type")?);
    Some(Error::invalid_cast_with_hints(value, &target))
}

fn cast_overflow(text: &str) -> Option<Error> {
    static PATTERN: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r"(?:an't cast value|value of) (\S+) (?:to type|is out of range) (\w+)$").ok()
    });
    let found = PATTERN.as_ref()?.captures(text)?;
    let (value, target) = (&found[1], in_sql(&found[2]));
    let error = Error::data(format!("{value} is out of range for {target}"))
        .with_code(ErrorCode::NumericOutOfRange)
        .hint(try_cast_hint(&target));
    Some(error.with_detail(Detail::CastTarget(target)))
}

fn decimal_overflow(text: &str) -> Option<Error> {
    let (value, _) = text.split_once(" is too large to store in a Decimal")?;
    let (_, max) = text.split_once("Max is ")?;
    let error =
        Error::data(format!("{value} is out of range for its DECIMAL type (maximum: {max})"))
            .with_code(ErrorCode::NumericOutOfRange);
    Some(error.hint("DECIMAL(12,2) holds ten digits before the decimal point and two after it"))
}

fn arithmetic_overflow(text: &str) -> Option<Error> {
    let words = text.strip_prefix("arithmetic overflow: ")?.split(' ');
    let error = Error::data(text).with_code(ErrorCode::NumericOutOfRange);
    Some(words.filter(|word| ["+", "-", "*"].contains(word)).fold(error, Error::subject))
}

fn not_null_violation(text: &str) -> Option<Error> {
    let name = between(text, "olumn '", "' is declared as non-nullable")?;
    // The columns of VALUES are named column1, column2, ...
    let ordinal = name.strip_prefix("column").filter(|ordinal| ordinal.parse::<usize>().is_ok());
    let column = ordinal.map_or_else(|| format!("`{name}`"), str::to_string);
    Some(Error::not_null_violation(&column))
}

fn disk_full(text: &str) -> Option<Error> {
    let causes = ["No space left on device", "quota exceeded", "ile too large"];
    causes.iter().any(|cause| text.contains(cause)).then(|| {
        Error::new(ErrorKind::Limit, "no space left in the spill directory")
            .with_code(ErrorCode::DiskFull)
            .hint("choose another directory with --spill-dir DIR, or spill less with --memory 8GB")
    })
}

fn too_many_open_files(text: &str) -> Option<Error> {
    text.contains("oo many open files").then(|| {
        Error::new(ErrorKind::Limit, "too many open files")
            .hint("raise the limit with ulimit -n 4096, or use fewer --threads")
    })
}

fn missing_table(text: &str) -> Option<Error> {
    between(text, "able '", "' doesn't exist").map(Error::undefined_table)
}

fn invalid_interval(text: &str) -> Option<Error> {
    let value = between(text, "nvalid input syntax for type interval: \"", "\"")?;
    let error = Error::invalid_cast(value, "INTERVAL").with_code(ErrorCode::InvalidDatetimeFormat);
    Some(error.hint("example: INTERVAL '1 year 2 days 03:30:00'"))
}

fn scalar_subquery_rows(text: &str) -> Option<Error> {
    text.starts_with("scalar subquery returned more than one row").then(Error::scalar_subquery_rows)
}

fn invalid_timestamp(text: &str) -> Option<Error> {
    let value = between(text, "rror parsing timestamp from '", "'")?;
    let message = format!("cannot parse '{value}' as a timestamp; expected YYYY-MM-DD HH:MM:SS");
    let error = Error::data(message).with_code(ErrorCode::InvalidDatetimeFormat);
    Some(error.with_detail(Detail::InvalidValue(value.trim().into())).hint(timestamp_hint(value)))
}

fn nanosecond_overflow(text: &str) -> Option<Error> {
    let value = between(text, "verflow converting ", " to Nanosecond").or_else(|| {
        between(text, "annot cast ", " to Timestamp(ns)").filter(|_| text.contains("representable"))
    })?;
    let message =
        format!("{value} is out of range for TIMESTAMP_NS and TIMESTAMPTZ(9) (years 1677 to 2262)");
    let error = Error::data(message).with_code(ErrorCode::DatetimeOverflow);
    Some(error.hint("TIMESTAMP and TIMESTAMPTZ have microseconds and reach the year 9999"))
}
