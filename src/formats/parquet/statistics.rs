//! Parquet statistics as table statistics, and for row group pruning.
//!
//! Invariant: a statistic that one row group lacks is unknown for the whole file. DataFusion
//! answers `min`, `max` and `count` from exact statistics, and replaces a column by a constant if
//! they allow only one value.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, BooleanArray, UInt64Array};
use datafusion::arrow::compute::{SortOptions, concat, sort_to_indices};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, SchemaRef};
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ColumnStatistics, ScalarValue, Statistics};
use datafusion::physical_optimizer::pruning::PruningPredicate;
use datafusion_functions_aggregate_common::min_max::{max_batch, min_batch};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::file::metadata::RowGroupMetaData;

use super::raw_types::has_raw_values;
use super::{Footer, ParquetLayout, viewed};
use crate::convert::convert_column;
use crate::source_file::SourceFile;

impl ParquetLayout {
    /// Whether the footers of files with this layout show that a column has only NULLs.
    pub fn is_all_null<'a>(
        &self,
        name: &str,
        mut files: impl Iterator<Item = &'a Arc<SourceFile>>,
    ) -> bool {
        let selected = self.select(&[name.to_string()]);
        files.all(|file| selected.footer(file).is_ok_and(|footer| footer.is_all_null(name)))
    }
}

impl Footer {
    /// The row count, and the statistics of some selected columns in the types of a table.
    pub fn statistics(&self, columns: &[FieldRef]) -> Statistics {
        let row_count = usize::try_from(self.row_count()).unwrap_or(usize::MAX);
        let column_statistics = columns.iter().map(|field| {
            let known = self.column_statistics(field, row_count).unwrap_or_default();
            // The extremes and the NULLs may be among the deleted rows.
            if self.layout.deleted_rows().is_empty() { known } else { known.to_inexact() }
        });
        Statistics {
            num_rows: Precision::Exact(row_count),
            total_byte_size: Precision::Absent,
            column_statistics: column_statistics.collect(),
        }
    }

    fn is_all_null(&self, name: &str) -> bool {
        let is_all_null =
            |(_, leaf)| self.metadata.row_groups().iter().all(|group| is_null(group, leaf));
        self.row_count() == 0 || self.layout.find_column(name).flatten().is_some_and(is_all_null)
    }

    /// The minimums or maximums of a column in some of the sanitized row groups. `None` if its type
    /// in the table may order the stored values differently.
    fn bounds<'a>(
        &self,
        column: &Field,
        groups: impl Iterator<Item = &'a RowGroupMetaData>,
        is_max: bool,
    ) -> Option<ArrayRef> {
        let (stored, leaf) = self.layout.find_column(column.name())??;
        let to = column.data_type();
        let decoded = match stored.data_type() {
            _ if has_raw_values(stored) => return None,
            DataType::Dictionary(_, values) if viewed(values) == *to => column,
            from if viewed(from) == *to => column,
            from if preserves_order(from, to) => stored.as_ref(),
            _ => return None,
        };
        let leaves = self.sanitized.file_metadata().schema_descr();
        let converter = StatisticsConverter::from_column_index(leaf, decoded, leaves).ok()?;
        let groups = Vec::from_iter(groups);
        let bounds = match is_max {
            true => converter.row_group_maxes(groups),
            false => converter.row_group_mins(groups),
        };
        match bounds.ok()? {
            bounds if decoded.data_type() == to => Some(bounds),
            bounds => convert_column(&bounds, to).ok(),
        }
    }

    fn column_statistics(&self, column: &Field, row_count: usize) -> Option<ColumnStatistics> {
        let data_type = column.data_type();
        let Some((_, leaf)) = self.layout.find_column(column.name())? else {
            let null = ScalarValue::try_new_null(data_type).ok().filter(|_| !data_type.is_nested());
            let bound = null.map(Precision::Exact).unwrap_or_default();
            let missing = ColumnStatistics::default().with_null_count(Precision::Exact(row_count));
            return Some(missing.with_min_value(bound.clone()).with_max_value(bound));
        };
        // Row groups without values have no bounds, and need none.
        let groups = self.metadata.row_groups().iter().zip(self.sanitized.row_groups());
        let groups: Vec<&RowGroupMetaData> =
            groups.filter(|(stored, _)| !is_null(stored, leaf)).map(|(_, group)| group).collect();
        let known = |idx: usize| groups[idx].column(leaf).statistics();
        let mins = self.bounds(column, groups.iter().copied(), false)?;
        let maxes = self.bounds(column, groups.iter().copied(), true)?;
        let min =
            file_bound(&mins, min_batch, |idx| known(idx).is_some_and(|it| it.min_is_exact()));
        let max =
            file_bound(&maxes, max_batch, |idx| known(idx).is_some_and(|it| it.max_is_exact()));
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
        filter
            .prune(&RowGroupBounds { footer: self, table: filter.schema() })
            .unwrap_or_else(|_| vec![true; count])
    }

    /// A lower and an upper bound of a column in a row group, if it has both and no NULL.
    pub fn value_range(&self, column: &Field, group: usize) -> Option<ArrayRef> {
        let (_, leaf) = self.layout.find_column(column.name())??;
        if null_count(self.metadata.row_group(group), leaf)? > 0 {
            return None;
        }
        let bound =
            |is_max| self.bounds(column, [self.sanitized.row_group(group)].into_iter(), is_max);
        let range = concat(&[&bound(false)?, &bound(true)?]).ok()?;
        (range.logical_null_count() == 0).then_some(range)
    }

    /// The row groups by the minimum of a column, or descending by its maximum, if it has bounds.
    pub fn order_row_groups(&self, column: &str, descending: bool) -> Option<Vec<usize>> {
        let (stored, _) = self.layout.find_column(column)??;
        let column = Field::new(column, viewed(stored.data_type()), true);
        let keys = self.bounds(&column, self.sanitized.row_groups().iter(), descending)?;
        let order =
            sort_to_indices(&keys, Some(SortOptions { descending, nulls_first: true }), None)
                .ok()?;
        (keys.null_count() < keys.len())
            .then(|| order.values().iter().map(|idx| *idx as usize).collect())
    }
}

