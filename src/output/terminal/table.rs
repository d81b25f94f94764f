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
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::common::terminal::escape_control;
use crate::common::units::{format_counted, show_count};
use crate::output::format::RowWriter;
use crate::values::display::{Values, is_number};

/// No column of texts is made narrower than this to fit, ...
const COLUMN_WIDTH_MIN: usize = 10;
/// ... and no name of a column shorter than this.
const NAME_WIDTH_MIN: usize = 16;
/// Rows that stand side by side are cut to no less than this.
const TURNED_WIDTH_MIN: usize = 16;
const ELLIPSIS: &str = "…";
/// More lines than this are no easier to read than columns left out.
pub(crate) const UPRIGHT_LINES_MAX: usize = 200;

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
pub(crate) struct TableOptions {
    /// Rows shown at most: half from the front, half from the back.
    pub rows_max: usize,
    /// The terminal's width; `None` lets the table be as wide as it is.
    pub width: Option<usize>,
    /// Whether NULL is dimmed.
    pub color: bool,
    /// Lines or boxes.
    pub style: TableStyle,
    /// Rows with more columns than fit are shown one value a line if that takes no more lines than this, and a single
    /// row that would be cut in any case; 0 leaves columns out.
    pub upright: usize,
    /// Whether columns that do not fit go on below the others, however many lines that takes.
    pub wraps: bool,
    /// Whether the names of columns are written, also by CSV and TSV.
    pub header: bool,
    /// What stands for NULL; `None` leaves it to the format.
    pub null: Option<String>,
    /// Whether CSV and TSV keep spreadsheets from taking strings for formulas.
    pub escapes_formulas: bool,
    /// The threads that may encode data formats; 0 means only the calling thread.
    pub thread_count: usize,
}

/// The lines of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableStyle {
    /// A line under the header.
    Light,
    /// A border all around.
    Box,
}

impl TableOptions {
    /// The same for all rows and columns, however wide.
    pub(crate) fn whole(&self) -> Self {
        TableOptions { rows_max: usize::MAX, width: None, upright: 0, ..self.clone() }
    }

    /// What stands for NULL where people look at it.
    pub(in crate::output) fn null(&self) -> &str {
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
            upright: 0,
            wraps: false,
            header: true,
            null: None,
            escapes_formulas: false,
            thread_count: 0,
        }
    }
}

type Row = Vec<Option<String>>;

/// A table of the rows that are shown.
#[derive(Debug)]
pub(crate) struct Table {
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
    right: bool,
    /// Whether the end of a value may be left out; of a number or a date it may not.
    can_be_cut: bool,
}

impl Table {
    fn new(schema: &SchemaRef, options: TableOptions) -> Self {
        let columns = schema
            .fields()
            .iter()
            .map(|field| Column {
                name: printable(field.name()),
                type_name: crate::common::sql_type::sql_type_name(field.data_type()).to_lowercase(),
                right: is_number(field.data_type()),
                can_be_cut: !(field.data_type().is_primitive() || field.data_type().is_temporal()),
            })
            .collect();
        Table { columns, head: Vec::new(), tail: VecDeque::new(), row_count: 0, options }
    }

    /// A table of batches that share a schema.
    pub(crate) fn of(schema: &SchemaRef, batches: &[RecordBatch], options: &TableOptions) -> Self {
        let mut table = Table::new(schema, options.clone());
        for batch in batches {
            // A value that cannot be shown is shown as an error by its own text.
            let _ = table.add(batch);
        }
        table
    }

