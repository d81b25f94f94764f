//! Notes about suspicious CSV values: two-digit years, UTC offsets, repeated headers, and prose
//! that was split at a comma.
//!
//! These cases are ambiguous, so a note says how the values were read and, where there is one,
//! which option changes that. Only [`share_number_hints`] affects the inferred types.

use datafusion::arrow::datatypes::DataType;
use swath_common::notes::{FileNote, NoteKind, NoteTag};
use swath_common::units;
use swath_common::values::parse::{parse_fields, starts_with_plain_word};

use super::sample::{Record, is_text};
use crate::csv::dialect::CsvOptions;
use crate::text::encoding::Detected;
use crate::text::type_inference::{Evidence, NumberHints};

/// Reports an encoding that is only a guess.
pub(in crate::csv) fn report_encoding(detected: Detected, file_name: &str) -> Option<FileNote> {
    let name = detected.encoding.name();
    let message = || format!("{file_name}: not valid UTF-8; guessed the encoding {name}");
    detected.guessed.then(|| FileNote::new(NoteKind::Encoding, message()))
}

/// Shares the number notation between columns, so that `1.000` beside a column with `2,50` is a
/// thousand.
pub(super) fn share_number_hints(
    evidence: &mut [Evidence],
    delimiter: Option<u8>,
    notes: &mut Vec<FileNote>,
) {
    let mut hints = NumberHints {
        comma_delimited: delimiter == Some(b','),
        semicolon_delimited: delimiter == Some(b';'),
        ..NumberHints::default()
    };
    evidence.iter_mut().for_each(|column| column.add_number_hints(hints));
    evidence.iter().for_each(|column| hints.merge(column.number_hints()));
    evidence.iter_mut().for_each(|column| column.add_number_hints(hints));
    let has_commas = |column: &Evidence| {
        !column.is_text() && column.number_example().is_some_and(|number| number.contains(','))
    };
    if hints.decimal_comma || evidence.iter().any(has_commas) {
        // The commas are inside numbers, so they are not delimiters.
        notes.retain(|note| note.tag != Some(NoteTag::OtherDelimiter(Some(b','))));
    }
}

/// Reports that lines such as `Smith, John` may be one column.
pub(super) fn report_prose(
    records: &[Record<'_>],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_prose =
        |record: &Record<'_>| matches!(&record.values[..], [_, second] if second.starts_with(' '));
    if records.len() > 1 && records.iter().all(is_prose) && evidence.iter().all(is_text) {
        let line = records[0].values.join(",");
        let note = FileNote::new(
            NoteKind::Dialect,
            format!("{file_name}: `{line}` was split at the comma"),
        );
        notes.push(
            note.with_options("to read each line as one value", "delim => '\\t', header => false"),
        );
    }
}

/// Reports the UTC offsets of a column, and its dates that stay VARCHAR.
pub(super) fn report_values<'a, I: Iterator<Item = &'a str>>(
    values: impl Fn() -> I,
    name: &str,
    evidence: &Evidence,
    options: &CsvOptions,
    file_name: &str,
) -> Option<FileNote> {
    let decision = evidence.decide();
    match decision.data_type {
        DataType::Timestamp(_, Some(_)) => report_offset(values(), name, file_name),
        DataType::Utf8View
            if !decision.ambiguous_order && options.notation.date_format.is_none() =>
        {
            let first = values().next().filter(|first| !starts_with_plain_word(first))?;
            let all = |fits: &dyn Fn(&str) -> bool| values().all(fits);
            match first.starts_with(|c: char| c.is_ascii_digit()) {
                true => report_short_years(&all, name, file_name),
                false => report_months(&all, first, name),
            }
        }
        _ => None,
    }
}

/// Whether all values of a column pass a test.
type AllValues<'a> = dyn Fn(&dyn Fn(&str) -> bool) -> bool + 'a;

/// Reports timestamps with a UTC offset, whose date and hour change when they are converted.
fn report_offset<'a>(
    mut values: impl Iterator<Item = &'a str>,
    name: &str,
    file_name: &str,
) -> Option<FileNote> {
    let offset = values.find_map(|value| {
        if value.ends_with('Z') || value.ends_with("+00:00") || value.ends_with("+00") {
            return None;
        }
        let time = &value[value.find(':')?..];
        let offset = time[time.find(['+', '-'])?..].split(' ').next()?;
        offset.bytes().any(|byte| matches!(byte, b'1'..=b'9')).then_some(offset)
    })?;
    let message = format!(
        "{file_name}: `{name}` has the UTC offset {offset}; its timestamps were converted to UTC"
    );
    Some(FileNote::new(NoteKind::Dialect, message).about([name]))
}

