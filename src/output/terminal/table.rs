//! Table renderer for terminals: the first and last rows, with types under the column names, fitted
//! to the available width.
//!
//! Invariant: every omission (rows, columns, truncated values) is visibly marked.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Write};

use comfy_table::{
    Attribute, Cell, CellAlignment, ContentArrangement, ContentLineStyle, LineStyle,
    TableStyle as Lines,
};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::terminal::escape_control;
use swath_common::units::{format_count, format_counted};
use swath_common::values::display::{Values, is_number};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::format::RowWriter;

/// A string column is not truncated below this width.
const COLUMN_WIDTH_MIN: usize = 10;
/// A column name is not truncated below this width.
const NAME_WIDTH_MIN: usize = 16;
/// A table is transposed only if no column is truncated below this width.
const TRANSPOSED_WIDTH_MIN: usize = 16;
const ELLIPSIS: &str = "…";
/// A vertical layout with more lines than this is no easier to read than omitting columns.
pub const VERTICAL_LINES_MAX: usize = 200;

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

/// How a table is drawn.
#[derive(Debug, Clone)]
pub struct TableOptions {
    /// The most rows shown: half from the start, half from the end.
    pub rows_max: usize,
    /// The width of the terminal; `None` for no limit.
    pub width: Option<usize>,
    /// Whether NULL is dimmed.
    pub color: bool,
    /// Which borders are drawn.
    pub style: TableStyle,
    /// The most lines of a vertical layout, which is used if the columns do not fit or the only row
    /// would be truncated. For a single row the limit is [`VERTICAL_LINES_MAX`]. 0 disables the
    /// layout, so columns are omitted instead.
    pub vertical_lines_max: usize,
    /// Whether columns that do not fit continue below the others, however many lines that takes.
    pub wraps: bool,
    /// Whether column names are written. Also applies to CSV and TSV.
    pub header: bool,
    /// The ASCII character between the values of CSV, TSV and lists, if not that of the format.
    pub separator: Option<u8>,
    /// The string for NULL; `None` for the default of the format.
    pub null: Option<String>,
    /// Whether CSV and TSV escape strings that a spreadsheet would evaluate as formulas.
    pub escapes_formulas: bool,
    /// The threads that may encode data formats; 0 means only the calling thread.
    pub thread_count: usize,
}

/// The borders of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableStyle {
    /// A line under the header.
    Light,
    /// A border all around.
    Box,
}

impl TableOptions {
    /// These options without limits on rows and width.
    pub fn without_limits(&self) -> Self {
        TableOptions { rows_max: usize::MAX, width: None, vertical_lines_max: 0, ..self.clone() }
    }

    /// The string for NULL in human-readable formats.
    pub(crate) fn null(&self) -> &str {
        self.null.as_deref().unwrap_or("NULL")
    }
}

impl Default for TableOptions {
    fn default() -> Self {
        let style = TableStyle::Light;
        TableOptions {
            rows_max: 40,
            width: None,
            color: false,
            style,
            vertical_lines_max: 0,
            wraps: false,
            header: true,
            separator: None,
            null: None,
            escapes_formulas: false,
            thread_count: 0,
        }
    }
}

type Row = Vec<Option<String>>;

/// A table of the rows that are shown.
#[derive(Debug)]
pub struct Table {
    columns: Vec<Column>,
    head: Vec<Row>,
    tail: VecDeque<Row>,
    row_count: usize,
    options: TableOptions,
}

#[derive(Debug)]
struct Column {
    name: String,
    type_name: String,
    is_right_aligned: bool,
    /// Whether values may be truncated. Numbers and dates never are.
    can_truncate: bool,
}

impl Table {
    fn new(schema: &SchemaRef, options: TableOptions) -> Self {
        let columns = schema
            .fields()
            .iter()
            .map(|field| Column {
                name: printable(field.name()),
                type_name: swath_common::sql_type::sql_type_name(field.data_type()).to_lowercase(),
                is_right_aligned: is_number(field.data_type()),
                can_truncate: !(field.data_type().is_primitive()
                    || field.data_type().is_temporal()),
            })
            .collect();
        Table { columns, head: Vec::new(), tail: VecDeque::new(), row_count: 0, options }
    }

