//! Statistics sanitizing: a copy of the footer that is safe to prune with.
//!
//! DataFusion prunes row groups and pages by whatever the footer says, and takes a missing null
//! count for zero. So it gets a footer in which every bound holds for all values, and in which a
//! missing null count rules nothing out.

use std::collections::BTreeSet;
use std::sync::Arc;

use parquet::basic::{ColumnOrder, ConvertedType, LogicalType, SortOrder, Type as PhysicalType};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData};
use parquet::file::statistics::{Statistics, ValueStatistics};

use super::legacy_calendar::LegacyCalendar;

/// The footer to prune with. Its null counts are not for answering queries.
///
/// `inexact` has the leaf columns that the file marks as having inexact bounds.
pub(super) fn sanitize_statistics(
    metadata: &Arc<ParquetMetaData>,
    inexact: &BTreeSet<usize>,
    calendar: &LegacyCalendar,
) -> Result<Arc<ParquetMetaData>, ParquetError> {
    let file = metadata.file_metadata();
    let repair = |leaf: usize, chunk: &ColumnChunkMetaData| Repair {
        bounds: if calendar.has_old_values(chunk) {
            Bounds::Neither
        } else {
            usable_bounds(file, leaf, chunk)
        },
        // The decoder keeps the mark only for byte arrays.
        is_inexact: inexact.contains(&leaf) && !is_byte_array(chunk),
        lacks_null_count: chunk.statistics().is_some_and(|known| known.null_count_opt().is_none()),
    };
    let mut chunks =
        metadata.row_groups().iter().flat_map(|group| group.columns().iter().enumerate());
    if chunks.all(|(leaf, chunk)| repair(leaf, chunk) == Repair::NONE) {
        return Ok(Arc::clone(metadata));
    }
    let mut sanitized = metadata.as_ref().clone().into_builder();
    let groups = sanitized.take_row_groups().into_iter().map(|group| {
        let mut group = group.into_builder();
        let chunks = group.take_columns().into_iter().enumerate();
        let chunks = chunks.map(|(leaf, chunk)| repair(leaf, &chunk).apply(chunk));
        group.set_column_metadata(chunks.collect::<Result<_, _>>()?).build()
    });
    let groups = groups.collect::<Result<_, _>>()?;
    Ok(Arc::new(sanitized.set_row_groups(groups).build()))
}

/// Which bounds of a column chunk hold for all its values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bounds {
    Both,
    MinOnly,
    Neither,
}

fn usable_bounds(file: &FileMetaData, leaf: usize, chunk: &ColumnChunkMetaData) -> Bounds {
    let column = chunk.column_descr();
    let is_legacy = chunk.statistics().is_some_and(|known| {
        known.is_min_max_deprecated() && known.min_bytes_opt().or(known.max_bytes_opt()).is_some()
    });
    let is_ordered = match file.column_order(leaf) {
        ColumnOrder::UNKNOWN | ColumnOrder::TYPE_DEFINED_ORDER(SortOrder::UNDEFINED) => false,
        ColumnOrder::TYPE_DEFINED_ORDER(_) if !is_legacy => !has_misordered_decimals(file, chunk),
        _ if chunk.column_type() == PhysicalType::BOOLEAN => true,
        // The deprecated fields, and all bounds of a file without column orders, may come from
        // signed comparison, byte by byte for byte arrays. That misorders strings, unsigned
        // integers and decimals in byte arrays.
        _ => column.sort_order() == SortOrder::SIGNED && !is_byte_array(chunk),
    };
    match chunk.column_type() {
        _ if has_inverted_bounds(chunk) => Bounds::Neither,
        _ if !is_ordered || column.logical_type_ref() == Some(&LogicalType::Float16) => {
            Bounds::Neither
        }
        // Writers omit NaN, which is greater than all numbers.
        PhysicalType::FLOAT | PhysicalType::DOUBLE => Bounds::MinOnly,
        _ => Bounds::Both,
    }
}

