//! Cell metadata that calamine does not report: number formats in xls, xlsb and ods files, merged
//! cells and formulas in ods files, and whether an xlsx file asks to be recalculated.
//!
//! These parsers run only on workbooks that calamine has accepted. They read no values, and stop at
//! whatever they do not understand.

pub(super) mod element_search;
pub(super) mod ods;
pub(super) mod xls;
pub(super) mod xlsb;
mod xml;

use std::io::{Cursor, Read};

use bytes::Bytes;
use zip::ZipArchive;

use super::number_format::NumberFormat;
use super::range::{CellRange, Position};

/// The limit for all members of a workbook's ZIP container together.
///
/// Limit (Reading): Expanded size of a workbook
pub(super) const EXPANDED_LEN_MAX_BYTES: u64 = 2 << 30;
/// A sheet has no more columns.
pub(super) const COLUMNS_MAX: u32 = 1 << 14;

/// What is known about the cells of one sheet besides their values.
#[derive(Debug, Default)]
pub(super) struct Metadata {
    /// The cells whose format is not [`NumberFormat::Other`].
    pub(super) formats: Vec<(Position, NumberFormat)>,
    pub(super) merged: Vec<CellRange>,
    /// The formulas that were saved without a result.
    pub(super) uncomputed: Vec<Position>,
}

impl Metadata {
    /// Records the format of a cell, given as an index into the styles of the workbook.
    pub(super) fn add_format(&mut self, position: Position, styles: &[NumberFormat], idx: usize) {
        let format = styles.get(idx).filter(|format| **format != NumberFormat::Other);
        self.formats.extend(format.map(|format| (position, *format)));
    }

    /// The format of a cell. `formats` must be sorted by position.
    pub(super) fn format_at(&self, position: Position) -> NumberFormat {
        let found = self.formats.binary_search_by_key(&position, |(position, _)| *position);
        found.map_or(NumberFormat::Other, |idx| self.formats[idx].1)
    }
}

/// Whether an xlsx file tells spreadsheet programs not to trust the stored results of its formulas.
pub(super) fn asks_for_recalculation(workbook: &Bytes) -> bool {
    let text = read_member(workbook, "xl/workbook.xml").unwrap_or_default();
    xml::tags(&text).any(|tag| {
        tag.name() == "calcPr" && matches!(tag.attribute("fullCalcOnLoad"), Some("1" | "true"))
    })
}

pub(super) fn read_member(workbook: &Bytes, name: &str) -> Option<Vec<u8>> {
    let mut archive = ZipArchive::new(Cursor::new(workbook.clone())).ok()?;
    let mut bytes = Vec::new();
    archive.by_name(name).ok()?.take(EXPANDED_LEN_MAX_BYTES).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

/// The first `len` code units of UTF-16LE text.
fn decode_utf16(bytes: &[u8], len: usize) -> Option<String> {
    let units: Option<Vec<u16>> = (0..len).map(|idx| u16_at(bytes, 2 * idx)).collect();
    Some(String::from_utf16_lossy(&units?))
}
