//! Column profiles: what the sampled rows have in common, so that a row that differs stands out.

use swath_common::values::parse;

use crate::csv::sniff::sample::Record;
use crate::text::type_inference::ValueKind;

/// The number of values that decide whether a column is typed.
const VALUES_MAX: usize = 20;

/// Whether a cell is a number, a date, a time or a boolean.
pub(in crate::csv) fn is_typed_value(cell: &str) -> bool {
    match cell.as_bytes() {
        [b'0'..=b'9', rest @ ..] if rest.iter().all(u8::is_ascii_digit) => true,
        _ if parse::starts_with_plain_word(cell) => false,
        _ => ValueKind::classify(cell) == ValueKind::Typed || super::sums::is_amount(cell),
    }
}

/// How many of the first values of a column are typed, and how many are strings.
fn count_kinds<'a>(rows: impl Iterator<Item = &'a Record<'a>>, idx: usize) -> (usize, usize) {
    let values =
        rows.map(|row| row.cell(idx)).filter(|cell| ValueKind::classify(cell) != ValueKind::Null);
    values.take(VALUES_MAX).fold((0, 0), |(typed, strings), cell| match is_typed_value(cell) {
        true => (typed + 1, strings),
        false => (typed, strings + 1),
    })
}

/// Whether a column has values, and none of them is a string.
pub(super) fn is_typed(rows: &[&Record<'_>], idx: usize) -> bool {
    let cells = rows.iter().map(|row| row.cell(idx));
    let mut values = cells.filter(|cell| ValueKind::classify(cell) != ValueKind::Null).peekable();
    values.peek().is_some() && values.all(is_typed_value)
}

/// Like [`is_typed`], for rows that may still include units and footers.
pub(in crate::csv) fn is_mostly_typed(rows: &[Record<'_>], idx: usize) -> bool {
    let (typed, strings) = count_kinds(rows.iter(), idx);
    typed > 0 && typed >= strings
}

/// Whether a cell holds nothing, or only a dash in place of a value.
pub(super) fn is_vacant(cell: &str) -> bool {
    cell.bytes().all(|byte| byte == b'-')
}

/// Whether `row` is vacant in a column in which all `others` have a value.
pub(super) fn has_gap(row: &Record<'_>, others: &[&Record<'_>]) -> bool {
    (0..others.first().map_or(0, |first| first.values.len())).any(|idx| {
        is_vacant(row.cell(idx)) && others.iter().all(|other| !is_vacant(other.cell(idx)))
    })
}
