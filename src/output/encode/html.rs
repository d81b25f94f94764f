//! HTML writer: an unstyled table, for embedding in a page that has its own styles.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::terminal::escape_control;
use swath_common::values::display::{Values, names};

use crate::format::RowWriter;

pub(crate) struct HtmlWriter<W> {
    out: W,
    null: String,
}

/// Escapes a string for HTML. Control characters are not valid there, nor in SVG.
pub fn escape(text: &str) -> String {
    escape_control(text, &['\n', '\r', '\t'])
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

impl<W: Write> HtmlWriter<W> {
    pub(crate) fn new(mut out: W, schema: &SchemaRef, null: &str) -> io::Result<Self> {
        let names = names(schema).into_iter().map(|name| format!("<th>{}</th>", escape(name)));
        writeln!(out, "<table>\n<tr>{}</tr>", names.collect::<String>())?;
        Ok(HtmlWriter { out, null: escape(null) })
    }
}

impl<W: Write + Send> RowWriter for HtmlWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
        for row in 0..batch.num_rows() {
            self.out.write_all(b"<tr>")?;
            for column in &columns {
                let text = column.get(row)?.map_or_else(|| self.null.clone(), |text| escape(&text));
                write!(self.out, "<td>{text}</td>")?;
            }
            self.out.write_all(b"</tr>\n")?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.out.write_all(b"</table>\n")?;
        self.out.flush()
    }
}
