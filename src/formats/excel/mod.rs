//! Spreadsheet reader for Excel (xlsx, xlsm, xlsb, xls) and OpenDocument (ods) workbooks.
//!
//! ```text
//! workbook -> cells of one sheet -> CSV in memory -> CSV sniffer and reader -> batches
//! ```
//!
//! Cells have types one by one, and sheets have titles and totals just as CSV exports do. Going
//! through CSV gives both formats the same type inference, header detection and options.

#[cfg(feature = "excel")]
mod cells;
mod range;
mod sheet_text;
#[cfg(feature = "excel")]
mod workbook;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(crate) use self::range::CellRange;
use self::sheet_text::SheetText;
#[cfg(feature = "excel")]
use self::workbook::read_sheet;
use super::compression::Compression;
use super::csv::dialect::CsvOptions;
use super::csv::{self, CsvLayout, Depth};
use super::source_file::SourceFile;
use super::{
    Capabilities, Detection, FileFormat, FileLayout, FilePart, FormatDetails, FormatOptions,
    InputFormat, ReadRequest, Rows,
};
use crate::common::error::{Error, Result};
use crate::common::notes::FileNote;

const ZIP_SIGNATURE: &[u8] = b"PK\x03\x04";
/// The container of xls files and of encrypted workbooks.
const OLE_SIGNATURE: &[u8] = b"\xd0\xcf\x11\xe0";

/// The options of `read_xlsx` that select cells.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExcelOptions {
    /// By default, the first visible sheet that has cells.
    pub sheet: Option<SheetChoice>,
    pub range: Option<CellRange>,
}

/// The value of the `sheet` option.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SheetChoice {
    Name(String),
    /// Counted from 1.
    Position(usize),
}

/// The cells of a workbook that hold the table, and their layout as CSV.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SheetLayout {
    cells: ExcelOptions,
    /// The decimal separator that numeric cells are written with.
    decimal: u8,
    pub(super) csv: CsvLayout,
}

/// The spreadsheet format.
pub(super) struct ExcelFormat;

impl FileFormat for ExcelFormat {
    fn name(&self) -> &'static str {
        "Excel"
    }

    fn label(&self) -> &'static str {
        "xlsx"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &["xlsx", "xlsm", "xlsb", "xls", "ods"]
    }

    fn function_aliases(&self) -> &'static [&'static str] {
        &["read_excel"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            is_binary: true,
            takes_csv_options: true,
            can_reject_rows: true,
            ..Capabilities::default()
        }
    }

    fn takes_option(&self, name: &str) -> bool {
        const OF_DELIMITED_TEXT: [&str; 8] =
            ["delim", "quote", "escape", "comment", "encoding", "ragged", "strict", "null_padding"];
        !OF_DELIMITED_TEXT.contains(&name)
    }

    /// The extension alone is not enough, because many programs export CSV as `.xls`.
    fn detect(&self, head: &[u8], name: &str) -> Detection {
        const MEMBERS: [&[u8]; 3] =
            [b"[Content_Types].xml", b"xl/workbook.", b"opendocument.spreadsheet"];
        let is_named = self.has_extension(Compression::strip_extension(&name.to_lowercase()));
        let has_member = || MEMBERS.iter().any(|name| memchr::memmem::find(head, name).is_some());
        let is_workbook = head.starts_with(OLE_SIGNATURE)
            || head.starts_with(ZIP_SIGNATURE) && (is_named || has_member());
        if is_workbook { Detection::Signature } else { Detection::No }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        options: &FormatOptions,
        _depth: Depth,
    ) -> Result<FileLayout> {
        let decimal = options.csv.notation.decimal;
        let mut notes = Vec::new();
        let sheet = read_sheet(file, compression, &options.excel, decimal, Some(&mut notes))?;
        let layout = csv::inspect(&sheet.file(), Compression::None, &as_csv(options), Depth::Deep)
            .map_err(|error| sheet.locate(error))?;
        let FormatDetails::Csv(csv) = layout.details else {
            return Err(Error::internal("a sheet was not inspected as CSV"));
        };
        let reword = |note: FileNote| FileNote { message: sheet.reword(&note.message), ..note };
        notes.extend(layout.notes.into_iter().map(reword));
        let cells =
            ExcelOptions { sheet: Some(SheetChoice::Name(sheet.name)), range: options.excel.range };
        Ok(FileLayout {
            format: InputFormat::Excel,
            compression,
            columns: layout.columns,
            details: FormatDetails::Excel(SheetLayout { cells, decimal, csv }),
            notes,
        })
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        _part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        let FormatDetails::Excel(details) = &layout.details else {
            return Err(Error::internal("a workbook has no sheet"));
        };
        let sheet: SheetText =
            read_sheet(file, layout.compression, &details.cells, details.decimal, None)?;
        let layout = FileLayout { compression: Compression::None, ..layout.clone() };
        let rows = csv::open(&sheet.file(), &layout, &details.csv, None, None, request)?;
        Ok(Box::new(rows.map(move |batch| batch.map_err(|error| sheet.locate(error)))))
    }

    fn no_columns_message(&self) -> Option<&'static str> {
        Some("no columns found: the sheet or range has no values")
    }
}

/// The user's options, with the dialect of [`SheetText`].
fn as_csv(options: &FormatOptions) -> CsvOptions {
    let given = options.csv.clone();
    CsvOptions {
        delimiter: Some(b','),
        quote: Some(Some(b'"')),
        escape: Some(None),
        comment: Some(None),
        encoding: Some(encoding_rs::UTF_8),
        header: given.header,
        skip_lines: given.skip_lines,
        skip_footer: given.skip_footer,
        null_words: given.null_words,
        names: given.names,
        names_without_header: given.names_without_header,
        normalizes_names: given.normalizes_names,
        all_varchar: given.all_varchar,
        notation: given.notation,
        on_error: given.on_error,
        max_rejects: given.max_rejects,
        record_len_max_bytes: given.record_len_max_bytes,
        sample_rows: given.sample_rows,
        ..CsvOptions::default()
    }
}

#[cfg(not(feature = "excel"))]
fn read_sheet(
    file: &Arc<SourceFile>,
    _compression: Compression,
    _options: &ExcelOptions,
    _decimal: u8,
    _notes: Option<&mut Vec<FileNote>>,
) -> Result<SheetText> {
    Err(Error::unsupported("reading workbooks without the `excel` feature")
        .at(crate::common::error::Place::file(&file.name)))
}
