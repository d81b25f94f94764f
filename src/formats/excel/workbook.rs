//! Workbook access through calamine: opens a file within the size limits and selects a sheet.

use std::io::{self, Cursor, Read};
use std::sync::Arc;

use bytes::Bytes;
use calamine::{
    Data, DataRef, Dimensions, Ods, Reader, SheetType, SheetVisible, Sheets, Xls, XlsError, Xlsb,
    Xlsx, XlsxError,
};
use zip::ZipArchive;

use super::cells::{Cells, TEXT_LEN_MAX_BYTES, TooLarge};
use super::range::cell_name;
use super::sheet_text::SheetText;
use super::{ExcelOptions, OLE_SIGNATURE, SheetChoice};
use crate::common::error::{Error, ErrorCode, ErrorKind, Place, Result};
use crate::common::notes::{FileNote, NoteKind, NoteTag};
use crate::common::units::{format_bytes, format_counted, quote_literal};
use crate::formats::compression::Compression;
use crate::formats::source_file::SourceFile;

/// A workbook is held in memory while it is read.
const FILE_LEN_MAX_BYTES: u64 = 512 << 20;
/// The limit for all members of a workbook's ZIP container together.
const EXPANDED_LEN_MAX_BYTES: u64 = 2 << 30;

type Workbook = Sheets<Cursor<Bytes>>;

/// Reads the selected cells of a workbook. Inspection passes `notes`, and gets the slower checks
/// that a scan of the same file need not repeat.
pub(super) fn read_sheet(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &ExcelOptions,
    decimal: u8,
    notes: Option<&mut Vec<FileNote>>,
) -> Result<SheetText> {
    let read = || {
        let mut workbook = open(read_bytes(file, compression)?, notes.is_some())?;
        let (name, others) = choose_sheet(&mut workbook, options.sheet.as_ref())?;
        let mut cells = Cells::new(options.range, decimal);
        let uncomputed = read_cells(&mut workbook, &name, &mut cells)?;
        if let Some(notes) = notes {
            let sheet = format!("{}: sheet {}", file.name, quote_literal(&name));
            notes.extend(other_sheets_note(&sheet, &others));
            notes.extend(uncomputed_note(&sheet, &uncomputed));
            notes.extend(merged_note(&sheet, &merged_regions(&mut workbook, &name), &cells));
        }
        let (text, first_column) = cells.into_csv()?;
        Ok(SheetText { file_name: file.name.clone(), name, first_column, text: text.into() })
    };
    read().map_err(|error: Error| error.at(Place::file(&file.name)))
}

