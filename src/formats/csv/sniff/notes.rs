//! Notes about suspicious CSV values: decimal commas, thousands separators, two-digit years, UTC
//! offsets, repeated headers, and prose that was split at a comma.
//!
//! These cases are ambiguous, so a note says how the values were read and, where there is one,
//! which option changes that. Only [`check_numbers_with_commas`] also changes the inferred types.

use datafusion::arrow::datatypes::DataType;

use super::sample::{Record, is_text, values_of};
use crate::common::notes::{FileNote, NoteKind, NoteTag};
use crate::common::units;
use crate::formats::text::parse::{Notation, number_shape};
use crate::formats::text::type_inference::Evidence;

/// Says which columns are numbers with commas, and keeps `1.000` beside decimal commas from being 1.
pub(super) fn check_numbers_with_commas(
    records: &[Record],
    names: &[String],
    evidence: &mut [Evidence],
    is_split_by_commas: bool,
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let european = Notation { decimal: b',', thousands: Some(b'.'), ..Notation::default() };
    let american = Notation { thousands: Some(b','), ..Notation::default() };
    let values = |idx: usize| values_of(records, idx);
    let is_number = |value: &str, notation: &Notation| {
        let plain = notation.ungrouped(value.as_bytes());
        plain.is_some_and(|plain| number_shape(&plain, notation.decimal).is_some())
    };
    let are_numbers = |idx, notation| values(idx).all(|value| is_number(value, notation));
    let has_commas = |idx: &usize| {
        evidence[*idx].decide().data_type == DataType::Utf8View
            && values(*idx).any(|value| value.contains(','))
            && (are_numbers(*idx, &european) || are_numbers(*idx, &american))
    };
    let columns: Vec<usize> = (0..names.len()).filter(has_commas).collect();
    let Some(first) = columns.first() else { return };
    let all_are = |notation| columns.iter().all(|idx| are_numbers(*idx, notation));
    let (are_decimal, are_groups) = (all_are(&european), all_are(&american));
    if are_decimal && !(are_groups && is_split_by_commas) {
        for (idx, evidence) in evidence.iter_mut().enumerate() {
            let is_grouped = |value: &str| value.contains('.') && is_number(value, &european);
            if values(idx).any(is_grouped) && are_numbers(idx, &european) {
                evidence.force_text();
            }
        }
    }
    // What commas are is known now.
    notes.retain(|note| note.tag != Some(NoteTag::OtherDelimiter(Some(b','))));
    let call = |options: &str| format!("read_csv('{file_name}', {options})");
    // Points are named only where they part thousands: elsewhere they may be decimal ones, or part an address.
    let has_points = columns.iter().any(|idx| values(*idx).any(|value| value.contains('.')));
    let decimal =
        call(if has_points { "decimal => ',', thousands => '.'" } else { "decimal => ','" });
    let groups = call("thousands => ','");
    let (what, cure) = match (are_decimal, are_groups) {
        (true, false) => ("decimal commas", decimal),
        (false, true) => ("commas as thousands separators", groups),
        _ => (
            "commas",
            format!("{groups} if the comma is a thousands separator, otherwise {decimal}"),
        ),
    };
    notes.push(FileNote::tagged(
        NoteKind::Dialect,
        NoteTag::ReadAsString,
        format!(
            "{file_name}: `{}` has {what} and was read as VARCHAR; to read it as numbers: {cure}",
            names[*first]
        ),
    ));
}

/// Says of numbers with three digits behind each point that the points may part thousands: in files with semicolons
/// they often do.
pub(super) fn report_thousands_periods(
    records: &[Record],
    names: &[String],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_grouped = |value: &str| {
        let (whole, rest) = value.split_once('.').unwrap_or((value, ""));
        let digits = whole.trim_start_matches('-');
        (1..=3).contains(&digits.len()) && !digits.starts_with('0') && rest.len() == 3
    };
    for (idx, (name, column)) in names.iter().zip(evidence).enumerate() {
        let values = || values_of(records, idx);
        if column.decide().data_type == DataType::Float64
            && values().count() > 1
            && values().all(is_grouped)
            && let Some(first) = values().next()
        {
            let note = format!(
                "{file_name}: `{name}` has three digits after every period, and {first} was read \
                 as a decimal number; if the period is a thousands separator: \
                 read_csv('{file_name}', decimal => ',', thousands => '.')"
            );
            notes.push(FileNote::new(NoteKind::Dialect, note));
        }
    }
}