    fn add(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::of(batch)?;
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

    /// How narrow each column may become.
    fn least_widths(&self) -> Vec<usize> {
        let least = |(idx, column): (usize, &Column)| {
            let name =
                if self.options.header { column.name.width().min(NAME_WIDTH_MIN) } else { 0 };
            let value = if column.can_be_cut { COLUMN_WIDTH_MIN } else { self.value_width(idx) };
            name.max(value)
        };
        self.columns.iter().enumerate().map(least).collect()
    }

    /// Which columns are shown, and how wide; `None` is the mark for those left out.
    fn layout(&self) -> Vec<Option<(usize, usize)>> {
        let mut widths = self.widths();
        let all = |widths: &[usize]| widths.iter().copied().enumerate().map(Some).collect();
        let Some(available) = self.options.width else { return all(&widths) };
        // Two blanks and a line for each column, and the border.
        let total = |widths: &[usize]| widths.iter().map(|width| width + 3).sum::<usize>() + 1;
        let least = self.least_widths();
        while total(&widths) > available {
            let wide = widths.iter_mut().zip(&least).filter(|(width, least)| **width > **least);
            let Some((widest, least)) = wide.max() else { break };
            let excess = total_excess(*widest, available);
            *widest = (*widest - excess.max(1)).max(*least);
        }
        if total(&widths) <= available {
            return all(&widths);
        }
        // Columns are left out from the middle.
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
            text.push_str(&format!(" ({} shown)", show_count(shown as u64)));
        }
        let column_count = layout.iter().flatten().count();
        if column_count < self.columns.len() {
            let total = format_counted(self.columns.len() as u64, "column");
            text.push_str(&format!(", {total} ({column_count} shown)"));
        }
        text
    }

    fn footer_of_all(&self) -> String {
        let all: Vec<_> = (0..self.columns.len()).map(|idx| Some((idx, 0))).collect();
        self.footer(&all)
    }

    /// One value a line under its name, for rows that are too wide.
    fn write_upright(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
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
        writeln!(f, "{}", self.footer_of_all())
    }

    /// The lines of the table, with the columns of a layout.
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
                let name = fit(&column.name, *width);
                let text = match column.type_name.as_str() {
                    "" => name,
                    type_name => format!("{name}\n{}", fit(type_name, *width)),
                };
                let alignment =
                    if column.right { CellAlignment::Right } else { CellAlignment::Left };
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
                let right = slot.is_some_and(|(idx, _)| self.columns[idx].right);
                let alignment = if right { CellAlignment::Right } else { CellAlignment::Left };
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

    /// Layouts that show all columns between them, each behind the first one.
    fn bands(&self) -> Vec<Vec<Option<(usize, usize)>>> {
        let available = self.options.width.unwrap_or(usize::MAX);
        let (widths, least) = (self.widths(), self.least_widths());
        let width_of = |idx: usize| widths[idx].min(least[idx].max(available / 3));
        let (mut bands, mut left) = (Vec::new(), 0);
        for idx in 1..widths.len() {
            if left < width_of(idx) + 3 {
                bands.push(vec![Some((0, width_of(0)))]);
                left = available.saturating_sub(width_of(0) + 4);
            }
            left = left.saturating_sub(width_of(idx) + 3);
            if let Some(band) = bands.last_mut() {
                band.push(Some((idx, width_of(idx))));
            }
        }
        bands
    }

