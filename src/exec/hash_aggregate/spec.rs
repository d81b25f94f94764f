//! The expressions of an aggregation, prepared once and evaluated for each input batch.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, new_null_array};
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{CastExpr, Literal};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, aggregate_expressions};

use super::filters::Filters;
use super::input::GroupingSet;
use super::partitioning::KeyHasher;
use super::rows::Rows;
use crate::expr::accelerate;

/// The group keys of an aggregation, and the arguments and filter of each aggregate.
#[derive(Debug)]
pub(super) struct GroupingSpec {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    pub(super) sets: Vec<GroupingSet>,
    /// The schema that the arguments refer to.
    pub(super) input: SchemaRef,
    pub(super) aggregates: Vec<Arc<AggregateFunctionExpr>>,
    arguments: Vec<Vec<Arc<dyn PhysicalExpr>>>,
    /// The type to which each argument is cast just before it is accumulated. Deferring the cast
    /// keeps buffered rows narrow.
    pub(super) widen_to: Vec<Vec<Option<DataType>>>,
    pub(super) filters: Filters,
    state_schema: SchemaRef,
    pub(super) hasher: KeyHasher,
    has_strings: bool,
    /// Whether the arguments are the states of an earlier phase.
    pub(super) merges_states: bool,
}

/// The operand and target type of a cast that widens an integer without loss.
fn strip_widening_cast<'a>(
    expr: &'a Arc<dyn PhysicalExpr>,
    input: &Schema,
) -> Option<(&'a Arc<dyn PhysicalExpr>, DataType)> {
    let cast = expr.downcast_ref::<CastExpr>()?;
    let (from, to) = (cast.expr().data_type(input).ok()?, cast.cast_type());
    let is_wider = from.is_integer() && to.primitive_width() > from.primitive_width();
    let is_lossless = is_wider && (to.is_signed_integer() || *to == DataType::Float64);
    is_lossless.then(|| (cast.expr(), to.clone()))
}

impl GroupingSpec {
    /// For a partial aggregate, which reads rows.
    pub(super) fn new(partial: &AggregateExec, hasher: KeyHasher) -> Self {
        let input = partial.input().schema();
        let fast = |expr: &Arc<dyn PhysicalExpr>| {
            accelerate(expr, &input).unwrap_or_else(|_| Arc::clone(expr))
        };
        let keys = partial.group_expr().expr().iter().map(|(key, _)| fast(key)).collect();
        let aggregates = partial.aggr_expr().to_vec();
        let argument = |expr: &Arc<dyn PhysicalExpr>| match strip_widening_cast(expr, &input) {
            Some((expr, widen_to)) => (fast(expr), Some(widen_to)),
            None => (fast(expr), None),
        };
        let (arguments, widen_to): (Vec<Vec<_>>, Vec<Vec<_>>) = aggregates
            .iter()
            .map(|aggregate| {
                let mut exprs = aggregate.expressions();
                exprs.extend(aggregate.order_bys().iter().map(|key| Arc::clone(&key.expr)));
                exprs.iter().map(argument).unzip()
            })
            .unzip();
        let filters = partial.filter_expr().iter();
        let filters =
            Filters::new(filters.map(|filter| filter.as_ref().map(fast)).collect(), &input);
        let is_fixed = |expr: &Arc<dyn PhysicalExpr>| {
            expr.data_type(&input).is_ok_and(|data_type| data_type.is_primitive())
        };
        let state_schema = partial.schema();
        let has_strings = !arguments.iter().flatten().all(is_fixed)
            || !state_schema.fields().iter().all(|field| field.data_type().is_primitive());
        GroupingSpec {
            keys,
            sets: GroupingSet::from_group_by(partial.group_expr()),
            input,
            aggregates,
            arguments,
            widen_to,
            filters,
            state_schema,
            hasher,
            has_strings,
            merges_states: false,
        }
    }

