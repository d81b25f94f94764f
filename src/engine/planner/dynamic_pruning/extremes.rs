//! The first or last values of a partition key, from the first or last partitions alone.
//!
//! ```text
//! SELECT max(day) FROM t        SELECT max(day) FROM t WHERE day >= '2024-12-31'
//! ```
//!
//! A partition may have no rows, or none that pass the filters, so the bound moves until the result
//! is complete. Any bound that gives a complete result gives the right one.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, lit};
use swath_common::traverse::Traverse;
use swath_dataset::provider::DatasetTable;

use super::keys::{ScanKey, find_scan_keys, prune_scans};
use super::subplans::{Evaluated, ROWS_MAX};
use super::{Pruner, compares_exactly, limit_rows};
use crate::planner::needs::Planning;

/// By which factor the number of partitions grows from one attempt to the next.
const GROWTH: usize = 4;

/// A node whose result follows from the rows with the `count` highest or lowest values of a key.
struct Extreme<'a> {
    input: &'a LogicalPlan,
    key: &'a Expr,
    is_highest: bool,
    count: usize,
}

impl<'a> Extreme<'a> {
    fn from_node(node: &'a LogicalPlan) -> Option<Self> {
        match node {
            LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty() => {
                let call = match &aggregate.aggr_expr[..] {
                    [Expr::Alias(alias)] => alias.expr.as_ref(),
                    [only] => only,
                    _ => return None,
                };
                let Expr::AggregateFunction(call) = call else { return None };
                let ([key], None) = (&call.params.args[..], &call.params.filter) else {
                    return None;
                };
                let is_highest = call.func.name() == "max";
                let extreme = Extreme { input: &aggregate.input, key, is_highest, count: 1 };
                (is_highest || call.func.name() == "min").then_some(extreme)
            }
            LogicalPlan::Sort(sort) => {
                let first = sort.expr.first().filter(|first| !first.nulls_first)?;
                let count = sort.fetch.filter(|count| (1..=ROWS_MAX).contains(count))?;
                Some(Extreme {
                    input: &sort.input,
                    key: &first.expr,
                    is_highest: !first.asc,
                    count,
                })
            }
            _ => None,
        }
    }
}

impl Pruner<'_> {
    /// Computes an aggregate or a top-N sort from few partitions, if that is possible.
    pub(super) async fn find_extreme(
        &mut self,
        node: &LogicalPlan,
    ) -> Planning<Option<LogicalPlan>> {
        let Some(Extreme { input, key, is_highest, count }) = Extreme::from_node(node) else {
            return Ok(None);
        };
        let is_sort = matches!(node, LogicalPlan::Sort(_));
        let is_key = |column| !find_scan_keys(input, &Expr::Column(column)).is_empty();
        if input.exists(|node| Ok(node.inputs().len() > 1))?
            || is_sort && !input.schema().columns().into_iter().all(is_key)
        {
            return Ok(None);
        }
        let found = find_scan_keys(input, key).pop();
        let found = found.filter(|_| self.shared.measure(node, self.state).is_some());
        let Some(found) = found else { return Ok(None) };
        let mut values = self.sorted_values(&found).unwrap_or_default();
        if is_highest {
            values.reverse();
        }
        // One row of the first partition decides an aggregate, and the sample may have one.
        let mut sample = match is_sort {
            true => None,
            false => found.table.inspected_part(&found.key, &found.scan.filters),
        };
        let mut value_count = count;
        while value_count <= values.len() / 2 {
            let bound = lit(values[value_count - 1].clone());
            let filter =
                if is_highest { key.clone().gt_eq(bound) } else { key.clone().lt_eq(bound) };
            let mut rows = prune_scans(input, &filter, self.state)?;
            let needs_one_row = !is_sort && value_count == 1;
            match sample.take() {
                Some(table) => rows = with_table(rows, table)?,
                None => value_count *= GROWTH,
            }
            rows = LogicalPlan::Filter(Filter::try_new(filter, Arc::new(rows))?);
            if needs_one_row {
                rows = limit_rows(rows, 1)?;
            }
            let bounded = with_input(node, &rows)?;
            let checkpoint = self.executor.notes.checkpoint();
            let Evaluated { scan, rows, .. } = self.evaluate(&bounded).await?;
            let is_complete = rows.is_none_or(|rows| match is_sort {
                true => rows.num_rows() == count,
                false => rows.column(0).null_count() == 0,
            });
            if is_complete {
                // Later passes find the order of the rows in the plan.
                return Ok(Some(if is_sort {
                    with_input(node, &scan)?
                } else {
                    limit_rows(scan, 1)?
                }));
            }
            self.executor.notes.restore(&checkpoint);
        }
        Ok(None)
    }

    /// The distinct values of a key in the partitions that a scan reads, without NULL.
    fn sorted_values(&self, found: &ScanKey<'_>) -> Result<Vec<ScalarValue>> {
        let all = found.table.evaluate_on_paths(self.state, &found.key)?;
        let kept = found.table.match_paths(self.state, &found.scan.filters);
        let rows = (0..all.len()).filter(|row| kept[*row] && all.is_valid(*row));
        let values = rows.map(|row| ScalarValue::try_from_array(&all, row));
        let mut values = Vec::from_iter(values.collect::<Result<HashSet<_>>>()?);
        values.retain(|_| compares_exactly(all.data_type()));
        values.sort_by(|a, b| a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal));
        Ok(values)
    }
}

fn with_input(node: &LogicalPlan, input: &LogicalPlan) -> Result<LogicalPlan> {
    node.clone().map_children(|_| Ok(Transformed::yes(input.clone()))).data()
}

/// Replaces the table of the only scan of a plan.
fn with_table(plan: LogicalPlan, table: DatasetTable) -> Result<LogicalPlan> {
    let source = provider_as_source(Arc::new(table));
    plan.transform_up(|mut node| {
        if let LogicalPlan::TableScan(scan) = &mut node {
            scan.source = Arc::clone(&source);
        }
        Ok(Transformed::yes(node))
    })
    .data()
}