/// Whether converting values never reverses two of them, and never makes one NULL.
fn preserves_order(from: &DataType, to: &DataType) -> bool {
    use DataType::{Date32, Float32, Float64, Time32, Time64, Timestamp};
    match (from, to) {
        (Timestamp(_, from), Timestamp(_, to)) => from.is_some() == to.is_some(),
        (Time32(_) | Time64(_), Time64(_)) | (Date32, Timestamp(_, None)) | (Float32, Float64) => {
            true
        }
        _ => from.is_integer() && to.is_numeric() || from.is_decimal() && to.is_decimal(),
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
    extreme: fn(&ArrayRef) -> datafusion::error::Result<ScalarValue>,
    is_exact: impl Fn(usize) -> bool,
) -> Option<Precision<ScalarValue>> {
    if bounds.logical_null_count() > 0 {
        return None;
    }
    let extreme = extreme(bounds).ok()?;
    let is_extreme =
        |idx: usize| ScalarValue::try_from_array(bounds, idx).is_ok_and(|bound| bound == extreme);
    let is_value = (0..bounds.len()).all(&is_exact)
        || (0..bounds.len()).any(|idx| is_exact(idx) && is_extreme(idx));
    Some(if is_value { Precision::Exact(extreme) } else { Precision::Inexact(extreme) })
}

/// The statistics of each row group.
struct RowGroupBounds<'a> {
    footer: &'a Footer,
    table: &'a SchemaRef,
}

impl RowGroupBounds<'_> {
    fn bounds(&self, column: &Column, is_max: bool) -> Option<ArrayRef> {
        let (_, column) = self.table.fields().find(&column.name)?;
        self.footer.bounds(column, self.footer.sanitized.row_groups().iter(), is_max)
    }
}

impl PruningStatistics for RowGroupBounds<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bounds(column, false)
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.bounds(column, true)
    }

    fn num_containers(&self) -> usize {
        self.footer.metadata.num_row_groups()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let Some((_, leaf)) = self.footer.layout.find_column(&column.name)? else {
            return self.row_counts();
        };
        // A conversion that has no bounds may also add NULLs.
        self.footer.bounds(self.table.fields().find(&column.name)?.1, std::iter::empty(), false)?;
        let groups = self.footer.metadata.row_groups().iter();
        Some(Arc::new(groups.map(|group| null_count(group, leaf)).collect::<UInt64Array>()))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let groups = self.footer.metadata.row_groups().iter();
        let counts: UInt64Array =
            groups.map(|group| u64::try_from(group.num_rows()).ok()).collect();
        Some(Arc::new(counts))
    }

    fn contained(&self, _column: &Column, _values: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}