/// Reports that a repeated header, as in concatenated files, is read as a row.
pub(super) fn report_repeated_header(
    header: &Record<'_>,
    data: &[Record<'_>],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_again = |record: &Record<'_>| {
        let pairs = record.values.iter().zip(&header.values);
        // Concatenated files keep their byte order marks.
        record.values.len() == header.values.len()
            && pairs
                .into_iter()
                .all(|(value, name)| value.trim_start_matches(units::BOM) == &**name)
    };
    if data.iter().any(is_again) {
        let message = format!("{file_name}: a row has the same values as the header");
        notes.push(FileNote::new(NoteKind::Dialect, message));
    }
}

/// A note for months such as `Jan 2024`, which are not read as dates.
fn report_months(all: &AllValues<'_>, first: &str, name: &str) -> Option<FileNote> {
    let fits = |value: &str, format: &str| {
        parse_fields(value, format).is_some_and(|parts| parts.year() > Some(999))
    };
    let formats = ["%b %Y", "%B %Y", "%b-%Y"];
    let format = formats.into_iter().find(|format| all(&|value| fits(value, format)))?;
    let example = units::quote_literal(first);
    let message = format!(
        "`{name}` has months without a day, such as {example}, and is read as VARCHAR; to \
         convert them: strptime(\"{name}\", '{format}')"
    );
    Some(FileNote::tagged(NoteKind::DateOrder, NoteTag::ReadAsString, message).about([name]))
}

/// Reports dates that stay VARCHAR because their century (`12/31/45`) or day would be a guess.
fn report_short_years(all: &AllValues<'_>, name: &str, file_name: &str) -> Option<FileNote> {
    const DATES: [&str; 9] = [
        "%m/%d/%y", "%d/%m/%y", "%y/%m/%d", "%d.%m.%y", "%y.%m.%d", "%m-%d-%y", "%d-%m-%y",
        "%y-%m-%d", "%d-%b-%y",
    ];
    const TIMES: [&str; 5] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p"];
    let fits = |value: &str, format: &str| match format.contains(' ') {
        true => chrono::NaiveDateTime::parse_from_str(value, format).is_ok(),
        false => chrono::NaiveDate::parse_from_str(value, format).is_ok(),
    };
    let may_be_one = |value: &str| {
        ("1-1-99".len()..="31-Dec-99 12:00:00 PM".len()).contains(&value.len())
            && value.bytes().take(3).any(|byte| matches!(byte, b'/' | b'.' | b'-'))
    };
    if !all(&may_be_one) {
        return None;
    }
    let formats = TIMES.iter().flat_map(|time| DATES.map(|date| format!("{date}{time}")));
    let formats = formats.filter(|format| all(&|value| fits(value, format)));
    let formats: Vec<String> = formats.map(|format| format!("'{format}'")).collect();
    let option = if formats.last()?.contains(' ') { "timestampformat" } else { "dateformat" };
    let message = format!(
        "{file_name}: `{name}` has two-digit years and was read as VARCHAR; to read it as dates \
         from 1969 to 2068: {option} => {}",
        formats.join(" or ")
    );
    Some(FileNote::tagged(NoteKind::DateOrder, NoteTag::ReadAsString, message).about([name]))
}
