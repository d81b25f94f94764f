//! The number formats, merged cells and formulas of a sheet in an OpenDocument file.

use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;

use super::xml::{Tag, tags};
use super::{COLUMNS_MAX, Metadata, read_member};
use crate::excel::number_format::NumberFormat;
use crate::excel::range::CellRange;

/// Repeated rows end at the size of a sheet.
const ROWS_MAX: u32 = 1 << 20;

/// The number format of each data style and cell style, by name.
type Styles = HashMap<String, NumberFormat>;

/// The metadata of the sheet at an index among all sheets.
pub(in crate::excel) fn read(workbook: &Bytes, sheet_idx: usize) -> Option<Metadata> {
    let named = read_member(workbook, "styles.xml").unwrap_or_default();
    let content = read_member(workbook, "content.xml")?;
    let styles =
        parse_styles(tags(&named).chain(tags(&content).take_while(|tag| tag.name() != "body")));
    let mut rest = tags(&content);
    let is_sheet = |tag: &Tag<'_>| tag.name() == "table" && tag.attribute("name").is_some();
    let sheet = rest.by_ref().filter(is_sheet).nth(sheet_idx)?;
    let mut scan = SheetScan { styles, ..SheetScan::default() };
    if !sheet.closes() {
        rest.take_while(|tag| tag.name() != "table").for_each(|tag| scan.visit(&tag));
    }
    Some(scan.metadata)
}

fn parse_styles<'a>(tags: impl Iterator<Item = Tag<'a>>) -> Styles {
    let mut styles = Styles::new();
    let mut number_style: Option<String> = None;
    let mut cell_styles = Vec::new();
    for tag in tags {
        let name = tag.attribute("name").map(str::to_string);
        match tag.name() {
            "number-style" => number_style = name,
            "number" if tag.opens() => {
                let is_plain = tag.count("decimal-places").unwrap_or(0) == 0
                    && tag.attribute("grouping") != Some("true");
                let digit_count = tag.count("min-integer-digits").filter(|_| is_plain);
                let format = NumberFormat::padded(digit_count.unwrap_or(0) as usize);
                styles.extend(number_style.clone().map(|name| (name, format)));
            }
            "time-style" if tag.attribute("truncate-on-overflow") == Some("false") => {
                styles.extend(name.map(|name| (name, NumberFormat::Duration)));
            }
            "style" if tag.attribute("family") == Some("table-cell") => {
                let source =
                    tag.attribute("data-style-name").or(tag.attribute("parent-style-name"));
                cell_styles.extend(name.zip(source.map(str::to_string)));
            }
            _ => {}
        }
    }
    for (name, source) in cell_styles {
        let format = styles.get(&source).copied().unwrap_or_default();
        styles.insert(name, format);
    }
    styles
}

/// Follows the position through the tags of one sheet.
#[derive(Default)]
struct SheetScan {
    styles: Styles,
    /// The default format of each column.
    column_formats: Vec<NumberFormat>,
    /// The rows and columns that the current row and cell stand for; both can be repeated.
    rows: Range<u32>,
    columns: Range<u32>,
    /// The current cell is a formula for which neither a value nor a paragraph has been seen.
    is_uncomputed: bool,
    metadata: Metadata,
}

impl SheetScan {
    fn visit(&mut self, tag: &Tag<'_>) {
        let advance = |previous: &Range<u32>, attribute: &str, max: u32| {
            previous.end..previous.end.saturating_add(tag.count(attribute).unwrap_or(1)).min(max)
        };
        match tag.name() {
            "table-column" if tag.opens() => {
                let known = 0..self.column_formats.len() as u32;
                let columns = advance(&known, "number-columns-repeated", COLUMNS_MAX);
                let format = self.find_style(tag, "default-cell-style-name").unwrap_or_default();
                self.column_formats.resize(columns.end as usize, format);
            }
            "table-row" if tag.opens() => {
                self.rows = advance(&self.rows, "number-rows-repeated", ROWS_MAX);
                self.columns = 0..0;
            }
            "table-cell" | "covered-table-cell" => {
                if tag.opens() {
                    self.columns = advance(&self.columns, "number-columns-repeated", COLUMNS_MAX);
                    self.visit_cell(tag);
                }
                if tag.closes() && self.is_uncomputed {
                    self.metadata.uncomputed.extend(positions(&self.rows, &self.columns));
                }
            }
            "p" => self.is_uncomputed = false,
            _ => {}
        }
    }

    fn visit_cell(&mut self, tag: &Tag<'_>) {
        let has = |attribute: &str| tag.attribute(attribute).is_some_and(|value| !value.is_empty());
        let is_numeric = has("value") || has("time-value");
        let value_type = tag.attribute("value-type");
        self.is_uncomputed = has("formula")
            && !is_numeric
            && matches!(value_type, None | Some("float" | "percentage" | "currency"));
        let extent = |attribute: &str| tag.count(attribute).unwrap_or(1).saturating_sub(1);
        let (height, width) = (extent("number-rows-spanned"), extent("number-columns-spanned"));
        if height > 0 || width > 0 {
            let (row, column) = (self.rows.start, self.columns.start);
            let last = (row.saturating_add(height), column.saturating_add(width));
            self.metadata.merged.push(CellRange::new((row, column), last));
        }
        if !is_numeric {
            return;
        }
        let own = match value_type {
            Some("percentage") => Some(NumberFormat::Percent),
            _ => self.find_style(tag, "style-name"),
        };
        for position in positions(&self.rows, &self.columns) {
            let format = own.or(self.column_formats.get(position.1 as usize).copied());
            self.metadata.add_format(position, format.as_slice(), 0);
        }
    }

    /// The format of the style that an attribute names, if the tag has that attribute.
    fn find_style(&self, tag: &Tag<'_>, attribute: &str) -> Option<NumberFormat> {
        Some(self.styles.get(tag.attribute(attribute)?).copied().unwrap_or_default())
    }
}

fn positions(rows: &Range<u32>, columns: &Range<u32>) -> impl Iterator<Item = (u32, u32)> + use<> {
    let rows = rows.clone();
    columns.clone().flat_map(move |column| rows.clone().map(move |row| (row, column)))
}
