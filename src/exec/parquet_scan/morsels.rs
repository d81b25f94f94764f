//! Morsels: ranges of a few row groups, which the tasks of a scan take from a shared queue.
//!
//! A file is planned as one range for each task. If it is clustered by a join key, the dynamic
//! filter may leave only row groups of one range, and all other tasks would be idle.

use std::sync::Arc;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::FileGroup;

use super::file_plan;

/// Each morsel opens and prunes the file again.
const MORSELS_PER_RANGE_MAX: usize = 8;

/// The same row groups in the same order, with the ranges of local files divided.
pub(super) fn divide(group: &FileGroup) -> FileGroup {
    let files =
        group.iter().flat_map(|file| morsels_of(file).unwrap_or_else(|| vec![file.clone()]));
    let divided = FileGroup::new(files.collect());
    match group.file_statistics(None) {
        Some(statistics) => divided.with_statistics(Arc::new(statistics.clone())),
        None => divided,
    }
}

fn morsels_of(file: &PartitionedFile) -> Option<Vec<PartitionedFile>> {
    let range = file.range.as_ref()?;
    let (plan, _) = file_plan(file).filter(|(plan, _)| plan.file.as_object().is_none())?;
    let groups = plan.layout.parquet()?.metadata.row_groups().iter();
    let starts: Vec<i64> = groups
        .filter_map(|group| Some(group.columns().first()?.byte_range().0.cast_signed()))
        .filter(|start| range.contains(*start))
        .collect();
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
