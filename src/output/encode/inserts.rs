//! SQL INSERT writer: one statement per row, for loading into other databases.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use swath_common::units::quote_literal;
use swath_common::values::display::{Values, is_number, names};

use crate::format::RowWriter;

/// A placeholder for the name of the target table.
const TABLE: &str = "\"table\"";

pub(crate) struct InsertWriter<W> {
    out: W,
    columns: String,
}

impl<W: Write> InsertWriter<W> {
    pub(crate) fn new(out: W, schema: &SchemaRef) -> Self {
        let names = names(schema).into_iter();
        let names = names.map(|name| format!("\"{}\"", name.replace('"', "\"\"")));
        InsertWriter { out, columns: names.collect::<Vec<_>>().join(", ") }
    }
}

impl<W: Write + Send> RowWriter for InsertWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
        let schema = batch.schema();
        let is_bare = |idx: usize, text: &str| {
            let data_type = schema.field(idx).data_type();
            let is_finite = !text.ends_with(|last: char| last.is_ascii_alphabetic());
            *data_type == DataType::Boolean || is_number(data_type) && is_finite
        };
        for row in 0..batch.num_rows() {
            let values = columns.iter().enumerate().map(|(idx, column)| {
                Ok(match column.get(row)? {
                    None => "NULL".to_string(),
                    Some(text) if is_bare(idx, &text) => text.to_string(),
                    Some(text) => quote_literal(&text),
                })
            });
            let values = values.collect::<io::Result<Vec<_>>>()?.join(", ");
            writeln!(self.out, "INSERT INTO {TABLE} ({}) VALUES ({values});", self.columns)?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.out.flush()
    }
}
