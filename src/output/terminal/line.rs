//! Line mode writer: one `name = value` pair per line, for rows that are too wide for a table. Also
//! writes plain text results.

use std::borrow::Cow;
use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};
use swath_common::values::display::{Values, names};

use crate::format::RowWriter;

pub(crate) struct LineWriter<W> {
    out: W,
    names: Vec<String>,
    null: String,
    row_count: u64,
}

impl<W: Write> LineWriter<W> {
    pub(crate) fn new(out: W, schema: &SchemaRef, null: &str) -> Self {
        let names: Vec<_> =
            names(schema).into_iter().map(|name| escape_control(name, &[])).collect();
        let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        let names = names.into_iter().map(|name| format!("{name:>width$}")).collect();
        LineWriter { out, names, null: null.to_string(), row_count: 0 }
    }
}

impl<W: Write + Send> RowWriter for LineWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
        for row in 0..batch.num_rows() {
            if self.row_count > 0 {
                writeln!(self.out)?;
            }
            self.row_count += 1;
            for (name, column) in self.names.iter().zip(&columns) {
                let text = column.get(row)?;
                let text = text.as_deref().map_or(Cow::Borrowed(&*self.null), |text| {
                    escape_control(text, LINE_BREAK_AND_TAB)
                });
                writeln!(self.out, "{name} = {text}")?;
            }
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.out.flush()
    }
}

/// The first column of each row as a line of plain text, for plans.
pub fn text_lines(batches: &[RecordBatch]) -> String {
    let mut text = String::new();
    for batch in batches {
        let Some(Ok(column)) = batch.columns().first().map(Values::new) else { continue };
        for row in 0..batch.num_rows() {
            text.push_str(&column.get(row).ok().flatten().unwrap_or_default());
            text.push('\n');
        }
    }
    text
}
