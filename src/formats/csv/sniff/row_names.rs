//! Row names: R's `write.table` starts each row with a name, for which the header has no field.

use std::collections::HashSet;

use super::sample::{Record, is_text_value, read_records};
use crate::csv::dialect::{CsvOptions, Dialect};

const RECORDS_MAX: usize = 200;

/// The dialect in which a sample is a table with row names, if there is one.
pub(super) fn find_dialect(
    base: &Dialect,
    body: &[u8],
    truncated: bool,
    options: &CsvOptions,
) -> Option<Dialect> {
    let detected: &[u8] = if body.starts_with(b"\"") { b" \t,;" } else { b"\t" };
    let delimiters = options.delimiter.as_ref().map_or(detected, std::slice::from_ref);
    let mut dialects = delimiters.iter().map(|it| Dialect { delimiter: Some(*it), ..base.clone() });
    dialects.find(|dialect| {
        let has_them =
            |count| has_row_names(dialect, &read_records(dialect, body, truncated, count), body);
        options.header != Some(false) && has_them(2) && has_them(RECORDS_MAX)
    })
}

/// Whether each row has one field more than the header, and starts with a unique value.
///
/// A delimiter inside a value gives the same widths, so the names must be quoted, as R does by
/// default, or the delimiter must be a tab.
pub(super) fn has_row_names(dialect: &Dialect, records: &[Record<'_>], text: &[u8]) -> bool {
    let [header, first, ..] = records else { return false };
    let width = header.values.len() + 1;
    if first.values.len() != width {
        return false;
    }
    let rows = &records[1..records.len().min(RECORDS_MAX)];
    let is_quoted = |row: &Record<'_>| text.get(row.start) == Some(&b'"');
    let mut names = HashSet::new();
    (is_quoted(header) && rows.iter().all(is_quoted)
        || dialect.delimiter == Some(b'\t') && width > 2)
        && header.filled().filter(|(_, name)| is_text_value(name)).count() == width - 1
        && first.filled().any(|(_, cell)| !is_text_value(cell))
        && rows.iter().all(|row| row.values.len() == width && names.insert(row.cell(0)))
        && rows.iter().any(|row| !row.cell(width - 1).is_empty())
}
