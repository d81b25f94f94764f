//! Table statistics: row counts, null counts and min/max values from Parquet footers and zone maps.
//!
//! Column statistics are merged only if every file has them. Otherwise the row count is estimated
//! from the file sizes and marked as inexact.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Statistics};
use datafusion::scalar::ScalarValue;
use swath_formats::csv::zone_map::ZoneMap;

use super::DatasetTable;
use crate::DatasetFile;
use crate::pruning;

/// The assumed length of a value in a text file, with its delimiter, if there is no row count.
const VALUE_LEN_BYTES: usize = 8;
/// The usual length of the header of a dictionary page.
const PAGE_HEADER_LEN_BYTES: usize = 16;
/// If no dictionary page is longer than this, each is assumed to hold all values of its column.
const SMALL_DICTIONARY_LEN_BYTES: usize = 4096;

impl DatasetTable {
    /// The row count and partition values of a Parquet file, with the min/max values of only some
    /// columns, because files may have hundreds.
    pub(super) fn file_statistics(
        &self,
        file: &DatasetFile,
        wanted: &[usize],
    ) -> Option<Statistics> {
        let layout = file.layout.as_ref().ok()?;
        let columns = &self.dataset.columns;
        let wanted: Vec<usize> =
            wanted.iter().copied().filter(|&idx| idx < columns.len()).collect();
        let fields = wanted.iter().map(|&idx| Arc::clone(&self.dataset.schema.fields()[idx]));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let mut statistics = layout.parquet()?.statistics(&schema)?;
        let mut all = vec![ColumnStatistics::new_unknown(); columns.len()];
        for (idx, known) in wanted.into_iter().zip(statistics.column_statistics) {
            all[idx] = known;
        }
        statistics.column_statistics = all;
        let mut statistics = self.with_constants(file, statistics);
        let row_number = self.row_number_name().map(|_| ColumnStatistics::new_unknown());
        statistics.column_statistics.extend(row_number);
        Some(statistics)
    }

    pub(super) fn table_statistics(&self) -> Statistics {
        let schema = &self.dataset.schema;
        let all: Vec<usize> = (0..self.dataset.columns.len()).collect();
        let mut row_count = 0;
        let mut known = Vec::with_capacity(self.dataset.files.len());
        for file in &self.dataset.files {
            let statistics = match &file.zone_map {
                Some(zone_map) => {
                    Some(Statistics::clone(&self.whole_file_statistics(file, zone_map)))
                }
                None => self.file_statistics(file, &all),
            };
            row_count += match statistics.as_ref().and_then(|known| known.num_rows.get_value()) {
                Some(count) => *count,
                None => self.estimate_row_count(file),
            };
            known.extend(statistics);
        }
        let merged = self.merge_statistics(&known, self.dataset.files.len(), schema);
        let mut statistics = merged.unwrap_or_else(|| Statistics::new_unknown(schema));
        let layouts =
            self.dataset.files.iter().filter_map(|file| file.layout.as_ref().ok()?.parquet());
        let group_count = layouts.map(|layout| layout.metadata.num_row_groups()).max().unwrap_or(1);
        for (field, column) in schema.fields().iter().zip(&mut statistics.column_statistics) {
            // A stored count is that of one row group. Others may hold other values, as far as the
            // bounds have room for them.
            if let Precision::Inexact(count) = &mut column.distinct_count
                && let Some(room) = value_range(&column.min_value, &column.max_value)
            {
                *count = count.saturating_mul(group_count).min(room);
            }
            if column.distinct_count == Precision::Absent
                && let Some(count) = self.estimate_distinct_strings(field.name(), column)
            {
                column.distinct_count = Precision::Inexact(count);
            }
        }
        Statistics { num_rows: Precision::Inexact(row_count), ..statistics }
    }

