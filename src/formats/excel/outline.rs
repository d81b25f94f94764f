//! The outline of a sheet: its cells as CSV in memory, in which the CSV sniffer finds the header,
//! titles, totals and footers. No value is read from it.
//!
//! Invariant: each row of the sheet is one line, so that `skip` and line numbers count rows.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use swath_common::error::{Error, Place, Result};
use swath_common::notes::{FileNote, Hint, NoteKind, NoteTag, RowsNote};
use swath_common::units::{format_counted, quote_literal};
use swath_common::values::parse::parse_interval;

use super::ExcelOptions;
use super::cells::{Cell, Kind, TEXT_LEN_MAX_BYTES, TooLarge};
use super::range::CellRange;
use super::sheet::Sheet;
use crate::FormatOptions;
use crate::compression::Compression;
use crate::csv::dialect::{CsvOptions, TotalRows};
use crate::csv::shape::row_filter::Skipped;
use crate::csv::{self, CsvLayout, Depth};
use crate::source_file::SourceFile;

/// Line breaks within a cell become these spaces, which XML does not allow in cells.
const LINE_FEED: char = '\x0b';
const CARRIAGE_RETURN: char = '\x0c';

/// The table that was found in a sheet.
pub(super) struct Table {
    pub(super) names: Vec<String>,
    /// The runs of rows that are data.
    pub(super) rows: Vec<Range<u32>>,
    pub(super) columns: Range<u32>,
    /// A row that may be the real header.
    pub(super) later_header: Option<u32>,
}

/// Finds the names and the data rows of a sheet.
pub(super) fn find_table(
    sheet: &Sheet,
    options: &FormatOptions,
    notes: &mut Vec<FileNote>,
) -> Result<Table> {
    let Some(bounds) = CellRange::around(sheet.cells.iter().map(|cell| cell.position)) else {
        return Ok(Table {
            names: Vec::new(),
            rows: Vec::new(),
            columns: 0..0,
            later_header: None,
        });
    };
    let text = Bytes::from(render(sheet, bounds)?);
    // What the line numbers of notes refer to.
    let place = match options.excel.more_sheets.is_empty() {
        true => sheet.file_name.clone(),
        false => format!("{}, sheet {}", sheet.file_name, quote_literal(&sheet.name)),
    };
    let file: Arc<SourceFile> = SourceFile::from_bytes(place.clone(), text.clone());
    let reword = |advice: &str| reword(advice, sheet, &options.excel);
    let mut csv_options = as_csv(&options.csv);
    csv_options.formula_totals = find_offsets(&text, &sheet.total_rows);
    let written = sheet.written.filter(|it| {
        let CsvOptions { header, skip_lines, skip_footer, .. } = options.csv;
        header.is_none_or(|header| header == it.has_header) && skip_lines.or(skip_footer).is_none()
    });
    if let Some(written) = written {
        csv_options.header = Some(written.has_header);
        (csv_options.skip_lines, csv_options.skip_footer) = (Some(0), Some(0));
    }
    let layout =
        csv::inspect(&file, Compression::None, &csv_options, Depth::Head).map_err(|error| {
            let message = format!("{} in sheet {}", error.message(), quote_literal(&sheet.name));
            error.reworded(message, reword).at(Place::file(&sheet.file_name))
        })?;
    let csv = layout.csv().ok_or_else(|| Error::internal("a sheet was not inspected as CSV"))?;
    let for_sheet = |hint: &Hint| Hint {
        purpose: hint.purpose.clone(),
        options: restore_breaks(&hint.options),
        sheet: Some(sheet.name.clone()),
    };
    for mut note in layout.notes.iter().cloned() {
        note.detach(&place);
        note.name = note.is_detached.then(|| place.clone());
        note.message = reword(&note.message);
        note.columns = note.columns.iter().map(|name| restore_breaks(name)).collect();
        note.hints = note.hints.iter().map(for_sheet).collect();
        notes.push(note);
    }
    let names: Vec<String> = layout.columns.iter().map(|it| restore_breaks(&it.name)).collect();
    let first_column = bounds.first().1;
    let columns = first_column..first_column.saturating_add(names.len() as u32);
    let mut rows = match written.map(|it| u32::from(it.has_header)..it.row_count) {
        _ if names.is_empty() => Vec::new(),
        Some(rows) if options.csv.totals != Some(TotalRows::Skip) => {
            Vec::from_iter((!rows.is_empty()).then_some(rows))
        }
        _ => find_rows(&place, bounds, &text, csv, notes),
    };
    if options.excel.stops_at_empty
        && let Some(start) = rows.first().map(|run| run.start)
        && let Some(end) = (start..).find(|row| sheet.cells_in_rows(*row, *row).is_empty())
    {
        rows.retain(|run| run.start < end);
        rows.iter_mut().for_each(|run| run.end = run.end.min(end));
    }
    let later_header = csv.shape.later_header.map(|row| row as u32);
    Ok(Table { names, rows, columns, later_header })
}

