//! The values of one column: which cells are typed, and which are text that a notation applies to.
//!
//! Type inference and decoding both ask [`ColumnCells::value`], so they cannot disagree.

use std::borrow::Cow;

use swath_common::values::parse::{FormattedNumber, Notation, parse_interval};

use super::SheetLayout;
use super::cells::{Cell, Kind, Strings};
use super::sheet::Sheet;

/// What a cell means in a column that is not VARCHAR.
pub(super) enum Value<'a> {
    /// A value of this kind, in SQL notation.
    Typed(Kind, Cow<'a, str>),
    /// Text that is read as a CSV field would be.
    Text(&'a str),
    /// Text that must not be converted, because its scale could differ from that of the column.
    Unreadable,
}

/// What the typed cells of a column say about its text cells.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ColumnCells {
    pub(super) has_percentages: bool,
    pub(super) has_numbers: bool,
    /// Some number is too large to be a share of a whole.
    pub(super) has_large_numbers: bool,
    has_durations: bool,
    /// The decimal separator that the user specified.
    decimal: Option<u8>,
}

impl ColumnCells {
    /// One for each column of the table.
    pub(super) fn collect(sheet: &Sheet, layout: &SheetLayout) -> Vec<Self> {
        let empty = ColumnCells { decimal: layout.decimal, ..ColumnCells::default() };
        let mut columns = vec![empty; layout.columns.len()];
        for (idx, cell) in data_cells(sheet, layout) {
            columns[idx].has_percentages |= cell.kind == Kind::Percent;
            columns[idx].has_numbers |= cell.kind.is_number();
            if cell.kind == Kind::Number && !columns[idx].has_large_numbers {
                let number = sheet.strings.text(cell).parse::<f64>();
                columns[idx].has_large_numbers = number.is_ok_and(|it| it.abs() > 1.0);
            }
        }
        // A total that is a duration counts too, although its row is skipped.
        for cell in sheet.cells_in_rows(layout.rows.first().map_or(0, |run| run.start), u32::MAX) {
            let idx = (cell.position.1 - layout.columns.start) as usize;
            if let Some(column) = columns.get_mut(idx) {
                column.has_durations |= cell.kind == Kind::Duration;
            }
        }
        columns
    }

    /// Among percentages, the text `40%` is 0.4. Among durations, the text `30:15` is one too.
    pub(super) fn value<'a>(&self, cell: &Cell, strings: &'a Strings) -> Value<'a> {
        let text = strings.text(cell);
        match cell.kind {
            Kind::Text if self.has_percentages && text.contains('%') => {
                let fraction = parse_percentage(text, self.decimal);
                fraction.map_or(Value::Unreadable, |it| Value::Typed(Kind::Percent, it.into()))
            }
            Kind::Text
                if self.has_durations && text.contains(':') && parse_interval(text).is_some() =>
            {
                Value::Typed(Kind::Duration, text.into())
            }
            Kind::Time if self.has_durations => Value::Typed(Kind::Duration, text.into()),
            // Leading zeros make a number a code, as they do in a CSV field.
            Kind::Text | Kind::Padded => Value::Text(text),
            kind => Value::Typed(kind, text.into()),
        }
    }
}

/// The cells of the data rows, each with the index of its column in the table.
pub(super) fn data_cells<'a>(
    sheet: &'a Sheet,
    layout: &'a SheetLayout,
) -> impl Iterator<Item = (usize, &'a Cell)> + 'a {
    let cells = layout.rows.iter().flat_map(move |run| sheet.cells_in_rows(run.start, run.end - 1));
    let cells = cells.filter(move |cell| layout.columns.contains(&cell.position.1));
    cells.map(move |cell| ((cell.position.1 - layout.columns.start) as usize, cell))
}

/// The fraction that a percentage stands for, unless it has two readings, as `1,250%` has.
fn parse_percentage(text: &str, decimal: Option<u8>) -> Option<String> {
    let notation = Notation::default();
    let number = FormattedNumber::parse(text, &notation).filter(|it| it.unit == Some("%"))?;
    let read = |decimal: u8| {
        let (plain, _) = number.read(decimal, &notation)?;
        // Dividing by 100 would round a second time.
        format!("{}e-2", String::from_utf8(plain).ok()?.replace(',', ".")).parse::<f64>().ok()
    };
    let fraction = match decimal {
        Some(decimal) => read(decimal)?,
        None if text.contains(',') => read(b'.').xor(read(b','))?,
        None => read(b'.')?,
    };
    Some(fraction.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentages_become_fractions() {
        let cases = [
            ("40%", None, Some("0.4")),
            ("-1.1 %", None, Some("-0.011")),
            ("12,5%", None, Some("0.125")),
            ("1,250%", None, None),
            ("1,250%", Some(b'.'), Some("12.5")),
            ("about 5%", None, None),
        ];
        for (text, decimal, expected) in cases {
            assert_eq!(parse_percentage(text, decimal).as_deref(), expected, "{text}");
        }
    }
}
