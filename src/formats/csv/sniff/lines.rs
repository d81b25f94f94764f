//! Files without a delimiter: `delim => ''` reads each line as one value.
//!
//! As in DuckDB, empty lines before the first value are skipped unless `skip` is specified, and
//! quotes are ordinary characters unless they enclose whole values.

use super::dialect::score;
use super::sample::{skip_lines, walk_records};
use crate::csv::dialect::{CsvOptions, Dialect};

/// Completes `base` with the first line and the quote character.
pub(super) fn find_dialect(
    base: Dialect,
    body: &[u8],
    truncated: bool,
    options: &CsvOptions,
) -> Dialect {
    let mut dialect = Dialect { delimiter: None, keeps_blank_lines: true, ..base };
    if options.skip_lines.is_none() {
        let endings = body.iter().take_while(|byte| matches!(byte, b'\n' | b'\r'));
        dialect.skip_lines = endings.filter(|byte| **byte == dialect.newline).count();
    }
    if options.quote.is_none() {
        let start = skip_lines(body, dialect.skip_lines, dialect.newline);
        dialect.quote = detect_quote(&dialect, &body[start..], truncated);
    }
    dialect
}

fn detect_quote(dialect: &Dialect, body: &[u8], truncated: bool) -> Option<u8> {
    b"'\"".iter().copied().find(|&quote| {
        let candidate = Dialect { quote: Some(quote), strict: true, ..dialect.clone() };
        (quote == b'"'
            || score(&candidate, body, truncated, true).is_some_and(|found| found.quoted))
            && walk_records(&candidate, body, truncated, usize::MAX, |_, _, _| {}).is_none()
    })
}

/// Whether `columns` names one column and the delimiter is left to detection.
pub(super) fn expects_one_column(options: &CsvOptions) -> bool {
    options.names_without_header.as_ref().is_some_and(|names| names.len() == 1)
        && options.names.is_none()
        && options.delimiter.is_none()
        && !options.reads_lines
        && !options.takes_any_width()
}
