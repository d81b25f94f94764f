//! The list mode of DuckDB's and SQLite's shells: values separated by `|`, without quotes.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::values::display::{Values, names};

use crate::TableOptions;
use crate::format::RowWriter;

pub(crate) struct ListWriter<W> {
    out: W,
    null: String,
    separator: String,
}

impl<W: Write> ListWriter<W> {
    pub(crate) fn new(mut out: W, schema: &SchemaRef, table: &TableOptions) -> io::Result<Self> {
        let separator = char::from(table.separator.unwrap_or(b'|')).to_string();
        if table.header {
            writeln!(out, "{}", names(schema).join(&separator))?;
        }
        Ok(ListWriter { out, null: table.null().to_string(), separator })
    }
}

impl<W: Write + Send> RowWriter for ListWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
        for row in 0..batch.num_rows() {
            for (idx, column) in columns.iter().enumerate() {
                let separator = if idx == 0 { "" } else { &self.separator };
                let value = column.get(row)?;
                write!(self.out, "{separator}{}", value.as_deref().unwrap_or(&self.null))?;
            }
            writeln!(self.out)?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.out.flush()
    }
}
