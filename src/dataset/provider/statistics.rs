//! Table statistics: row counts, null counts and min/max values from Parquet footers and zone maps.
//!
//! Column statistics are merged only if every file has them. Otherwise the row count is estimated
//! from the file sizes and marked as inexact.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Statistics};
use datafusion::scalar::ScalarValue;
use swath_formats::csv::zone_map::ZoneMap;
use swath_formats::parquet::Footer;

use super::DatasetTable;
use super::pruning::{self, FilePruner};
use crate::{Dataset, DatasetFile};

/// The assumed length of a value in a text file, with its delimiter, if there is no row count.
const VALUE_LEN_BYTES: usize = 8;
/// The usual length of the header of a dictionary page.
const PAGE_HEADER_LEN_BYTES: usize = 16;
/// If no dictionary page is longer than this, each is assumed to hold all values of its column.
const SMALL_DICTIONARY_LEN_BYTES: usize = 4096;
/// If the files have at most this many columns together, all get statistics.
const FEW_COLUMNS_MAX: usize = 512;
/// Beyond this many together, only the first few of those that the statement names do.
const NAMED_COLUMNS_MAX: usize = 200_000;
const FIRST_NAMED_COLUMNS: usize = 8;
/// The statistics of a table are estimated from at most this many of its files.
const SAMPLED_FILES_MAX: usize = 128;

impl DatasetTable {
    /// Those of some stored columns that are worth statistics. A plan asks about the columns that
    /// it filters, joins, groups or sorts by, and a statement names those.
    pub(super) fn described_columns(
        &self,
        stored: &[usize],
        file_count: usize,
        pruner: Option<&FilePruner>,
    ) -> Vec<usize> {
        let Dataset { columns, mentioned, .. } = self.dataset.as_ref();
        let takes_all = mentioned.is_empty() || file_count * stored.len() <= FEW_COLUMNS_MAX;
        let is_named =
            |idx: &usize| takes_all || mentioned.contains(&columns[*idx].name.to_lowercase());
        let count_max = FIRST_NAMED_COLUMNS.max(NAMED_COLUMNS_MAX / file_count.max(1));
        let named = stored.iter().copied().filter(is_named).take(count_max);
        let all =
            BTreeSet::from_iter(named.chain(pruner.into_iter().flat_map(FilePruner::columns)));
        all.range(..columns.len()).copied().filter(|it| columns[*it].is_found_by_name()).collect()
    }

    pub(super) fn fields_at(&self, columns: &[usize]) -> Vec<FieldRef> {
        columns.iter().map(|idx| Arc::clone(&self.dataset.schema.fields()[*idx])).collect()
    }

    /// From statistics of the `described` columns and the constants, those of the `stored` columns,
    /// the constants and the row number.
    pub(super) fn widen_statistics(
        &self,
        known: &Statistics,
        described: &[usize],
        stored: &[usize],
    ) -> Statistics {
        let (columns, constants) = known.column_statistics.split_at(described.len());
        let find = |idx| described.binary_search(idx).map(|at| columns[at].clone());
        let stored = stored.iter().map(|idx| find(idx).unwrap_or_default());
        let row_number = self.row_number_name().map(|_| ColumnStatistics::new_unknown());
        let column_statistics = stored.chain(constants.iter().cloned()).chain(row_number).collect();
        Statistics { column_statistics, ..*known }
    }

