//! Splicing of dictionary codes, which hashes and compares each distinct value once and not once
//! per row. It takes flat chunks whose pages all have codes.
//!
//! The column writer of the `parquet` crate gets only the values that remain in use. That gives the
//! dictionary page, the statistics and the Bloom filter. The new chunk has no bounds for its pages.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::buffer::NullBuffer;
use datafusion::common::hash_utils::RandomState;
use parquet::basic::{Encoding, PageType, Type as PhysicalType};
use parquet::column::page::{CompressedPage, Page, PageWriteSpec, PageWriter};
use parquet::column::writer::{ColumnCloseResult, ColumnWriterImpl};
use parquet::data_type::DataType;
use parquet::errors::Result;
use swath_formats::parquet::decode::read_hybrid;

use super::splice::{Action, OldValues, Splice};
use crate::encode::parquet::{Chunk, with_checksums};
use crate::encode::parquet_concat::open_pages;
use crate::encode::parquet_flat::chunk::ChunkBuilder;
use crate::encode::parquet_flat::hybrid::{write_codes, write_levels};

const NULL: u32 = u32::MAX;
/// The codes of a whole chunk are in memory.
pub(super) const ROWS_MAX: usize = 1 << 21;
const DICTIONARY_MAX_BYTES: usize = 2 << 20;
const PAGE_ROWS: usize = 20_000;

/// The new chunk; `None` if the stored one has to be decoded, which also reports any damage.
pub(super) fn recode<T: DataType>(
    splice: &Splice<'_>,
    parse: fn(&[u8]) -> T::T,
) -> Result<Option<(Chunk, ColumnCloseResult)>> {
    let Some((values, codes)) = splice_codes(splice) else { return Ok(None) };
    let properties = splice.properties.as_ref().clone().into_builder();
    let properties = properties.set_dictionary_page_size_limit(2 * DICTIONARY_MAX_BYTES).build();
    let (leaf, mut dictionary) = (splice.leaf, None);
    let sink = Box::new(DictionaryCollector(&mut dictionary));
    let mut writer = ColumnWriterImpl::<T>::new(Arc::clone(leaf), Arc::new(properties), sink);
    let mut levels = vec![1; values.len()];
    levels.extend(codes.iter().filter(|code| **code == NULL).map(|_| 0));
    let parsed: Vec<T::T> = values.iter().map(|value| parse(value)).collect();
    writer.write_batch(&parsed, (leaf.max_def_level() > 0).then_some(&levels), None)?;
    let close = writer.close()?;
    let dictionary = dictionary.filter(|page| page.num_values() as usize == values.len());
    dictionary.map(|dictionary| write_chunk(dictionary, &codes, close)).transpose()
}

/// The distinct values after the edits, and the code of each row.
fn splice_codes(splice: &Splice<'_>) -> Option<(Vec<Bytes>, Vec<u32>)> {
    let (mut values, old) = read_codes(splice)?;
    let (new, bytes) = (&splice.new.rows, Bytes::copy_from_slice(&splice.new.bytes));
    let mut unused = values.len() as u32..;
    values.extend(new.values.iter().map(|range| bytes.slice(range.clone())));
    let is_null = |row: usize| new.definitions.get(row) == Some(&0);
    let mut assigned =
        (0..).filter_map(|row| if is_null(row) { Some(NULL) } else { unused.next() });
    let (mut codes, mut start) = (Vec::with_capacity(old.len()), 0);
    for &(action, count) in splice.runs {
        match action {
            Action::Keep => codes.extend_from_slice(&old[start..start + count]),
            Action::Assign => codes.extend(assigned.by_ref().take(count)),
            Action::Delete => {}
        }
        start += count;
    }
    let mut known: HashMap<&[u8], u32, RandomState> = HashMap::default();
    let (mut renumbered, mut used, mut used_bytes) = (vec![NULL; values.len()], Vec::new(), 0);
    for code in codes.iter_mut().filter(|code| **code != NULL) {
        let new_code = &mut renumbered[*code as usize];
        if *new_code == NULL {
            let value = &values[*code as usize];
            *new_code = *known.entry(value).or_insert_with(|| {
                used_bytes += value.len() + size_of::<u32>();
                used.push(value.clone());
                used.len() as u32 - 1
            });
            if used_bytes > DICTIONARY_MAX_BYTES {
                return None;
            }
        }
        *code = *new_code;
    }
    (!used.is_empty()).then_some((used, codes))
}

