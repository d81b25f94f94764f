//! The number formats and formulas of a sheet in an xls file, from its BIFF records (MS-XLS).

use std::collections::HashMap;
use std::io::{Cursor, Read};

use cfb::CompoundFile;

use super::{Metadata, decode_utf16, u16_at, u32_at};
use crate::excel::number_format::NumberFormat;

const FORMULA: u16 = 0x0006;
const EOF: u16 = 0x000A;
const BOUND_SHEET: u16 = 0x0085;
const MUL_RK: u16 = 0x00BD;
const XF: u16 = 0x00E0;
const NUMBER: u16 = 0x0203;
const INDEX: u16 = 0x020B;
const RK: u16 = 0x027E;
const FORMAT: u16 = 0x041E;
const BOF: u16 = 0x0809;
/// The version of Excel 95, whose strings have one byte per character.
const BIFF5: u16 = 0x0500;

/// The metadata of the sheet at an index among all sheets.
pub(in crate::excel) fn read(file: &[u8], sheet_idx: usize) -> Option<Metadata> {
    let stream = read_workbook_stream(file)?;
    let is_biff5 = u16_at(&stream, 4)? == BIFF5;
    let (mut custom, mut format_ids, mut offsets) = (HashMap::new(), Vec::new(), Vec::new());
    for (kind, data) in substream(&stream) {
        match kind {
            FORMAT => custom.extend(parse_format(data, is_biff5)),
            XF => format_ids.push(u16_at(data, 2)?),
            BOUND_SHEET => offsets.push(u32_at(data, 0)? as usize),
            _ => {}
        }
    }
    let find_format = |id: u16| custom.get(&id).copied().unwrap_or(NumberFormat::built_in(id));
    let styles: Vec<NumberFormat> = format_ids.into_iter().map(find_format).collect();
    read_cells(stream.get(*offsets.get(sheet_idx)?..)?, &styles)
}

/// The stream that holds the records. Excel 95 calls it `Book`.
fn read_workbook_stream(file: &[u8]) -> Option<Vec<u8>> {
    let mut container = CompoundFile::open(Cursor::new(file)).ok()?;
    let name = if container.is_stream("Workbook") { "Workbook" } else { "Book" };
    let mut bytes = Vec::new();
    container.open_stream(name).ok()?.read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

fn read_cells(sheet: &[u8], styles: &[NumberFormat]) -> Option<Metadata> {
    let (mut metadata, mut has_results) = (Metadata::default(), false);
    for (kind, data) in substream(sheet) {
        // Excel computes every formula, and writes this record. xlwt does neither.
        has_results |= kind == INDEX;
        // The style is at offset 4, and a run of numbers has another one every 6 bytes.
        let cell_count = match kind {
            NUMBER | RK | FORMULA => 1,
            MUL_RK => data.len().saturating_sub(6) / 6,
            _ => continue,
        };
        let (row, column) = (u32::from(u16_at(data, 0)?), u32::from(u16_at(data, 2)?));
        for idx in 0..cell_count {
            let style = usize::from(u16_at(data, 4 + 6 * idx)?);
            metadata.add_format((row, column + idx as u32), styles, style);
        }
        if kind == FORMULA {
            has_results |= !matches!(data.get(6..14)?, [3, .., 0xFF, 0xFF]);
            metadata.uncomputed.push((row, column));
        }
    }
    // A writer that computes nothing stores the empty string as the result of every formula.
    if has_results {
        metadata.uncomputed.clear();
    }
    Some(metadata)
}

fn parse_format(data: &[u8], is_biff5: bool) -> Option<(u16, NumberFormat)> {
    let decode_latin1 = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
    let code = if is_biff5 {
        decode_latin1(data.get(3..)?)
    } else if data.get(4)? & 1 == 0 {
        decode_latin1(data.get(5..)?)
    } else {
        decode_utf16(data.get(5..)?, usize::from(u16_at(data, 2)?))?
    };
    Some((u16_at(data, 0)?, NumberFormat::parse(&code)))
}

/// The records from a BOF to its EOF, without the nested substreams of charts.
fn substream(stream: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    let (mut rest, mut depth) = (stream, 0_usize);
    std::iter::from_fn(move || {
        loop {
            let (kind, len) = (u16_at(rest, 0)?, usize::from(u16_at(rest, 2)?));
            let (data, after) = rest.get(4..)?.split_at_checked(len)?;
            rest = after;
            match kind {
                BOF => depth += 1,
                EOF if depth <= 1 => return None,
                EOF => depth -= 1,
                _ if depth == 1 => return Some((kind, data)),
                _ => {}
            }
        }
    })
}