    /// Formats batches that share a schema. An error replaces the table, so that no row is missing.
    pub fn format_batches(
        schema: &SchemaRef,
        batches: &[RecordBatch],
        options: &TableOptions,
    ) -> String {
        let mut table = Table::new(schema, options.clone());
        match batches.iter().try_for_each(|batch| table.add(batch)) {
            Ok(()) => table.to_string(),
            Err(error) => format!("cannot display the result: {}", printable(&error.to_string())),
        }
    }

    fn add(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
        let tail_max = self.options.rows_max / 2;
        let head_max = self.options.rows_max - tail_max;
        let row_count = batch.num_rows();
        for row in 0..row_count {
            self.row_count += 1;
            let to_head = self.head.len() < head_max;
            // Rows in the middle of a large batch are never shown: do not format them.
            if !to_head && row_count - row > tail_max {
                continue;
            }
            let cells = columns
                .iter()
                .map(|column| Ok(column.get(row)?.map(|text| printable(&text))))
                .collect::<io::Result<Row>>()?;
            if to_head {
                self.head.push(cells);
            } else {
                if self.tail.len() == tail_max {
                    self.tail.pop_front();
                }
                self.tail.push_back(cells);
            }
        }
        Ok(())
    }

    fn hidden_rows(&self) -> usize {
        self.row_count - self.head.len() - self.tail.len()
    }

    /// The width of the longest value of a column.
    fn value_width(&self, idx: usize) -> usize {
        let rows = self.head.iter().chain(&self.tail);
        let widths = rows.map(|row| row[idx].as_deref().unwrap_or(self.options.null()).width());
        widths.max().unwrap_or(0)
    }

    /// The natural width of each column.
    fn widths(&self) -> Vec<usize> {
        let natural = |(idx, column): (usize, &Column)| match self.options.header {
            true => self.value_width(idx).max(column.name.width()).max(column.type_name.width()),
            false => self.value_width(idx),
        };
        self.columns.iter().enumerate().map(natural).collect()
    }

    /// The minimum width of each column.
    fn min_widths(&self) -> Vec<usize> {
        let minimum = |(idx, column): (usize, &Column)| {
            let name =
                if self.options.header { column.name.width().min(NAME_WIDTH_MIN) } else { 0 };
            let value = if column.can_truncate { COLUMN_WIDTH_MIN } else { self.value_width(idx) };
            name.max(value)
        };
        self.columns.iter().enumerate().map(minimum).collect()
    }

    /// The index and width of each column that is shown. `None` marks the omitted columns.
    fn layout(&self) -> Vec<Option<(usize, usize)>> {
        let mut widths = self.widths();
        let all = |widths: &[usize]| widths.iter().copied().enumerate().map(Some).collect();
        let Some(available) = self.options.width else { return all(&widths) };
        // Two spaces and a separator for each column, plus the border.
        let total = |widths: &[usize]| widths.iter().map(|width| width + 3).sum::<usize>() + 1;
        let minimum = self.min_widths();
        while total(&widths) > available {
            let wide =
                widths.iter_mut().zip(&minimum).filter(|(width, minimum)| **width > **minimum);
            let Some((widest, minimum)) = wide.max() else { break };
            let excess = shrink_step(*widest, available);
            *widest = (*widest - excess.max(1)).max(*minimum);
        }
        if total(&widths) <= available {
            return all(&widths);
        }
        // Omit columns from the middle.
        let mut keep = widths.len();
        while keep > 1 {
            keep -= 1;
            let front = keep.div_ceil(2);
            let back = widths.len() - (keep - front);
            let mut kept: Vec<usize> = widths[..front].to_vec();
            kept.extend(&widths[back..]);
            if total(&kept) + 4 <= available || keep == 1 {
                let mut layout: Vec<_> = (0..front).map(|idx| Some((idx, widths[idx]))).collect();
                layout.push(None);
                layout.extend((back..widths.len()).map(|idx| Some((idx, widths[idx]))));
                return layout;
            }
        }
        all(&widths)
    }