/// The dictionary and the codes of the stored chunk.
fn read_codes(splice: &Splice<'_>) -> Option<(Vec<Bytes>, Vec<u32>)> {
    let OldValues::Stored(chunk, bytes) = &splice.old else { return None };
    let (leaf, row_count) = (splice.leaf, splice.row_count());
    let is_eligible = leaf.max_rep_level() == 0
        && leaf.max_def_level() == chunk.column_descr().max_def_level()
        && leaf.max_def_level() <= 1
        && row_count <= ROWS_MAX
        && splice.new.rows.values.len() <= row_count / 2
        && splice.properties.dictionary_enabled(leaf.path())
        && ChunkBuilder::supports(chunk.compression());
    let mut pages = is_eligible.then(|| open_pages(chunk, bytes, row_count))?.ok()?;
    let Page::DictionaryPage { mut buf, num_values, .. } = pages.next()?.ok()? else { return None };
    let values = (0..num_values).map(|_| match leaf.physical_type() {
        PhysicalType::INT32 => split_off(&mut buf, 4),
        PhysicalType::INT64 => split_off(&mut buf, 8),
        PhysicalType::BYTE_ARRAY => split_prefixed(&mut buf),
        _ => None,
    });
    let (values, mut codes) = (values.collect::<Option<Vec<_>>>()?, Vec::with_capacity(row_count));
    for page in pages {
        let Page::DataPage { mut buf, num_values, encoding, def_level_encoding, .. } = page.ok()?
        else {
            return None;
        };
        let count = Some(num_values as usize).filter(|count| codes.len() + count <= row_count)?;
        let levels = match (leaf.max_def_level(), def_level_encoding) {
            _ if !matches!(encoding, Encoding::RLE_DICTIONARY | Encoding::PLAIN_DICTIONARY) => {
                return None;
            }
            (0, _) => Vec::new(),
            (_, Encoding::RLE) => read_hybrid(&split_prefixed(&mut buf)?, 1, count)?,
            _ => return None,
        };
        let null_count = levels.iter().filter(|level| **level == 0).count();
        let page_codes = read_hybrid(buf.get(1..)?, buf[0], count - null_count)?;
        if page_codes.iter().copied().max() >= Some(values.len() as u32) {
            return None;
        }
        let mut page_codes = page_codes.into_iter();
        match null_count {
            0 => codes.extend(page_codes),
            _ => codes.extend(
                levels
                    .iter()
                    .filter_map(|it| if *it == 0 { Some(NULL) } else { page_codes.next() }),
            ),
        }
    }
    (codes.len() == row_count).then_some((values, codes))
}

pub(super) fn split_off(bytes: &mut Bytes, len: usize) -> Option<Bytes> {
    (len <= bytes.len()).then(|| bytes.split_to(len))
}

/// Consumes a length, and that many bytes.
pub(super) fn split_prefixed(bytes: &mut Bytes) -> Option<Bytes> {
    let len = u32::from_le_bytes(*split_off(bytes, 4)?.first_chunk()?);
    split_off(bytes, len as usize)
}

/// `described` is a chunk with the same distinct values and number of NULLs.
fn write_chunk(
    dictionary: CompressedPage,
    codes: &[u32],
    described: ColumnCloseResult,
) -> Result<(Chunk, ColumnCloseResult)> {
    let leaf = described.metadata.column_descr_ptr();
    let value_count = dictionary.num_values() as usize;
    let mut chunk = ChunkBuilder::new(Arc::clone(&leaf), described.metadata.compression());
    chunk.add_page(dictionary)?;
    for rows in codes.chunks(PAGE_ROWS) {
        let mut body = Vec::new();
        if leaf.max_def_level() > 0 {
            let nulls = NullBuffer::from_iter(rows.iter().map(|code| *code != NULL));
            write_levels(Some(&nulls), rows.len(), &mut body);
        }
        let mut codes = rows.to_vec();
        codes.retain(|code| *code != NULL);
        write_codes(&codes, value_count, &mut body);
        chunk.add_data_page(&body, Encoding::RLE_DICTIONARY, rows.len(), None)?;
    }
    let (pages, mut close) = chunk.finish()?;
    if let Some(statistics) = described.metadata.statistics() {
        close.metadata =
            close.metadata.into_builder().set_statistics(statistics.clone()).build()?;
    }
    close.bloom_filter = described.bloom_filter;
    with_checksums(pages, close)
}

/// Keeps the dictionary page of a chunk, and drops the others.
struct DictionaryCollector<'a>(&'a mut Option<CompressedPage>);

impl PageWriter for DictionaryCollector<'_> {
    fn write_page(&mut self, page: CompressedPage) -> Result<PageWriteSpec> {
        let page_type = page.page_type();
        if page_type == PageType::DICTIONARY_PAGE {
            *self.0 = Some(page);
        }
        Ok(PageWriteSpec { page_type, ..PageWriteSpec::new() })
    }

    fn close(&mut self) -> Result<()> {
        Ok(())
    }
}