    /// Columns as rows and rows as columns, if they fit that way.
    fn turned(&self) -> Option<Table> {
        let rows = || self.head.iter().chain(&self.tail);
        let names = (1..=rows().count()).map(|number| format!("row {number}"));
        let columns = std::iter::once("column".to_string()).chain(names);
        let columns = columns.map(|name| Column {
            name,
            type_name: String::new(),
            right: false,
            can_be_cut: true,
        });
        let turned = Table {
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
        let natural = turned.widths();
        let is_readable = |slot: &Option<(usize, usize)>| {
            slot.is_some_and(|(idx, width)| width >= natural[idx].min(TURNED_WIDTH_MIN))
        };
        (self.row_count > 1 && turned.layout().iter().all(is_readable)).then_some(turned)
    }

    /// Whether the values of a column differ only behind what fits, as paths below one folder do.
    fn differ_at_end(&self, idx: usize, width: usize) -> bool {
        let mut cells = self.head.iter().chain(&self.tail).filter_map(|row| row[idx].as_deref());
        let Some(first) = cells.next() else { return false };
        let shown = fit(first, width);
        shown != first
            && cells.clone().any(|cell| cell != first)
            && cells.all(|cell| fit(cell, width) == shown)
    }

    fn cell(&self, text: Option<&str>, idx: usize, width: usize, at_end: bool) -> Cell {
        let alignment =
            if self.columns[idx].right { CellAlignment::Right } else { CellAlignment::Left };
        match text {
            Some(text) if at_end => Cell::new(fit_end(text, width)).set_alignment(alignment),
            Some(text) => Cell::new(fit(text, width)).set_alignment(alignment),
            None if self.options.color => Cell::new(self.options.null())
                .set_alignment(alignment)
                .add_attribute(Attribute::Dim),
            None => Cell::new(self.options.null()).set_alignment(alignment),
        }
    }
}

/// How much to take off the widest column at a time: large steps first.
fn total_excess(widest: usize, available: usize) -> usize {
    widest.saturating_sub(available) / 2
}

/// Cuts a text to a width, with a mark.
pub(crate) fn fit(text: &str, width: usize) -> String {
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

/// Cuts the beginning of a text, with a mark.
fn fit_end(text: &str, width: usize) -> String {
    let turned = |text: &str| text.chars().rev().collect::<String>();
    turned(&fit(&turned(text), width))
}

/// A value that cannot move the cursor or break a line.
fn printable(text: &str) -> String {
    escape_control(text, &[]).into_owned()
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.columns.is_empty() {
            return writeln!(f, "{}", self.footer(&[]));
        }
        let layout = self.layout();
        // What a cell cuts of the only row there is, nobody could see.
        let widths = self.widths();
        let is_cut = (self.row_count == 1 || self.options.wraps)
            && layout.iter().flatten().any(|(idx, width)| *width < widths[*idx]);
        let is_wanted = self.options.upright > 0 && (layout.contains(&None) || is_cut);
        if is_wanted
            && self.options.wraps
            && self.row_count > 1
            && let [bands @ .., last] = &self.bands()[..]
        {
            bands.iter().try_for_each(|band| self.write_lines(f, band, ""))?;
            return self.write_lines(f, last, &self.footer_of_all());
        }
        if is_wanted && self.hidden_rows() == 0 {
            let line_count_max =
                if self.row_count == 1 { UPRIGHT_LINES_MAX } else { self.options.upright };
            if self.columns.len() <= line_count_max
                && let Some(turned) = self.turned()
            {
                return turned.write_lines(f, &turned.layout(), &self.footer_of_all());
            }
            if self.row_count * self.columns.len() <= line_count_max {
                return self.write_upright(f);
            }
        }
        self.write_lines(f, &layout, &self.footer(&layout))
    }
}

/// Rows of a table without a limit after which its columns have their widths, and rows go out as they come.
const ROWS_MEASURED: usize = 10_000;

/// Collects rows and writes the table at the end; one that shows all of many rows sooner.
pub(in crate::output) struct TableWriter<W> {
    out: W,
    table: Table,
    /// The widths of columns, once rows go out as they come.
    widths: Option<Vec<usize>>,
}

impl<W: Write> TableWriter<W> {
    pub(in crate::output) fn new(out: W, schema: &SchemaRef, options: TableOptions) -> Self {
        TableWriter { out, table: Table::new(schema, options), widths: None }
    }
}

impl<W: Write> TableWriter<W> {
    /// Writes rows under those that are out, in columns as wide as theirs.
    fn write_on(&mut self, widths: &[usize]) -> io::Result<()> {
        let null = self.table.options.null().to_string();
        let null = null.as_str();
        for row in self.table.head.drain(..) {
            let cells =
                row.iter().zip(&self.table.columns).zip(widths).map(|((text, column), width)| {
                    let text = text.as_deref().unwrap_or(null);
                    let blanks = " ".repeat(width.saturating_sub(text.width()));
                    if column.right {
                        format!(" {blanks}{text} ")
                    } else {
                        format!(" {text}{blanks} ")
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
        let goes_on = options.rows_max == usize::MAX;
        if let Some(widths) = self.widths.take() {
            self.write_on(&widths)?;
            self.widths = Some(widths);
        } else if goes_on && self.table.head.len() > ROWS_MEASURED {
            let text = self.table.to_string();
            // Without the line that counts them, and the border below.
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
    fn what_tells_values_apart_is_shown() {
        let paths: ArrayRef =
            Arc::new(StringArray::from(vec!["data/sales/a.csv", "data/sales/b.csv"]));
        let batch = RecordBatch::try_from_iter([("path", paths)]).expect("a batch");
        let options = TableOptions { width: Some(14), ..TableOptions::default() };
        let shown = Table::of(&batch.schema(), &[batch], &options).to_string();
        assert!(shown.contains("…les/a.csv") && shown.contains("…les/b.csv"), "{shown}");
    }
}