/// Whether the minimum of an integer column exceeds its maximum. Old versions of Polars compared
/// unsigned integers as signed, although their files declare the order of the type.
fn has_inverted_bounds(chunk: &ColumnChunkMetaData) -> bool {
    let (min, max) = match chunk.statistics() {
        Some(Statistics::Int32(known)) => {
            (known.min_opt().copied().map(i64::from), known.max_opt().copied().map(i64::from))
        }
        Some(Statistics::Int64(known)) => (known.min_opt().copied(), known.max_opt().copied()),
        _ => return false,
    };
    // Sign extension preserves the unsigned order of 32-bit values.
    min.zip(max).is_some_and(|(min, max)| match chunk.column_descr().sort_order() {
        SortOrder::UNSIGNED => min as u64 > max as u64,
        _ => min > max,
    })
}

/// Before Arrow 4.0, when it took the name `parquet-cpp-arrow`, the C++ writer compared decimals
/// in byte arrays incorrectly (PARQUET-1655).
fn has_misordered_decimals(file: &FileMetaData, chunk: &ColumnChunkMetaData) -> bool {
    is_byte_array(chunk)
        && chunk.column_descr().converted_type() == ConvertedType::DECIMAL
        && file.created_by().is_some_and(|writer| writer.starts_with("parquet-cpp version"))
}

fn is_byte_array(chunk: &ColumnChunkMetaData) -> bool {
    matches!(chunk.column_type(), PhysicalType::BYTE_ARRAY | PhysicalType::FIXED_LEN_BYTE_ARRAY)
}

/// What must change in the statistics of a column chunk.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Repair {
    bounds: Bounds,
    is_inexact: bool,
    lacks_null_count: bool,
}

impl Repair {
    const NONE: Repair =
        Repair { bounds: Bounds::Both, is_inexact: false, lacks_null_count: false };

    fn apply(self, chunk: ColumnChunkMetaData) -> Result<ColumnChunkMetaData, ParquetError> {
        if self == Repair::NONE {
            return Ok(chunk);
        }
        let statistics = chunk.statistics().and_then(|known| {
            let null_count = known.null_count_opt().or_else(|| neutral_null_count(&chunk))?;
            Some(self.statistics(known, null_count))
        });
        let mut chunk = chunk.into_builder().clear_statistics();
        if self.bounds != Bounds::Both {
            // The bounds of the pages have the same fault.
            chunk = chunk.set_column_index_offset(None).set_column_index_length(None);
        }
        match statistics {
            Some(statistics) => chunk.set_statistics(statistics).build(),
            None => chunk.build(),
        }
    }

    fn statistics(self, known: &Statistics, nulls: u64) -> Statistics {
        let unless_nan = |is_nan: bool| match is_nan {
            true => Repair { bounds: Bounds::Neither, ..self },
            false => self,
        };
        match known {
            Statistics::Boolean(known) => Statistics::Boolean(self.values(known, nulls)),
            Statistics::Int32(known) => Statistics::Int32(self.values(known, nulls)),
            Statistics::Int64(known) => Statistics::Int64(self.values(known, nulls)),
            Statistics::Int96(known) => Statistics::Int96(self.values(known, nulls)),
            Statistics::Float(known) => {
                let repair = unless_nan(known.min_opt().is_some_and(|min| min.is_nan()));
                Statistics::Float(repair.values(known, nulls))
            }
            Statistics::Double(known) => {
                let repair = unless_nan(known.min_opt().is_some_and(|min| min.is_nan()));
                Statistics::Double(repair.values(known, nulls))
            }
            Statistics::ByteArray(known) => Statistics::ByteArray(self.values(known, nulls)),
            Statistics::FixedLenByteArray(known) => {
                Statistics::FixedLenByteArray(self.values(known, nulls))
            }
        }
    }

    fn values<T: Clone>(self, known: &ValueStatistics<T>, nulls: u64) -> ValueStatistics<T> {
        let min = known.min_opt().filter(|_| self.bounds != Bounds::Neither).cloned();
        let max = known.max_opt().filter(|_| self.bounds == Bounds::Both).cloned();
        ValueStatistics::new(min, max, known.distinct_count(), Some(nulls), false)
            .with_min_is_exact(known.min_is_exact() && !self.is_inexact)
            .with_max_is_exact(known.max_is_exact() && !self.is_inexact)
    }
}

/// A stand-in for a missing null count, so that the bounds still prune. Pruning only asks whether
/// no value or every value is NULL, and this count says neither. A single value has no such count.
fn neutral_null_count(chunk: &ColumnChunkMetaData) -> Option<u64> {
    match chunk.column_descr().max_def_level() {
        0 => Some(0),
        _ => (chunk.num_values() > 1).then_some(1),
    }
}