    /// Estimates from the files of a sample, which includes the first and the last.
    pub(super) fn table_statistics(&self) -> Statistics {
        let Dataset { schema, files, .. } = self.dataset.as_ref();
        let step = files.len().div_ceil(SAMPLED_FILES_MAX).max(1);
        let is_sampled = |idx: &usize| idx.is_multiple_of(step) || idx + 1 == files.len();
        let sample = Vec::from_iter((0..files.len()).filter(is_sampled).map(|idx| &files[idx]));
        let all: Vec<usize> = (0..self.dataset.columns.len()).collect();
        let described = self.described_columns(&all, sample.len(), None);
        let fields = self.fields_at(&described);
        let names = Vec::from_iter(fields.iter().map(|field| field.name().clone()));
        let (mut row_count, mut group_count, mut first) = (0_usize, 1, None);
        let mut known = Vec::with_capacity(sample.len());
        for file in &sample {
            let columns = described.iter().map(|idx| &self.dataset.columns[*idx]);
            let mut statistics = file.zone_map.as_ref().map(|it| pruning::statistics(it, columns));
            if let Some(Ok(footer)) = file.is_parquet().then(|| file.footer(&names)) {
                statistics = Some(footer.statistics(&fields));
                group_count = group_count.max(footer.spans.len());
                first.get_or_insert(footer);
            }
            let count = statistics.as_ref().and_then(|known| known.num_rows.get_value().copied());
            row_count = row_count.saturating_add(count.unwrap_or(self.estimate_row_count(file)));
            known.extend(statistics.map(|known| self.with_constants(file, known)));
        }
        let merged = self.merge_statistics(&known, sample.len(), &self.described_schema(&fields));
        let merged = merged.map(|merged| self.widen_statistics(&merged, &described, &all));
        let mut statistics = merged.unwrap_or_else(|| Statistics::new_unknown(schema));
        if step > 1 {
            let len = |file: &DatasetFile| file.source.identity.len as f64;
            let sampled_len = sample.iter().copied().map(len).sum::<f64>().max(1.0);
            let factor = files.iter().map(len).sum::<f64>() / sampled_len;
            let scale = |count: usize| (count as f64 * factor) as usize;
            (row_count, statistics) = (scale(row_count), statistics.to_inexact());
            for column in &mut statistics.column_statistics {
                column.byte_size = column.byte_size.map(scale);
                column.null_count = column.null_count.map(scale);
            }
        }
        for (field, column) in schema.fields().iter().zip(&mut statistics.column_statistics) {
            // A stored count is that of one row group. Others may hold other values, as far as the
            // bounds have room for them.
            if let Precision::Inexact(count) = &mut column.distinct_count
                && let Some(room) = value_range(&column.min_value, &column.max_value)
            {
                *count = count.saturating_mul(group_count).min(room);
            }
            if column.distinct_count == Precision::Absent
                && let Some(first) = &first
                && let Some(count) = estimate_distinct_strings(first, field.name(), column)
            {
                column.distinct_count = Precision::Inexact(count);
            }
        }
        Statistics { num_rows: Precision::Inexact(row_count), ..statistics }
    }

    /// Estimates for some files, over the `stored` columns, the constants and the row number. The
    /// bounds of a sample do not hold for the other files, so there are none.
    pub(super) fn sample_statistics(&self, files: &[&DatasetFile], stored: &[usize]) -> Statistics {
        let table = self.known.get_or_init(|| self.table_statistics());
        let len = |file: &DatasetFile| file.source.identity.len as f64;
        let share = files.iter().copied().map(len).sum::<f64>()
            / self.dataset.files.iter().map(len).sum::<f64>().max(1.0);
        let scale =
            |count: Precision<usize>| count.to_inexact().map(|it| (it as f64 * share) as usize);
        let others = self.dataset.columns.len()..table.column_statistics.len();
        let columns = stored.iter().copied().chain(others).map(|idx| ColumnStatistics {
            distinct_count: table.column_statistics[idx].distinct_count.to_inexact(),
            byte_size: scale(table.column_statistics[idx].byte_size),
            ..ColumnStatistics::new_unknown()
        });
        Statistics {
            num_rows: scale(table.num_rows),
            total_byte_size: Precision::Absent,
            column_statistics: columns.collect(),
        }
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
    pub(super) fn with_constants(
        &self,
        file: &DatasetFile,
        mut statistics: Statistics,
    ) -> Statistics {
        let row_count = statistics.num_rows;
        let constants = self.constants_of(file).into_iter();
        statistics.column_statistics.extend(constants.map(|value| constant(value, row_count)));
        statistics
    }
}

/// The distinct values of a string column, from the size of its small dictionary pages in the
/// first file. Most writers do not store distinct counts.
fn estimate_distinct_strings(
    first: &Footer,
    name: &str,
    column: &ColumnStatistics,
) -> Option<usize> {
    let len = |bound: &Precision<ScalarValue>| Some(bound.get_value()?.try_as_str()??.len());
    // Each value has a prefix of four bytes.
    let value_len = 4 + (len(&column.min_value)? + len(&column.max_value)?) / 2;
    let groups = first.metadata.row_groups();
    let leaf =
        groups.first()?.columns().iter().position(|chunk| chunk.column_path().parts() == [name])?;
    let page_len = groups.iter().try_fold(0, |longest: usize, group| {
        let chunk = group.columns().get(leaf)?;
        let len = chunk.data_page_offset().checked_sub(chunk.dictionary_page_offset()?)?;
        Some(longest.max(usize::try_from(len).ok()?))
    })?;
    let count = page_len.saturating_sub(PAGE_HEADER_LEN_BYTES).div_ceil(value_len);
    (page_len <= SMALL_DICTIONARY_LEN_BYTES).then_some(count.max(1))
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
