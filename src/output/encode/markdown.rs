//! Markdown writer: a pipe table, written row by row.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};
use swath_common::values::display::{Values, is_number, names};

use crate::format::RowWriter;

pub(crate) struct MarkdownWriter<W> {
    out: W,
    null: String,
}

impl<W: Write> MarkdownWriter<W> {
    pub(crate) fn new(mut out: W, schema: &SchemaRef, null: &str) -> io::Result<Self> {
        let names: Vec<_> = names(schema).iter().map(|name| escape(name)).collect();
        writeln!(out, "| {} |", names.join(" | "))?;
        let rules: Vec<_> = schema
            .fields()
            .iter()
            .map(|field| if is_number(field.data_type()) { "---:" } else { "---" })
            .collect();
        writeln!(out, "| {} |", rules.join(" | "))?;
        Ok(MarkdownWriter { out, null: escape(null) })
    }
}

/// Escapes what CommonMark or GitHub would take for markup, and leaves `order_id` or `$5` readable.
fn escape(text: &str) -> String {
    let characters: Vec<char> = escape_control(text, LINE_BREAK_AND_TAB).chars().collect();
    let is_word = |idx: usize| characters.get(idx).is_some_and(|c| c.is_alphanumeric());
    let has_math = text.matches('$').count() > 1;
    let mut escaped = String::with_capacity(text.len());
    for (idx, character) in characters.iter().enumerate() {
        match character {
            '\n' => escaped.push_str("<br>"),
            '<' => escaped.push_str("&lt;"),
            '&' if text.contains(';') => escaped.push_str("&amp;"),
            '_' if idx > 0 && is_word(idx - 1) && is_word(idx + 1) => escaped.push('_'),
            '$' if !has_math => escaped.push('$'),
            '\\' | '|' | '*' | '_' | '`' | '[' | '~' | '$' => escaped.extend(['\\', *character]),
            _ => escaped.push(*character),
        }
    }
    escaped
}

impl<W: Write + Send> RowWriter for MarkdownWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::for_columns(batch)?;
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

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn markup_is_escaped() {
        assert_eq!(escape("<b>**a**</b> ![x](y) `c`"), r"&lt;b>\*\*a\*\*&lt;/b> !\[x](y) \`c\`");
        assert_eq!(escape("_a_ ~~b~~ &lt; $x$ a|b\n"), r"\_a\_ \~\~b\~\~ &amp;lt; \$x\$ a\|b<br>");
        assert_eq!(escape("order_id, R&D, $5"), "order_id, R&D, $5");
    }
}
