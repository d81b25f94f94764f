//! Draws a [`Table`].
//!
//! If it has all rows, long values wrap, and columns that do not fit continue below. Otherwise, or
//! if that would take too many lines, it is a preview with one line for each row.
//!
//! Invariant: every omission is marked where it is, and the footer says how to see the rest.

use std::collections::HashSet;
use std::fmt;

use comfy_table::{
    Attribute, Cell, CellAlignment, ColumnConstraint, ContentArrangement, ContentLineStyle,
    LineStyle, Row, TableStyle as Lines, Width,
};
use swath_common::units::{format_count, format_counted};
use swath_common::word_wrap::{self, split_at_width};
use unicode_width::UnicodeWidthStr;

use super::fold::FOLDED_COLUMN_COUNT;
use super::layout::{self, Overflow, Slot, Widths};
use super::table::{Table, TableContent, TableStyle};

/// A string column is not truncated below this width.
const VALUE_WIDTH_MIN: usize = 10;
/// Values up to this width, such as the names of people, are not wrapped.
const UNWRAPPED_WIDTH_MAX: usize = 24;
/// A wrapped column has room for its longest word, up to this width.
const WORD_WIDTH_MAX: usize = 20;
/// The name of a column, or of a type that is not nested, is not truncated below this width.
const NAME_WIDTH_MIN: usize = 16;
/// Wrapped values may fill this many screens. Beyond that, each is cut off so that one is enough.
const WRAPPED_SCREENS_MAX: usize = 3;
/// The statistics of a few columns are all shown if they fill no more screens than this.
const SUMMARY_SCREENS_MAX: usize = 2;
const ELLIPSIS: &str = "…";

const LIGHT: Lines = Lines::new()
    .header_lines(ContentLineStyle::none().junction('│'))
    .header_separator(LineStyle::none().fill('─').junction('┼'))
    .content_lines(ContentLineStyle::none().junction('│'));
const BOXED: Lines = Lines::new()
    .top_border(LineStyle::new('┌', '─', '┬', '┐'))
    .header_lines(ContentLineStyle::new('│', '│', '│'))
    .header_separator(LineStyle::new('├', '─', '┼', '┤'))
    .content_lines(ContentLineStyle::new('│', '│', '│'))
    .bottom_border(LineStyle::new('└', '─', '┴', '┘'));

/// The lines of a table above its footer, and what they lack.
struct Body {
    lines: Vec<String>,
    column_count: usize,
    has_cut_values: bool,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = match self.options.width {
            _ if self.columns.is_empty() => self.complete(Vec::new()),
            Some(width)
                if let Some(height) = self.options.height
                    && self.options.content == TableContent::Columns
                    && self.row_count > self.options.rows_within(height) =>
            {
                match self.draw_folded(width, height) {
                    Some(body) => body,
                    None => return self.without_middle(self.options.rows_within(height)).fmt(f),
                }
            }
            Some(width) => self.draw_wrapped(width).unwrap_or_else(|| self.draw_preview(width)),
            None => {
                self.complete(self.draw(&layout::unlimited(&self.widths(Overflow::Truncate)), None))
            }
        };
        body.lines.iter().chain(&self.footer(&body)).try_for_each(|line| writeln!(f, "{line}"))
    }
}

impl Table {
    fn complete(&self, lines: Vec<String>) -> Body {
        Body { lines, column_count: self.columns.len(), has_cut_values: false }
    }

    /// All columns with wrapped values, if all rows are shown and there is room.
    fn draw_wrapped(&self, available: usize) -> Option<Body> {
        if self.hidden_row_count() > 0 {
            return None;
        }
        let height = self.options.height.unwrap_or(usize::MAX);
        let widths = self.widths(Overflow::Wrap);
        let bands = layout::bands(&widths, available, self.row_count > 1);
        let [only] = &bands[..] else {
            let screens = if self.is_summary() { SUMMARY_SCREENS_MAX } else { 1 };
            let height = height.saturating_mul(screens);
            let drawn = bands.iter().map(|band| self.draw(band, Some(height)));
            // An empty line separates the bands.
            let lines = drawn.take(height).collect::<Vec<_>>().join(&String::new());
            return (lines.len() < height).then(|| self.complete(lines));
        };
        let lines_max = height.saturating_mul(WRAPPED_SCREENS_MAX);
        let lines = self.draw(only, Some(lines_max));
        if lines.len() < lines_max {
            return Some(self.complete(lines));
        }
        let row_height = height.saturating_sub(self.options.frame_height()) / self.row_count.max(1);
        let lines = self.draw(only, Some(row_height.max(1)));
        Some(Body { has_cut_values: true, ..self.complete(lines) })
    }

    fn is_summary(&self) -> bool {
        self.options.content == TableContent::Summary
    }

