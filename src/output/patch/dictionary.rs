//! Finds column chunks whose dictionary has a value that none of their rows has.
//!
//! Writers of enums and categories put all strings into the dictionary of every row group, and the
//! schema need not say so. A copy of such a chunk would keep a value that another row group loses.

use bytes::Bytes;
use parquet::basic::{Encoding, Type as PhysicalType};
use parquet::column::page::Page;
use parquet::file::metadata::ColumnChunkMetaData;
use swath_formats::parquet::decode::read_hybrid;

use super::recode::{ROWS_MAX, split_off, split_prefixed};
use crate::encode::parquet_concat::open_pages;

const CODES: [Encoding; 2] = [Encoding::RLE_DICTIONARY, Encoding::PLAIN_DICTIONARY];

/// Also true if the pages cannot be understood.
pub(super) fn may_have_unused_strings(
    chunk: &ColumnChunkMetaData,
    bytes: &Bytes,
    row_count: usize,
) -> bool {
    let has_dictionary = chunk.dictionary_page_offset().is_some()
        || CODES.iter().any(|it| chunk.encodings_mask().is_set(*it));
    chunk.column_type() == PhysicalType::BYTE_ARRAY
        && has_dictionary
        && find_every_code(chunk, bytes, row_count).is_none()
}

/// Reads pages until each value of the dictionary has occurred.
fn find_every_code(chunk: &ColumnChunkMetaData, bytes: &Bytes, row_count: usize) -> Option<()> {
    let mut pages = open_pages(chunk, bytes, row_count).ok()?;
    let Page::DictionaryPage { num_values, .. } = pages.next()?.ok()? else { return Some(()) };
    let mut is_used = vec![false; Some(num_values as usize).filter(|len| *len <= ROWS_MAX)?];
    while is_used.contains(&false) {
        for code in read_codes(chunk, pages.next()?.ok()?)? {
            *is_used.get_mut(code as usize)? = true;
        }
    }
    Some(())
}

/// The codes of a data page, without NULLs.
fn read_codes(chunk: &ColumnChunkMetaData, page: Page) -> Option<Vec<u32>> {
    let (leaf, mut count) = (chunk.column_descr(), page.num_values() as usize);
    if count > ROWS_MAX || !CODES.contains(&page.encoding()) {
        return None;
    }
    let (mut body, level_max) = (page.buffer().clone(), leaf.max_def_level() as u32);
    let levels = match page {
        Page::DataPage { .. } if level_max == 0 => Bytes::new(),
        Page::DataPage { def_level_encoding: Encoding::RLE, .. } => {
            if leaf.max_rep_level() > 0 {
                split_prefixed(&mut body)?;
            }
            split_prefixed(&mut body)?
        }
        Page::DataPageV2 { rep_levels_byte_len, def_levels_byte_len, .. } => {
            split_off(&mut body, rep_levels_byte_len as usize)?;
            split_off(&mut body, def_levels_byte_len as usize)?
        }
        _ => return None,
    };
    if level_max > 0 {
        let levels = read_hybrid(&levels, level_max.ilog2() as u8 + 1, count)?;
        count = levels.iter().filter(|level| **level == level_max).count();
    }
    read_hybrid(body.get(1..)?, body[0], count)
}
