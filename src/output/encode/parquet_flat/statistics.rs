//! The statistics of a column chunk and its column index, from the bounds of its pages.

use parquet::basic::{BoundaryOrder, Type as PhysicalType};
use parquet::column::writer::ColumnCloseResult;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::Result;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::statistics::{Statistics, ValueStatistics};
use parquet::schema::types::ColumnDescriptor;

/// The bounds of strings are cut to this length.
const STRING_LEN_MAX_BYTES: usize = 64;

/// A value other than NaN. Those of a column have the same variant.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
pub(super) enum Bound {
    Integer(i128),
    Float(f64),
    String(Vec<u8>),
}

/// The least and the greatest of some values.
#[derive(Debug, Clone)]
pub(super) struct Bounds {
    pub(super) min: Bound,
    pub(super) max: Bound,
}

pub(super) struct PageStatistics {
    /// `None` if the page has only NULLs and NaNs.
    pub(super) bounds: Option<Bounds>,
    pub(super) null_count: usize,
    pub(super) row_count: usize,
}

impl Bounds {
    pub(super) fn union(self, other: Bounds) -> Bounds {
        Bounds {
            min: if other.min < self.min { other.min } else { self.min },
            max: if other.max > self.max { other.max } else { self.max },
        }
    }

    /// Bounds as a file stores them, which may be wider. The format asks for both signs of zero.
    fn stored(&self) -> Bounds {
        let min = match &self.min {
            Bound::Float(0.0) => Bound::Float(-0.0),
            Bound::String(string) => Bound::String(prefix(string).as_bytes().to_vec()),
            other => other.clone(),
        };
        let max = match &self.max {
            Bound::Float(0.0) => Bound::Float(0.0),
            Bound::String(string) if string.len() > STRING_LEN_MAX_BYTES => {
                Bound::String(string_after(prefix(string)).unwrap_or_else(|| string.clone()))
            }
            other => other.clone(),
        };
        Bounds { min, max }
    }
}

/// The whole characters at the start of a string that a bound has room for.
fn prefix(string: &[u8]) -> &str {
    let start = &string[..string.len().min(STRING_LEN_MAX_BYTES)];
    start.utf8_chunks().next().map_or("", |chunk| chunk.valid())
}

/// A string that is greater than all with this prefix, and no longer than it.
fn string_after(prefix: &str) -> Option<Vec<u8>> {
    let (at, next) = prefix.char_indices().rev().find_map(|(at, last)| {
        let next = (last..=char::MAX).nth(1)?;
        (next.len_utf8() == last.len_utf8()).then_some((at, next))
    })?;
    Some(format!("{}{next}", &prefix[..at]).into_bytes())
}

impl Bound {
    /// The PLAIN encoding, without the length of a string.
    fn to_bytes(&self, leaf: &ColumnDescriptor) -> Vec<u8> {
        match (self, leaf.physical_type()) {
            (Bound::Integer(value), PhysicalType::INT32) => (*value as i32).to_le_bytes().into(),
            (Bound::Integer(value), PhysicalType::INT64) => (*value as i64).to_le_bytes().into(),
            (Bound::Integer(value), _) => {
                value.to_be_bytes()[size_of::<i128>() - leaf.type_length() as usize..].into()
            }
            (Bound::Float(value), PhysicalType::FLOAT) => (*value as f32).to_le_bytes().into(),
            (Bound::Float(value), _) => value.to_le_bytes().into(),
            (Bound::String(string), _) => string.clone(),
        }
    }
}

/// Adds the statistics and the column index to the metadata of a chunk.
pub(super) fn describe(pages: &[PageStatistics], close: &mut ColumnCloseResult) -> Result<()> {
    let leaf = close.metadata.column_descr_ptr();
    let statistics = chunk_statistics(pages, &leaf);
    close.metadata = close.metadata.clone().into_builder().set_statistics(statistics).build()?;
    // An index has no way to say that a page with values has no bounds.
    if pages.iter().any(|page| page.bounds.is_none() && page.null_count < page.row_count) {
        return Ok(());
    }
    let stored = Vec::from_iter(pages.iter().map(|page| page.bounds.as_ref().map(Bounds::stored)));
    let mut index = ColumnIndexBuilder::new(leaf.physical_type());
    for (page, bounds) in pages.iter().zip(&stored) {
        let bytes = bounds.as_ref().map(|it| (it.min.to_bytes(&leaf), it.max.to_bytes(&leaf)));
        let (min, max) = bytes.unwrap_or_default();
        index.append(bounds.is_none(), min, max, page.null_count as i64);
    }
    let ascend = |first: &Bounds, next: &Bounds| first.min <= next.min && first.max <= next.max;
    let bounds = stored.iter().flatten();
    index.set_boundary_order(if bounds.clone().is_sorted_by(|first, next| ascend(first, next)) {
        BoundaryOrder::ASCENDING
    } else if bounds.is_sorted_by(|first, next| ascend(next, first)) {
        BoundaryOrder::DESCENDING
    } else {
        BoundaryOrder::UNORDERED
    });
    close.column_index = Some(index.build()?);
    Ok(())
}

fn chunk_statistics(pages: &[PageStatistics], leaf: &ColumnDescriptor) -> Statistics {
    let exact = pages.iter().filter_map(|page| page.bounds.clone()).reduce(Bounds::union);
    let null_count = pages.iter().map(|page| page.null_count as u64).sum();
    let chunk = ChunkStatistics { leaf, exact, null_count };
    match leaf.physical_type() {
        PhysicalType::INT32 => {
            Statistics::Int32(chunk.typed(|it| it.try_into().ok().map(i32::from_le_bytes)))
        }
        PhysicalType::INT64 => {
            Statistics::Int64(chunk.typed(|it| it.try_into().ok().map(i64::from_le_bytes)))
        }
        PhysicalType::FLOAT => {
            Statistics::Float(chunk.typed(|it| it.try_into().ok().map(f32::from_le_bytes)))
        }
        PhysicalType::DOUBLE => {
            Statistics::Double(chunk.typed(|it| it.try_into().ok().map(f64::from_le_bytes)))
        }
        PhysicalType::BYTE_ARRAY => {
            Statistics::ByteArray(chunk.typed(|it| Some(ByteArray::from(it))))
        }
        _ => Statistics::FixedLenByteArray(chunk.typed(|it| Some(FixedLenByteArray::from(it)))),
    }
}

struct ChunkStatistics<'a> {
    leaf: &'a ColumnDescriptor,
    exact: Option<Bounds>,
    null_count: u64,
}

impl ChunkStatistics<'_> {
    fn typed<T>(&self, parse: fn(Vec<u8>) -> Option<T>) -> ValueStatistics<T> {
        let stored = self.exact.as_ref().map(Bounds::stored);
        let min = stored.as_ref().and_then(|it| parse(it.min.to_bytes(self.leaf)));
        let max = stored.as_ref().and_then(|it| parse(it.max.to_bytes(self.leaf)));
        let both = stored.as_ref().zip(self.exact.as_ref());
        ValueStatistics::new(min, max, None, Some(self.null_count), false)
            .with_backwards_compatible_min_max(self.leaf.sort_order().is_signed())
            .with_min_is_exact(both.is_some_and(|(stored, exact)| stored.min == exact.min))
            .with_max_is_exact(both.is_some_and(|(stored, exact)| stored.max == exact.max))
    }
}
