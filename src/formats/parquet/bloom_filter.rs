//! Bloom filter pruning: rules out a row group that has none of the values that a filter allows.

use datafusion::scalar::ScalarValue;
use parquet::bloom_filter::Sbbf;
use parquet::file::metadata::ColumnChunkMetaData;

use super::Reader;
use super::decode::ByteSource;

/// A filter is read only if the column chunk is this many times as long.
const CHUNK_RATIO_MIN: i64 = 2;

impl Reader {
    /// Whether the Bloom filter of a chunk shows that it has none of the values, which have the
    /// type that it is decoded as. A filter that cannot be read shows nothing.
    pub fn lacks_all(&mut self, chunk: &ColumnChunkMetaData, values: &[ScalarValue]) -> bool {
        self.bloom_filter(chunk)
            .is_some_and(|filter| values.iter().all(|value| !may_contain(&filter, value)))
    }

    fn bloom_filter(&mut self, chunk: &ColumnChunkMetaData) -> Option<Sbbf> {
        let offset = u64::try_from(chunk.bloom_filter_offset()?).ok()?;
        let len = chunk.bloom_filter_length()?;
        if i64::from(len) > chunk.compressed_size().max(1 << 16) / CHUNK_RATIO_MIN {
            return None;
        }
        let mut bytes = vec![0; usize::try_from(len).ok()?];
        self.read_at(&mut bytes, offset).ok()?;
        Sbbf::from_bytes(&bytes).ok().filter(|filter| filter.num_blocks() > 0)
    }
}

fn may_contain(filter: &Sbbf, value: &ScalarValue) -> bool {
    match value {
        ScalarValue::Int32(Some(value)) | ScalarValue::Date32(Some(value)) => filter.check(value),
        ScalarValue::Int64(Some(value)) => filter.check(value),
        ScalarValue::Utf8View(Some(text)) => filter.check(text.as_str()),
        _ => true,
    }
}
