//! The number formats of a sheet in an xlsb file, from its binary records (MS-XLSB).

use std::collections::HashMap;

use bytes::Bytes;

use super::{Metadata, decode_utf16, read_member, u16_at, u32_at, xml};
use crate::excel::number_format::NumberFormat;

const ROW: usize = 0x00;
/// Cells that start with their column, followed by their style.
const FIRST_CELL: usize = 0x01;
const LAST_CELL: usize = 0x0B;
/// Cells that start with their style, and are in the column after the previous cell.
const FIRST_SHORT_CELL: usize = 0x0C;
const LAST_SHORT_CELL: usize = 0x12;
const FORMAT: usize = 0x2C;
const XF: usize = 0x2F;
const SHEET: usize = 0x9C;
const BEGIN_CELL_XFS: usize = 0x269;

/// The metadata of the sheet with this name.
pub(in crate::excel) fn read(workbook: &Bytes, name: &str) -> Option<Metadata> {
    const STYLE_MASK: u32 = 0x00FF_FFFF;
    let styles = parse_styles(&read_member(workbook, "xl/styles.bin")?)?;
    let mut metadata = Metadata::default();
    if styles.iter().all(|format| *format == NumberFormat::Other) {
        return Some(metadata);
    }
    let sheet = read_member(workbook, &find_sheet_member(workbook, name)?)?;
    let (mut row, mut next_column) = (0, 0);
    for (kind, data) in records(&sheet) {
        let (column, style) = match kind {
            ROW => {
                (row, next_column) = (u32_at(data, 0)?, 0);
                continue;
            }
            FIRST_CELL..=LAST_CELL => (u32_at(data, 0)?, u32_at(data, 4)?),
            FIRST_SHORT_CELL..=LAST_SHORT_CELL => (next_column, u32_at(data, 0)?),
            _ => continue,
        };
        metadata.add_format((row, column), &styles, (style & STYLE_MASK) as usize);
        next_column = column.checked_add(1)?;
    }
    Some(metadata)
}

fn parse_styles(part: &[u8]) -> Option<Vec<NumberFormat>> {
    let (mut custom, mut styles) = (HashMap::new(), Vec::new());
    for (kind, data) in records(part) {
        match kind {
            FORMAT => {
                let (code, _) = split_string(data.get(2..)?)?;
                custom.insert(u16_at(data, 0)?, NumberFormat::parse(&code));
            }
            // The earlier records belong to named styles, to which cells do not refer.
            BEGIN_CELL_XFS => styles.clear(),
            XF => {
                let id = u16_at(data, 2)?;
                styles.push(custom.get(&id).copied().unwrap_or(NumberFormat::built_in(id)));
            }
            _ => {}
        }
    }
    Some(styles)
}

fn find_sheet_member(workbook: &Bytes, name: &str) -> Option<String> {
    let part = read_member(workbook, "xl/workbook.bin")?;
    let id = records(&part).filter(|(kind, _)| *kind == SHEET).find_map(|(_, data)| {
        let (id, rest) = split_string(data.get(8..)?)?;
        (split_string(rest)?.0 == name).then_some(id)
    })?;
    let relationships = read_member(workbook, "xl/_rels/workbook.bin.rels")?;
    let tag = xml::tags(&relationships).find(|tag| tag.attribute("Id") == Some(id.as_str()))?;
    let target = tag.attribute("Target")?;
    Some(target.strip_prefix('/').map_or_else(|| format!("xl/{target}"), str::to_string))
}

/// A string that is preceded by its length, and the bytes after it.
fn split_string(data: &[u8]) -> Option<(String, &[u8])> {
    let (len, text) = (u32_at(data, 0)? as usize, data.get(4..)?);
    Some((decode_utf16(text, len)?, text.get(2 * len..)?))
}

/// The type and the data of each record.
fn records(part: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut rest = part;
    std::iter::from_fn(move || {
        let (kind, after) = split_varint(rest)?;
        let (len, after) = split_varint(after)?;
        let (data, after) = after.split_at_checked(len)?;
        rest = after;
        Some((kind, data))
    })
}

/// A number of up to four bytes with seven bits each, and the bytes after it.
fn split_varint(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (digits, rest) = bytes.split_at(bytes.iter().take(4).position(|byte| *byte < 0x80)? + 1);
    Some((digits.iter().rfold(0, |number, byte| (number << 7) | usize::from(byte & 0x7F)), rest))
}
