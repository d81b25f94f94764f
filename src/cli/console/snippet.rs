//! Source snippets: the line of the statement or file that an error points to, with carets under
//! the location.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::ops::Range;
use std::path::Path;

use annotate_snippets::{AnnotationKind, Level, Renderer, Snippet};
use swath_common::error::Place;
use swath_common::secrets::mask_secrets;
use swath_common::terminal::{escape_control, is_control};
use swath_common::units::quote_literal;
use swath_formats::compression::Compression;
use swath_storage::object_store::is_url;

/// Lines that begin after this offset are not shown.
const FILE_LEN_MAX_BYTES: u64 = 256 << 20;
/// Only this much of a line is read.
const CONTEXT_LEN_MAX_BYTES: usize = 2_000;

/// A source line with a marked span.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SourceSnippet {
    name: String,
    line_number: usize,
    line: String,
    /// A byte range of `line`.
    mark: Range<usize>,
}

impl SourceSnippet {
    /// The snippet for an error position, if its line can be shown. `origin` names the source of
    /// the SQL.
    pub(super) fn from_place(
        place: Option<&Place>,
        sql: Option<&str>,
        origin: &str,
    ) -> Option<Self> {
        let sql = sql.map(mask_secrets);
        match (place?, sql.as_deref()) {
            (Place::Sql { line, column }, Some(sql)) => {
                let line_number = usize::try_from(*line).ok()?;
                let text = sql.lines().nth(line_number.checked_sub(1)?)?;
                let column = usize::try_from(*column).ok()?.checked_sub(1)?;
                let start =
                    text.char_indices().map(|(at, _)| at).chain([text.len()]).nth(column)?;
                let mark = start..start + token_len(&text[start..]);
                SourceSnippet::new(origin.to_string(), line_number, text, mark)
            }
            // These are not local files, even if one of that name exists.
            (Place::File { path, line: Some(_), .. }, _) if path == "stdin" || is_url(path) => None,
            (Place::File { path, line: Some(line), column: Some(column) }, _) => {
                let line_number = usize::try_from(*line).ok()?;
                let text = read_line(path, line_number)?;
                let start = usize::try_from(*column).ok()?.checked_sub(1)?;
                if !text.is_char_boundary(start) || start > text.len() {
                    return None;
                }
                let mark = start..start + value_len(&text[start..]);
                SourceSnippet::new(path.clone(), line_number, &text, mark)
            }
            // For a missing file, mark where the statement names it.
            (Place::File { path, line: None, .. }, Some(sql)) if !Path::new(path).exists() => {
                let literal = quote_literal(path);
                let mut lines = (1..).zip(sql.lines());
                let (number, line, start) =
                    lines.find_map(|(number, line)| Some((number, line, line.find(&literal)?)))?;
                SourceSnippet::new(origin.to_string(), number, line, start..start + literal.len())
            }
            _ => None,
        }
    }

    /// Replaces tabs with one space. Returns `None` for a line with other control characters, which
    /// must not reach the terminal.
    fn new(name: String, line_number: usize, line: &str, mark: Range<usize>) -> Option<Self> {
        if line.chars().any(|c| is_control(c) && c != '\t') || line_number == 0 {
            return None;
        }
        let line = line.replace('\t', " ");
        let name = escape_control(&name, &[]).into_owned();
        Some(SourceSnippet { name, line_number, line, mark })
    }

    /// Renders the error message above the marked line, truncated to `width`.
    pub(super) fn draw(&self, message: &str, color: bool, width: Option<usize>) -> String {
        let annotation = AnnotationKind::Primary.span(self.mark.clone());
        let snippet = Snippet::source(self.line.as_str())
            .path(self.name.as_str())
            .line_start(self.line_number)
            .annotation(annotation);
        let mut renderer = if color { Renderer::styled() } else { Renderer::plain() };
        if let Some(width) = width {
            renderer = renderer.term_width(width);
        }
        renderer.render(&[Level::ERROR.primary_title(message).element(snippet)])
    }
}

/// The length in bytes of the word or the quoted string at the start of `text`.
fn token_len(text: &str) -> usize {
    let Some(first) = text.chars().next() else { return 0 };
    let is_part = |c: char| c.is_alphanumeric() || c == '_';
    if is_part(first) {
        return text.find(|c| !is_part(c)).unwrap_or(text.len());
    }
    if ['\'', '"'].contains(&first) {
        return text[1..].find(first).map_or(text.len(), |at| at + 2);
    }
    first.len_utf8()
}

/// The length in bytes of the field at the start of `text`, guessed without the file's dialect.
fn value_len(text: &str) -> usize {
    let first = text.chars().next().map_or(0, char::len_utf8);
    text.find([',', ';', '\t', '|']).unwrap_or(text.len()).max(first)
}

/// Reads a line of a UTF-8 file, which may be compressed. Line numbers start at 1.
fn read_line(path: &str, line_number: usize) -> Option<String> {
    // Opening a named pipe would wait for another writer.
    let path = Some(Path::new(path)).filter(|path| path.is_file())?;
    let mut file = BufReader::new(File::open(path).ok()?);
    let compression = Compression::detect(file.fill_buf().ok()?);
    let text = compression.decode(Box::new(file)).ok()?;
    let mut reader = BufReader::new(text.take(FILE_LEN_MAX_BYTES));
    for _ in 1..line_number {
        if reader.skip_until(b'\n').ok()? == 0 {
            return None;
        }
    }
    let mut line = Vec::new();
    reader.take(CONTEXT_LEN_MAX_BYTES as u64).read_until(b'\n', &mut line).ok()?;
    let line = String::from_utf8(line).ok()?;
    let line = line.trim_end_matches(['\n', '\r']);
    // A byte order mark is not part of the first value.
    Some(line.trim_start_matches('\u{feff}').to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_is_under_what_is_wrong() {
        let place = Place::Sql { line: 2, column: 5 };
        let snippet = SourceSnippet::from_place(
            Some(&place),
            Some("SELECT 1,\n\tä, nme FROM t"),
            "statement",
        )
        .expect("shown");
        insta::assert_snapshot!(snippet.draw("column `nme` does not exist", false, None));
        let place = Place::File {
            path: "../../testdata/traps/zeros.csv".into(),
            line: Some(2),
            column: Some(1),
        };
        let snippet = SourceSnippet::from_place(Some(&place), None, "").expect("shown");
        insta::assert_snapshot!(snippet.draw("not a number", false, None));
        let place = Place::File { path: "no/such".into(), line: Some(2), column: Some(1) };
        assert_eq!(SourceSnippet::from_place(Some(&place), None, ""), None);
    }
}
