//! Aggregation below a top-N by group keys: rows whose key cannot be among the first N are dropped
//! before they are grouped.
//!
//! Any N distinct keys of the input bound the result, so a sample of each batch is enough. The
//! bound only gets tighter. Groups within the final bound therefore have all their rows; the others
//! may not, and are removed from the output.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{SortOptions, filter_record_batch, take};
use datafusion::arrow::row::{OwnedRow, RowConverter, SortField};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, DynamicFilterPhysicalExpr, is_null, lit,
};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use parking_lot::Mutex;
use swath_common::traverse::Traverse;

use super::filters::true_rows;
use super::rows::Rows;
use super::top_counts::TopCounts;
use super::{HashAggregateExec, Plan};
use crate::Expr;

/// The largest N for which keys are kept.
const COUNT_MAX: usize = 20_000;
/// A table with fewer groups than this, besides N, is as fast as the filter.
const GROUPS_MIN: usize = 1024;
/// Rows of each batch that may tighten the bound.
const SAMPLE_ROWS: usize = 128;

/// The groups that a top-N needs.
#[derive(Debug)]
pub(super) struct TopKeys {
    count: usize,
    /// The leading sort keys that are group keys, by their index among those.
    order: Vec<(usize, SortOptions)>,
    /// The dynamic filter of the top-N and its first sort key, to pass the bound on to scans.
    dynamic_filter: Option<(Arc<DynamicFilterPhysicalExpr>, Expr)>,
}

/// Rebuilds a top-N so that the aggregate below it applies a bound, if it sorts by group keys or by
/// a descending count.
pub(super) fn push_down(plan: &Plan, sort: &SortExec) -> Result<Option<Plan>> {
    let Some(count) = sort.fetch().filter(|count| (1..=COUNT_MAX).contains(count)) else {
        return Ok(None);
    };
    let projection = sort.input().downcast_ref::<ProjectionExec>();
    let below = projection.map_or(sort.input(), ProjectionExec::input);
    let Some(aggregate) = below.downcast_ref::<HashAggregateExec>() else { return Ok(None) };
    let (partial, schema) = (&aggregate.phases.partial, aggregate.schema());
    // A row beyond the bound still counts for the sets that omit the key.
    if partial.group_expr().has_grouping_set() {
        return Ok(None);
    }
    let find_column = |expr: &Expr| {
        let mut idx = expr.downcast_ref::<Column>()?.index();
        if let Some(projection) = projection {
            idx = projection.expr()[idx].expr.downcast_ref::<Column>()?.index();
        }
        Some(idx)
    };
    let rebuild = |mut input: Plan| {
        if projection.is_some() {
            input = replace_children_if_necessary(Arc::clone(sort.input()), vec![input])?;
        }
        replace_children_if_necessary(Arc::clone(plan), vec![input]).map(Some)
    };
    if sort.expr().first().options.descending
        && let Some(column) = find_column(&sort.expr().first().expr)
        && let Some(top_counts) = TopCounts::new(partial, column, count)
    {
        return rebuild(aggregate.with_top(None, Some(top_counts)));
    }
    let group_key = |expr: &Expr| {
        let idx = find_column(expr)?;
        // 0.0 and -0.0 are one group, but two sort keys.
        (idx < partial.group_expr().expr().len() && !schema.field(idx).data_type().is_floating())
            .then_some(idx)
    };
    let order = sort.expr().iter().map_while(|key| Some((group_key(&key.expr)?, key.options)));
    let order: Vec<_> = order.collect();
    let Some((first, _)) = order.first() else { return Ok(None) };
    // Without an exchange each partition has a separate bound, but all would share the filter.
    let has_one_bound =
        aggregate.exchange().is_some() || below.output_partitioning().partition_count() == 1;
    // DataFusion pushes dynamic filters below limits, which would then take other rows.
    let has_limit = below.exists(|node| Ok(node.fetch().is_some()))?;
    let dynamic_filter = (sort.dynamic_expressions_produced().into_iter())
        .find_map(|filter| (filter as Arc<dyn Any + Send + Sync>).downcast().ok())
        .filter(|_| has_one_bound && !has_limit && is_input_column(partial, *first))
        .map(|filter| (filter, Arc::clone(&sort.expr().first().expr)));
    rebuild(aggregate.with_top(Some(TopKeys { count, order, dynamic_filter }), None))
}

/// Whether a group key is the input column of its name, which is how pushed filters find it.
fn is_input_column(partial: &AggregateExec, key: usize) -> bool {
    let (expr, name) = &partial.group_expr().expr()[key];
    let named = partial.input().schema().index_of(name).ok();
    expr.downcast_ref::<Column>().is_some_and(|column| Some(column.index()) == named)
}