    fn footer(&self, layout: &[Option<(usize, usize)>]) -> String {
        let mut text = format_counted(self.row_count as u64, "row");
        let shown = self.head.len() + self.tail.len();
        if self.hidden_rows() > 0 {
            text.push_str(&format!(" ({} shown)", format_count(shown as u64)));
        }
        let column_count = layout.iter().flatten().count();
        if column_count < self.columns.len() {
            let total = format_counted(self.columns.len() as u64, "column");
            text.push_str(&format!(", {total} ({column_count} shown)"));
        }
        text
    }

    fn footer_with_all_columns(&self) -> String {
        let all: Vec<_> = (0..self.columns.len()).map(|idx| Some((idx, 0))).collect();
        self.footer(&all)
    }

    /// Writes one line for each value, after its column name, for rows that are too wide.
    fn write_vertical(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.columns.iter().map(|column| column.name.width()).max().unwrap_or(0);
        for (idx, row) in self.head.iter().chain(&self.tail).enumerate() {
            writeln!(f, "── row {} ──", idx + 1)?;
            for (column, value) in self.columns.iter().zip(row) {
                let padding = " ".repeat(width - column.name.width());
                let null = self.options.null();
                let value = match value {
                    Some(value) => value.clone(),
                    None if self.options.color => format!("\x1b[2m{null}\x1b[0m"),
                    None => null.to_string(),
                };
                writeln!(f, "{padding}{} │ {value}", column.name)?;
            }
        }
        writeln!(f, "{}", self.footer_with_all_columns())
    }

