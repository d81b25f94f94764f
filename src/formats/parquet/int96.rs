//! INT96 timestamps, as Spark, Hive and Impala write them: nanoseconds of the day, then the day.
//!
//! They are read in microseconds. Footers do not say whether that drops digits, so the pages that
//! a scan reads are searched.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::datatypes::{DataType, Schema, TimeUnit};
use parquet::basic::{Encoding, Type as PhysicalType};
use parquet::column::page::{Page, PageReader};
use parquet::file::metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData};
use parquet::file::serialized_reader::SerializedPageReader;
use swath_common::calendar::SECONDS_PER_DAY;
use swath_common::notes::{NoteKind, NoteTag, Notes};

use super::raw_types::map_leaves;
use super::schema::FileSchema;

/// In 64 bits of nanoseconds, timestamps before 1677 and after 2262 would wrap around.
pub(super) const UNIT: TimeUnit = TimeUnit::Microsecond;
pub(super) const VALUE_LEN_BYTES: usize = 12;
/// The stored day of 1970-01-01.
const EPOCH_DAY: i64 = 2_440_588;

/// The days since 1970, and the nanoseconds of the day.
#[inline(always)]
fn split(value: [u8; VALUE_LEN_BYTES]) -> (i64, i64) {
    let [nanos @ .., _, _, _, _] = value;
    let [_, _, _, _, _, _, _, _, day @ ..] = value;
    (i64::from(i32::from_le_bytes(day)) - EPOCH_DAY, i64::from_le_bytes(nanos))
}

/// The time since 1970 in units of `NANOS` nanoseconds. It wraps around as in the `parquet` crate,
/// which undoes the overflow with which Spark writes very distant timestamps.
#[inline(always)]
pub(super) fn to_ticks<const NANOS: i64>(value: [u8; VALUE_LEN_BYTES]) -> i64 {
    let (days, nanos) = split(value);
    days.wrapping_mul(SECONDS_PER_DAY * 1_000_000_000 / NANOS).wrapping_add(nanos / NANOS)
}

/// The position and the path of each INT96 leaf column.
pub(super) fn find_leaves(file: &FileMetaData) -> Vec<(usize, String)> {
    let columns = file.schema_descr().columns().iter().enumerate();
    let columns = columns.filter(|(_, column)| column.physical_type() == PhysicalType::INT96);
    columns.map(|(leaf, column)| (leaf, column.path().string())).collect()
}

/// The INT96 leaf columns that may have digits which their type in `schema` lacks.
pub(super) fn truncated_leaves(file: &FileMetaData, schema: &Schema) -> Vec<usize> {
    let mut leaves: Vec<usize> = find_leaves(file).into_iter().map(|(leaf, _)| leaf).collect();
    // Spark has only microseconds.
    let mut pairs = file.key_value_metadata().into_iter().flatten();
    if leaves.is_empty() || pairs.any(|pair| pair.key.starts_with("org.apache.spark.")) {
        return Vec::new();
    }
    let mut is_exact = Vec::new();
    for field in schema.fields() {
        map_leaves(field, &mut |leaf| {
            is_exact.push(matches!(leaf.data_type(), DataType::Timestamp(TimeUnit::Nanosecond, _)));
            Arc::clone(leaf)
        });
    }
    leaves.retain(|leaf| is_exact.get(*leaf) != Some(&true));
    leaves
}

impl super::ParquetLayout {
    /// Whether a column is or contains an INT96 timestamp.
    pub fn has_int96(&self, column: &str) -> bool {
        let mut rests = self.types.int96_leaves.iter().filter_map(|it| it.1.strip_prefix(column));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}

impl FileSchema {
    /// Adds a note if the PLAIN values of an INT96 leaf column lose digits.
    pub(super) fn check_int96(&self, leaf: usize, values: &[u8], notes: &Notes) {
        let Some((_, name)) = self.int96_leaves.iter().find(|it| it.0 == leaf) else { return };
        if self.truncated_leaves.contains(&leaf) && loses_digits(values) {
            let message = format!(
                "the INT96 timestamps in column `{name}` have nanoseconds, and were truncated to \
                 microseconds"
            );
            notes.add_tagged(NoteKind::Rounded, NoteTag::LossyRead, message);
        }
    }

    /// The same for whole pages of any column, which the `parquet` crate reads from `start` on.
    pub(super) fn check_int96_pages(
        &self,
        footer: &ParquetMetaData,
        pages: &Bytes,
        start: u64,
        notes: &Notes,
    ) {
        if self.truncated_leaves.is_empty() {
            return;
        }
        for (leaf, _) in &self.int96_leaves {
            for chunk in footer.row_groups().iter().map(|group| group.column(*leaf)) {
                let (first, len) = chunk.byte_range();
                if (first..first + len).contains(&start) {
                    visit_values(chunk, pages, |values| self.check_int96(*leaf, values, notes));
                }
            }
        }
    }
}

fn loses_digits(values: &[u8]) -> bool {
    values.as_chunks().0.iter().any(|value| split(*value).1 % 1_000 != 0)
}

/// Whether some whole pages of a column chunk have a value with digits below microseconds.
pub(super) fn has_nanoseconds(chunk: &ColumnChunkMetaData, pages: &Bytes) -> bool {
    let mut is_found = false;
    visit_values(chunk, pages, |values| is_found |= loses_digits(values));
    is_found
}

/// Visits the PLAIN values of some whole pages. Malformed pages are left to the decoder.
fn visit_values(chunk: &ColumnChunkMetaData, pages: &Bytes, mut visit: impl FnMut(&[u8])) {
    let part = chunk.clone().into_builder().set_dictionary_page_offset(None);
    let part = part.set_data_page_offset(0).set_total_compressed_size(pages.len() as i64).build();
    let pages = Arc::new(pages.clone());
    let reader = part.and_then(|part| SerializedPageReader::new(pages, &part, 0, None));
    let Ok(mut reader) = reader else { return };
    while let Ok(Some(page)) = reader.get_next_page() {
        visit(plain_values(&page, chunk).unwrap_or_default());
    }
}

/// The values of a page, unless it only refers to the dictionary.
fn plain_values<'a>(page: &'a Page, chunk: &ColumnChunkMetaData) -> Option<&'a [u8]> {
    match page {
        Page::DictionaryPage { buf, .. } => Some(&buf[..]),
        _ if page.encoding() != Encoding::PLAIN => None,
        Page::DataPageV2 { buf, rep_levels_byte_len, def_levels_byte_len, .. } => {
            buf.get(*rep_levels_byte_len as usize..)?.get(*def_levels_byte_len as usize..)
        }
        Page::DataPage { buf, num_values, rep_level_encoding, def_level_encoding, .. } => {
            let column = chunk.column_descr();
            let rest = skip_levels(buf, *rep_level_encoding, column.max_rep_level(), *num_values)?;
            skip_levels(rest, *def_level_encoding, column.max_def_level(), *num_values)
        }
    }
}

fn skip_levels(bytes: &[u8], encoding: Encoding, level_max: i16, count: u32) -> Option<&[u8]> {
    if level_max > 0 && encoding == Encoding::RLE {
        let (len, rest) = bytes.split_first_chunk::<4>()?;
        return rest.get(u32::from_le_bytes(*len) as usize..);
    }
    let bit_count = (i16::BITS - level_max.leading_zeros()) as usize * count as usize;
    bytes.get(bit_count.div_ceil(8)..)
}
