//! Joins in a cached fragment: one input is the scan of the files, the other is rows in memory.
//!
//! The rows in memory are part of the key by their hash, so a table that is rewritten with the same
//! rows keeps the cached states valid.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::JoinType;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::ExecutionPlan;
use swath_common::traverse::Traverse;
use twox_hash::XxHash64;

/// The size limit of the other input of a join, which is read for every refresh.
pub const SMALL_INPUT_LEN_MAX_BYTES: u64 = 32 << 20;

/// Whether the output of a join is the union of its outputs for each row of one input.
pub fn is_row_by_row(join_type: JoinType, is_left_input: bool) -> bool {
    use JoinType::*;
    match join_type {
        Inner => true,
        Left | LeftSemi | LeftAnti | LeftMark => is_left_input,
        Right | RightSemi | RightAnti | RightMark => !is_left_input,
        Full => false,
    }
}

pub fn as_file_scan(node: &Arc<dyn ExecutionPlan>) -> Option<&FileScanConfig> {
    node.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()
}

pub(super) fn reads_files(plan: &Arc<dyn ExecutionPlan>) -> bool {
    plan.exists(|node| Ok(as_file_scan(node).is_some())).unwrap_or(true)
}

pub(super) fn memory_row_count(scan: &DataSourceExec) -> Option<usize> {
    let source = scan.data_source().downcast_ref::<MemorySourceConfig>()?;
    Some(source.partitions().iter().flatten().map(|batch| batch.num_rows()).sum())
}

/// A 128-bit hash of the rows of a scan in memory; `None` for any other scan.
pub fn hash_memory_scan(scan: &DataSourceExec, is_ordered: bool) -> Option<String> {
    let source = scan.data_source().downcast_ref::<MemorySourceConfig>()?;
    let schema = scan.schema();
    let fields = schema.fields().iter().map(|field| SortField::new(field.data_type().clone()));
    let converter = RowConverter::new(fields.collect()).ok()?;
    let (mut sum, mut row_count) = (0_u128, 0_u64);
    for batch in source.partitions().iter().flatten() {
        let columns: Vec<ArrayRef> = match source.projection() {
            Some(kept) => kept.iter().map(|idx| Arc::clone(batch.column(*idx))).collect(),
            None => batch.columns().to_vec(),
        };
        let rows = converter.convert_columns(&columns).ok()?;
        for (row, position) in rows.iter().zip(row_count..) {
            let seed = if is_ordered { 2 * position } else { 0 };
            let half = |seed| u128::from(XxHash64::oneshot(seed, row.data()));
            sum = sum.wrapping_add(half(seed) << 64 | half(seed + 1));
        }
        row_count += batch.num_rows() as u64;
    }
    Some(format!("{row_count} {sum:032x} {:?}", scan.fetch()))
}
