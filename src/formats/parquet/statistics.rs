//! Parquet min/max statistics, for table statistics and row group pruning.
//!
//! Invariant: a bound that may not hold for every value is removed from the footer before anything
//! uses it. This concerns the maximum of floating-point columns, which ignores NaN, and bounds in
//! the deprecated fields, which were compared as signed bytes.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, UInt64Array};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::pruning::PruningStatistics;
use datafusion::common::stats::Precision;
use datafusion::common::{Column, ScalarValue, Statistics};
use datafusion::datasource::physical_plan::parquet::metadata::DFParquetMetadata;
use datafusion::physical_optimizer::pruning::PruningPredicate;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::basic::{LogicalType, SortOrder, Type as PhysicalType};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::statistics::Statistics as Bounds;

use super::{ParquetLayout, viewed};
use crate::common::error::Result;

impl ParquetLayout {
    /// Exact row count, and minima and maxima where the footer has them, of some columns of a table.
    pub fn statistics(&self, columns: &SchemaRef) -> Option<Statistics> {
        // Where a column is read as another type, its minimum is not the minimum of what is read.
        let same_types = columns.fields().iter().all(|field| {
            self.schema
                .field_with_name(field.name())
                .is_ok_and(|found| viewed(found.data_type()) == *field.data_type())
        });
        if !same_types {
            return None;
        }
        // To look for bounds takes longer than all else that is done for a file.
        if columns.fields().is_empty() {
            let row_count = usize::try_from(self.row_count()).ok()?;
            let unknown = Statistics::new_unknown(columns);
            return Some(unknown.with_num_rows(Precision::Exact(row_count)));
        }
        DFParquetMetadata::statistics_from_parquet_metadata(&self.bounded, columns).ok()
    }

    /// Which row groups may have rows for which this holds.
    pub fn surviving_row_groups(&self, filter: &PruningPredicate) -> Vec<bool> {
        let count = self.metadata.num_row_groups();
        filter.prune(&RowGroupBounds(self)).unwrap_or_else(|_| vec![true; count])
    }
}

/// What the footer says of each row group.
struct RowGroupBounds<'a>(&'a ParquetLayout);

impl RowGroupBounds<'_> {
    fn of<T>(
        &self,
        column: &Column,
        read: impl FnOnce(StatisticsConverter<'_>, &[RowGroupMetaData]) -> ParquetResult<T>,
    ) -> Option<T> {
        let metadata = &self.0.bounded;
        let schema = metadata.file_metadata().schema_descr();
        let found = StatisticsConverter::try_new(&column.name, &self.0.schema, schema).ok()?;
        read(found.with_missing_null_counts_as_zero(false), metadata.row_groups()).ok()
    }
}

impl PruningStatistics for RowGroupBounds<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.of(column, |found, groups| found.row_group_mins(groups))
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.of(column, |found, groups| found.row_group_maxes(groups))
    }

    fn num_containers(&self) -> usize {
        self.0.bounded.num_row_groups()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        let counts = self.of(column, |found, groups| found.row_group_null_counts(groups))?;
        Some(Arc::new(counts))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        let groups = self.0.bounded.row_groups().iter();
        let counts: UInt64Array =
            groups.map(|group| u64::try_from(group.num_rows()).ok()).collect();
        Some(Arc::new(counts))
    }

    fn contained(&self, _column: &Column, _values: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}

/// A footer whose bounds hold for all values.
///
/// Writers leave NaN out of them, but it is greater than every other number: what they give as the greatest is none, in
/// chunks and in the index of pages. Bounds in the format's old fields were found by comparing bytes as signed ones, which
/// is another order than that of texts and unsigned numbers.
pub(super) fn remove_unsound_bounds(
    metadata: &Arc<ParquetMetaData>,
) -> Result<Arc<ParquetMetaData>, ParquetError> {
    let is_misordered = |column: &ColumnChunkMetaData| {
        column.statistics().is_some_and(Bounds::is_min_max_deprecated)
            && column.column_descr().sort_order() != SortOrder::SIGNED
    };
    let can_be_nan = |column: &ColumnChunkMetaData| {
        let logical = column.column_descr().logical_type_ref();
        matches!(column.column_type(), PhysicalType::FLOAT | PhysicalType::DOUBLE)
            || logical.is_some_and(|logical| *logical == LogicalType::Float16)
    };
    let is_unsound = |column: &ColumnChunkMetaData| can_be_nan(column) || is_misordered(column);
    if !metadata.row_groups().iter().flat_map(|group| group.columns()).any(is_unsound) {
        return Ok(Arc::clone(metadata));
    }
    let unbounded = |column: ColumnChunkMetaData| {
        if !is_unsound(&column) {
            return Ok(column);
        }
        let bounds = column.statistics().map(|known| {
            let (nulls, is_old) = (known.null_count_opt(), known.is_min_max_deprecated());
            match known {
                Bounds::Float(known) => {
                    let min = known.min_opt().copied().filter(|min| !min.is_nan());
                    Bounds::float(min, None, None, nulls, is_old)
                }
                Bounds::Double(known) => {
                    let min = known.min_opt().copied().filter(|min| !min.is_nan());
                    Bounds::double(min, None, None, nulls, is_old)
                }
                Bounds::Boolean(_) => Bounds::boolean(None, None, None, nulls, is_old),
                Bounds::Int32(_) => Bounds::int32(None, None, None, nulls, is_old),
                Bounds::Int64(_) => Bounds::int64(None, None, None, nulls, is_old),
                Bounds::Int96(_) => Bounds::int96(None, None, None, nulls, is_old),
                Bounds::ByteArray(_) => Bounds::byte_array(None, None, None, nulls, is_old),
                Bounds::FixedLenByteArray(_) => {
                    Bounds::fixed_len_byte_array(None, None, None, nulls, is_old)
                }
            }
        });
        let column = column.into_builder().clear_statistics();
        let column = column.set_column_index_offset(None).set_column_index_length(None);
        match bounds {
            Some(bounds) => column.set_statistics(bounds).build(),
            None => column.build(),
        }
    };
    let mut bounded = metadata.as_ref().clone().into_builder();
    let groups = bounded.take_row_groups().into_iter().map(|group| {
        let mut group = group.into_builder();
        let columns = group.take_columns().into_iter().map(unbounded);
        group.set_column_metadata(columns.collect::<Result<_, _>>()?).build()
    });
    let groups = groups.collect::<Result<_, _>>()?;
    Ok(Arc::new(bounded.set_row_groups(groups).build()))
}
