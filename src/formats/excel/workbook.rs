//! Workbook access through calamine: opens a file within the size limits, selects a sheet and
//! visits its cells.

use std::io::{self, Cursor, Read};
use std::sync::Arc;

use bytes::Bytes;
use calamine::{
    Data, DataRef, Ods, Reader, SheetType, SheetVisible, Sheets, Style, Xls, XlsError, Xlsb, Xlsx,
    XlsxError, XlsxFormulaMetadata,
};
use swath_common::error::{Error, ErrorCode, ErrorKind, Place, Result};
use swath_common::parallel::thread_count;
use swath_common::units::{format_bytes, quote_literal};
use zip::ZipArchive;

use super::hand_over::{ParsedCell, hand_over};
use super::metadata::element_search::ElementSearch;
use super::metadata::{self, COLUMNS_MAX, EXPANDED_LEN_MAX_BYTES, Metadata};
use super::number_format::NumberFormat;
use super::range::CellRange;
use super::written::WrittenTable;
use super::{OLE_SIGNATURE, SheetChoice, SheetEntry};
use crate::compression::Compression;
use crate::source_file::SourceFile;

/// A workbook is held in memory while it is read.
///
/// Limit (Reading): Size of a workbook
const FILE_LEN_MAX_BYTES: u64 = 512 << 20;

/// An open workbook of any format.
pub(super) struct Workbook {
    bytes: Bytes,
    sheets: Sheets<Cursor<Bytes>>,
    /// The program that wrote the file marked the results of its formulas as unreliable.
    pub(super) asks_for_recalculation: bool,
    /// False if an xlsx file is known to have no merged cells.
    may_have_merged: bool,
    /// False if an xlsx file is known to have no formulas. calamine gives a value with its formula
    /// or with its style, so only then are values and number formats read in one pass.
    may_have_formulas: bool,
}

/// The worksheets of a workbook, in their order.
///
/// # Errors
/// When the file is not a workbook.
pub fn list_sheets(file: &Arc<SourceFile>) -> Result<Vec<SheetEntry>> {
    let workbook = Workbook::open(file, Compression::None, true);
    Ok(workbook.map_err(|error| error.at(Place::file(&file.name)))?.list_sheets())
}

impl Workbook {
    /// Opens a file. Verifying its members is slow, and a scan need not repeat it.
    pub(super) fn open(
        file: &Arc<SourceFile>,
        compression: Compression,
        verifies_members: bool,
    ) -> Result<Self> {
        let bytes = read_bytes(file, compression)?;
        let is_verified = verifies_members && !bytes.starts_with(OLE_SIGNATURE);
        let mut search = ElementSearch::default();
        if is_verified {
            verify_members(&bytes, &mut search)?;
        }
        let may_have_merged = !is_verified || search.may_have_merged;
        let may_have_formulas = !is_verified || search.may_have_formulas;
        let sheets = open_sheets(&bytes)?;
        let asks_for_recalculation =
            matches!(sheets, Sheets::Xlsx(_)) && metadata::asks_for_recalculation(&bytes);
        Ok(Workbook { bytes, sheets, asks_for_recalculation, may_have_merged, may_have_formulas })
    }

    /// The sheet to read. If the user chose none, also the other visible sheets that have values.
    pub(super) fn choose_sheet(
        &mut self,
        choice: Option<&SheetChoice>,
    ) -> Result<(String, Vec<String>)> {
        let mut sheets = self.sheets.sheets_metadata().to_vec();
        sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
        let (found, wanted) = match choice {
            Some(SheetChoice::Position(position)) => {
                (sheets.get(position - 1), position.to_string())
            }
            Some(SheetChoice::Name(name)) => {
                let lower = name.to_lowercase();
                (
                    sheets.iter().find(|sheet| sheet.name.to_lowercase() == lower),
                    quote_literal(name),
                )
            }
            None | Some(SheetChoice::All) => {
                let visible = sheets.iter().filter(|sheet| sheet.visible == SheetVisible::Visible);
                let mut names: Vec<String> = visible.map(|sheet| sheet.name.clone()).collect();
                if names.len() > 1 {
                    names.retain(|name| self.has_values(name));
                }
                if !names.is_empty() {
                    return Ok((names.remove(0), names));
                }
                (sheets.first(), "1".to_string())
            }
        };
        found.map(|sheet| (sheet.name.clone(), Vec::new())).ok_or_else(|| {
            let names: Vec<String> =
                sheets.iter().map(|sheet| quote_literal(&sheet.name)).collect();
            Error::data(format!("sheet {wanted} does not exist"))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint(format!("available sheets: {}", names.join(", ")))
        })
    }

    pub(super) fn list_sheets(&mut self) -> Vec<SheetEntry> {
        let sheets = self.sheets.sheets_metadata().to_vec().into_iter();
        let entries = sheets.filter(|it| it.typ == SheetType::WorkSheet).map(|sheet| SheetEntry {
            is_visible: sheet.visible == SheetVisible::Visible,
            has_values: self.has_values(&sheet.name),
            name: sheet.name,
        });
        entries.collect()
    }

