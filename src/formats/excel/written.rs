//! The mark of a workbook that swath wrote: a document property that says where its table is.
//!
//! With it, no row is taken for a title or a total. Spreadsheet programs keep the property when the
//! workbook is edited, so it counts only while the values still end in the same row.

/// The extent of the table, which starts in the first cell of its sheet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WrittenTable {
    pub has_header: bool,
    /// Including the header.
    pub row_count: u32,
    /// The same without the rows of NULLs at the end, which have no cells.
    pub filled_row_count: u32,
}

impl WrittenTable {
    /// A sheet has no more rows.
    pub const ROWS_MAX: u32 = 1_048_576;

    /// The name of the property for a sheet, whose position counts from 0.
    pub fn property(sheet_name: &str, position: usize) -> String {
        match sheet_name {
            "Sheet1" => "swath table".to_string(),
            _ => format!("swath table {position}"),
        }
    }

    pub fn to_value(self) -> String {
        let WrittenTable { has_header, row_count, filled_row_count } = self;
        format!("header={has_header} rows={row_count} filled={filled_row_count}")
    }

    /// Finds the property in the text of `docProps/custom.xml`.
    pub(super) fn parse(properties: &str, name: &str) -> Option<Self> {
        let (_, rest) = properties.split_once(&format!("name=\"{name}\""))?;
        let (value, _) = rest.split_once("header=")?.1.split_once('<')?;
        let (has_header, counts) = value.split_once(" rows=")?;
        let (row_count, filled_row_count) = counts.split_once(" filled=")?;
        Some(WrittenTable {
            has_header: has_header.parse().ok()?,
            row_count: row_count.parse().ok().filter(|count| *count <= Self::ROWS_MAX)?,
            filled_row_count: filled_row_count.parse().ok()?,
        })
    }
}