    /// Writes the table with the columns of a layout.
    fn write_lines(
        &self,
        f: &mut fmt::Formatter<'_>,
        layout: &[Option<(usize, usize)>],
        footer: &str,
    ) -> fmt::Result {
        let mut table = comfy_table::Table::new();
        table.set_content_arrangement(ContentArrangement::Disabled);
        match self.options.style {
            TableStyle::Light => table.load_style(LIGHT),
            TableStyle::Box => table.load_style(BOXED),
        };
        if self.options.color {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        let names = layout.iter().map(|slot| match slot {
            Some((idx, width)) => {
                let column = &self.columns[*idx];
                let name = truncate_end(&column.name, *width);
                let text = match column.type_name.as_str() {
                    "" => name,
                    type_name => format!("{name}\n{}", truncate_end(type_name, *width)),
                };
                let alignment = if column.is_right_aligned {
                    CellAlignment::Right
                } else {
                    CellAlignment::Left
                };
                Cell::new(text).set_alignment(alignment)
            }
            None => Cell::new(ELLIPSIS),
        });
        if self.options.header {
            table.set_header(names);
        }
        let at_end: Vec<bool> = layout
            .iter()
            .map(|slot| slot.is_some_and(|(idx, width)| self.differ_at_end(idx, width)))
            .collect();
        let row = |cells: &Row| -> Vec<Cell> {
            layout
                .iter()
                .zip(&at_end)
                .map(|(slot, at_end)| match slot {
                    Some((idx, width)) => self.cell(cells[*idx].as_deref(), *idx, *width, *at_end),
                    None => Cell::new(ELLIPSIS),
                })
                .collect()
        };
        for cells in &self.head {
            table.add_row(row(cells));
        }
        if self.hidden_rows() > 0 {
            let dots = layout.iter().map(|slot| {
                let is_right_aligned =
                    slot.is_some_and(|(idx, _)| self.columns[idx].is_right_aligned);
                let alignment =
                    if is_right_aligned { CellAlignment::Right } else { CellAlignment::Left };
                Cell::new("·").set_alignment(alignment)
            });
            table.add_row(dots.collect::<Vec<_>>());
        }
        for cells in &self.tail {
            table.add_row(row(cells));
        }
        for line in table.lines() {
            writeln!(f, "{}", line.trim_end())?;
        }
        writeln!(f, "{footer}")
    }

    /// Divides the columns into layouts that each fit the width and start with the first column.
    fn bands(&self) -> Vec<Vec<Option<(usize, usize)>>> {
        let available = self.options.width.unwrap_or(usize::MAX);
        let (widths, minimum) = (self.widths(), self.min_widths());
        let width_of = |idx: usize| widths[idx].min(minimum[idx].max(available / 3));
        let (mut bands, mut remaining) = (Vec::new(), 0);
        for idx in 1..widths.len() {
            if remaining < width_of(idx) + 3 {
                bands.push(vec![Some((0, width_of(0)))]);
                remaining = available.saturating_sub(width_of(0) + 4);
            }
            remaining = remaining.saturating_sub(width_of(idx) + 3);
            if let Some(band) = bands.last_mut() {
                band.push(Some((idx, width_of(idx))));
            }
        }
        bands
    }

    /// The transposed table, if it fits.
    fn transposed(&self) -> Option<Table> {
        let rows = || self.head.iter().chain(&self.tail);
        let names = (1..=rows().count()).map(|number| format!("row {number}"));
        let columns = std::iter::once("column".to_string()).chain(names);
        let columns = columns.map(|name| Column {
            name,
            type_name: String::new(),
            is_right_aligned: false,
            can_truncate: true,
        });
        let transposed = Table {
            columns: columns.collect(),
            head: (self.columns.iter().enumerate())
                .map(|(idx, column)| {
                    let values = rows().map(|row| row[idx].clone());
                    std::iter::once(Some(column.name.clone())).chain(values).collect()
                })
                .collect(),
            tail: VecDeque::new(),
            row_count: self.columns.len(),
            options: self.options.clone(),
        };
        let natural = transposed.widths();
        let is_readable = |slot: &Option<(usize, usize)>| {
            slot.is_some_and(|(idx, width)| width >= natural[idx].min(TRANSPOSED_WIDTH_MIN))
        };
        (self.row_count > 1 && transposed.layout().iter().all(is_readable)).then_some(transposed)
    }

    /// Whether truncation would make different values look the same, as with paths in one
    /// directory.
    fn differ_at_end(&self, idx: usize, width: usize) -> bool {
        let mut cells = self.head.iter().chain(&self.tail).filter_map(|row| row[idx].as_deref());
        let Some(first) = cells.next() else { return false };
        let shown = truncate_end(first, width);
        shown != first
            && cells.clone().any(|cell| cell != first)
            && cells.all(|cell| truncate_end(cell, width) == shown)
    }

    fn cell(&self, text: Option<&str>, idx: usize, width: usize, at_end: bool) -> Cell {
        let alignment = if self.columns[idx].is_right_aligned {
            CellAlignment::Right
        } else {
            CellAlignment::Left
        };
        match text {
            Some(text) if at_end => Cell::new(truncate_start(text, width)).set_alignment(alignment),
            Some(text) => Cell::new(truncate_end(text, width)).set_alignment(alignment),
            None if self.options.color => Cell::new(self.options.null())
                .set_alignment(alignment)
                .add_attribute(Attribute::Dim),
            None => Cell::new(self.options.null()).set_alignment(alignment),
        }
    }
}

/// How much to narrow the widest column in one step. The steps are large at first.
fn shrink_step(widest: usize, available: usize) -> usize {
    widest.saturating_sub(available) / 2
}

/// Truncates a string to a display width, and marks that with an ellipsis.
pub fn truncate_end(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_string();
    }
    let mut shown = String::new();
    let mut used = 1;
    for c in text.chars() {
        used += c.width().unwrap_or(0);
        if used > width {
            break;
        }
        shown.push(c);
    }
    shown + ELLIPSIS
}

/// Like [`truncate_end`], but keeps the end of the string.
fn truncate_start(text: &str, width: usize) -> String {
    let reverse = |text: &str| text.chars().rev().collect::<String>();
    reverse(&truncate_end(&reverse(text), width))
}

/// Escapes control characters, so that a value cannot move the cursor or break a line.
fn printable(text: &str) -> String {
    escape_control(text, &[]).into_owned()
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.columns.is_empty() {
            return writeln!(f, "{}", self.footer(&[]));
        }
        let layout = self.layout();
        // With a single row, a truncated value is reason enough for a vertical layout.
        let widths = self.widths();
        let is_truncated = (self.row_count == 1 || self.options.wraps)
            && layout.iter().flatten().any(|(idx, width)| *width < widths[*idx]);
        let needs_other_layout =
            self.options.vertical_lines_max > 0 && (layout.contains(&None) || is_truncated);
        if needs_other_layout
            && self.options.wraps
            && self.row_count > 1
            && let [bands @ .., last] = &self.bands()[..]
        {
            bands.iter().try_for_each(|band| self.write_lines(f, band, ""))?;
            return self.write_lines(f, last, &self.footer_with_all_columns());
        }
        if needs_other_layout && self.hidden_rows() == 0 {
            let line_count_max = if self.row_count == 1 {
                VERTICAL_LINES_MAX
            } else {
                self.options.vertical_lines_max
            };
            if self.columns.len() <= line_count_max
                && let Some(transposed) = self.transposed()
            {
                return transposed.write_lines(
                    f,
                    &transposed.layout(),
                    &self.footer_with_all_columns(),
                );
            }
            if self.row_count * self.columns.len() <= line_count_max {
                return self.write_vertical(f);
            }
        }
        self.write_lines(f, &layout, &self.footer(&layout))
    }
}