/// The offsets in the outline of some rows, which are in ascending order.
fn find_offsets(text: &[u8], rows: &[u32]) -> Vec<u64> {
    let starts = std::iter::once(0).chain(memchr::memchr_iter(b'\n', text).map(|at| at as u64 + 1));
    let lines = starts.zip(0..rows.last().map_or(0, |last| last + 1));
    lines.filter(|(_, row)| rows.binary_search(row).is_ok()).map(|(start, _)| start).collect()
}

/// One line for each row from the top of the sheet. It is empty if the row has no values, and
/// otherwise has a field for each column of `bounds`.
fn render(sheet: &Sheet, bounds: CellRange) -> std::result::Result<String, TooLarge> {
    let ((_, first), (last_row, last)) = (bounds.first(), bounds.last());
    let delimiter_count = sheet.rows().count().saturating_mul((last - first) as usize);
    if delimiter_count.saturating_add(last_row as usize) > TEXT_LEN_MAX_BYTES {
        return Err(TooLarge);
    }
    let durations = sheet.cells.iter().filter(|cell| cell.kind == Kind::Duration);
    let duration_columns: HashSet<u32> = durations.map(|cell| cell.position.1).collect();
    // Each cell may need two quotes and a delimiter.
    let capacity = sheet.strings.len_bytes() + 3 * sheet.cells.len();
    let (mut text, mut line) = (String::with_capacity(capacity), 0);
    for cells in sheet.rows() {
        let (row, mut previous) = (cells[0].position.0, first);
        text.extend((line..row).map(|_| '\n'));
        for cell in cells {
            text.extend((previous..cell.position.1).map(|_| ','));
            write_field(&mut text, cell, sheet, &duration_columns);
            previous = cell.position.1;
        }
        text.extend((previous..last).map(|_| ','));
        text.push('\n');
        line = row + 1;
    }
    Ok(text)
}

/// Durations are written as hours: the sniffer takes `38:00:00` for a word, and cannot add it up.
fn write_field(out: &mut String, cell: &Cell, sheet: &Sheet, duration_columns: &HashSet<u32>) {
    const NANOS_PER_HOUR: f64 = 3.6e12;
    let text = sheet.strings.unpadded(cell);
    if matches!(cell.kind, Kind::Time | Kind::Duration)
        && duration_columns.contains(&cell.position.1)
        && let Some(interval) = parse_interval(text)
    {
        return out.push_str(&format!("{:?}", interval.nanoseconds as f64 / NANOS_PER_HOUR));
    }
    if cell.kind != Kind::Text {
        return out.push_str(text);
    }
    out.push('"');
    match memchr::memchr3(b'"', b'\n', b'\r', text.as_bytes()) {
        None => out.push_str(text),
        Some(_) => text.chars().for_each(|character| match character {
            '"' => out.push_str("\"\""),
            '\n' => out.push(LINE_FEED),
            '\r' => out.push(CARRIAGE_RETURN),
            other => out.push(other),
        }),
    }
    out.push('"');
}

fn restore_breaks(text: &str) -> String {
    text.replace(LINE_FEED, "\n").replace(CARRIAGE_RETURN, "\r")
}

/// Makes the calls that a hint or note suggests read the same cells.
fn reword(advice: &str, sheet: &Sheet, options: &ExcelOptions) -> String {
    let (file, name) = (quote_literal(&sheet.file_name), quote_literal(&sheet.name));
    let range = options.range.map_or_else(String::new, |range| format!(", range => '{range}'"));
    restore_breaks(advice)
        .replace(&format!("read_csv({file}"), &format!("read_xlsx({file}, sheet => {name}{range}"))
        .replace("read_csv(", "read_xlsx(")
}