    fn draw_folded(&self, available: usize, height: usize) -> Option<Body> {
        let folded = self.fold(height)?;
        let body = folded.draw_preview(available);
        let is_whole = body.column_count == folded.columns.len();
        is_whole.then_some(Body { column_count: FOLDED_COLUMN_COUNT, ..body })
    }

    fn draw_preview(&self, available: usize) -> Body {
        let front_count = |count: usize| if self.is_summary() { count } else { count.div_ceil(2) };
        let slots = layout::omit(&self.widths(Overflow::Truncate), available, front_count);
        let columns = slots.iter().filter_map(|slot| match *slot {
            Slot::Column { index, width } => Some((index, width)),
            Slot::Omitted => None,
        });
        Body {
            lines: self.draw(&slots, None),
            column_count: columns.clone().count(),
            has_cut_values: columns
                .into_iter()
                .any(|(index, width)| self.value_width(index) > width),
        }
    }

    fn values(&self, index: usize) -> impl Iterator<Item = &str> + Clone {
        self.rows().map(move |row| row[index].as_deref().unwrap_or(self.options.null()))
    }

    fn value_width(&self, index: usize) -> usize {
        self.values(index).map(str::width).max().unwrap_or(0)
    }

    pub(super) fn widths(&self, overflow: Overflow) -> Vec<Widths> {
        let of_column = |index: usize| {
            let column = &self.columns[index];
            let has_header = usize::from(self.options.header);
            let name = has_header * column.name.width();
            let type_name = has_header * column.type_name.width();
            let value = self.value_width(index);
            let words = self.values(index).flat_map(|value| value.split(' ')).map(str::width);
            let value_min = match overflow {
                _ if !column.can_truncate => value,
                Overflow::Truncate => VALUE_WIDTH_MIN,
                Overflow::Wrap if value <= UNWRAPPED_WIDTH_MAX => value,
                Overflow::Wrap => words.max().unwrap_or(0).clamp(VALUE_WIDTH_MIN, WORD_WIDTH_MAX),
            };
            let header_min = name.max(if column.is_nested { 0 } else { type_name });
            let natural = value.max(name).max(type_name);
            let minimum = value_min.max(header_min.min(NAME_WIDTH_MIN)).min(natural);
            Widths { natural, value, minimum }
        };
        (0..self.columns.len()).map(of_column).collect()
    }

    /// `12,345 rows (14 shown), 19 columns (7 shown).`, and how to see the rest.
    fn footer(&self, body: &Body) -> Vec<String> {
        let mut text = format_counted(self.row_count as u64, "row");
        let mut is_complete = !body.has_cut_values;
        if self.hidden_row_count() > 0 {
            text += &format!(" ({} shown)", format_count(self.rows().count() as u64));
            is_complete = false;
        }
        if body.column_count < self.columns.len() {
            let total = format_counted(self.columns.len() as u64, "column");
            text += &format!(", {total} ({} shown)", body.column_count);
            is_complete = false;
        } else if body.has_cut_values {
            text += ", long values cut";
        }
        let (Some(hint), Some(width), false) = (self.options.hint, self.options.width, is_complete)
        else {
            return vec![text];
        };
        let mut lines = word_wrap::Lines::new("", 0, width);
        lines.push_words(&format!("{text}."));
        lines.push_whole(hint);
        lines.finish()
    }

