//! The compact form in which the layout of a text file is cached.
//!
//! Most counters of type evidence are zero. So each group of eight serialized bytes is stored as a
//! bitmask, followed by the bytes that are not zero.

use super::{FileLayout, FormatDetails};

const GROUP_LEN: usize = 8;

/// `None` unless the layout is of a CSV or JSON file.
pub fn pack(layout: &FileLayout) -> Option<Vec<u8>> {
    if !matches!(layout.details, FormatDetails::Csv(_) | FormatDetails::Json(_)) {
        return None;
    }
    let mut plain: Vec<u8> = Vec::with_capacity(128 * (layout.columns.len() + 2));
    postcard::to_extend(layout, &mut plain).ok()?;
    let mut packed = vec![0; plain.len() + plain.len().div_ceil(GROUP_LEN)];
    let mut len = 0;
    for group in plain.chunks(GROUP_LEN) {
        let (start, mut mask) = (len, 0);
        len += 1;
        if group == [0; GROUP_LEN] {
            packed[start] = 0;
            continue;
        }
        for (bit, &byte) in group.iter().enumerate() {
            packed[len] = byte;
            mask |= u8::from(byte != 0) << bit;
            len += usize::from(byte != 0);
        }
        packed[start] = mask;
    }
    packed.truncate(len);
    Some(packed)
}

/// `None` if the bytes are malformed.
pub fn unpack(packed: &[u8]) -> Option<FileLayout> {
    let (mut bytes, mut plain) = (packed.iter().copied(), Vec::with_capacity(4 * packed.len()));
    while let Some(mut mask) = bytes.next() {
        let mut group = [0; GROUP_LEN];
        while mask != 0 {
            group[mask.trailing_zeros() as usize] = bytes.next()?;
            mask &= mask - 1;
        }
        plain.extend(group);
    }
    postcard::from_bytes(&plain).ok()
}
