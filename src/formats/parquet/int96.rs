//! INT96 timestamps, as Spark, Hive and Impala write them: nanoseconds of the day, then the day.
//!
//! They are read in microseconds. Footers do not say whether that drops digits, so the pages that
//! a scan reads are searched for them.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::datatypes::{DataType, Schema, TimeUnit};
use parquet::basic::{Encoding, Type as PhysicalType};
use parquet::column::page::{Page, PageReader};
use parquet::file::metadata::{ColumnChunkMetaData, FileMetaData};
use parquet::file::serialized_reader::SerializedPageReader;

use super::raw_types::map_leaves;

/// In 64 bits of nanoseconds, timestamps before 1677 and after 2262 would wrap around.
pub(super) const UNIT: TimeUnit = TimeUnit::Microsecond;
const VALUE_LEN_BYTES: usize = 12;

/// The INT96 leaf columns that may have digits which their type in `schema` lacks.
pub(super) fn truncated_leaves(file: &FileMetaData, schema: &Schema) -> Vec<usize> {
    let columns = file.schema_descr().columns();
    let is_int96 = |leaf: &usize| columns[*leaf].physical_type() == PhysicalType::INT96;
    let mut leaves: Vec<usize> = (0..columns.len()).filter(is_int96).collect();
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

/// Whether some whole pages of a column chunk have a value with digits below microseconds.
/// Malformed pages are left to the decoder.
pub(super) fn has_nanoseconds(chunk: &ColumnChunkMetaData, pages: &Bytes) -> bool {
    let search = || {
        let part = chunk.clone().into_builder().set_dictionary_page_offset(None);
        let part = part.set_data_page_offset(0).set_total_compressed_size(pages.len() as i64);
        let part = part.build().ok()?;
        let mut reader = SerializedPageReader::new(Arc::new(pages.clone()), &part, 0, None).ok()?;
        loop {
            let page = reader.get_next_page().ok()??;
            let values = plain_values(&page, chunk).unwrap_or_default();
            let nanos = values.chunks(VALUE_LEN_BYTES).filter_map(|value| value.first_chunk::<8>());
            if nanos.map(|nanos| i64::from_le_bytes(*nanos)).any(|nanos| nanos % 1_000 != 0) {
                return Some(());
            }
        }
    };
    search().is_some()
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