    /// Draws some columns. With a `row_height`, values wrap to at most that many lines, and
    /// otherwise they are truncated.
    fn draw(&self, slots: &[Slot], row_height: Option<usize>) -> Vec<String> {
        let mut table = comfy_table::Table::new();
        table.set_content_arrangement(ContentArrangement::Disabled);
        table.set_truncation_indicator(ELLIPSIS);
        table.load_style(if self.options.style == TableStyle::Box { BOXED } else { LIGHT });
        if self.options.color {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        if self.options.header {
            table.set_header(slots.iter().map(|slot| self.header_cell(*slot)));
        }
        let columns = Vec::from_iter(slots.iter().map(|slot| self.cells(*slot, row_height)));
        let mut columns = Vec::from_iter(columns.into_iter().map(Vec::into_iter));
        for position in 0..=self.rows().count() {
            if position == self.head.len() && self.hidden_row_count() > 0 {
                table.add_row(slots.iter().map(|slot| self.aligned(Cell::new("·"), *slot)));
            }
            if let Some(cells) = columns.iter_mut().map(Iterator::next).collect::<Option<Vec<_>>>()
            {
                let mut row = Row::from(cells);
                row.max_height(row_height.unwrap_or(usize::MAX));
                table.add_row(row);
            }
        }
        for (column, slot) in table.column_iter_mut().zip(slots) {
            if let (Slot::Column { width, .. }, Some(_)) = (slot, row_height) {
                let padded = u16::try_from(width + 2).unwrap_or(u16::MAX);
                column.set_constraint(ColumnConstraint::Absolute(Width::Fixed(padded)));
            }
        }
        table.lines().map(|line| line.trim_end().to_string()).collect()
    }

    fn header_cell(&self, slot: Slot) -> Cell {
        let Slot::Column { index, width } = slot else { return Cell::new(ELLIPSIS) };
        let column = &self.columns[index];
        let [name, type_name] = [&column.name, &column.type_name].map(|it| truncate_end(it, width));
        self.aligned(Cell::new(format!("{name}\n{type_name}")), slot)
    }

    /// The cells of one column.
    fn cells(&self, slot: Slot, row_height: Option<usize>) -> Vec<Cell> {
        let Slot::Column { index, width } = slot else {
            return vec![Cell::new(ELLIPSIS); self.rows().count()];
        };
        let keeps_ends = row_height.is_none() && self.differ_at_end(index, width);
        let cell = |value: Option<&str>| match (value, row_height) {
            // What cannot be among the lines is not worth wrapping.
            (Some(text), Some(height)) => {
                Cell::new(truncate_end(text, (width + 1).saturating_mul(height.saturating_add(1))))
            }
            (Some(text), None) if keeps_ends => Cell::new(truncate_start(text, width)),
            (Some(text), None) => Cell::new(truncate_end(text, width)),
            (None, _) if self.options.color => {
                Cell::new(self.options.null()).add_attribute(Attribute::Dim)
            }
            (None, _) => Cell::new(self.options.null()),
        };
        self.rows().map(|row| self.aligned(cell(row[index].as_deref()), slot)).collect()
    }

    fn aligned(&self, cell: Cell, slot: Slot) -> Cell {
        match slot {
            Slot::Column { index, .. } if self.columns[index].is_right_aligned => {
                cell.set_alignment(CellAlignment::Right)
            }
            _ => cell,
        }
    }

    /// Whether the ends of the values tell more of them apart than their starts, as with the paths
    /// of one directory.
    fn differ_at_end(&self, index: usize, width: usize) -> bool {
        let distinct_count = |truncate: fn(&str, usize) -> String| {
            HashSet::<String>::from_iter(self.values(index).map(|it| truncate(it, width))).len()
        };
        self.value_width(index) > width
            && distinct_count(truncate_start) > distinct_count(truncate_end)
    }
}

/// Truncates a string to a display width, and marks that with an ellipsis.
pub fn truncate_end(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_string();
    }
    split_at_width(text, width.saturating_sub(1)).0.to_string() + ELLIPSIS
}

/// Like [`truncate_end`], but keeps the end of the string.
fn truncate_start(text: &str, width: usize) -> String {
    let reverse = |text: &str| text.chars().rev().collect::<String>();
    reverse(&truncate_end(&reverse(text), width))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};

    use super::*;
    use crate::TableOptions;

    fn draw(columns: &[Vec<String>], width: usize, height: usize) -> String {
        let columns = columns.iter().enumerate().map(|(idx, values)| {
            (format!("c{idx}"), Arc::new(StringArray::from(values.clone())) as ArrayRef)
        });
        let batch = RecordBatch::try_from_iter(columns).expect("a batch");
        let options = TableOptions {
            width: Some(width),
            height: Some(height),
            hint: Some("See all."),
            ..TableOptions::default()
        };
        Table::format_batches(&batch.schema(), &[batch], &options)
    }

    #[test]
    fn truncation_keeps_the_distinguishing_end_of_values() {
        let paths = (0..9).map(|idx| format!("data/sales/{idx}.csv")).collect();
        let shown = draw(&[paths], 14, 8);
        assert!(shown.contains("…les/0.csv") && shown.contains("…les/8.csv"), "{shown}");
    }

    /// Each word is unique, so it can be told whether all are there.
    #[test]
    fn a_table_fits_and_shows_all_or_says_how_to() {
        for (width, height) in [(40, 12), (80, 20), (160, 46)] {
            for row_count in [0, 1, 2, 5, 14, 15, 100] {
                for column_count in [1, 2, 5, 30] {
                    for word_count in [1, 4, 60] {
                        let value = |column, row| {
                            let words =
                                (0..word_count).map(|idx| format!("é{column}-{row}-{idx}!"));
                            Vec::from_iter(words).join(" ")
                        };
                        let columns = Vec::from_iter((0..column_count).map(|column| {
                            Vec::from_iter((0..row_count).map(|row| value(column, row)))
                        }));
                        let shown = draw(&columns, width, height);
                        assert!(shown.lines().all(|line| line.width() <= width), "{shown}");
                        let mut words = columns.iter().flatten().flat_map(|it| it.split(' '));
                        let has_all_columns = shown.matches("varchar").count() >= column_count;
                        let is_complete = has_all_columns && words.all(|it| shown.contains(it));
                        assert_eq!(is_complete, !shown.contains("See all."), "{shown}");
                        let lines_max = if is_complete { 3 * height } else { height + 1 };
                        assert!(shown.lines().count() <= lines_max, "{shown}");
                    }
                }
            }
        }
    }
}
