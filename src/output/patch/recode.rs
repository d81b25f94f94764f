//! Splicing of dictionary codes, which hashes and compares each distinct value once and not once
//! per row. It takes flat chunks whose pages all have codes.
//!
//! The column writer of the `parquet` crate gets only the values that remain in use. That gives the
//! dictionary page, the statistics and the Bloom filter. The new chunk has no bounds for its pages.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::common::hash_utils::RandomState;
use parquet::basic::{Compression, Encoding, PageType, Type as PhysicalType};
use parquet::column::page::{CompressedPage, Page, PageWriteSpec, PageWriter};
use parquet::column::writer::{ColumnCloseResult, ColumnWriterImpl};
use parquet::data_type::DataType;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, OffsetIndexBuilder, PageEncodingStats};
use swath_formats::parquet::decode::read_hybrid;

use super::splice::{Action, OldValues, Splice};
use crate::encode::parquet::{Chunk, with_checksums};
use crate::encode::parquet_concat::{PageCollector, open_pages};

const NULL: u32 = u32::MAX;
/// The codes of a whole chunk are in memory.
pub(super) const ROWS_MAX: usize = 1 << 21;
const DICTIONARY_MAX_BYTES: usize = 2 << 20;
const PAGE_ROWS: usize = 20_000;
/// The values of a bit-packed run. Some readers expect its header to be one byte.
const PACKED_MAX: usize = 63 * 8;
const REPEATED_MIN: usize = 16;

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
    use Compression::{SNAPPY, UNCOMPRESSED, ZSTD};
    let OldValues::Stored(chunk, bytes) = &splice.old else { return None };
    let (leaf, row_count) = (splice.leaf, splice.row_count());
    let is_eligible = leaf.max_rep_level() == 0
        && leaf.max_def_level() == chunk.column_descr().max_def_level()
        && leaf.max_def_level() <= 1
        && row_count <= ROWS_MAX
        && splice.new.rows.values.len() <= row_count / 2
        && splice.properties.dictionary_enabled(leaf.path())
        && matches!(chunk.compression(), SNAPPY | UNCOMPRESSED | ZSTD(_));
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

/// `close` describes a chunk with the same distinct values and number of NULLs.
fn write_chunk(
    dictionary: CompressedPage,
    codes: &[u32],
    mut close: ColumnCloseResult,
) -> Result<(Chunk, ColumnCloseResult)> {
    let (leaf, codec) = (close.metadata.column_descr_ptr(), close.metadata.compression());
    let width = (dictionary.num_values() - 1).max(1).ilog2() + 1;
    let (mut pages, mut index) = (Vec::new(), OffsetIndexBuilder::new());
    let mut len_bytes = PageCollector(&mut pages).write_page(dictionary)?.uncompressed_size;
    for codes in codes.chunks(PAGE_ROWS) {
        let body = encode_page(codes, width, leaf.max_def_level() > 0);
        let len = body.len();
        let buf = match codec {
            Compression::SNAPPY => snap::raw::Encoder::new().compress_vec(&body)?,
            Compression::ZSTD(level) => zstd::bulk::compress(&body, level.compression_level())?,
            _ => body,
        };
        let page = Page::DataPage {
            buf: buf.into(),
            num_values: codes.len() as u32,
            encoding: Encoding::RLE_DICTIONARY,
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        len_bytes +=
            PageCollector(&mut pages).write_page(CompressedPage::new(page, len))?.uncompressed_size;
        index.append_row_count(codes.len() as i64);
        // `with_checksums` sets the positions.
        index.append_offset_and_size(0, 0);
    }
    let count = codes.len().div_ceil(PAGE_ROWS) as i32;
    let mut metadata = ColumnChunkMetaData::builder(leaf)
        .set_compression(codec)
        .set_encodings(vec![Encoding::PLAIN, Encoding::RLE, Encoding::RLE_DICTIONARY])
        .set_page_encoding_stats(vec![
            PageEncodingStats {
                page_type: PageType::DICTIONARY_PAGE,
                encoding: Encoding::PLAIN,
                count: 1,
            },
            PageEncodingStats {
                page_type: PageType::DATA_PAGE,
                encoding: Encoding::RLE_DICTIONARY,
                count,
            },
        ])
        .set_num_values(codes.len() as i64)
        .set_total_uncompressed_size(len_bytes as i64);
    if let Some(statistics) = close.metadata.statistics() {
        metadata = metadata.set_statistics(statistics.clone());
    }
    (close.metadata, close.rows_written) = (metadata.build()?, codes.len() as u64);
    (close.column_index, close.offset_index) = (None, Some(index.build()));
    with_checksums(pages, close)
}

fn encode_page(codes: &[u32], width: u32, is_optional: bool) -> Vec<u8> {
    let mut body = Vec::new();
    if is_optional {
        let levels: Vec<u32> = codes.iter().map(|code| u32::from(*code != NULL)).collect();
        let levels = encode_hybrid(&levels, 1);
        body.extend((levels.len() as u32).to_le_bytes().into_iter().chain(levels));
    }
    let mut codes = codes.to_vec();
    codes.retain(|code| *code != NULL);
    body.push(width as u8);
    body.extend(encode_hybrid(&codes, width));
    body
}

/// The hybrid of run-length encoding and bit packing.
fn encode_hybrid(mut values: &[u32], width: u32) -> Vec<u8> {
    let repeats = |values: &[u32]| values.iter().take_while(|it| **it == values[0]).count();
    let starts_run =
        |values: &[u32]| values.get(..REPEATED_MIN).is_some_and(|it| repeats(it) == it.len());
    let mut out = Vec::new();
    while !values.is_empty() {
        let count;
        if starts_run(values) {
            count = repeats(values);
            let mut header = count << 1;
            while header >= 0x80 {
                out.push(header as u8 | 0x80);
                header >>= 7;
            }
            out.push(header as u8);
            out.extend(&values[0].to_le_bytes()[..width.div_ceil(8) as usize]);
        } else {
            let most = values.len().min(PACKED_MAX);
            count = (8..most).step_by(8).find(|at| starts_run(&values[*at..])).unwrap_or(most);
            out.push((count.div_ceil(8) << 1 | 1) as u8);
            let end = out.len() + count.div_ceil(8) * width as usize;
            let (mut word, mut bits) = (0_u64, 0);
            for value in &values[..count] {
                (word, bits) = (word | u64::from(*value) << bits, bits + width);
                if bits >= u32::BITS {
                    out.extend((word as u32).to_le_bytes());
                    (word, bits) = (word >> u32::BITS, bits - u32::BITS);
                }
            }
            out.extend(word.to_le_bytes());
            out.resize(end, 0);
        }
        values = &values[count..];
    }
    out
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

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn encoded_values_read_back() {
        let mut random = StdRng::seed_from_u64(1);
        for width in 1..=20 {
            for run_max in [1, 20, 300] {
                let mut values = Vec::new();
                while values.len() < 1200 + width as usize {
                    let len = values.len() + random.random_range(1..=run_max);
                    values.resize(len, random.random_range(0..1_u32 << width));
                }
                let bytes = encode_hybrid(&values, width);
                assert_eq!(read_hybrid(&bytes, width as u8, values.len()), Some(values));
            }
        }
    }
}
