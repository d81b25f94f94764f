//! The rows of a file that a task reads, as ranges of row groups.

use std::collections::VecDeque;
use std::ops::Range;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::ParquetAccessPlan;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig};
use parking_lot::Mutex;
use swath_formats::parquet::Footer;

use super::{SelectiveParquetSource, file_plan};

/// Consecutive rows of one row group.
///
/// As an extension of a file, it restricts the file to these rows. The byte range of the first part
/// includes the start of the row group, and that of the others includes none. A reader that does
/// not know this extension therefore returns the same rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RowGroupPart {
    pub(super) row_group: usize,
    /// The number in the file of the first row of the row group.
    pub(super) first_row: i64,
    pub(super) rows: Range<usize>,
}

/// The row groups that start in the byte range of a file.
pub(super) fn list_row_groups(
    footer: &Footer,
    file: &PartitionedFile,
    order: Option<&(String, bool)>,
) -> VecDeque<RowGroupPart> {
    if let Some(part) = file.extension::<RowGroupPart>() {
        return VecDeque::from([part.clone()]);
    }
    let groups = footer.metadata.row_groups();
    let is_in_range = |idx: &usize| {
        let start = footer.spans[*idx].start;
        file.range.as_ref().is_none_or(|range| range.contains(start.cast_signed()))
    };
    let first_rows = groups.iter().scan(0_i64, |next, group| {
        Some(std::mem::replace(next, next.saturating_add(group.num_rows())))
    });
    let first_rows: Vec<i64> = first_rows.collect();
    let ordered =
        order.and_then(|(column, is_descending)| footer.order_row_groups(column, *is_descending));
    let indices = ordered.unwrap_or_else(|| (0..groups.len()).collect()).into_iter();
    let whole = |row_group: usize| RowGroupPart {
        row_group,
        first_row: first_rows[row_group],
        rows: 0..groups[row_group].num_rows() as usize,
    };
    indices.filter(is_in_range).map(whole).collect()
}

/// The rows that a reader has yet to decode. It takes them from the front, while other tasks may
/// take some from the back. Only the reader removes the first part.
pub(super) struct UnreadRows(Mutex<VecDeque<RowGroupPart>>);

impl UnreadRows {
    pub(super) fn new(parts: VecDeque<RowGroupPart>) -> Self {
        UnreadRows(Mutex::new(parts))
    }

    pub(super) fn count(&self) -> usize {
        self.0.lock().iter().fold(0, |count, part| count.saturating_add(part.rows.len()))
    }

    pub(super) fn first(&self) -> Option<RowGroupPart> {
        self.0.lock().front().cloned()
    }