/// The user's options, with the dialect of the outline.
fn as_csv(given: &CsvOptions) -> CsvOptions {
    let given = given.clone();
    CsvOptions {
        delimiter: Some(b','),
        quote: Some(Some(b'"')),
        escape: Some(None),
        comment: Some(None),
        quotes_all_strings: true,
        encoding: Some(encoding_rs::UTF_8),
        header: given.header,
        skip_lines: given.skip_lines,
        skip_footer: given.skip_footer,
        totals: given.totals,
        null_words: given.null_words,
        names: given.names,
        names_without_header: given.names_without_header,
        declared_columns: given.declared_columns,
        normalizes_names: given.normalizes_names,
        all_varchar: given.all_varchar,
        notation: given.notation,
        record_len_max_bytes: given.record_len_max_bytes,
        sample_rows: given.sample_rows,
        ..CsvOptions::default()
    }
}

/// The runs of rows that a CSV reader would return from the outline.
fn find_rows(
    place: &str,
    bounds: CellRange,
    text: &[u8],
    csv: &CsvLayout,
    notes: &mut Vec<FileNote>,
) -> Vec<Range<u32>> {
    let end = csv.shape.footer.offset().map_or(text.len(), |offset| offset as usize);
    let start = (csv.data_start as usize).min(end);
    let first_row = memchr::memchr_iter(b'\n', &text[..start]).count() as u32;
    let body = text[start..end].trim_ascii_end();
    let ((top, left), (_, right)) = (bounds.first(), bounds.last());
    let (mut runs, mut skipped) = (Vec::<Range<u32>>::new(), Vec::<(Skipped, String, u64)>::new());
    let (width, mut offset) = ((right - left) as usize + 1, start as u64);
    for (line, row) in body.split_inclusive(|byte| *byte == b'\n').zip(first_row..) {
        let reason = csv.shape.filter.classify(line, offset, width);
        offset += line.len() as u64;
        // In a single column, an empty cell between values is a NULL.
        if line == b"\n" && (width > 1 || row < top) {
            continue;
        }
        if let Some(what) = reason {
            match skipped.iter_mut().find(|(known, ..)| *known == what) {
                Some((.., count)) => *count += 1,
                None => {
                    let first = what.describe_first(place, u64::from(row) + 1, line);
                    skipped.push((what, restore_breaks(&first), 1));
                }
            }
        } else if let Some(run) = runs.last_mut().filter(|run| run.end == row) {
            run.end += 1;
        } else {
            runs.push(row..row + 1);
        }
    }
    notes.extend(skipped.into_iter().map(|(what, first, count)| {
        let message =
            format!("{} ({}, first at {first})", what.subject(), format_counted(count, "time"));
        FileNote::tagged(NoteKind::Dialect, NoteTag::Rows(RowsNote::SkippedRows), message)
    }));
    runs
}

#[cfg(test)]
mod tests {
    use calamine::DataRef;

    use super::*;
    use crate::excel::number_format::NumberFormat;

    fn render_cells<'a>(values: impl Iterator<Item = ((u32, u32), DataRef<'a>)>) -> Option<String> {
        let mut sheet = Sheet::default();
        for (position, value) in values {
            let cell = sheet.strings.add(position, &value, NumberFormat::Other).expect("fits");
            sheet.cells.extend(cell);
        }
        let bounds = CellRange::around(sheet.cells.iter().map(|cell| cell.position));
        render(&sheet, bounds.expect("some cells")).ok()
    }

    #[test]
    fn each_row_is_one_line() {
        let values = [
            ((1, 1), DataRef::Float(3.0)),
            ((1, 3), DataRef::SharedString("a\n\"b\"")),
            ((3, 2), DataRef::Bool(true)),
        ];
        let expected = "\n3,,\"a\x0b\"\"b\"\"\"\n\n,true,\n";
        assert_eq!(render_cells(values.into_iter()).as_deref(), Some(expected));
    }

    #[test]
    fn a_sparse_sheet_is_rejected_before_it_is_padded() {
        let positions = (0..70_000).map(|row| (row, 0)).chain([(70_000, 16_383)]);
        assert_eq!(render_cells(positions.map(|position| (position, DataRef::Int(1)))), None);
    }
}
