//! The bound of a top-N: the smallest Nth row that any task has found. Only rows that precede it
//! are still needed. It reaches scans through the dynamic filter of the sort.

use std::sync::{Arc, Mutex, PoisonError};

use datafusion::arrow::array::{Array, AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::filter_record_batch;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, DynamicFilterPhysicalExpr, is_not_null, is_null, lit,
};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_common::string_view::compact_batch;

use super::keys::{BoundComparator, KeyColumn, SortKeys, compare_last_rows};
use crate::Expr;

#[derive(Debug)]
struct Bound {
    row: RecordBatch,
    /// True for the rows that precede it. Nested keys have none, because `<` orders the NULLs
    /// within them differently.
    predicate: Option<Expr>,
}

#[derive(Debug, Default)]
pub(super) struct SharedBound(Mutex<Option<Arc<Bound>>>);

pub(super) struct TopN {
    pub(super) count: usize,
    bound: Arc<SharedBound>,
    exprs: Vec<Expr>,
    dynamic_filter: Option<Expr>,
    /// The input is already sorted by this many leading keys.
    sorted_key_count: usize,
}

impl TopN {
    /// None for a sort without a limit.
    pub(super) fn for_sort(sort: &SortExec, bound: &Arc<SharedBound>) -> Result<Option<Self>> {
        let Some(count) = sort.fetch() else { return Ok(None) };
        let exprs: Vec<Expr> = sort.expr().iter().map(|key| Arc::clone(&key.expr)).collect();
        let (input, mut sorted_key_count) = (sort.input().equivalence_properties(), 0);
        while sorted_key_count < exprs.len()
            && input.ordering_satisfy(sort.expr().iter().take(sorted_key_count + 1).cloned())?
        {
            sorted_key_count += 1;
        }
        // A scan would compute other values for a volatile key.
        let is_repeatable = !exprs.iter().any(is_volatile);
        let dynamic_filter = sort.dynamic_expressions_produced().pop().filter(|_| is_repeatable);
        Ok(Some(TopN { count, bound: Arc::clone(bound), exprs, dynamic_filter, sorted_key_count }))
    }

    fn bound(&self) -> Option<Arc<Bound>> {
        self.bound.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The rows that precede the bound.
    pub(super) fn filter(&self, batch: &RecordBatch, keys: &SortKeys) -> Result<RecordBatch> {
        let Some(bound) = self.bound() else { return Ok(batch.clone()) };
        let (_timer, row_count) = (keys.time.timer(), batch.num_rows());
        let passes: BooleanArray = match &bound.predicate {
            Some(predicate) => {
                predicate.evaluate(batch)?.into_array(row_count)?.as_boolean().clone()
            }
            None => {
                let comparator = BoundComparator::new(&keys.columns, batch, &bound.row)?;
                BooleanBuffer::collect_bool(row_count, |row| comparator.compare(row).is_lt()).into()
            }
        };
        Ok(filter_record_batch(batch, &passes)?)
    }

    /// Whether the order of the input shows that no row after this batch precedes the bound.
    pub(super) fn ends_with(&self, batch: &RecordBatch, keys: &SortKeys) -> Result<bool> {
        let Some(bound) = self.bound() else { return Ok(false) };
        Ok(compare_last_rows(&keys.columns[..self.sorted_key_count], batch, &bound.row)?.is_gt())
    }

    /// Makes the Nth row of a run the bound, if it precedes the current one.
    pub(super) fn tighten(&self, row: &RecordBatch, keys: &[KeyColumn]) -> Result<()> {
        let mut shared = self.bound.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(bound) = &*shared
            && compare_last_rows(keys, row, &bound.row)?.is_ge()
        {
            return Ok(());
        }
        let column = |key: &KeyColumn| -> Expr {
            Arc::new(Column::new(row.schema_ref().field(key.0).name(), key.0))
        };
        let columns: Vec<Expr> = keys.iter().map(column).collect();
        let predicate = precedes(&columns, keys, row)?;
        *shared = Some(Arc::new(Bound { row: compact_batch(row)?, predicate }));
        if let Some(filter) = &self.dynamic_filter
            && let Some(filter) = filter.downcast_ref::<DynamicFilterPhysicalExpr>()
            && let Some(predicate) = precedes(&self.exprs, keys, row)?
        {
            filter.update(predicate)?;
        }
        Ok(())
    }
}

/// `a < 1 OR (a = 1 AND b < 2) OR ...` for the keys of a row, unless one of them is nested.
fn precedes(exprs: &[Expr], keys: &[KeyColumn], row: &RecordBatch) -> Result<Option<Expr>> {
    fn binary(left: Expr, operator: Operator, right: Expr) -> Expr {
        Arc::new(BinaryExpr::new(left, operator, right))
    }
    fn extend(left: Option<Expr>, operator: Operator, right: Expr) -> Expr {
        match left {
            Some(left) => binary(left, operator, right),
            None => right,
        }
    }
    let (mut predicate, mut is_tied): (Option<Expr>, Option<Expr>) = (None, None);
    for (expr, &(column, options)) in exprs.iter().zip(keys) {
        if row.column(column).data_type().is_nested() {
            return Ok(None);
        }
        let key = || Arc::clone(expr);
        let value = ScalarValue::try_from_array(row.column(column), 0)?;
        let (before, equal) = if value.is_null() {
            let before = if options.nulls_first { lit(false) } else { is_not_null(key())? };
            (before, is_null(key())?)
        } else {
            let operator = if options.descending { Operator::Gt } else { Operator::Lt };
            let nulls = options.nulls_first.then(|| is_null(key())).transpose()?;
            let before = extend(nulls, Operator::Or, binary(key(), operator, lit(value.clone())));
            (before, binary(key(), Operator::Eq, lit(value)))
        };
        let decides = extend(is_tied.clone(), Operator::And, before);
        predicate = Some(extend(predicate, Operator::Or, decides));
        is_tied = Some(extend(is_tied, Operator::And, equal));
    }
    Ok(predicate)
}