/// The bound of one execution, which all its partitions share.
pub(super) struct KeyBound {
    top: Arc<TopKeys>,
    converter: RowConverter,
    /// The N distinct keys that sort first among those sampled so far.
    first_keys: Mutex<BTreeSet<OwnedRow>>,
    /// The first column of the Nth key.
    value: Mutex<Option<ScalarValue>>,
}

impl KeyBound {
    pub(super) fn new(top: &Arc<TopKeys>, aggregate: &AggregateExec) -> Result<Self> {
        let schema = aggregate.schema();
        let fields = top.order.iter().map(|(key, options)| {
            SortField::new_with_options(schema.field(*key).data_type().clone(), *options)
        });
        Ok(KeyBound {
            top: Arc::clone(top),
            converter: RowConverter::new(fields.collect())?,
            first_keys: Mutex::default(),
            value: Mutex::default(),
        })
    }

    /// Drops rows beyond the bound, if they are many, and tightens it. `group_count` is the size of
    /// the table that they are meant for.
    pub(super) fn filter_rows(&self, mut rows: Rows, group_count: usize) -> Result<Rows> {
        if group_count < self.top.count + GROUPS_MIN {
            return Ok(rows);
        }
        if let Some(within) = self.within(rows.keys())?
            && within.count_set_bits() * 2 <= within.len()
        {
            rows = rows.gather(&UInt32Array::from_iter_values(within.set_indices_u32()))?;
        }
        self.tighten(&rows)?;
        Ok(rows)
    }

    /// Removes the groups that may lack rows.
    pub(super) fn filter_groups(&self, groups: RecordBatch) -> Result<RecordBatch> {
        match self.within(groups.columns())? {
            Some(within) => Ok(filter_record_batch(&groups, &within.into())?),
            None => Ok(groups),
        }
    }

    /// Which keys are within the bound; `None` if there is no bound.
    fn within(&self, keys: &[ArrayRef]) -> Result<Option<BooleanBuffer>> {
        let Some(value) = self.value.lock().clone() else { return Ok(None) };
        let batch = RecordBatch::try_from_iter([("key", Arc::clone(&keys[self.top.order[0].0]))])?;
        let predicate = self.predicate(Arc::new(Column::new("key", 0)), value)?;
        let within = predicate.evaluate(&batch)?.into_array(batch.num_rows())?;
        Ok(Some(true_rows(as_boolean_array(&within)?)))
    }

    /// Whether `key` sorts at or before `value`.
    fn predicate(&self, key: Expr, value: ScalarValue) -> Result<Expr> {
        let SortOptions { descending, nulls_first } = self.top.order[0].1;
        if value.is_null() {
            return if nulls_first { is_null(key) } else { Ok(lit(true)) };
        }
        let op = if descending { Operator::GtEq } else { Operator::LtEq };
        let compared: Expr = Arc::new(BinaryExpr::new(Arc::clone(&key), op, lit(value)));
        Ok(match nulls_first {
            true => Arc::new(BinaryExpr::new(is_null(key)?, Operator::Or, compared)),
            false => compared,
        })
    }

    fn tighten(&self, rows: &Rows) -> Result<()> {
        let Some(mut first_keys) = self.first_keys.try_lock() else { return Ok(()) };
        let missing = self.top.count - first_keys.len();
        let step = rows.len().div_ceil(SAMPLE_ROWS + missing / 8).max(1);
        let sample = UInt32Array::from_iter_values((0..rows.len() as u32).step_by(step));
        let columns = self.top.order.iter().map(|(key, _)| take(&rows.keys()[*key], &sample, None));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        for key in &self.converter.convert_columns(&columns)? {
            let is_full = first_keys.len() == self.top.count;
            let is_beyond = is_full && first_keys.last().is_some_and(|last| key >= last.row());
            if !is_beyond && first_keys.insert(key.owned()) && is_full {
                first_keys.pop_last();
            }
        }
        let Some(last) = first_keys.last().filter(|_| first_keys.len() == self.top.count) else {
            return Ok(());
        };
        let value = ScalarValue::try_from_array(&self.converter.convert_rows([last.row()])?[0], 0)?;
        let previous = self.value.lock().replace(value.clone());
        if let Some((filter, key)) = &self.top.dynamic_filter
            && previous.as_ref() != Some(&value)
        {
            filter.update(self.predicate(Arc::clone(key), value)?)?;
        }
        Ok(())
    }
}