fn read_bytes(file: &Arc<SourceFile>, compression: Compression) -> Result<Bytes> {
    let too_large = || limit_error("the workbook", FILE_LEN_MAX_BYTES);
    if file.identity.len > FILE_LEN_MAX_BYTES {
        return Err(too_large());
    }
    // A stream keeps what `head` returns, so it can be read again for the scan.
    let raw = file.head(FILE_LEN_MAX_BYTES as usize + 1)?;
    let mut bytes = Vec::new();
    compression
        .decode(Box::new(Cursor::new(raw)))
        .and_then(|reader| reader.take(FILE_LEN_MAX_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| Error::io("decompress", &file.name, &error))?;
    if bytes.len() as u64 > FILE_LEN_MAX_BYTES { Err(too_large()) } else { Ok(bytes.into()) }
}

fn open(bytes: Bytes, verifies_members: bool) -> Result<Workbook> {
    let reader = || Cursor::new(bytes.clone());
    if bytes.starts_with(OLE_SIGNATURE) {
        return match Xls::new(reader()) {
            Ok(workbook) => Ok(Sheets::Xls(workbook)),
            Err(XlsError::Password) => Err(password_error()),
            Err(_) if matches!(Xlsx::new(reader()), Err(XlsxError::Password)) => {
                Err(password_error())
            }
            Err(error) => Err(damaged(error)),
        };
    }
    let mut archive = ZipArchive::new(reader()).map_err(damaged)?;
    if verifies_members {
        verify_members(&mut archive)?;
    }
    let has = |name| archive.index_for_name(name).is_some();
    if has("content.xml") {
        Ods::new(reader()).map(Sheets::Ods).map_err(damaged)
    } else if has("xl/workbook.bin") {
        Xlsb::new(reader()).map(Sheets::Xlsb).map_err(damaged)
    } else {
        Xlsx::new(reader()).map(Sheets::Xlsx).map_err(damaged)
    }
}

/// Checks the expanded size and the checksums. calamine trusts the declared sizes, and stops
/// reading a member before its checksum.
fn verify_members(archive: &mut ZipArchive<Cursor<Bytes>>) -> Result<()> {
    let too_large = || limit_error("the expanded workbook", EXPANDED_LEN_MAX_BYTES);
    if archive.decompressed_size().is_some_and(|len| len > u128::from(EXPANDED_LEN_MAX_BYTES)) {
        return Err(too_large());
    }
    let mut remaining = EXPANDED_LEN_MAX_BYTES;
    for idx in 0..archive.len() {
        let member = archive.by_index(idx).map_err(damaged)?;
        let declared = member.size();
        remaining = remaining.checked_sub(declared).ok_or_else(too_large)?;
        if io::copy(&mut member.take(declared + 1), &mut io::sink()).map_err(damaged)? > declared {
            return Err(damaged("a member is larger than its declared size"));
        }
    }
    Ok(())
}

/// The sheet to read. If the user chose none, also the other visible sheets that have values.
fn choose_sheet(
    workbook: &mut Workbook,
    choice: Option<&SheetChoice>,
) -> Result<(String, Vec<String>)> {
    let mut sheets = workbook.sheets_metadata().to_vec();
    sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
    let (found, wanted) = match choice {
        Some(SheetChoice::Position(position)) => (sheets.get(position - 1), position.to_string()),
        Some(SheetChoice::Name(name)) => {
            let lower = name.to_lowercase();
            (sheets.iter().find(|sheet| sheet.name.to_lowercase() == lower), quote_literal(name))
        }
        None => {
            let visible = sheets.iter().filter(|sheet| sheet.visible == SheetVisible::Visible);
            let mut names: Vec<String> = visible.map(|sheet| sheet.name.clone()).collect();
            if names.len() > 1 {
                names.retain(|name| has_values(workbook, name));
            }
            if !names.is_empty() {
                return Ok((names.remove(0), names));
            }
            (sheets.first(), "1".to_string())
        }
    };
    found.map(|sheet| (sheet.name.clone(), Vec::new())).ok_or_else(|| {
        let names: Vec<String> = sheets.iter().map(|sheet| quote_literal(&sheet.name)).collect();
        Error::data(format!("sheet {wanted} does not exist"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint(format!("available sheets: {}", names.join(", ")))
    })
}

/// An unreadable sheet counts as having values, so that it is reported and not passed over.
fn has_values(workbook: &mut Workbook, name: &str) -> bool {
    let mut found = false;
    let result = visit_cells(workbook, name, |_, value, _| {
        found = !matches!(value, DataRef::Empty);
        Ok(!found)
    });
    found || result.is_err()
}

/// Returns the positions of formulas that were saved without a result.
fn read_cells(workbook: &mut Workbook, name: &str, cells: &mut Cells) -> Result<Vec<(u32, u32)>> {
    let mut uncomputed = Vec::new();
    visit_cells(workbook, name, |position, value, is_formula| {
        if is_formula && matches!(value, DataRef::Empty) && cells.is_selected(position) {
            uncomputed.push(position);
        }
        cells.push(position, value)?;
        Ok(true)
    })?;
    Ok(uncomputed)
}

/// Calls `visit` with the position and value of each cell, and whether it is known to be a formula,
/// until it returns false. xlsx and xlsb are streamed; the others are already in memory.
fn visit_cells(
    workbook: &mut Workbook,
    name: &str,
    mut visit: impl FnMut((u32, u32), &DataRef, bool) -> Result<bool>,
) -> Result<()> {
    let fail = |error: &dyn std::fmt::Display| {
        damaged(format!("{error} in sheet {}", quote_literal(name)))
    };
    match workbook {
        Sheets::Xlsx(workbook) => {
            let mut reader = workbook.worksheet_cells_reader(name).map_err(|error| fail(&error))?;
            while let Some(cell) =
                reader.next_cell_with_formula_metadata().map_err(|error| fail(&error))?
                && visit(cell.pos, &cell.value, cell.formula.is_some())?
            {}
        }
        Sheets::Xlsb(workbook) => {
            let mut reader = workbook.worksheet_cells_reader(name).map_err(|error| fail(&error))?;
            while let Some(cell) = reader.next_cell().map_err(|error| fail(&error))?
                && visit(cell.get_position(), cell.get_value(), false)?
            {}
        }
        Sheets::Xls(_) | Sheets::Ods(_) => {
            let grid = workbook.worksheet_range(name).map_err(|error| fail(&error))?;
            let (top, left) = grid.start().unwrap_or_default();
            for (row, column, value) in grid.used_cells() {
                if !visit((top + row as u32, left + column as u32), &borrow(value), false)? {
                    break;
                }
            }
        }
    }
    Ok(())
}

fn borrow(value: &Data) -> DataRef<'_> {
    match value {
        Data::Int(number) => DataRef::Int(*number),
        Data::Float(number) => DataRef::Float(*number),
        Data::String(text) | Data::DateTimeIso(text) => DataRef::SharedString(text),
        Data::Bool(flag) => DataRef::Bool(*flag),
        Data::DateTime(serial) => DataRef::DateTime(*serial),
        Data::DurationIso(text) => DataRef::DurationIso(text.clone()),
        Data::Error(error) => DataRef::Error(error.clone()),
        Data::Empty => DataRef::Empty,
    }
}

/// calamine does not report the merged cells of ods files.
fn merged_regions(workbook: &mut Workbook, name: &str) -> Vec<Dimensions> {
    match workbook {
        Sheets::Xlsx(workbook) => workbook.merge_cells_by_sheet_name(name).unwrap_or_default(),
        Sheets::Xlsb(workbook) => workbook.merge_cells_by_sheet_name(name).unwrap_or_default(),
        Sheets::Xls(workbook) => workbook.merge_cells_by_sheet_name(name).unwrap_or_default(),
        Sheets::Ods(_) => Vec::new(),
    }
}

fn other_sheets_note(sheet: &str, others: &[String]) -> Option<FileNote> {
    let names: Vec<String> = others.iter().map(|name| quote_literal(name)).collect();
    let message = format!(
        "{sheet} was read, but not {}; to choose one: read_xlsx(.., sheet => {})",
        names.join(", "),
        names.first()?
    );
    Some(FileNote::tagged(NoteKind::Layout, NoteTag::OtherSheets, message))
}

fn uncomputed_note(sheet: &str, positions: &[(u32, u32)]) -> Option<FileNote> {
    let message = format!(
        "{sheet} has {} without a stored result, read as NULL (first in cell {}); to compute \
         them, open and save the workbook in a spreadsheet program",
        format_counted(positions.len() as u64, "formula"),
        cell_name(*positions.first()?)
    );
    Some(FileNote::new(NoteKind::NullWord, message))
}

/// A label that is merged across rows looks as if each row had it, but only the first does.
fn merged_note(sheet: &str, regions: &[Dimensions], cells: &Cells) -> Option<FileNote> {
    let spans_rows = |region: &&Dimensions| region.start.0 < region.end.0;
    let region = regions.iter().filter(spans_rows).find(|region| cells.is_selected(region.end))?;
    let message = format!(
        "{sheet} has cells merged across rows (first {}:{}); only the top row of each has the \
         value, and the others are NULL",
        cell_name(region.start),
        cell_name(region.end)
    );
    Some(FileNote::new(NoteKind::Layout, message))
}

impl From<TooLarge> for Error {
    fn from(_: TooLarge) -> Self {
        limit_error("the sheet", TEXT_LEN_MAX_BYTES as u64)
            .hint("to read a part of it: read_xlsx(.., range => 'A1:Z100000')")
    }
}

fn limit_error(what: &str, len_max: u64) -> Error {
    Error::new(ErrorKind::Limit, format!("{what} exceeds the limit of {}", format_bytes(len_max)))
        .hint("export it to CSV")
}

fn password_error() -> Error {
    Error::data("cannot read the workbook: it is password-protected")
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("save a copy without a password")
}

fn damaged(cause: impl std::fmt::Display) -> Error {
    Error::data(format!("cannot read the file as a workbook: {cause}"))
        .with_code(ErrorCode::BadFileFormat)
        .hint("the file may be truncated, or another kind of document")
}
