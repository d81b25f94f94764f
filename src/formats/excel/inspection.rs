//! Inspection of a workbook: chooses the sheet, finds its table and infers the column types from
//! all of its cells.

use std::sync::Arc;

use swath_common::error::{Error, Place, Result, Suits};
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind, NoteTag};
use swath_common::units::quote_literal;
use swath_common::values::parse::Notation;

use super::cells::Kind;
use super::column::{ColumnCells, Value, data_cells};
use super::outline::{Table, find_table};
use super::sheet::Sheet;
use super::workbook::Workbook;
use super::{
    ExcelOptions, SHEET_COLUMN, SheetChoice, SheetLayout, merged, other_tables, uncomputed,
};
use crate::compression::Compression;
use crate::csv::dialect::CsvOptions;
use crate::source_file::SourceFile;
use crate::text::type_inference::{Evidence, NumberHints, Quoting};
use crate::{FileColumn, FileLayout, FormatDetails, FormatOptions, Found, InputFormat};

pub(super) fn inspect(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
) -> Result<FileLayout> {
    let mut notes = Vec::new();
    let found = inspect_sheets(file, compression, options, &mut notes);
    let (columns, layout) = found.map_err(|error| error.at(Place::file(&file.name)))?;
    let details = FormatDetails::Excel(layout);
    Ok(FileLayout { format: InputFormat::Excel, compression, columns, details, notes })
}

/// Merges the columns of the chosen sheets by name, as those of files are merged.
fn inspect_sheets(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
    notes: &mut Vec<FileNote>,
) -> Result<(Vec<FileColumn>, SheetLayout)> {
    let options = &name_all_sheets(file, compression, options, notes)?;
    let (mut columns, mut layout) = inspect_sheet(file, compression, options, notes)?;
    let mut sheets = Vec::new();
    for name in &options.excel.more_sheets {
        let mut own_options = options.clone();
        own_options.excel.sheet = Some(SheetChoice::Name(name.clone()));
        let (own, own_layout) = inspect_sheet(file, compression, &own_options, notes)?;
        let mut positions = vec![None; columns.len()];
        for (position, column) in own.into_iter().enumerate() {
            let is_same = |idx: &usize| {
                positions[*idx].is_none()
                    && columns[*idx].0.to_lowercase() == column.0.to_lowercase()
            };
            if let Some(idx) = (0..columns.len()).find(is_same) {
                columns[idx].1.merge(&column.1);
                positions[idx] = Some(position);
            } else {
                columns.push(column);
                positions.push(Some(position));
            }
        }
        sheets.push((own_layout, positions));
    }
    layout.more = sheets;
    for (idx, (name, _)) in columns.iter().enumerate().filter(|_| !layout.more.is_empty()) {
        let mut more = layout.more.iter();
        let lacking = match idx < layout.columns.len() {
            true => more.find(|(_, it)| it.get(idx).is_none_or(Option::is_none)).map(|(it, _)| it),
            false => Some(&layout),
        };
        if let Some(sheet) = lacking.and_then(SheetLayout::sheet_name) {
            let (file, sheet) = (&file.name, quote_literal(sheet));
            let message = format!("{file}: `{name}` is missing in sheet {sheet}; filled with NULL");
            notes.push(FileNote::new(NoteKind::MissingColumn, message).about([name.as_str()]));
        }
    }
    if let Some(name) = &options.excel.sheet_column {
        if columns.iter().any(|(known, _)| known.to_lowercase() == name.to_lowercase()) {
            return Err(Error::data(format!("the workbook already has a column `{name}`"))
                .hint("give the column for the sheet another name: sheet_column => 'source'"));
        }
        let mut evidence = Evidence::default();
        evidence.force_text();
        layout.sheet_position = Some(columns.len());
        columns.push((name.clone(), evidence));
    }
    let to_column = |(name, evidence)| FileColumn { name, found: Found::Sniffed(evidence) };
    Ok((columns.into_iter().map(to_column).collect(), layout))
}