/// Without a row limit, column widths are fixed after this many rows, and later rows are streamed.
const ROWS_MEASURED: usize = 10_000;

/// Collects rows and writes the table at the end, or streams it if it is large and has no row
/// limit.
pub(crate) struct TableWriter<W> {
    out: W,
    table: Table,
    /// The column widths, once rows are streamed.
    widths: Option<Vec<usize>>,
}

impl<W: Write> TableWriter<W> {
    pub(crate) fn new(out: W, schema: &SchemaRef, options: TableOptions) -> Self {
        TableWriter { out, table: Table::new(schema, options), widths: None }
    }
}

impl<W: Write> TableWriter<W> {
    /// Writes the buffered rows with the column widths of the rows already written.
    fn stream_rows(&mut self, widths: &[usize]) -> io::Result<()> {
        let null = self.table.options.null().to_string();
        let null = null.as_str();
        for row in self.table.head.drain(..) {
            let cells =
                row.iter().zip(&self.table.columns).zip(widths).map(|((text, column), width)| {
                    let text = text.as_deref().unwrap_or(null);
                    let padding = " ".repeat(width.saturating_sub(text.width()));
                    if column.is_right_aligned {
                        format!(" {padding}{text} ")
                    } else {
                        format!(" {text}{padding} ")
                    }
                });
            let line = cells.collect::<Vec<_>>().join("│");
            match self.table.options.style {
                TableStyle::Light => writeln!(self.out, "{}", line.trim_end())?,
                TableStyle::Box => writeln!(self.out, "│{line}│")?,
            }
        }
        Ok(())
    }
}

impl<W: Write + Send> RowWriter for TableWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        self.table.add(batch)?;
        let options = &self.table.options;
        let has_no_row_limit = options.rows_max == usize::MAX;
        if let Some(widths) = self.widths.take() {
            self.stream_rows(&widths)?;
            self.widths = Some(widths);
        } else if has_no_row_limit && self.table.head.len() > ROWS_MEASURED {
            let text = self.table.to_string();
            // Omit the row count and the bottom border.
            let closing_count = if options.style == TableStyle::Box { 2 } else { 1 };
            let end = text.rmatch_indices('\n').nth(closing_count).map_or(0, |(at, _)| at + 1);
            self.out.write_all(&text.as_bytes()[..end])?;
            self.widths = Some(self.table.widths());
            self.table.head.clear();
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        if let (Some(widths), TableStyle::Box) = (&self.widths, self.table.options.style) {
            let lines: Vec<_> = widths.iter().map(|width| "─".repeat(width + 2)).collect();
            writeln!(self.out, "└{}┘", lines.join("┴"))?;
        }
        match self.widths {
            Some(_) => {
                writeln!(self.out, "{}", format_counted(self.table.row_count as u64, "row"))?
            }
            None => write!(self.out, "{}", self.table)?,
        }
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{ArrayRef, StringArray};

    use super::*;

    #[test]
    fn truncation_keeps_the_distinguishing_end_of_values() {
        let paths: ArrayRef =
            Arc::new(StringArray::from(vec!["data/sales/a.csv", "data/sales/b.csv"]));
        let batch = RecordBatch::try_from_iter([("path", paths)]).expect("a batch");
        let options = TableOptions { width: Some(14), ..TableOptions::default() };
        let shown = Table::format_batches(&batch.schema(), &[batch], &options);
        assert!(shown.contains("…les/a.csv") && shown.contains("…les/b.csv"), "{shown}");
    }
}
