//! The log statistics of a patched file. Most of its values were never decoded, so they come from
//! its footer.
//!
//! Invariant: what the footer does not prove for every row group is omitted.

use datafusion::arrow::array::Array;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use datafusion_functions_aggregate_common::min_max::{max_batch, min_batch};
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::{PARQUET_FIELD_ID_META_KEY, parquet_column, parquet_to_arrow_schema};
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};

use super::statistics::{ColumnStatistics, Statistics};

/// The statistics of the columns `names` of the physical schema of a table, as JSON.
pub(super) fn footer_statistics(
    footer: &ParquetMetaData,
    schema: &Schema,
    names: &[String],
    matches_field_ids: bool,
) -> String {
    let leaves = footer.file_metadata().schema_descr();
    let stored = parquet_to_arrow_schema(leaves, None).ok();
    let id = |field: &Field| field.metadata().get(PARQUET_FIELD_ID_META_KEY).cloned();
    let known = names.iter().filter_map(|name| {
        let field = schema.field_with_name(name).ok()?;
        let (leaf, found) = parquet_column(leaves, stored.as_ref()?, name)?;
        if matches_field_ids && id(found) != id(field) {
            return None;
        }
        let (mut null_count, mut with_values) = (0_u64, Vec::new());
        for group in footer.row_groups() {
            let count = group.column(leaf).statistics()?.null_count_opt()?;
            null_count = null_count.checked_add(count)?;
            with_values.extend((count != group.num_rows().unsigned_abs()).then_some(group));
        }
        let has_bounds = match field.data_type() {
            // Parquet excludes NaN from its min/max statistics.
            DataType::Float32 | DataType::Float64 | DataType::Binary | DataType::Boolean => false,
            other => other == found.data_type(),
        };
        let bounds = if has_bounds { find_bounds(&with_values, leaf, field) } else { None };
        Some((name.clone(), ColumnStatistics { null_count, bounds }))
    });
    let (names, columns): (Vec<_>, Vec<_>) = known.unzip();
    Statistics(columns).to_json(footer.file_metadata().num_rows().unsigned_abs(), &names)
}

fn find_bounds(
    groups: &[&RowGroupMetaData],
    leaf: usize,
    field: &Field,
) -> Option<(ScalarValue, ScalarValue)> {
    for group in groups {
        let known = group.column(leaf).statistics()?;
        let lens = [known.min_bytes_opt()?.len(), known.max_bytes_opt()?.len()];
        let is_valid = field.data_type().is_string()
            || lens.iter().all(|len| (1..=size_of::<i128>()).contains(len));
        // Deprecated bounds compare bytes as signed numbers.
        if !is_valid || known.is_min_max_deprecated() {
            return None;
        }
    }
    let leaves = groups.first()?.schema_descr();
    let converter = StatisticsConverter::from_column_index(leaf, field, leaves).ok()?;
    let mins = converter.row_group_mins(groups.iter().copied()).ok()?;
    let maxes = converter.row_group_maxes(groups.iter().copied()).ok()?;
    let are_known = mins.null_count() + maxes.null_count() == 0;
    min_batch(&mins).ok().zip(max_batch(&maxes).ok()).filter(|_| are_known)
}
