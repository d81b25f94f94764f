//! Spreadsheet reader for Excel (xlsx, xlsm, xlsb, xls) and OpenDocument (ods) workbooks.
//!
//! ```text
//! workbook -> typed cells of one sheet -> outline (CSV in memory) -> header and data rows
//!                                      -> type inference and decoding of the cells in those rows
//! ```
//!
//! Sheets have titles and totals just as CSV exports do, so the CSV sniffer finds the table. The
//! values never pass through CSV.
//!
//! Invariant: a number, date, time, duration or boolean cell has one reading. Notations, whether
//! specified or inferred, apply only to text cells.

#[cfg(feature = "excel")]
mod cells;
#[cfg(feature = "excel")]
mod column;
#[cfg(feature = "excel")]
mod formulas;
#[cfg(feature = "excel")]
mod hand_over;
#[cfg(feature = "excel")]
mod inspection;
#[cfg(feature = "excel")]
mod merged;
#[cfg(feature = "excel")]
mod merged_role;
#[cfg(feature = "excel")]
mod metadata;
#[cfg(feature = "excel")]
mod number_format;
#[cfg(feature = "excel")]
mod other_tables;
#[cfg(feature = "excel")]
mod outline;
mod range;
#[cfg(feature = "excel")]
mod reader;
#[cfg(feature = "excel")]
mod sheet;
#[cfg(feature = "excel")]
pub(super) mod sheet_cache;
#[cfg(feature = "excel")]
mod uncomputed;
#[cfg(feature = "excel")]
mod workbook;
#[cfg(feature = "excel")]
pub mod written;

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swath_common::error::Result;

#[cfg(not(feature = "excel"))]
pub use self::disabled::list_sheets;
#[cfg(not(feature = "excel"))]
use self::disabled::{inspect, open};
pub use self::range::CellRange;
#[cfg(feature = "excel")]
pub use self::workbook::list_sheets;
#[cfg(feature = "excel")]
use self::{inspection::inspect, reader::open};
use super::compression::Compression;
use super::csv::Depth;
use super::csv::reject::OnError;
use super::source_file::SourceFile;
use super::{
    Capabilities, Detection, FileFormat, FileLayout, FilePart, FormatOptions, ReadRequest, Rows,
};

const ZIP_SIGNATURE: &[u8] = b"PK\x03\x04";
/// The container of xls files and of encrypted workbooks.
const OLE_SIGNATURE: &[u8] = b"\xd0\xcf\x11\xe0";

/// The default name of the column that has the name of the sheet.
pub const SHEET_COLUMN: &str = "sheet";

/// The options of `read_xlsx` that select cells.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExcelOptions {
    /// By default, the first visible sheet that has cells.
    pub sheet: Option<SheetChoice>,
    /// The names of further sheets, whose rows follow.
    pub more_sheets: Vec<String>,
    /// The name of a column that is added for the name of the sheet.
    pub sheet_column: Option<String>,
    pub range: Option<CellRange>,
    pub fill_merged: MergedFill,
    /// The first empty row after the first row of data ends the table.
    pub stops_at_empty: bool,
}

/// The value of the `sheet` option.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SheetChoice {
    Name(String),
    /// Counted from 1.
    Position(usize),
    /// All visible sheets that have values.
    All,
}

/// The value of the `fill_merged` option: which merged ranges repeat their value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MergedFill {
    /// Labels fill each of their rows.
    #[default]
    Labels,
    /// The ranges in the columns with these names fill each of their rows.
    Columns(Vec<String>),
    /// Every range fills all of its rows and columns.
    All,
}

/// A row of `sheets()`.
#[derive(Debug)]
pub struct SheetEntry {
    pub name: String,
    pub is_visible: bool,
    pub has_values: bool,
}

/// Where the data of a workbook is, and how it is read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SheetLayout {
    /// The options, with the sheet given by its name.
    options: ExcelOptions,
    /// The runs of rows that are data.
    rows: Vec<Range<u32>>,
    /// The columns of the sheet that are the columns of the table.
    columns: Range<u32>,
    /// Those of them in which merged ranges repeat their value, in ascending order.
    filled_columns: Vec<u32>,
    /// The decimal separator of text cells, if the user specified one.
    decimal: Option<u8>,
    pub on_error: OnError,
    /// The further sheets, each with the position in it of each column of the file.
    more: Vec<(SheetLayout, Vec<Option<usize>>)>,
    /// The position of `sheet_column` among the columns of the file.
    sheet_position: Option<usize>,
}

impl SheetLayout {
    #[cfg(feature = "excel")]
    fn is_data_row(&self, row: u32) -> bool {
        let run = self.rows.get(self.rows.partition_point(|run| run.end <= row));
        run.is_some_and(|run| run.contains(&row))
    }

    pub fn sheet_name(&self) -> Option<&str> {
        match &self.options.sheet {
            Some(SheetChoice::Name(name)) => Some(name),
            _ => None,
        }
    }

    /// The names of all sheets that are read.
    pub fn sheet_names(&self) -> impl Iterator<Item = &str> {
        let more = self.more.iter().map(|(layout, _)| layout);
        [self].into_iter().chain(more).filter_map(SheetLayout::sheet_name)
    }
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
        !matches!(name, "format" | "records" | "new_line" | "table")
            && !matches!(name, "binary_as_string" | "maximum_depth" | "maximum_object_size")
            && !OF_DELIMITED_TEXT.contains(&name)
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
        inspect(file, compression, options)
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        _part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        open(file, layout, request)
    }

    fn no_columns_message(&self) -> Option<&'static str> {
        Some("no columns found: the sheet or range has no values")
    }
}

/// Without the feature, workbooks are recognized and then rejected.
#[cfg(not(feature = "excel"))]
mod disabled {
    use swath_common::error::{Error, Place};

    use super::{Compression, FileLayout, FormatOptions, ReadRequest, Result, Rows, SourceFile};

    pub(super) fn inspect(
        file: &SourceFile,
        _: Compression,
        _: &FormatOptions,
    ) -> Result<FileLayout> {
        Err(unsupported(file))
    }

    pub(super) fn open(file: &SourceFile, _: &FileLayout, _: &ReadRequest) -> Result<Rows> {
        Err(unsupported(file))
    }

    pub fn list_sheets(file: &std::sync::Arc<SourceFile>) -> Result<Vec<super::SheetEntry>> {
        Err(unsupported(file))
    }

    fn unsupported(file: &SourceFile) -> Error {
        Error::unsupported("reading workbooks without the `excel` feature")
            .at(Place::file(&file.name))
    }
}
