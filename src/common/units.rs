//! Parsing and formatting of sizes, durations, counts, SQL literals and column names.

use std::collections::HashSet;
use std::time::Duration;

use bytesize::ByteSize;

use super::error::{Error, Result};

/// The prefix of the columns that rewrites add. Neither `*` nor a hint shows them.
pub const HIDDEN: &str = "__swath_hidden_";
/// The name of the function that reads a field of a struct. Parquet scans recognize it.
pub const STRUCT_FIELD: &str = "swath_field";
/// The Unicode byte order mark, which some editors write at the start of a file.
pub const BOM: char = '\u{feff}';
/// The same in UTF-8.
pub const BOM_BYTES: &[u8] = "\u{feff}".as_bytes();
/// Leaves room for sums of sizes.
const SIZE_MAX_BYTES: u64 = 10_u64.pow(18);

/// Whether a word means NULL in a numeric, date or boolean column of a text file.
#[inline]
pub fn is_usual_null_word(word: &str) -> bool {
    USUAL_NULL_WORDS.contains(&word)
}

pub(crate) const USUAL_NULL_WORDS: [&str; 10] =
    ["NA", "N/A", "n/a", "NULL", "null", "Null", "-", ".", "\\N", "#N/A"];

/// Makes names unique, ignoring case, by appending `_1`, `_2` and so on to duplicates.
pub fn unique_names(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut taken = HashSet::new();
    let unique = names.into_iter().map(|name| {
        let suffixed = (1..).map(|suffix| format!("{name}_{suffix}"));
        let mut candidates = std::iter::once(name.clone()).chain(suffixed);
        candidates.find(|candidate| taken.insert(candidate.to_lowercase())).unwrap_or_default()
    });
    unique.collect()
}

/// Parses a size: `512MB`, `2GiB`, `1.5 gb`, `4096`. MB is 10^6 bytes, MiB is 2^20.
///
/// # Errors
/// When the string is not a number with a known unit.
pub fn parse_bytes(text: &str) -> Result<usize> {
    match text.trim().parse::<ByteSize>() {
        Ok(ByteSize(bytes @ 1..=SIZE_MAX_BYTES)) => Ok(bytes as usize),
        _ => Err(invalid_quantity("size", text, "512MB, 2GB or 1GiB")),
    }
}

/// Parses a duration: `30s`, `1.5m`, `250ms`, `2h`. The default unit is seconds.
///
/// `humantime` would need a unit, read `5M` as five months, and panic on some large sums.
///
/// # Errors
/// When the string is not a number with a known unit.
pub fn parse_duration(text: &str) -> Result<Duration> {
    let trimmed = text.trim();
    let split = trimmed.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(trimmed.len());
    let (number, unit) = trimmed.split_at(split);
    let seconds = match unit.trim() {
        "ms" => 0.001,
        "" | "s" => 1.0,
        "m" | "min" => 60.0,
        "h" => 3600.0,
        _ => return Err(invalid_quantity("duration", text, "30s, 250ms or 2m")),
    };
    match number.parse::<f64>() {
        Ok(number) if number * seconds <= 1e9 => Ok(Duration::from_secs_f64(number * seconds)),
        _ => Err(invalid_quantity("duration", text, "30s, 250ms or 2m")),
    }
}

fn invalid_quantity(what: &str, text: &str, examples: &str) -> Error {
    Error::usage(format!("invalid {what}: {text:?}")).hint(format!("examples: {examples}"))
}

/// Formats a size with three significant digits: `1.23 GB`.
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["kB", "MB", "GB", "TB", "PB"];
    if bytes < 1000 {
        return format!("{bytes} B");
    }
    let mut value = bytes as f64 / 1000.0;
    let mut unit_idx = 0;
    while value >= 999.5 && unit_idx + 1 < UNITS.len() {
        value /= 1000.0;
        unit_idx += 1;
    }
    let decimals = if value < 9.995 { 2 } else { usize::from(value < 99.95) };
    format!("{value:.decimals$} {}", UNITS[unit_idx])
}

/// Formats a count with thousands separators: `1,234,567`.
pub fn format_count(count: u64) -> String {
    let digits = count.to_string();
    let mut shown = String::with_capacity(digits.len() + digits.len() / 3);
    for (idx, digit) in digits.chars().enumerate() {
        if idx > 0 && (digits.len() - idx).is_multiple_of(3) {
            shown.push(',');
        }
        shown.push(digit);
    }
    shown
}

/// Formats a count with its noun: `1 file`, `2 files`.
pub fn format_counted(count: u64, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{} {noun}{ending}", format_count(count))
}

/// Formats the first items of a list, and counts the others: `a, b and 3 more`.
pub fn format_first(items: impl ExactSizeIterator<Item = String>, shown_max: usize) -> String {
    let more = items.len().saturating_sub(shown_max);
    let shown = Vec::from_iter(items.take(shown_max)).join(", ");
    if more == 0 { shown } else { format!("{shown} and {} more", format_count(more as u64)) }
}

/// Formats a duration in seconds with three decimals: `1.234 s`.
pub fn format_seconds(duration: Duration) -> String {
    format!("{:.3} s", duration.as_secs_f64())
}

/// Quotes a string as a SQL literal.
pub fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_durations_read_as_written() {
        for (text, expected) in [
            ("4096", 4096),
            ("2k", 2000),
            ("2.01 kb", 2010),
            ("512MB", 512_000_000),
            ("1.5 GiB", 1_610_612_736),
        ] {
            assert_eq!(parse_bytes(text).expect("size"), expected, "{text}");
        }
        for text in ["", "lots", "0", "0.5", "-1MB", "1e3", "99999999999999999999TB"] {
            assert!(parse_bytes(text).is_err(), "{text}");
        }
        assert_eq!(parse_duration("250ms").expect("duration"), Duration::from_millis(250));
        assert_eq!(parse_duration("2m").expect("duration"), Duration::from_secs(120));
        assert!(parse_duration("soon").is_err());
    }

    #[test]
    fn sizes_and_counts_are_formatted() {
        assert_eq!(format_bytes(999), "999 B");
        assert_eq!(format_bytes(1_234_567), "1.23 MB");
        assert_eq!(format_bytes(999_999), "1.00 MB");
        assert_eq!(format_count(1_234_567), "1,234,567");
        assert_eq!(format_counted(1, "file"), "1 file");
    }
}
