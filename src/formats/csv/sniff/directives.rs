//! Directives: lines at the start of a file that state how the rest is written.
//!
//! Spreadsheets write `sep=;`. W3C extended logs (IIS, CloudFront) name their columns in a
//! `#Fields:` comment, and Zeek in a `#fields` comment.

use super::sample::{read_records, skip_lines};
use crate::csv::dialect::{CsvOptions, Dialect};
use crate::csv::shape::trim_line_ending;

const FIELDS: &[u8] = b"#fields";

/// What the first lines of a file declare.
pub(super) struct Directives {
    /// The user's options, completed by the directives.
    pub(super) options: CsvOptions,
    /// Whether the delimiter in `options` is the user's.
    pub(super) is_delimiter_specified: bool,
    /// The number of lines that precede any comments, titles and the header.
    pub(super) line_count: usize,
    /// The number of the `#Fields:` line, and its list of names.
    pub(super) fields_line: Option<(usize, Vec<u8>)>,
}

pub(super) fn read_directives(body: &[u8], truncated: bool, options: &CsvOptions) -> Directives {
    let mut directives = Directives {
        options: options.clone(),
        is_delimiter_specified: options.delimiter.is_some(),
        line_count: 0,
        fields_line: None,
    };
    let first = lines(body).next().unwrap_or_default();
    if options.reads_lines {
        // No line is a directive, a comment or a footer unless the user says so.
        directives.options.comment.get_or_insert(None);
        directives.options.skip_footer.get_or_insert(0);
    } else if let Some(delimiter) = parse_separator(first) {
        directives.line_count = 1;
        directives.options.delimiter.get_or_insert(delimiter);
    } else if first.starts_with(b"+-") && first.iter().all(|byte| matches!(byte, b'+' | b'-')) {
        // The top border of a table that the mysql client printed.
        directives.line_count = 1;
    } else if options.header.is_none() && options.names_without_header.is_none() {
        apply_fields(body, truncated, &mut directives);
    }
    directives
}

fn lines(body: &[u8]) -> impl Iterator<Item = &[u8]> {
    body.split(|byte| *byte == b'\n').map(trim_line_ending)
}

/// Parses `sep=;`, which a spreadsheet may have quoted or padded to the width of the table.
fn parse_separator(line: &[u8]) -> Option<u8> {
    let (key, value) = line.strip_prefix(b"\"").unwrap_or(line).split_at_checked(4)?;
    let (delimiter, rest) = value.split_first()?;
    let is_padding = |byte: &u8| byte == delimiter || matches!(byte, b'"' | b' ');
    (key.eq_ignore_ascii_case(b"sep=") && delimiter.is_ascii() && rest.iter().all(is_padding))
        .then_some(*delimiter)
}

/// The list of names in a line that names the columns of a log.
pub(in crate::csv) fn field_list(line: &[u8]) -> Option<&[u8]> {
    let (key, rest) = line.split_at_checked(FIELDS.len())?;
    let (_, list) = rest.split_first().filter(|(mark, _)| matches!(mark, b':' | b'\t'))?;
    key.eq_ignore_ascii_case(FIELDS).then(|| list.trim_ascii())
}

/// Takes the names from a `#Fields:` line, if some delimiter gives the first record as many fields.
fn apply_fields(body: &[u8], truncated: bool, directives: &mut Directives) {
    let comments: Vec<&[u8]> = lines(body).take_while(|line| line.starts_with(b"#")).collect();
    let mut lists = comments.iter().enumerate().rev();
    let Some((idx, list)) = lists.find_map(|(idx, line)| Some((idx, field_list(line)?))) else {
        return;
    };
    let text = String::from_utf8_lossy(list);
    let separator = ['\t', ','].into_iter().find(|separator| text.contains(*separator));
    let names = text.split(separator.unwrap_or(' ')).map(str::trim);
    let names: Vec<String> = names.filter(|name| !name.is_empty()).map(String::from).collect();
    let options = &mut directives.options;
    let data = &body[skip_lines(body, comments.len(), b'\n')..];
    let quote = options.quote.unwrap_or(Some(b'"'));
    let fits = |delimiter: &u8| {
        let dialect = Dialect { delimiter: Some(*delimiter), quote, ..Dialect::default() };
        read_records(&dialect, data, truncated, 1).iter().all(|row| row.values.len() == names.len())
    };
    let candidates = options.delimiter.map_or(b"\t ,;|".to_vec(), |delimiter| vec![delimiter]);
    let Some(delimiter) = candidates.into_iter().find(fits) else { return };
    // IIS repeats its directives after each restart, and Zeek ends with `#close`. CloudFront does
    // neither, and its files keep the SIMD scanner, which does not support comments.
    let is_cloudfront = delimiter == b'\t' && separator.is_none();
    if !is_cloudfront || lines(data).any(|line| line.starts_with(b"#")) {
        options.comment.get_or_insert(Some(b'#'));
    }
    options.delimiter = Some(delimiter);
    options.header = Some(false);
    options.skip_lines.get_or_insert(comments.len());
    options.names.get_or_insert(names);
    directives.fields_line = Some((idx + 1, list.to_vec()));
}