    /// The distinct values of a string column, from the size of its small dictionary pages in the
    /// first file. Most writers do not store distinct counts.
    fn estimate_distinct_strings(&self, name: &str, column: &ColumnStatistics) -> Option<usize> {
        let len = |bound: &Precision<ScalarValue>| Some(bound.get_value()?.try_as_str()??.len());
        // Each value has a prefix of four bytes.
        let value_len = 4 + (len(&column.min_value)? + len(&column.max_value)?) / 2;
        let groups =
            self.dataset.files.first()?.layout.as_ref().ok()?.parquet()?.metadata.row_groups();
        let leaf = groups
            .first()?
            .columns()
            .iter()
            .position(|chunk| chunk.column_path().parts() == [name])?;
        let page_len = groups.iter().try_fold(0, |longest: usize, group| {
            let chunk = group.columns().get(leaf)?;
            let len = chunk.data_page_offset().checked_sub(chunk.dictionary_page_offset()?)?;
            Some(longest.max(usize::try_from(len).ok()?))
        })?;
        let count = page_len.saturating_sub(PAGE_HEADER_LEN_BYTES).div_ceil(value_len);
        (page_len <= SMALL_DICTIONARY_LEN_BYTES).then_some(count.max(1))
    }

    /// The combined statistics of the files, if each of them has statistics.
    pub(super) fn merge_statistics(
        &self,
        known: &[Statistics],
        file_count: usize,
        schema: &SchemaRef,
    ) -> Option<Statistics> {
        (known.len() == file_count && !self.dataset.options.file_row_number)
            .then(|| Statistics::try_merge_iter(known, schema).ok())
            .flatten()
    }

    /// Estimates the row count from the file sizes. `None` if a file is a stream.
    pub(super) fn estimate_statistics(
        &self,
        files: &[&DatasetFile],
        schema: &SchemaRef,
    ) -> Option<Statistics> {
        let is_known = files.iter().all(|file| !file.source.is_stream());
        let row_count: usize = files.iter().map(|file| self.estimate_row_count(file)).sum();
        is_known.then(|| Statistics {
            num_rows: Precision::Inexact(row_count),
            ..Statistics::new_unknown(schema)
        })
    }

    fn estimate_row_count(&self, file: &DatasetFile) -> usize {
        let row_len = self.dataset.columns.len().max(1) * VALUE_LEN_BYTES;
        file.source.identity.len as usize / row_len
    }

    /// Exact statistics of the ranges in a zone map, with its partition values.
    pub(super) fn zone_map_statistics(&self, file: &DatasetFile, zone_map: &ZoneMap) -> Statistics {
        self.with_constants(file, pruning::statistics(zone_map, self.dataset.columns.iter()))
    }

    /// The same for the whole file, computed once.
    pub(super) fn whole_file_statistics(
        &self,
        file: &DatasetFile,
        whole: &ZoneMap,
    ) -> Arc<Statistics> {
        Arc::clone(file.statistics.get_or_init(|| Arc::new(self.zone_map_statistics(file, whole))))
    }

    /// Appends the statistics of the columns that are constant within a file.
    fn with_constants(&self, file: &DatasetFile, mut statistics: Statistics) -> Statistics {
        let row_count = statistics.num_rows;
        let constants = self.constants_of(file).into_iter();
        statistics.column_statistics.extend(constants.map(|value| constant(value, row_count)));
        statistics
    }
}

/// The number of integers or dates from one bound to the other.
fn value_range(min: &Precision<ScalarValue>, max: &Precision<ScalarValue>) -> Option<usize> {
    let number = |bound: &Precision<ScalarValue>| match bound.get_value()? {
        ScalarValue::Date32(days) => days.map(i64::from),
        value if value.data_type().is_integer() => {
            i64::try_from(value.cast_to(&DataType::Int64).ok()?).ok()
        }
        _ => None,
    };
    usize::try_from(number(max)?.checked_sub(number(min)?)?).ok()?.checked_add(1)
}

/// The statistics of a column that has one value throughout.
fn constant(value: ScalarValue, row_count: Precision<usize>) -> ColumnStatistics {
    if row_count == Precision::Exact(0) {
        // An empty file has no minimum or maximum.
        return ColumnStatistics { null_count: row_count, ..ColumnStatistics::default() };
    }
    ColumnStatistics {
        null_count: if value.is_null() { row_count } else { Precision::Exact(0) },
        min_value: Precision::Exact(value.clone()),
        max_value: Precision::Exact(value),
        ..ColumnStatistics::default()
    }
}