/// The options with `sheet => '*'` replaced by a list of names.
fn name_all_sheets(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
    notes: &mut Vec<FileNote>,
) -> Result<FormatOptions> {
    let mut options = options.clone();
    if options.excel.sheet == Some(SheetChoice::All) {
        let sheets = Workbook::open(file, compression, true)?.list_sheets().into_iter();
        let (visible, hidden): (Vec<_>, Vec<_>) =
            sheets.filter(|it| it.has_values).partition(|it| it.is_visible);
        notes.extend(hidden.iter().map(|sheet| {
            let (file, sheet) = (&file.name, quote_literal(&sheet.name));
            let message =
                format!("{file}: skipped the hidden sheet {sheet}; to read it: sheet => {sheet}");
            FileNote::tagged(NoteKind::Skipped, NoteTag::OtherSheets, message)
        }));
        let mut names = visible.into_iter().map(|sheet| sheet.name);
        options.excel.sheet = names.next().map(SheetChoice::Name);
        options.excel.more_sheets = names.collect();
        options.excel.sheet_column.get_or_insert_with(|| SHEET_COLUMN.to_string());
    }
    Ok(options)
}

fn inspect_sheet(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
    notes: &mut Vec<FileNote>,
) -> Result<(Vec<(String, Evidence)>, SheetLayout)> {
    let mut workbook = Workbook::open(file, compression, true)?;
    let (name, others) = workbook.choose_sheet(options.excel.sheet.as_ref())?;
    let mut sheet = Sheet::read(&mut workbook, &file.name, &name, &options.excel, true)?;
    drop(workbook);
    notes.extend(report_other_sheets(&sheet, &others));
    notes.extend(sheet.report_early_dates());
    let earlier_count = notes.len();
    let Table { names, rows, columns, later_header } = find_table(&sheet, options, notes)?;
    let mut layout = SheetLayout {
        options: ExcelOptions { sheet: Some(SheetChoice::Name(name)), ..options.excel.clone() },
        rows,
        columns,
        filled_columns: Vec::new(),
        decimal: options.csv.notation.given_decimal(),
        on_error: options.csv.on_error,
        more: Vec::new(),
        sheet_position: None,
    };
    let has_detected_titles = options.csv.skip_lines.is_none();
    if sheet.written.is_none()
        && let Some(note) =
            other_tables::report(&sheet, &layout, &names, later_header, has_detected_titles)
    {
        // The range of each table is a better hint than the header of one.
        let own = notes.split_off(earlier_count);
        notes.extend(own.into_iter().filter(|it| it.tag != Some(NoteTag::OtherRange)));
        notes.push(note);
    }
    notes.extend(uncomputed::report(&sheet, &layout, &names, &options.csv));
    merged::resolve(&mut sheet, &mut layout, &names, notes)?;
    merged::forget_filled_fields(&layout, &names, &mut notes[earlier_count..]);
    let evidence = gather_evidence(&sheet, &layout, &names, &options.csv, notes);
    file.sheet_cache.put(&layout, sheet);
    Ok((names.into_iter().zip(evidence).collect(), layout))
}

fn report_other_sheets(sheet: &Sheet, others: &[String]) -> Option<FileNote> {
    let names: Vec<String> = others.iter().map(|name| quote_literal(name)).collect();
    let message = format!(
        "was read, but not {}; to choose one: read_xlsx(.., sheet => {}), or '*' for all",
        names.join(", "),
        names.first()?
    );
    Some(FileNote { tag: Some(NoteTag::OtherSheets), ..sheet.note(NoteKind::Layout, &message) })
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
        Kind::Number | Kind::Percent | Kind::Padded => evidence.observe_typed_number(text),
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
    } else if column.has_numbers && has_text && !column.has_large_numbers {
        let doubt = Doubt::new(Doubted::Contents)
            .with_advice("if the numbers are fractions, format their cells as percentages")
            .with_options("to read all cells as text", &[("all_varchar", "true")], Suits::AllFiles);
        let message = format!(
            "has percentages as text in `{name}`, beside numbers that may be fractions or \
             percentages"
        );
        return Some(sheet.doubt(NoteKind::Dialect, doubt, &message).about([name]));
    } else if column.has_numbers && has_text {
        format!(
            "has numbers and percentages as text in `{name}`: '5%' is read as 5, and the numbers \
             as they are stored"
        )
    } else {
        return None;
    };
    Some(sheet.note(NoteKind::Dialect, &message).about([name]))
}
