//! Parquet statistics as table statistics, and for row group pruning.
//!
//! Invariant: a statistic that one row group lacks is unknown for the whole file. DataFusion
//! answers `min`, `max` and `count` from exact statistics, and replaces a column by a constant if
//! they allow only one value.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, BooleanArray, UInt64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::{SortOptions, sort_to_indices};
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ColumnStatistics, ScalarValue, Statistics};
use datafusion::physical_optimizer::pruning::PruningPredicate;
use datafusion_functions_aggregate_common::min_max::{max_batch, min_batch};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::parquet_column;
use parquet::errors::Result as ParquetResult;
use parquet::file::metadata::RowGroupMetaData;

use super::{ParquetLayout, categorical_values, viewed};

impl ParquetLayout {
    /// The row count, and the footer statistics of some columns of a table. `None` if one of them
    /// is missing or is read as a type that may order its values differently.
    pub fn statistics(&self, columns: &SchemaRef) -> Option<Statistics> {
        let row_count = usize::try_from(self.row_count()).ok()?;
        let column_statistics = columns.fields().iter().map(|field| {
            let found = self.schema.field_with_name(field.name()).ok()?;
            let decoded = match (found.data_type(), field.data_type()) {
                (DataType::Timestamp(_, from), DataType::Timestamp(_, to))
                    if from.is_some() == to.is_some() =>
                {
                    found
                }
                (DataType::Time32(_) | DataType::Time64(_), DataType::Time64(_)) => found,
                (from, to) if viewed(from) == *to => field.as_ref(),
                (from, to) if categorical_values(from).as_ref() == Some(to) => field.as_ref(),
                _ => return None,
            };
            let known = self.column_statistics(decoded, field.data_type(), row_count);
            // The extremes and the NULLs may be among the deleted rows.
            Some(match self.deleted_rows() {
                [] => known.unwrap_or_default(),
                _ => known.unwrap_or_default().to_inexact(),
            })
        });
        Some(Statistics {
            num_rows: Precision::Exact(row_count),
            total_byte_size: Precision::Absent,
            column_statistics: column_statistics.collect::<Option<_>>()?,
        })
    }

    /// Whether the footer shows that a column has no values besides NULL.
    pub fn is_all_null(&self, name: &str) -> bool {
        let is_all_null =
            |leaf| self.metadata.row_groups().iter().all(|group| is_null(group, leaf));
        self.row_count() == 0 || self.leaf(name).is_some_and(is_all_null)
    }

    /// The position among the leaves of a column that is not nested.
    fn leaf(&self, name: &str) -> Option<usize> {
        let leaves = self.metadata.file_metadata().schema_descr();
        parquet_column(leaves, &self.schema, name).map(|(leaf, _)| leaf)
    }

    /// The statistics of a column that is decoded as `decoded` and then cast to `data_type`.
    fn column_statistics(
        &self,
        decoded: &Field,
        data_type: &DataType,
        row_count: usize,
    ) -> Option<ColumnStatistics> {
        let leaf = self.leaf(decoded.name())?;
        let leaves = self.metadata.file_metadata().schema_descr();
        let converter = StatisticsConverter::from_column_index(leaf, decoded, leaves).ok()?;
        // Row groups without values have no bounds, and need none.
        let groups = self.metadata.row_groups().iter().zip(self.sanitized.row_groups());
        let groups: Vec<&RowGroupMetaData> =
            groups.filter(|(stored, _)| !is_null(stored, leaf)).map(|(_, group)| group).collect();
        let known = |idx: usize| groups[idx].column(leaf).statistics();
        let in_type = |bounds: ParquetResult<ArrayRef>| match bounds.ok()? {
            bounds if decoded.data_type() == data_type => Some(bounds),
            bounds => cast(&bounds, data_type).ok(),
        };
        let min = in_type(converter.row_group_mins(groups.iter().copied())).and_then(|mins| {
            let is_exact = |idx| known(idx).is_some_and(|known| known.min_is_exact());
            file_bound(&mins, min_batch(&mins).ok()?, is_exact)
        });
        let max = in_type(converter.row_group_maxes(groups.iter().copied())).and_then(|maxes| {
            let is_exact = |idx| known(idx).is_some_and(|known| known.max_is_exact());
            file_bound(&maxes, max_batch(&maxes).ok()?, is_exact)
        });
        let all = self.metadata.row_groups();
        let null_count = all.iter().try_fold(0_usize, |sum, group| {
            sum.checked_add(usize::try_from(null_count(group, leaf)?).ok()?)
        });
        // Writers may estimate distinct counts, so they only guide the choice of a plan.
        let distinct_counts: Vec<u64> =
            (0..groups.len()).filter_map(|idx| known(idx)?.distinct_count_opt()).collect();
        let distinct_count =
            distinct_counts.iter().max().and_then(|max| usize::try_from(*max).ok());
        let distinct_count =
            distinct_count.filter(|_| 4 * distinct_counts.len() >= 3 * groups.len());
        let byte_size = match data_type.primitive_width() {
            Some(width) => Precision::Exact(width.saturating_mul(row_count)),
            None => {
                let sizes = all.iter().map(|group| group.column(leaf).uncompressed_size());
                let size = sizes.fold(0, i64::saturating_add);
                usize::try_from(size).map_or(Precision::Absent, Precision::Inexact)
            }
        };
        Some(ColumnStatistics {
            null_count: null_count.map_or(Precision::Absent, Precision::Exact),
            min_value: min.unwrap_or_default(),
            max_value: max.unwrap_or_default(),
            sum_value: Precision::Absent,
            distinct_count: distinct_count.map_or(Precision::Absent, Precision::Inexact),
            byte_size,
        })
    }

