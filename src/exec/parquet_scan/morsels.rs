//! Morsels: ranges of a few row groups, which the tasks of a scan take from a shared queue.
//!
//! A file is planned as one range for each task. If it is clustered by a join key, the dynamic
//! filter may leave only row groups of one range, and all other tasks would be idle. So they would
//! if there are few row groups, which can therefore be divided too.

use std::ops::Range;
use std::sync::Arc;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::ParquetAccessPlan;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig};

use super::reader::list_row_groups;
use super::{SelectiveParquetSource, file_plan};

/// Each morsel opens and prunes the file again.
const MORSELS_PER_RANGE_MAX: usize = 8;

/// An extension of a file: only these rows of one row group are read.
///
/// The byte range of the first part includes the start of the row group, and that of the others
/// includes none. A reader that does not know this extension therefore returns the same rows.
pub(crate) struct RowGroupPart {
    pub(super) row_group: usize,
    pub(super) rows: Range<usize>,
}

/// One part of a row group for each task, in the same order, if a scan has few row groups. A part
/// has at least `rows_min` rows.
pub fn divide_row_groups(config: &FileScanConfig, rows_min: usize) -> Option<Vec<FileGroup>> {
    let source = config.file_source().downcast_ref::<SelectiveParquetSource>()?;
    let (task_count, mut row_groups) = (config.file_groups.len(), Vec::new());
    // Otherwise the plan relies on which rows each task has.
    if config.limit.is_some() || config.output_partitioning.is_some() || config.preserve_order {
        return None;
    }
    for file in config.file_groups.iter().flat_map(FileGroup::iter) {
        let (plan, _) = file_plan(file).filter(|(plan, _)| plan.file.as_object().is_none())?;
        let footer = source.footer(plan).ok()?;
        let file_groups = list_row_groups(&footer, file, None).into_iter();
        row_groups.extend(file_groups.map(|(idx, _)| (file, footer.clone(), idx)));
        if 2 * row_groups.len() > task_count
            || file.extension::<ParquetAccessPlan>().is_some()
            || file.extension::<RowGroupPart>().is_some()
        {
            return None;
        }
    }
    let (mut parts, count_max) = (Vec::new(), task_count.checked_div(row_groups.len())?);
    for &(file, ref footer, row_group) in &row_groups {
        let Range { start, end } = footer.spans[row_group];
        let others = footer.spans.iter().enumerate().filter(|(idx, _)| *idx != row_group);
        let distances = others.filter_map(|(_, span)| span.start.checked_sub(start));
        let len_bytes = usize::try_from(distances.fold(end - start, u64::min)).ok()?;
        let row_count = usize::try_from(footer.metadata.row_group(row_group).num_rows()).ok()?;
        let count = count_max.min(row_count / rows_min).max(1);
        let part_bytes = i64::try_from(len_bytes / count).ok().filter(|it| *it > 0)?;
        for idx in 0..count {
            let rows = row_count.checked_mul(idx)? / count..row_count.checked_mul(idx + 1)? / count;
            let first = start.cast_signed().checked_add(part_bytes * idx as i64)?;
            let part = file.clone().with_range(first, first.checked_add(part_bytes)?);
            parts.push(FileGroup::new(vec![part.with_extension(RowGroupPart { row_group, rows })]));
        }
    }
    (parts.len() > row_groups.len()).then(|| {
        parts.resize(task_count, FileGroup::default());
        parts
    })
}

/// The same row groups in the same order, with the ranges of local files divided.
pub(super) fn divide(source: &SelectiveParquetSource, group: &FileGroup) -> FileGroup {
    let files = group
        .iter()
        .flat_map(|file| morsels_of(source, file).unwrap_or_else(|| vec![file.clone()]));
    let divided = FileGroup::new(files.collect());
    match group.file_statistics(None) {
        Some(statistics) => divided.with_statistics(Arc::new(statistics.clone())),
        None => divided,
    }
}

fn morsels_of(
    source: &SelectiveParquetSource,
    file: &PartitionedFile,
) -> Option<Vec<PartitionedFile>> {
    let range = file.range.as_ref()?;
    let (plan, _) = file_plan(file).filter(|(plan, _)| plan.file.as_object().is_none())?;
    let footer = source.footer(plan).ok()?;
    let starts = footer.spans.iter().map(|span| span.start.cast_signed());
    let starts: Vec<i64> = starts.filter(|start| range.contains(*start)).collect();
    starts.is_sorted().then(|| {
        let bounds = boundaries(range.start, &starts, range.end);
        bounds.windows(2).map(|ends| file.clone().with_range(ends[0], ends[1])).collect()
    })
}

/// Where the morsels of a range start, followed by its end.
fn boundaries(start: i64, group_starts: &[i64], end: i64) -> Vec<i64> {
    let step = group_starts.len().div_ceil(MORSELS_PER_RANGE_MAX).max(1);
    let inner = group_starts.iter().copied().step_by(step).skip(1);
    std::iter::once(start).chain(inner).chain([end]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn morsels_cover_their_range() {
        assert_eq!(boundaries(0, &[], 9), [0, 9]);
        assert_eq!(boundaries(0, &[4], 9), [0, 9]);
        assert_eq!(boundaries(0, &[4, 6, 8], 9), [0, 6, 8, 9]);
        assert_eq!(boundaries(0, &[1, 2, 3, 4, 5, 6, 7, 8, 9], 20), [0, 3, 5, 7, 9, 20]);
    }
}
