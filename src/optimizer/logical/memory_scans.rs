//! Scans of tables in memory: a filter skips batches by their zone maps, and a small plan reads one
//! partition. Both replace the table by a copy of its list of batches.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Filter, LogicalPlan, TableScan};
use swath_common::traverse::TraverseSubqueries;
use swath_exec::array_bounds::{ArrayBounds, Comparison};
use swath_plan::inspect::any_node;

use crate::memory_tables::{provider_of, read_batches};
use crate::trace;

/// Removes the batches in which no row can pass the filter above their scan. The filter stays.
pub fn skip_batches(plan: LogicalPlan, bounds: &ArrayBounds) -> Result<LogicalPlan> {
    if !any_node(&plan, |node| Ok(as_filtered_table(node).is_some()))? {
        return Ok(plan);
    }
    plan.transform_up_deep(|node| {
        let Some((filter, scan, table)) = as_filtered_table(&node) else {
            return Ok(Transformed::no(node));
        };
        let schema = table.schema();
        let conditions = split_conjunction(&filter.predicate);
        let comparisons = conditions.iter().filter_map(|it| Comparison::from_filter(it, &schema));
        let select = |batches: &[&RecordBatch]| select_batches(batches, comparisons, bounds);
        let Some(kept) = read_batches(table, select).flatten() else {
            return Ok(Transformed::no(node));
        };
        trace::record_rule("memory_scans");
        let mut filter = filter.clone();
        filter.input = Arc::new(with_batches(scan, kept)?);
        Ok(Transformed::yes(LogicalPlan::Filter(filter)))
    })
    .data()
}

/// Gives each table one partition, so that no task has to merge them.
pub fn merge_partitions(plan: LogicalPlan) -> Result<LogicalPlan> {
    fn as_divided(node: &LogicalPlan) -> Option<(&TableScan, &MemTable)> {
        as_table(node).filter(|(_, table)| table.batches.len() > 1)
    }
    if !any_node(&plan, |node| Ok(as_divided(node).is_some()))? {
        return Ok(plan);
    }
    plan.transform_up_deep(|node| {
        let copy = |batches: &[&RecordBatch]| batches.iter().copied().cloned().collect();
        match as_divided(&node).and_then(|(scan, table)| Some((scan, read_batches(table, copy)?))) {
            Some((scan, batches)) => with_batches(scan, batches).map(Transformed::yes),
            None => Ok(Transformed::no(node)),
        }
    })
    .data()
}

/// The batches that may have a matching row, or `None` if that would be most of them.
fn select_batches(
    batches: &[&RecordBatch],
    comparisons: impl Iterator<Item = Comparison>,
    bounds: &ArrayBounds,
) -> Option<Vec<RecordBatch>> {
    let [first, .., last] = batches else { return None };
    // Computing the bounds of a column takes as long as filtering it. They help only if its values
    // are clustered, which a sample shows.
    let sample = [first, &batches[batches.len() / 2], last];
    let useful = Vec::from_iter(comparisons.filter(|comparison| {
        sample.iter().any(|batch| bounds.is_out_of_bounds(batch, comparison))
    }));
    let may_match =
        |batch: &&RecordBatch| !useful.iter().any(|it| bounds.is_out_of_bounds(batch, it));
    (!useful.is_empty()).then(|| batches.iter().copied().filter(may_match).cloned().collect())
}

fn as_table(node: &LogicalPlan) -> Option<(&TableScan, &MemTable)> {
    let LogicalPlan::TableScan(scan) = node else { return None };
    Some((scan, provider_of(scan)?.downcast_ref()?))
}

fn as_filtered_table(node: &LogicalPlan) -> Option<(&Filter, &TableScan, &MemTable)> {
    let LogicalPlan::Filter(filter) = node else { return None };
    // A limit in the scan counts the rows before the filter.
    let (scan, table) = as_table(&filter.input).filter(|(scan, _)| scan.fetch.is_none())?;
    Some((filter, scan, table))
}

fn with_batches(scan: &TableScan, batches: Vec<RecordBatch>) -> Result<LogicalPlan> {
    let table = MemTable::try_new(scan.source.schema(), vec![batches])?;
    let source = provider_as_source(Arc::new(table));
    Ok(LogicalPlan::TableScan(TableScan { source, ..scan.clone() }))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, Int64Array};
    use datafusion::logical_expr::{Expr, LogicalPlanBuilder, col, lit};

    use super::*;
    use crate::memory_tables::count_rows;

    /// How many rows the scan below a filter keeps, of six in three batches and two partitions.
    fn count_scanned(condition: Expr) -> Result<usize> {
        let batch = |first: i64| {
            let column = |values: [i64; 2]| Arc::new(Int64Array::from(values.to_vec())) as ArrayRef;
            RecordBatch::try_from_iter([
                ("id", column([first, first + 1])),
                ("mixed", column([9, 0])),
            ])
        };
        let (low, middle, high) = (batch(1)?, batch(3)?, batch(5)?);
        let table = MemTable::try_new(low.schema(), vec![vec![low, middle], vec![high]])?;
        let scan = LogicalPlanBuilder::scan("t", provider_as_source(Arc::new(table)), None)?;
        let plan = skip_batches(scan.filter(condition)?.build()?, &ArrayBounds::default())?;
        let plan = merge_partitions(plan)?;
        let (_, _, table) = as_filtered_table(&plan).expect("the filter stays");
        assert_eq!(table.batches.len(), 1);
        Ok(count_rows(table).expect("in memory"))
    }

    #[test]
    fn only_batches_without_a_match_are_skipped() -> Result<()> {
        for (condition, expected) in [
            (col("id").eq(lit(3_i64)), 2),
            (col("id").eq(lit(7_i64)), 0),
            (col("id").gt(lit(2_i64)), 4),
            (col("id").gt(lit(2_i64)).and(col("id").lt(lit(5_i64))), 2),
            (col("id").eq(lit(1_i64)).or(col("id").eq(lit(6_i64))), 6),
            (col("id").not_eq(lit(7_i64)), 6),
            (col("mixed").eq(lit(5_i64)), 6),
        ] {
            assert_eq!(count_scanned(condition.clone())?, expected, "{condition}");
        }
        Ok(())
    }
}
