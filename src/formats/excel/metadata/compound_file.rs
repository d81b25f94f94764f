//! Compound File Binary format (MS-CFB), the container of xls files: extracts one stream.

use super::{decode_utf16, u16_at, u32_at};

const HEADER_LEN_BYTES: usize = 512;
const ENTRY_LEN_BYTES: usize = 128;
const MINI_SECTOR_LEN_BYTES: usize = 64;
/// Shorter streams are stored in mini sectors.
const STREAM_LEN_MIN_BYTES: usize = 4096;

/// The stream with this name in the root directory. Its last sector may add padding.
pub(super) fn read_stream(file: &[u8], name: &str) -> Option<Vec<u8>> {
    let shift = u16_at(file, 30).filter(|shift| matches!(shift, 9 | 12))?;
    let sectors = Sectors { bytes: file.get(1_usize << shift..)?, len: 1_usize << shift };
    let table = read_allocation_table(file, &sectors)?;
    let directory = sectors.read_chain(&table, u32_at(file, 48)?);
    let entry = find_entry(&directory, name)?;
    let (start, len) = (u32_at(entry, 116)?, u32_at(entry, 120)? as usize);
    if len >= STREAM_LEN_MIN_BYTES {
        return Some(sectors.read_chain(&table, start));
    }
    let mini_stream = sectors.read_chain(&table, u32_at(&directory, 116)?);
    let mini_table = sectors.read_chain(&table, u32_at(file, 60)?);
    Some(Sectors { bytes: &mini_stream, len: MINI_SECTOR_LEN_BYTES }.read_chain(&mini_table, start))
}

/// Bytes that are divided into sectors of `len` bytes.
struct Sectors<'a> {
    bytes: &'a [u8],
    len: usize,
}

impl Sectors<'_> {
    fn count(&self) -> usize {
        self.bytes.len().div_ceil(self.len)
    }

    /// `None` for the markers that end a chain, which are beyond any file.
    fn get(&self, id: u32) -> Option<&[u8]> {
        self.bytes.get((id as usize).checked_mul(self.len)?..)?.chunks(self.len).next()
    }

    /// Concatenates a chain of sectors. `table` holds the successor of each sector.
    fn read_chain(&self, table: &[u8], start: u32) -> Vec<u8> {
        let ids =
            std::iter::successors(Some(start), |id| u32_at(table, (*id as usize).checked_mul(4)?));
        // The count ends a cycle.
        ids.take(self.count()).map_while(|id| self.get(id)).collect::<Vec<_>>().concat()
    }
}

/// The header lists the first sectors of the table, and a chain of sectors lists the others.
fn read_allocation_table(file: &[u8], sectors: &Sectors<'_>) -> Option<Vec<u8>> {
    let mut list = file.get(76..HEADER_LEN_BYTES)?.to_vec();
    let mut next = u32_at(file, 68)?;
    for _ in 0..sectors.count() {
        let Some(sector) = sectors.get(next) else { break };
        let (ids, link) = sector.split_last_chunk::<4>()?;
        list.extend_from_slice(ids);
        next = u32::from_le_bytes(*link);
    }
    let parts = (0..sectors.count()).map_while(|idx| sectors.get(u32_at(&list, 4 * idx)?));
    Some(parts.collect::<Vec<_>>().concat())
}

/// Searches the children of the root, which form a binary tree. Embedded documents have streams
/// of the same name further down.
fn find_entry<'a>(directory: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let entries: Vec<&[u8]> = directory.chunks(ENTRY_LEN_BYTES).collect();
    let mut pending = vec![u32_at(directory, 76)?];
    for _ in 0..=2 * entries.len() {
        let Some(&entry) = entries.get(pending.pop()? as usize) else { continue };
        let name_len = usize::from(u16_at(entry, 64)? / 2).saturating_sub(1);
        if decode_utf16(entry, name_len)?.eq_ignore_ascii_case(name) {
            return Some(entry);
        }
        pending.extend([u32_at(entry, 68)?, u32_at(entry, 72)?]);
    }
    None
}