    pub(super) fn skip_first(&self) {
        self.0.lock().pop_front();
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Takes up to `count` rows of the first part, and skips those before `start`.
    pub(super) fn take_window(&self, start: usize, count: usize) -> Range<usize> {
        let mut parts = self.0.lock();
        let Some(RowGroupPart { rows, .. }) = parts.front_mut() else { return 0..0 };
        let start = start.clamp(rows.start, rows.end);
        let end = rows.end.min(start + count);
        rows.start = end;
        if end == rows.end {
            parts.pop_front();
        }
        start..end
    }

    /// Takes the later half of the row groups, or else of the only one if that half has `rows_min`
    /// rows.
    pub(super) fn split_off(&self, rows_min: usize) -> Option<UnreadRows> {
        let mut parts = self.0.lock();
        let count = parts.len();
        if count > 1 {
            return Some(UnreadRows::new(parts.split_off(count.div_ceil(2))));
        }
        let part = parts.front_mut().filter(|part| part.rows.len() / 2 >= rows_min.max(1))?;
        let middle = part.rows.end - part.rows.len() / 2;
        let later = RowGroupPart { rows: middle..part.rows.end, ..*part };
        part.rows.end = middle;
        Some(UnreadRows::new(VecDeque::from([later])))
    }
}

/// The scan with one part of a row group for each task, in the same order, if it has few row
/// groups. This is for scans whose tasks cannot [share their work](super::sharing).
pub fn divide_row_groups(config: &FileScanConfig) -> Option<FileScanConfig> {
    let source = config.file_source().downcast_ref::<SelectiveParquetSource>()?;
    let task_count = config.file_groups.len();
    let mut row_groups = Vec::new();
    // Otherwise the plan relies on which rows each task has.
    if config.limit.is_some() || config.output_partitioning.is_some() || config.preserve_order {
        return None;
    }
    for file in config.file_groups.iter().flat_map(FileGroup::iter) {
        let (plan, _) = file_plan(file).filter(|(plan, _)| plan.file.as_object().is_none())?;
        let footer = source.footer(plan).ok()?;
        let file_groups = list_row_groups(&footer, file, None).into_iter();
        row_groups.extend(file_groups.map(|whole| (file, footer.clone(), whole)));
        if 2 * row_groups.len() > task_count || file.extension::<ParquetAccessPlan>().is_some() {
            return None;
        }
    }
    let mut parts = Vec::new();
    let count_max = task_count.checked_div(row_groups.len())?;
    for &(file, ref footer, ref whole) in &row_groups {
        let Range { start, end } = footer.spans[whole.row_group];
        let others = footer.spans.iter().enumerate().filter(|(idx, _)| *idx != whole.row_group);
        let distances = others.filter_map(|(_, span)| span.start.checked_sub(start));
        let len_bytes = usize::try_from(distances.fold(end - start, u64::min)).ok()?;
        let row_count = whole.rows.len();
        let count = count_max.min(row_count / source.part_rows_min()).max(1);
        let part_bytes = i64::try_from(len_bytes / count).ok().filter(|it| *it > 0)?;
        for idx in 0..count {
            let rows = row_count.checked_mul(idx)? / count..row_count.checked_mul(idx + 1)? / count;
            let first = start.cast_signed().checked_add(part_bytes * idx as i64)?;
            let part = file.clone().with_range(first, first.checked_add(part_bytes)?);
            parts.push(FileGroup::new(vec![part.with_extension(RowGroupPart { rows, ..*whole })]));
        }
    }
    (parts.len() > row_groups.len()).then(|| {
        parts.resize(task_count, FileGroup::default());
        let mut divided = config.clone();
        divided.file_groups = parts;
        divided
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unread(row_counts: &[usize]) -> UnreadRows {
        let whole = |(row_group, count): (usize, &usize)| RowGroupPart {
            row_group,
            first_row: 0,
            rows: 0..*count,
        };
        UnreadRows::new(row_counts.iter().enumerate().map(whole).collect())
    }

    #[test]
    fn each_row_is_taken_once_however_often_others_split_off() {
        for row_counts in [&[][..], &[0], &[1], &[23], &[9, 0, 14], &[5, 5, 5, 5, 30]] {
            for (rows_min, period) in [(0, 1), (1, 2), (4, 1), (4, 3), (99, 1)] {
                let mut readers = vec![unread(row_counts)];
                let mut rows = Vec::new();
                while let Some(reader) = readers.pop() {
                    while let Some(part) = reader.first() {
                        if rows.len() % period == 0 {
                            readers.extend(reader.split_off(rows_min));
                        }
                        rows.extend(reader.take_window(0, 3).map(|row| (part.row_group, row)));
                    }
                }
                rows.sort_unstable();
                let groups = row_counts.iter().enumerate();
                let all =
                    groups.flat_map(|(group, count)| (0..*count).map(move |row| (group, row)));
                assert_eq!(rows, Vec::from_iter(all), "{row_counts:?}, {rows_min}, {period}");
            }
        }
    }

    #[test]
    fn a_window_skips_rows_only_within_the_first_part() {
        let rows = unread(&[10, 10]);
        assert_eq!(rows.take_window(4, 2), 4..6);
        assert_eq!(rows.take_window(usize::MAX, 2), 10..10);
        assert_eq!(rows.count(), 10);
    }
}