    /// Which row groups may have rows that match a filter.
    pub fn surviving_row_groups(&self, filter: &PruningPredicate) -> Vec<bool> {
        let count = self.metadata.num_row_groups();
        filter.prune(&RowGroupBounds(self)).unwrap_or_else(|_| vec![true; count])
    }

    /// The row groups by the minimum of a column, or descending by its maximum, if it has bounds.
    pub fn order_row_groups(&self, column: &str, descending: bool) -> Option<Vec<usize>> {
        let (bounds, column) = (RowGroupBounds(self), Column::new_unqualified(column));
        let keys =
            if descending { bounds.max_values(&column) } else { bounds.min_values(&column) }?;
        let order =
            sort_to_indices(&keys, Some(SortOptions { descending, nulls_first: true }), None)
                .ok()?;
        (keys.null_count() < keys.len())
            .then(|| order.values().iter().map(|idx| *idx as usize).collect())
    }
}

/// The number of NULLs in a column chunk that is not nested, if it is known and possible.
fn null_count(group: &RowGroupMetaData, leaf: usize) -> Option<u64> {
    let (chunk, row_count) = (group.column(leaf), group.num_rows().unsigned_abs());
    if row_count == 0 || chunk.column_descr().max_def_level() == 0 {
        return Some(0);
    }
    chunk.statistics()?.null_count_opt().filter(|count| *count <= row_count)
}

fn is_null(group: &RowGroupMetaData, leaf: usize) -> bool {
    null_count(group, leaf) == Some(group.num_rows().unsigned_abs())
}

/// The bound of a file, which is the `extreme` of the `bounds` of its row groups if all have one.
/// It is a value of the column if it comes from a row group whose bound is exact.
fn file_bound(
    bounds: &ArrayRef,
    extreme: ScalarValue,
    is_exact: impl Fn(usize) -> bool,
) -> Option<Precision<ScalarValue>> {
    if bounds.logical_null_count() > 0 {
        return None;
    }
    let is_extreme =
        |idx: usize| ScalarValue::try_from_array(bounds, idx).is_ok_and(|bound| bound == extreme);
    let is_value = (0..bounds.len()).all(&is_exact)
        || (0..bounds.len()).any(|idx| is_exact(idx) && is_extreme(idx));
    Some(if is_value { Precision::Exact(extreme) } else { Precision::Inexact(extreme) })
}

/// The statistics of each row group.
struct RowGroupBounds<'a>(&'a ParquetLayout);

impl RowGroupBounds<'_> {
    fn column_values<T>(
        &self,
        column: &Column,
        read: impl FnOnce(StatisticsConverter<'_>, &[RowGroupMetaData]) -> ParquetResult<T>,
    ) -> Option<T> {
        let metadata = &self.0.sanitized;
        let schema = metadata.file_metadata().schema_descr();
        let found = StatisticsConverter::try_new(&column.name, &self.0.schema, schema).ok()?;
        read(found.with_missing_null_counts_as_zero(false), metadata.row_groups()).ok()
    }
}

impl PruningStatistics for RowGroupBounds<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.column_values(column, |found, groups| found.row_group_mins(groups))
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.column_values(column, |found, groups| found.row_group_maxes(groups))
    }

    fn num_containers(&self) -> usize {
        self.0.sanitized.num_row_groups()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let counts =
            self.column_values(column, |found, groups| found.row_group_null_counts(groups))?;
        Some(Arc::new(counts))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let groups = self.0.sanitized.row_groups().iter();
        let counts: UInt64Array =
            groups.map(|group| u64::try_from(group.num_rows()).ok()).collect();
        Some(Arc::new(counts))
    }

    fn contained(&self, _column: &Column, _values: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}
