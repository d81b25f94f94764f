//! Inspection of a workbook: chooses the sheet, finds its table and infers the column types from
//! all of its cells.

use std::sync::Arc;

use super::cells::{Cell, Kind};
use super::column::{ColumnCells, Value, data_cells};
use super::outline::{Table, find_table};
use super::sheet::Sheet;
use super::workbook::Workbook;
use super::{ExcelOptions, SheetChoice, SheetLayout, late_header, merged, other_tables};
use crate::common::error::{Place, Result};
use crate::common::notes::{FileNote, NoteKind, NoteTag};
use crate::common::units::quote_literal;
use crate::formats::compression::Compression;
use crate::formats::csv::dialect::CsvOptions;
use crate::formats::source_file::SourceFile;
use crate::formats::text::type_inference::{Evidence, NumberHints, Quoting};
use crate::formats::{FileColumn, FileLayout, FormatDetails, FormatOptions, Found, InputFormat};
use crate::values::parse::Notation;

pub(super) fn inspect(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
) -> Result<FileLayout> {
    let mut notes = Vec::new();
    let found = inspect_sheet(file, compression, options, &mut notes);
    let (columns, layout) = found.map_err(|error| error.at(Place::file(&file.name)))?;
    let details = FormatDetails::Excel(layout);
    Ok(FileLayout { format: InputFormat::Excel, compression, columns, details, notes })
}

fn inspect_sheet(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
    notes: &mut Vec<FileNote>,
) -> Result<(Vec<FileColumn>, SheetLayout)> {
    let mut workbook = Workbook::open(file, compression, true)?;
    let (name, others) = workbook.choose_sheet(options.excel.sheet.as_ref())?;
    let mut sheet = Sheet::read(&mut workbook, &file.name, &name, &options.excel, true)?;
    drop(workbook);
    notes.extend(report_other_sheets(&sheet, &others));
    sheet.report_formulas(notes);
    notes.extend(sheet.report_early_dates());
    let Table { names, rows, columns } = find_table(&sheet, options, notes)?;
    let layout = SheetLayout {
        options: ExcelOptions { sheet: Some(SheetChoice::Name(name)), ..options.excel.clone() },
        rows,
        columns,
        decimal: options.csv.notation.given_decimal(),
        on_error: options.csv.on_error,
    };
    if let Some(first) = layout.rows.first().filter(|_| options.csv.skip_lines.is_none()) {
        notes.extend(other_tables::report_skipped(&sheet, first.start));
    }
    report_doubtful_rows(&sheet, &layout, notes);
    if options.excel.fills_merged {
        merged::fill(&mut sheet, &layout)?;
    } else {
        notes.extend(merged::report(&sheet, &layout, &names));
    }
    let evidence = gather_evidence(&sheet, &layout, &names, &options.csv, notes);
    file.sheet_cache.put(&layout, sheet);
    let to_column = |(name, evidence)| FileColumn { name, found: Found::Sniffed(evidence) };
    Ok((names.into_iter().zip(evidence).map(to_column).collect(), layout))
}

fn report_other_sheets(sheet: &Sheet, others: &[String]) -> Option<FileNote> {
    let names: Vec<String> = others.iter().map(|name| quote_literal(name)).collect();
    let message = format!(
        "was read, but not {}; to choose one: read_xlsx(.., sheet => {})",
        names.join(", "),
        names.first()?
    );
    Some(FileNote { tag: Some(NoteTag::OtherSheets), ..sheet.note(NoteKind::Layout, &message) })
}

/// Reports the data rows that seem to belong to the header or to another table.
fn report_doubtful_rows(sheet: &Sheet, layout: &SheetLayout, notes: &mut Vec<FileNote>) {
    let Some((first, last)) = layout.rows.first().zip(layout.rows.last()) else { return };
    let cells = sheet.cells_in_rows(first.start, last.end - 1);
    let rows: Vec<&[Cell]> = cells.chunk_by(|a, b| a.position.0 == b.position.0).collect();
    let (header_len, note) = late_header::find(sheet, layout, &rows).unzip();
    notes.extend(note);
    let top = header_len.map_or(0, |len| rows[len - 1][0].position.0);
    notes.extend(other_tables::report(sheet, layout, &rows[header_len.unwrap_or(0)..], top));
}

fn gather_evidence(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    options: &CsvOptions,
    notes: &mut Vec<FileNote>,
) -> Vec<Evidence> {
    let mut evidence = vec![Evidence::default(); names.len()];
    if options.all_varchar {
        evidence.iter_mut().for_each(Evidence::force_text);
        return evidence;
    }
    let columns = ColumnCells::collect(sheet, layout);
    let null_words = options.null_words.as_deref().unwrap_or_default();
    let mut has_percent_text = vec![false; names.len()];
    for (idx, cell) in data_cells(sheet, layout) {
        if null_words.iter().any(|word| word == sheet.strings.text(cell)) {
            continue;
        }
        match columns[idx].value(cell, &sheet.strings) {
            Value::Typed(kind, text) => observe_typed(&mut evidence[idx], kind, &text),
            Value::Text(text) => {
                has_percent_text[idx] |= text.trim_end().ends_with('%');
                evidence[idx].observe_field(text, Quoting::Quoted, &options.notation);
            }
            Value::Unreadable => evidence[idx].force_text(),
        }
    }
    // As in comma-delimited files, other columns never make a period a thousands separator.
    let mut hints = NumberHints { comma_delimited: true, ..NumberHints::default() };
    evidence.iter().for_each(|column| hints.merge(column.number_hints()));
    evidence.iter_mut().for_each(|column| column.add_number_hints(hints));
    Evidence::finish_file(&mut evidence, false);
    if options.notation.units.iter().any(|unit| unit == "%") {
        for ((name, column), has_text) in names.iter().zip(&columns).zip(has_percent_text) {
            notes.extend(report_scale(sheet, name, column, has_text));
        }
    }
    evidence
}

fn observe_typed(evidence: &mut Evidence, kind: Kind, text: &str) {
    match kind {
        Kind::Number | Kind::Percent | Kind::Padded => {
            evidence.observe_typed_number(text, kind == Kind::Padded);
        }
        Kind::Date => evidence.observe_typed_date(text),
        Kind::Duration => evidence.observe_duration(),
        // These are the same in every notation.
        Kind::Boolean | Kind::Time | Kind::Text => evidence.observe(text, &Notation::default()),
    }
}

/// `units => ['%']` reads the text `5%` as 5, but does not scale the numeric cells of a sheet.
fn report_scale(
    sheet: &Sheet,
    name: &str,
    column: &ColumnCells,
    has_text: bool,
) -> Option<FileNote> {
    let message = if column.has_percentages {
        format!(
            "has percentage cells in `{name}`, so the column holds fractions: 5% is read as 0.05"
        )
    } else if column.has_numbers && has_text {
        format!(
            "has numbers and percentages as text in `{name}`: '5%' is read as 5, and the numbers \
             as they are stored, which may be on another scale"
        )
    } else {
        return None;
    };
    Some(sheet.note(NoteKind::Dialect, &message).about([name]))
}
