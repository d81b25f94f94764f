//! A result as a table for people: its first and last rows, with types under the column names.
//! [`super::draw`] fits it to a terminal.

use std::collections::VecDeque;
use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::terminal::escape_control;
use swath_common::units::format_counted;
use swath_common::values::display::{Values, is_number};
use unicode_width::UnicodeWidthStr;

use super::fold::FOLDED_ROWS_MAX;
use super::layout::Overflow;
use crate::format::RowWriter;

/// How a table is drawn.
#[derive(Debug, Clone)]
pub struct TableOptions {
    /// The most rows shown: half from the start, half from the end.
    pub rows_max: usize,
    /// The width of the terminal; `None` for no limit.
    pub width: Option<usize>,
    /// The lines that the table should fit in, which also limits its rows; `None` for no limit.
    pub height: Option<usize>,
    /// A sentence for the footer of an incomplete table, which says how to see the rest.
    pub hint: Option<&'static str>,
    /// What the rows are, which decides how they are fitted to the screen.
    #[doc(hidden)]
    pub content: TableContent,
    /// Whether NULL is dimmed.
    pub color: bool,
    /// Which borders are drawn.
    pub style: TableStyle,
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

/// What the rows of a table are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableContent {
    Data,
    /// Names and types. Those that exceed the height go side by side.
    Columns,
    /// Statistics, of which the first matter most.
    Summary,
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
    /// These options without limits on rows, width and height.
    pub fn without_limits(&self) -> Self {
        TableOptions { rows_max: usize::MAX, width: None, height: None, ..self.clone() }
    }

    /// Sets the number of rows, even if they do not fit the height.
    pub fn set_rows_max(&mut self, count: usize) {
        self.rows_max = count;
        self.height = None;
    }

    /// The lines of a table other than its rows.
    pub(super) fn frame_height(&self) -> usize {
        let header = if self.header { 3 } else { 0 };
        header + if self.style == TableStyle::Box { 2 } else { 0 } + 1
    }

    /// How many rows a table of some height shows. One line marks the omitted rows, between as many
    /// of the first as of the last.
    pub(super) fn rows_within(&self, height: usize) -> usize {
        height.saturating_sub(self.frame_height() + 1).max(2) / 2 * 2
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
            height: None,
            hint: None,
            content: TableContent::Data,
            header: true,
            separator: None,
            null: None,
            escapes_formulas: false,
            thread_count: 0,
        }
    }
}

pub(super) type Row = Vec<Option<String>>;

/// A table of the rows that are shown.
#[derive(Debug)]
pub struct Table {
    pub(super) columns: Vec<Column>,
    pub(super) head: Vec<Row>,
    pub(super) tail: VecDeque<Row>,
    pub(super) row_count: usize,
    pub options: TableOptions,
}

#[derive(Debug, Clone)]
pub(super) struct Column {
    pub name: String,
    pub type_name: String,
    pub is_right_aligned: bool,
    pub is_nested: bool,
    /// Whether values may be truncated or wrapped. Numbers and dates never are.
    pub can_truncate: bool,
}

impl Table {
    /// A table without rows.
    pub fn new(schema: &SchemaRef, mut options: TableOptions) -> Self {
        if let Some(height) = options.height {
            options.rows_max = if options.content == TableContent::Columns {
                FOLDED_ROWS_MAX
            } else {
                options.rows_max.min(options.rows_within(height))
            };
        }
        let columns = schema
            .fields()
            .iter()
            .map(|field| Column {
                name: printable(field.name()),
                type_name: swath_common::sql_type::sql_type_name(field.data_type()).to_lowercase(),
                is_right_aligned: is_number(field.data_type()),
                is_nested: field.data_type().is_nested(),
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

    /// The rows that are shown.
    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> + Clone {
        self.head.iter().chain(&self.tail)
    }

    pub(super) fn hidden_row_count(&self) -> usize {
        self.row_count - self.head.len() - self.tail.len()
    }
}

/// Escapes control characters, so that a value cannot move the cursor or break a line.
fn printable(text: &str) -> String {
    escape_control(text, &[]).into_owned()
}

/// Collects the rows, for a caller that draws the table itself.
impl RowWriter for &mut Table {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        self.add(batch)
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        Ok(())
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
        let has_no_row_limit = self.table.options.rows_max == usize::MAX;
        if let Some(widths) = self.widths.take() {
            self.stream_rows(&widths)?;
            self.widths = Some(widths);
        } else if has_no_row_limit && self.table.head.len() > ROWS_MEASURED {
            // Later rows are not fitted to the terminal, so these are not either.
            self.table.options.width = None;
            let text = self.table.to_string();
            // Omit the row count and the bottom border.
            let closing_count = if self.table.options.style == TableStyle::Box { 2 } else { 1 };
            let end = text.rmatch_indices('\n').nth(closing_count).map_or(0, |(at, _)| at + 1);
            self.out.write_all(&text.as_bytes()[..end])?;
            let widths = self.table.widths(Overflow::Truncate);
            self.widths = Some(widths.iter().map(|widths| widths.natural).collect());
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
