//! Quoted fields that may have swallowed rows. In a file without quoting, a field that starts with
//! a quote and a later one that ends with one make valid CSV, of which each line still has the
//! width of the table. The rows of such a file are in doubt unless the user has specified `quote`.

use std::ops::Range;

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_common::units::quote_literal;

use super::CsvReader;
use crate::csv::shape::{is_typed_value, trim_line_ending};

/// Text with line breaks has commas too. Without a column of numbers or dates, it takes this many
/// of them in the right places.
const COMMAS_MIN: usize = 4;

/// So many records with line breaks in ordinary text show that a file quotes its fields.
const QUOTED_TEXTS_MAX: usize = 100;

impl CsvReader {
    /// Whether the records that the scanner accepts still need the check, which is a second pass.
    pub(super) fn may_swallow_rows(&self) -> bool {
        self.quoted_text_count < QUOTED_TEXTS_MAX
    }

    /// Records a doubt if each line of the record at this range of the buffer would be a row.
    pub(super) fn report_swallowed_rows(&mut self, record: Range<usize>) {
        let dialect = &self.input.dialect;
        let (Some(delimiter), Some(quote)) = (dialect.delimiter, dialect.quote) else { return };
        let text = trim_line_ending(&self.buffer[record.clone()]);
        if !self.may_swallow_rows() || memchr::memchr(dialect.newline, text).is_none() {
            return;
        }
        // Further quotes show a writer that quotes its fields.
        if memchr::memchr_iter(quote, text).count() != 2
            || !are_rows(text, dialect.newline, delimiter, self.input.width)
        {
            self.quoted_text_count += 1;
            return;
        }
        let newline_count = memchr::memchr_iter(dialect.newline, text).count() as u64;
        self.quoted_text_count = QUOTED_TEXTS_MAX;
        // A later `count(*)` must read the file, and find the doubt, even if this read has none.
        self.zones = None;
        if self.input.is_quote_specified {
            return;
        }
        let line = self.line_number(record.start);
        let quote = quote_literal(&char::from(quote).to_string());
        let doubt = Doubt::new(Doubted::Contents)
            .at_line(line)
            .with_options("if quotes are ordinary characters", &[("quote", "''")], Suits::OneFile)
            .with_options("if the lines are one row", &[("quote", &quote)], Suits::AllFiles);
        let message = format!(
            "{}: a quoted field spans lines {line} to {}, each of which looks like a row",
            self.input.name,
            line + newline_count
        );
        self.add_file_note(&FileNote::doubting(NoteKind::Dialect, doubt, message));
    }
}

/// Whether each line has the width of the table, and most have the types of the first.
fn are_rows(text: &[u8], newline: u8, delimiter: u8, width: usize) -> bool {
    let lines = text.split(|byte| *byte == newline).map(trim_line_ending);
    let lines: Vec<&[u8]> = lines.filter(|line| !line.is_empty()).collect();
    let has_width = |line: &&[u8]| memchr::memchr_iter(delimiter, line).count() + 1 == width;
    let [first, others @ ..] = &lines[..] else { return false };
    if width < 2 || others.is_empty() || !lines.iter().all(has_width) {
        return false;
    }
    let is_prose = |line: &&[u8]| line.windows(2).any(|pair| pair == [delimiter, b' ']);
    if !is_prose(first) && others.iter().all(is_prose) {
        return false;
    }
    let find_typed = |line: &[u8]| -> Vec<bool> {
        let fields = line.split(|byte| *byte == delimiter);
        fields.map(|field| is_typed_value(&String::from_utf8_lossy(field))).collect()
    };
    let typed = find_typed(first);
    if !typed.contains(&true) {
        return delimiter != b',' || others.len() * (width - 1) >= COMMAS_MIN;
    }
    let shares_type = |line: &[u8]| find_typed(line).iter().zip(&typed).any(|(a, b)| *a && *b);
    others.iter().filter(|line| shares_type(line)).count() * 2 > others.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_differ_from_text_with_line_breaks() {
        for (text, width, expected) in [
            ("1,\"Old\n2,pipe 12\"", 2, true),
            ("\"Old,5\r\nplain,6\r\npipe 12\",7", 2, true),
            ("a,\"Old,x\nb,plain,y\nc,pipe 12\",z", 3, true),
            ("1,\"12 Main St\nSpringfield,IL\"", 2, false),
            ("1,\"Steps\n2, then stir\"", 2, false),
            ("Ann,\"red\ngreen,blue\"", 2, false),
            ("1,\"one\ntwo\",5", 3, false),
        ] {
            assert_eq!(are_rows(text.as_bytes(), b'\n', b',', width), expected, "{text}");
        }
    }
}
