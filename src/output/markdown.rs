//! Markdown writer: a pipe table, written row by row.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;

use super::format::RowWriter;
use super::value::{Values, harmless, is_number, names};

pub(super) struct MarkdownWriter<W> {
    out: W,
    null: String,
}

impl<W: Write> MarkdownWriter<W> {
    pub(super) fn new(mut out: W, schema: &SchemaRef, null: &str) -> io::Result<Self> {
        let names: Vec<_> = names(schema).iter().map(|name| escape(name)).collect();
        writeln!(out, "| {} |", names.join(" | "))?;
        let rules: Vec<_> = schema
            .fields()
            .iter()
            .map(|field| if is_number(field.data_type()) { "---:" } else { "---" })
            .collect();
        writeln!(out, "| {} |", rules.join(" | "))?;
        Ok(MarkdownWriter { out, null: null.to_string() })
    }
}

fn escape(text: &str) -> String {
    harmless(text, &['\n', '\t']).replace('\\', "\\\\").replace('|', "\\|").replace('\n', "<br>")
}

impl<W: Write + Send> RowWriter for MarkdownWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::of(batch)?;
        for row in 0..batch.num_rows() {
            let cells = columns
                .iter()
                .map(|column| {
                    Ok(column.get(row)?.map_or_else(|| self.null.clone(), |text| escape(&text)))
                })
                .collect::<io::Result<Vec<_>>>()?;
            writeln!(self.out, "| {} |", cells.join(" | "))?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.out.flush()
    }
}