    /// For a final phase, which only merges states.
    pub(super) fn for_merging(phase: &AggregateExec, hasher: KeyHasher) -> Result<Self> {
        let (input, state_schema) = (phase.input_schema(), phase.input().schema());
        let arguments = aggregate_expressions(
            phase.aggr_expr(),
            phase.mode(),
            phase.group_expr().expr().len(),
        )?;
        Ok(GroupingSpec {
            keys: phase.group_expr().input_exprs(),
            sets: Vec::new(),
            aggregates: phase.aggr_expr().to_vec(),
            widen_to: arguments.iter().map(|columns| vec![None; columns.len()]).collect(),
            filters: Filters::new(vec![None; arguments.len()], &input),
            arguments,
            input,
            has_strings: !state_schema
                .fields()
                .iter()
                .all(|field| field.data_type().is_primitive()),
            state_schema,
            hasher,
            merges_states: true,
        })
    }

    /// Includes the grouping ID.
    pub(super) fn key_count(&self) -> usize {
        self.keys.len() + usize::from(!self.sets.is_empty())
    }

    pub(super) fn key_types(&self) -> Vec<DataType> {
        let keys = self.state_schema.fields()[..self.key_count()].iter();
        keys.map(|field| field.data_type().clone()).collect()
    }

    /// Evaluates keys and arguments.
    pub(super) fn evaluate(&self, batch: &RecordBatch) -> Result<Rows> {
        let evaluate =
            |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(batch)?.into_array(batch.num_rows());
        let argument = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>() {
            Some(constant) => Ok(ColumnarValue::Scalar(constant.value().clone())),
            None => evaluate(expr).map(ColumnarValue::Array),
        };
        let arguments = |exprs: &Vec<_>| exprs.iter().map(argument).collect();
        let keys = self.keys.iter().map(evaluate).collect::<Result<Vec<_>>>()?;
        Ok(Rows {
            keys,
            filters: self.filters.evaluate(batch)?,
            arguments: self.arguments.iter().map(arguments).collect::<Result<_>>()?,
        })
    }

    /// A row of NULLs that creates its group but passes the filter of no aggregate.
    pub(super) fn placeholder_row(&self) -> Result<Rows> {
        let null = |expr: &Arc<dyn PhysicalExpr>| -> Result<ArrayRef> {
            Ok(new_null_array(&expr.data_type(&self.input)?, 1))
        };
        let argument = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>() {
            Some(constant) => Ok(ColumnarValue::Scalar(constant.value().clone())),
            None => null(expr).map(ColumnarValue::Array),
        };
        let arguments = |exprs: &Vec<_>| exprs.iter().map(argument).collect();
        Ok(Rows {
            keys: self.keys.iter().map(null).collect::<Result<_>>()?,
            filters: vec![Some(BooleanArray::from(vec![false])); self.aggregates.len()],
            arguments: self.arguments.iter().map(arguments).collect::<Result<_>>()?,
        })
    }

    /// The inverse of [`Rows::to_batch`].
    pub(super) fn rows_from_batch(&self, batch: &RecordBatch) -> Rows {
        let mut columns = batch.columns().iter().cloned();
        let keys = columns.by_ref().take(self.key_count()).collect();
        let mut argument = |expr: &Arc<dyn PhysicalExpr>| match expr.downcast_ref::<Literal>() {
            Some(constant) => Some(ColumnarValue::Scalar(constant.value().clone())),
            None => columns.next().map(ColumnarValue::Array),
        };
        let arguments = self
            .arguments
            .iter()
            .map(|exprs| exprs.iter().filter_map(&mut argument).collect())
            .collect();
        Rows {
            keys,
            arguments,
            filters: columns.map(|filter| filter.as_boolean_opt().cloned()).collect(),
        }
    }

    /// Whether any key, argument or state has a non-primitive type, such as a string.
    pub(super) fn has_strings(&self) -> bool {
        self.has_strings
    }

    /// Whether an aggregate has ORDER BY. The order of the input rows then breaks ties.
    pub(super) fn has_order_by(&self) -> bool {
        self.aggregates.iter().any(|call| !call.order_bys().is_empty())
    }

    /// The partitioning hash of each row's key.
    pub(super) fn hashes(&self, rows: &Rows) -> Result<Vec<u64>> {
        self.hasher.hash(&rows.keys)
    }

    /// The schema of partial states: the keys, then the state columns of each aggregate.
    pub(super) fn state_schema(&self) -> &SchemaRef {
        &self.state_schema
    }
}