    /// An unreadable sheet counts as having values, so that it is reported and not passed over.
    fn has_values(&mut self, name: &str) -> bool {
        let mut found = false;
        let result = self.visit_cells(name, |parsed| {
            found = !matches!(parsed.cell.get_value(), DataRef::Empty);
            Ok(!found)
        });
        found || result.is_err()
    }

    /// Calls `visit` with each cell until it returns false. xlsx and xlsb are streamed; the others
    /// are in memory.
    pub(super) fn visit_cells(
        &mut self,
        name: &str,
        mut visit: impl FnMut(&ParsedCell<'_>) -> Result<bool> + Send,
    ) -> Result<()> {
        let fail = |error: &dyn std::fmt::Display| damaged_sheet(error, name);
        match &mut self.sheets {
            Sheets::Xlsx(workbook) if !self.may_have_formulas => {
                let mut reader =
                    workbook.worksheet_cells_reader(name).map_err(|error| fail(&error))?;
                let styles = classify_styles(reader.styles());
                let parse = || {
                    let next = reader.next_cell_with_style_id().map_err(|error| fail(&error))?;
                    Ok(next.map(|(cell, style)| {
                        // Like `next_style_id`, this ignores the default style.
                        let format = styles.get(style).copied().filter(|_| style > 0);
                        ParsedCell { cell, is_formula: false, is_total: false, format }
                    }))
                };
                hand_over(thread_count(), parse, visit)?;
            }
            // Slower, but it also recognizes the cells that an array formula covers.
            Sheets::Xlsx(workbook) if self.asks_for_recalculation => {
                let mut reader =
                    workbook.worksheet_cells_reader(name).map_err(|error| fail(&error))?;
                let parse = || {
                    let next = reader.next_cell_with_formula().map_err(|error| fail(&error))?;
                    Ok(next.map(|it| {
                        ParsedCell::with_formula(it.pos, it.value, it.formula.as_deref())
                    }))
                };
                hand_over(thread_count(), parse, visit)?;
            }
            Sheets::Xlsx(workbook) => {
                let mut reader =
                    workbook.worksheet_cells_reader(name).map_err(|error| fail(&error))?;
                let parse = || {
                    let next =
                        reader.next_cell_with_formula_metadata().map_err(|error| fail(&error))?;
                    Ok(next.map(|it| {
                        let formula = it.formula.as_ref().map(formula_text);
                        ParsedCell::with_formula(it.pos, it.value, formula)
                    }))
                };
                hand_over(thread_count(), parse, visit)?;
            }
            Sheets::Xlsb(workbook) => {
                let mut reader =
                    workbook.worksheet_cells_reader(name).map_err(|error| fail(&error))?;
                while let Some(cell) = reader.next_cell().map_err(|error| fail(&error))? {
                    // calamine passes on any number as the column, unlike in other formats.
                    if cell.get_position().1 >= COLUMNS_MAX {
                        return Err(fail(&"a cell lies beyond the last column"));
                    }
                    let parsed =
                        ParsedCell { cell, is_formula: false, is_total: false, format: None };
                    if !visit(&parsed)? {
                        break;
                    }
                }
            }
            in_memory => {
                let grid = in_memory.worksheet_range(name).map_err(|error| fail(&error))?;
                let (top, left) = grid.start().unwrap_or_default();
                for (row, column, value) in grid.used_cells() {
                    let position = (top + row as u32, left + column as u32);
                    if !visit(&ParsedCell::new(position, borrow(value), false))? {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// The extent of the table in a sheet, if swath wrote it.
    pub(super) fn find_written_table(&self, name: &str) -> Option<WrittenTable> {
        let Sheets::Xlsx(workbook) = &self.sheets else { return None };
        let position = workbook.sheets_metadata().iter().position(|sheet| sheet.name == name)?;
        let properties = metadata::read_member(&self.bytes, "docProps/custom.xml")?;
        let property = WrittenTable::property(name, position);
        WrittenTable::parse(&String::from_utf8_lossy(&properties), &property)
    }

    /// The metadata of a sheet. Finding the merged cells may take a pass over it.
    pub(super) fn read_metadata(&mut self, name: &str, needs_merged: bool) -> Result<Metadata> {
        let idx = self.sheets.sheets_metadata().iter().position(|sheet| sheet.name == name);
        let found = match &mut self.sheets {
            Sheets::Xlsx(_) if !self.may_have_formulas => None,
            Sheets::Xlsx(workbook) => Some(
                read_xlsx_formats(workbook, name).map_err(|error| damaged_sheet(&error, name))?,
            ),
            Sheets::Xlsb(_) => metadata::xlsb::read(&self.bytes, name),
            Sheets::Xls(_) => idx.and_then(|idx| metadata::xls::read(&self.bytes, idx)),
            Sheets::Ods(_) => idx.and_then(|idx| metadata::ods::read(&self.bytes, idx)),
        };
        let merged = match &mut self.sheets {
            Sheets::Xlsx(workbook) if needs_merged && self.may_have_merged => {
                workbook.merge_cells_by_sheet_name(name).ok()
            }
            Sheets::Xlsb(workbook) if needs_merged => workbook.merge_cells_by_sheet_name(name).ok(),
            Sheets::Xls(workbook) if needs_merged => workbook.merge_cells_by_sheet_name(name).ok(),
            _ => None,
        };
        let mut found = found.unwrap_or_default();
        found.merged.extend(merged.iter().flatten().map(|it| CellRange::new(it.start, it.end)));
        found.merged.sort_by_key(CellRange::first);
        found.formats.sort_by_key(|(position, _)| *position);
        Ok(found)
    }
}

fn formula_text(formula: &XlsxFormulaMetadata) -> &str {
    match formula {
        XlsxFormulaMetadata::Normal { formula } | XlsxFormulaMetadata::Shared { formula, .. } => {
            formula
        }
        _ => "",
    }
}

/// Takes a pass over the sheet, unless no style of the workbook matters.
fn read_xlsx_formats(
    workbook: &mut Xlsx<Cursor<Bytes>>,
    name: &str,
) -> std::result::Result<Metadata, XlsxError> {
    let mut reader = workbook.worksheet_cells_reader(name)?;
    let styles = classify_styles(reader.styles());
    let mut found = Metadata::default();
    if styles.iter().any(|format| *format != NumberFormat::Other) {
        while let Some((row, column, style)) = reader.next_style_id()? {
            found.add_format((row, column), &styles, style);
        }
    }
    Ok(found)
}

fn classify_styles(styles: &[Style]) -> Vec<NumberFormat> {
    let classify = |style: &Style| {
        let format = style.number_format.as_ref();
        format.map_or(NumberFormat::Other, |format| NumberFormat::parse(&format.format_code))
    };
    styles.iter().map(classify).collect()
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

fn open_sheets(bytes: &Bytes) -> Result<Sheets<Cursor<Bytes>>> {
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
    let archive = ZipArchive::new(reader()).map_err(damaged)?;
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
/// reading a member before its checksum. The members are searched on the way.
fn verify_members(bytes: &Bytes, search: &mut ElementSearch) -> Result<()> {
    let mut archive = ZipArchive::new(Cursor::new(bytes.clone())).map_err(damaged)?;
    let too_large = || limit_error("the expanded workbook", EXPANDED_LEN_MAX_BYTES);
    if archive.decompressed_size().is_some_and(|len| len > u128::from(EXPANDED_LEN_MAX_BYTES)) {
        return Err(too_large());
    }
    let mut remaining = EXPANDED_LEN_MAX_BYTES;
    for idx in 0..archive.len() {
        let member = archive.by_index(idx).map_err(damaged)?;
        let declared = member.size();
        remaining = remaining.checked_sub(declared).ok_or_else(too_large)?;
        if io::copy(&mut member.take(declared + 1), search).map_err(damaged)? > declared {
            return Err(damaged("a member is larger than its declared size"));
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

pub(super) fn limit_error(what: &str, len_max: u64) -> Error {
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

fn damaged_sheet(cause: &dyn std::fmt::Display, name: &str) -> Error {
    damaged(format!("{cause} in sheet {}", quote_literal(name)))
}

#[cfg(test)]
mod tests {
    use rust_xlsxwriter::Format;

    use super::*;
    use crate::excel::ExcelOptions;
    use crate::excel::sheet::Sheet;

    #[test]
    fn one_pass_gives_the_same_cells_as_two() {
        let mut book = rust_xlsxwriter::Workbook::new();
        let sheet = book.add_worksheet();
        for (code, column) in ["0.0", "0%", "00000", "hh:mm", "yyyy-mm-dd"].into_iter().zip(0u16..)
        {
            let format = Format::new().set_num_format(code);
            for row in 0..2000u32 {
                sheet
                    .write_number_with_format(row, column, f64::from(row) / 4.0, &format)
                    .expect("written");
            }
        }
        let bytes = book.save_to_buffer().expect("saved");
        let file = SourceFile::from_bytes("a.xlsx".into(), bytes.into());
        let [one, two] = [true, false].map(|is_searched| {
            let mut book = Workbook::open(&file, Compression::None, is_searched).expect("opened");
            assert_eq!(book.may_have_formulas, !is_searched);
            let options = ExcelOptions::default();
            let sheet = Sheet::read(&mut book, "a.xlsx", "Sheet1", &options, true).expect("read");
            let cells = sheet.cells.iter();
            cells.map(|it| format!("{it:?} {}", sheet.strings.text(it))).collect::<Vec<_>>()
        });
        assert_eq!(one.len(), 10_000);
        assert_eq!(one, two);
    }
}
