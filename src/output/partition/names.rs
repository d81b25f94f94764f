//! The names of partition directories: `key=value`, escaped as Hive escapes them.
//!
//! A name does not record the type of its value, and programs format the same value differently
//! (`true` and `True`, a timestamp with `T` or a space). So Parquet files record which keys were
//! strings, and new rows join an existing directory with the same value.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use chrono::Utc;
use datafusion::arrow::compute::kernels::cast_utils::{
    string_to_datetime, string_to_time_nanoseconds,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use percent_encoding::{CONTROLS, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use swath_common::platform::paths::escape_name;
use swath_common::values::parse::{DateOrder, parse_date};

/// The value in the directory name of rows whose key is NULL.
const NULL_DIRECTORY: &str = "__HIVE_DEFAULT_PARTITION__";
/// What is written as `%XX` in the name of a directory, besides control characters. Hive and Spark
/// decode each `%XX` as one character, so they would misread escaped UTF-8.
const ESCAPED: &str = "\"#%'*/:=?\\{}[]^";
/// The entry in the metadata of a file's Arrow schema that lists its VARCHAR keys, escaped and
/// separated by `/`.
const VARCHAR_KEYS: &str = "swath.varchar_partition_keys";

/// The key and the value of a directory named `key=value`; NULL is `None`.
pub fn key_and_value(directory: &str) -> Option<(String, Option<String>)> {
    decode_name(directory).map(|(key, value)| (key.into_owned(), value.map(Cow::into_owned)))
}

/// [`key_and_value`], which copies only what has escapes.
pub fn decode_name(directory: &str) -> Option<(Cow<'_, str>, Option<Cow<'_, str>>)> {
    let (key, value) = directory.split_once('=')?;
    let decoded = |text| percent_decode_str(text).decode_utf8_lossy();
    Some((decoded(key), (value != NULL_DIRECTORY).then(|| decoded(value))))
}

/// Whether a value is a word that some programs, such as DuckDB 1.4, write for a missing key. It is
/// NULL unless the key has strings, which the reader of the dataset decides.
pub fn is_null_partition_word(value: &str) -> bool {
    matches!(value, "NULL" | "null")
}

/// The lowercase key of a directory whose value is a null word without escapes.
pub fn null_word_key(directory: &str) -> Option<String> {
    directory.split_once('=').filter(|(_, value)| is_null_partition_word(value))?;
    key_and_value(directory).map(|(key, _)| key.to_ascii_lowercase())
}

/// Gives `key=NULL` the standard name of the NULL partition, if its key is one of `null_word_keys`.
pub(crate) fn resolve_null_word(directory: &str, null_word_keys: &BTreeSet<String>) -> String {
    match null_word_key(directory) {
        Some(key) if null_word_keys.contains(&key) => format(&key, None),
        _ => directory.to_string(),
    }
}

/// Whether a string of digits is an identifier, such as a postal code, rather than a number,
/// whatever its key is. For two digits, see [`is_code_of_key`].
pub fn is_code(value: &str) -> bool {
    value.starts_with('+') || value.starts_with('0') && value.len() > "01".len()
}

/// The usual names of keys whose numbers are padded to two digits.
pub const DATE_PARTS: [&str; 10] =
    ["quarter", "month", "week", "day", "hour", "minute", "mm", "dd", "hh", "hr"];
/// Abbreviations, translations and rarer parts.
const OTHER_DATE_PARTS: &str = "d date dom dow dt dy h m mi min mn mnth mo mon mth q qtr sec \
    second ss w wk ww y year yr yy dia giorno heure hora jour mes mese mois monat stunde woche";

/// Whether a value is an identifier under this key: `state=06` is, and `month=06` is not.
pub fn is_code_of_key(key: &str, value: &str) -> bool {
    is_code(value) || matches!(value.as_bytes(), [b'0', b'0'..=b'9']) && !names_date_part(key)
}

fn names_date_part(key: &str) -> bool {
    let is_date_part = |word: &str| {
        let mut long = DATE_PARTS.into_iter().filter(|part| part.len() > "mm".len());
        long.any(|part| word.starts_with(part) || word.ends_with(part))
            || DATE_PARTS.into_iter().chain(OTHER_DATE_PARTS.split(' ')).any(|part| part == word)
    };
    key.to_lowercase().split(|c: char| !c.is_alphabetic()).any(is_date_part)
}

/// The name `key=value`, escaped so that a reader gets the value back.
pub fn format(key: &str, value: Option<&str>) -> String {
    let value = match value {
        None => NULL_DIRECTORY.to_string(),
        // An escaped first character tells these strings from a missing value.
        Some(text) if text == NULL_DIRECTORY || is_null_partition_word(text) => {
            format!("%{:02X}{}", text.as_bytes()[0], &text[1..])
        }
        Some(text) => escape(text),
    };
    escape_name(format!("{}={value}", escape(key)))
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() || ESCAPED.contains(character) {
            let mut bytes = [0; 4];
            escaped
                .extend(utf8_percent_encode(character.encode_utf8(&mut bytes), NON_ALPHANUMERIC));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// The name that the first release gave a partition directory: it also escaped all non-ASCII bytes.
pub(crate) fn legacy_name(name: &str) -> String {
    utf8_percent_encode(name, CONTROLS).to_string()
}

/// Records in the metadata of a schema which of the columns `keys` are strings.
pub(crate) fn record_varchar_keys(schema: &Schema, keys: &[usize]) -> SchemaRef {
    let keys = keys.iter().map(|at| schema.field(*at));
    let strings = keys.filter(|key| value_type(key).is_string());
    let names: Vec<String> = strings.map(|key| escape(key.name())).collect();
    let mut schema = schema.clone();
    if !names.is_empty() {
        schema.metadata.insert(VARCHAR_KEYS.to_string(), names.join("/"));
    }
    Arc::new(schema)
}

/// Whether the schema of a file records that a partition key was written from strings.
pub fn is_varchar_key(schema: &Schema, key: &str) -> bool {
    let key = escape(key);
    let names = schema.metadata().get(VARCHAR_KEYS);
    names.is_some_and(|names| names.split('/').any(|name| name.eq_ignore_ascii_case(&key)))
}

pub(crate) fn value_type(key: &Field) -> &DataType {
    match key.data_type() {
        DataType::Dictionary(_, values) => values,
        other => other,
    }
}

/// The canonical values of `keys` in the first directories of a path. `None` if the path does not
/// start with these keys.
pub(crate) fn partition_id(
    path: &str,
    keys: &[Field],
    null_word_keys: &BTreeSet<String>,
) -> Option<Vec<Option<String>>> {
    let mut directories = path.split('/');
    let value_of = |key: &Field| {
        let (name, value) = key_and_value(&resolve_null_word(directories.next()?, null_word_keys))?;
        let canonical = |value: String| match value.parse::<i128>() {
            Ok(number) if value_type(key).is_integer() && !is_code(&value) => number.to_string(),
            _ => canonical_value(&value, value_type(key)).unwrap_or(value),
        };
        name.eq_ignore_ascii_case(key.name()).then(|| value.map(canonical))
    };
    keys.iter().map(value_of).collect()
}

/// One string for all representations of a value; `None` if only identical names are known to
/// match.
pub(super) fn canonical_value(value: &str, data_type: &DataType) -> Option<String> {
    match data_type {
        DataType::Boolean => Some(value.to_ascii_lowercase()),
        DataType::Date32 => parse_date(value.as_bytes(), DateOrder::Iso).map(|it| it.to_string()),
        DataType::Time32(_) | DataType::Time64(_) => {
            string_to_time_nanoseconds(value).ok().map(|nanos| nanos.to_string())
        }
        DataType::Timestamp(..) => canonical_timestamp(value),
        _ if data_type.is_floating() || data_type.is_decimal() => {
            let has_fraction = value.contains('.') && !value.contains(['e', 'E']);
            let trimmed = value.trim_end_matches('0').trim_end_matches('.');
            Some(if has_fraction { trimmed } else { value }.to_string())
        }
        _ => None,
    }
}

fn canonical_timestamp(value: &str) -> Option<String> {
    const MINUTES_END: usize = "2024-01-01 10:00".len();
    // Arrow requires the seconds.
    let value = match value.split_at_checked(MINUTES_END) {
        Some((minutes, rest)) if !rest.starts_with(':') => format!("{minutes}:00{rest}"),
        _ => value.to_string(),
    };
    let instant = string_to_datetime(&Utc, &value).ok()?;
    Some(format!("{}.{}", instant.timestamp(), instant.timestamp_subsec_nanos()))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn representations_of_one_value_are_equal() {
        let check = |data_type: &DataType, a: &str, b: &str, is_same: bool| {
            let (a, b) = (canonical_value(a, data_type), canonical_value(b, data_type));
            assert_eq!(a.is_some() && a == b, is_same, "{a:?} and {b:?}");
        };
        let timestamp = DataType::Timestamp(TimeUnit::Second, None);
        check(&timestamp, "2024-03-09T06:00:00", "2024-03-09 06:00", true);
        check(&timestamp, "2024-03-09T05:00:00Z", "2024-03-09T06:00:00+01:00", true);
        check(&timestamp, "2024-03-09T06:00:00", "2024-03-09T06:00:00.5", false);
        check(&DataType::Boolean, "true", "True", true);
        check(&DataType::Float64, "20.0", "20", true);
        check(&DataType::Float64, "20.0", "2", false);
        check(&DataType::Float64, "1.5e20", "1.5e2", false);
        check(&DataType::Utf8, "1.1", "1.10", false);
    }
}