/// Says of lines such as `Smith, John` that they may be one column.
pub(super) fn report_prose(
    records: &[Record],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_prose =
        |record: &Record| matches!(&record.values[..], [_, second] if second.starts_with(' '));
    if records.len() > 1 && records.iter().all(is_prose) && evidence.iter().all(is_text) {
        let note = format!(
            "{file_name}: `{}` was split at the comma; if each line is one value: delim => '\\t', \
             header => false",
            records[0].values.join(",")
        );
        notes.push(FileNote::new(NoteKind::Dialect, note));
    }
}

/// Says of times with an offset from UTC that they are cut into days there.
pub(super) fn report_offsets(
    records: &[Record],
    names: &[String],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_zoned = |evidence: &Evidence| {
        matches!(evidence.decide().data_type, DataType::Timestamp(_, Some(_)))
    };
    for (idx, name) in names.iter().enumerate().filter(|(idx, _)| is_zoned(&evidence[*idx])) {
        let offset = records.iter().filter_map(|record| {
            let value = record.values.get(idx)?.trim();
            let at = value.rfind(['+', '-']).filter(|at| *at > "2024-01-01".len())?;
            value[at + 1..].bytes().any(|byte| matches!(byte, b'1'..=b'9')).then_some(&value[at..])
        });
        if let Some(offset) = offset.into_iter().next() {
            let note = format!(
                "{file_name}: `{name}` has the UTC offset {offset}; its timestamps were \
                 converted to UTC"
            );
            notes.push(FileNote::new(NoteKind::Dialect, note));
        }
    }
}

/// Says of a header that comes again, as where files were put together, that it is a row there.
pub(super) fn report_repeated_header(
    header: &Record,
    data: &[Record],
    names: &[String],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_again = |record: &&Record| {
        let pairs = record.values.iter().zip(&header.values);
        // Files with a byte order mark keep it where they are put together.
        record.values.len() == header.values.len()
            && pairs.into_iter().all(|(value, name)| value.trim_start_matches(units::BOM) == name)
    };
    if let Some(again) = data.iter().find(is_again) {
        let (name, value) = (&names[0], &header.values[0]);
        let condition = match again.values[0] == *value {
            true => format!("<> {}", units::quote_literal(value)),
            false => format!("NOT LIKE {}", units::quote_literal(&format!("%{value}"))),
        };
        let note = format!(
            "{file_name}: a repeated header was read as a data row; to exclude it: WHERE \
             \"{name}\" {condition}"
        );
        notes.push(FileNote::new(NoteKind::Dialect, note));
    }
}

/// Says of dates such as `12/31/45` that they stay text: their century would be a guess.
pub(super) fn report_short_years(
    records: &[Record],
    names: &[String],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    const DATES: [&str; 7] =
        ["%m/%d/%y", "%d/%m/%y", "%d.%m.%y", "%m-%d-%y", "%d-%m-%y", "%y-%m-%d", "%d-%b-%y"];
    const TIMES: [&str; 5] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p"];
    let fits = |value: &str, format: &str| match format.contains(' ') {
        true => chrono::NaiveDateTime::parse_from_str(value, format).is_ok(),
        false => chrono::NaiveDate::parse_from_str(value, format).is_ok(),
    };
    for (idx, (name, column)) in names.iter().zip(evidence).enumerate() {
        let decision = column.decide();
        if decision.data_type != DataType::Utf8View || decision.ambiguous_order {
            continue;
        }
        let values: Vec<&str> = values_of(records, idx).collect();
        let may_be_one = |value: &&str| {
            value.len() <= "31-Dec-99 12:00:00 PM".len()
                && value.starts_with(|c: char| c.is_ascii_digit())
        };
        if values.is_empty() || !values.iter().all(may_be_one) {
            continue;
        }
        let formats = TIMES.iter().flat_map(|time| DATES.map(|date| format!("{date}{time}")));
        let formats = formats.filter(|format| values.iter().all(|value| fits(value, format)));
        let formats: Vec<String> = formats.map(|format| format!("'{format}'")).collect();
        let has_times = formats.iter().any(|format| format.contains(' '));
        let option = if has_times { "timestampformat" } else { "dateformat" };
        if !formats.is_empty() {
            notes.push(FileNote::tagged(
                NoteKind::DateOrder,
                NoteTag::ReadAsString,
                format!(
                    "{file_name}: `{name}` has two-digit years and was read as VARCHAR; to read \
                     it as dates from 1969 to 2068: {option} => {}",
                    formats.join(" or ")
                ),
            ));
        }
    }
}
