//! Sliding window aggregation without retraction.
//!
//! For variance and related aggregates, DataFusion 55 subtracts the rows that leave the frame. That
//! causes catastrophic cancellation: after a large value, the result is negative or NaN. Its
//! `bit_xor` is 0 instead of NULL once the last value has left. It rejects other aggregates over
//! sliding frames altogether.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{AggregateFunctionParams, WindowFunctionParams};
use datafusion::logical_expr::function::{
    AccumulatorArgs, AggregateFunctionSimplification, StateFieldsArgs,
};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, ReversedUDAF,
    SetMonotonicity, Signature, StatisticsArgs,
};
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::prelude::SessionContext;
use swath_common::window::two_stacks::SlidingQueue;

use crate::aggregate::product;
use crate::bounds::frames::with_frame_checks;

/// Aggregates whose states are a few numbers.
const MERGED_FROM_STATES: [&str; 21] = [
    "bit_xor",
    "corr",
    "covar_pop",
    "covar_samp",
    "kurtosis",
    "kurtosis_pop",
    "regr_avgx",
    "regr_avgy",
    "regr_intercept",
    "regr_r2",
    "regr_slope",
    "regr_sxx",
    "regr_sxy",
    "regr_syy",
    "sem",
    "skewness",
    "stddev",
    "stddev_pop",
    product::NAME,
    "var",
    "var_pop",
];

/// Aggregates that need the rows of the frame.
const RECOMPUTED_FROM_ROWS: [&str; 11] = [
    "approx_median",
    "approx_percentile_cont",
    "bit_and",
    "bit_or",
    "entropy",
    "histogram",
    "mad",
    "median",
    "mode",
    "percentile_cont",
    "string_agg",
];

/// Aggregates that slide but must not be reversed, because that would reverse their lists.
const NON_REVERSIBLE: [&str; 1] = ["array_agg"];

/// How an aggregate slides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum SlidingMethod {
    ByStates,
    ByRows,
    OneWay,
}

/// Adds support for sliding frames to the aggregates of a context.
pub(crate) fn register(context: &mut SessionContext) {
    let by_states = MERGED_FROM_STATES.map(|name| (name, SlidingMethod::ByStates));
    let by_rows = RECOMPUTED_FROM_ROWS.map(|name| (name, SlidingMethod::ByRows));
    let one_way = NON_REVERSIBLE.map(|name| (name, SlidingMethod::OneWay));
    for (name, how) in by_states.into_iter().chain(by_rows).chain(one_way) {
        if let Ok(inner) = context.udaf(name) {
            let inner = inner.as_ref().clone();
            let slides = AggregateUDF::new_from_impl(SlidingAggregate { inner, how });
            SessionContext::register_udaf(context, slides);
        }
    }
}

/// The function to which [`register`] has added sliding frames, or else the function itself.
pub(crate) fn without_sliding(function: &AggregateUDF) -> &AggregateUDF {
    function.inner().downcast_ref::<SlidingAggregate>().map_or(function, |sliding| &sliding.inner)
}

/// Supports sliding frames by recomputing an aggregate from the rows of each frame.
pub(crate) fn by_rows(inner: AggregateUDF) -> AggregateUDF {
    AggregateUDF::new_from_impl(SlidingAggregate { inner, how: SlidingMethod::ByRows })
}

/// The accumulator of an aggregate if it can retract rows, or else one that recomputes each frame.
pub(crate) fn retracting_or_by_rows(
    function: AggregateUDF,
    args: AccumulatorArgs,
) -> Result<Box<dyn Accumulator>> {
    let plain = function.accumulator(args.clone())?;
    match plain.supports_retract_batch() {
        true => Ok(plain),
        false => by_rows(function).create_sliding_accumulator(args),
    }
}

/// An aggregate that also supports sliding frames.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SlidingAggregate {
    inner: AggregateUDF,
    how: SlidingMethod,
}

impl AggregateUDFImpl for SlidingAggregate {
    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let new_factory = || AccumulatorFactory::new(self.inner.clone(), &args);
        let accumulator: Box<dyn Accumulator> = match self.how {
            SlidingMethod::OneWay => self.inner.create_sliding_accumulator(args)?,
            SlidingMethod::ByStates if !args.is_distinct => Box::new(StateMergingAccumulator {
                factory: new_factory(),
                queue: SlidingQueue::default(),
            }),
            SlidingMethod::ByStates | SlidingMethod::ByRows => {
                Box::new(RecomputingAccumulator { factory: new_factory(), rows: VecDeque::new() })
            }
        };
        Ok(with_frame_checks(accumulator))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.inner.accumulator(args).map(with_frame_checks)
    }

    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn schema_name(&self, params: &AggregateFunctionParams) -> Result<String>;
        fn human_display(&self, params: &AggregateFunctionParams) -> Result<String>;
        fn window_function_schema_name(&self, params: &WindowFunctionParams) -> Result<String>;
        fn display_name(&self, params: &AggregateFunctionParams) -> Result<String>;
        fn window_function_display_name(&self, params: &WindowFunctionParams) -> Result<String>;
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn return_field(&self, arg_fields: &[FieldRef]) -> Result<FieldRef>;
        fn is_nullable(&self) -> bool;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool;
        fn create_groups_accumulator(&self, args: AccumulatorArgs)
            -> Result<Box<dyn GroupsAccumulator>>;
        fn order_sensitivity(&self) -> AggregateOrderSensitivity;
        fn simplify(&self) -> Option<AggregateFunctionSimplification>;
        fn is_descending(&self) -> Option<bool>;
        fn value_from_stats(&self, args: &StatisticsArgs) -> Option<ScalarValue>;
        fn default_value(&self, data_type: &DataType) -> Result<ScalarValue>;
        fn supports_null_handling_clause(&self) -> bool;
        fn supports_within_group_clause(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        beneficial_ordering: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        let changed = self.inner.clone().with_beneficial_ordering(beneficial_ordering)?;
        Ok(changed.map(|inner| -> Arc<dyn AggregateUDFImpl> {
            Arc::new(SlidingAggregate { inner, how: self.how })
        }))
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        match self.inner.reverse_udf() {
            _ if self.how == SlidingMethod::OneWay => ReversedUDAF::NotSupported,
            ReversedUDAF::Reversed(inner) => {
                let inner = SlidingAggregate { inner: inner.as_ref().clone(), how: self.how };
                ReversedUDAF::Reversed(Arc::new(AggregateUDF::new_from_impl(inner)))
            }
            other => other,
        }
    }

    fn set_monotonicity(&self, data_type: &DataType) -> SetMonotonicity {
        self.inner.inner().set_monotonicity(data_type)
    }
}

/// An aggregate and the arguments from which its accumulators are created.
#[derive(Debug)]
pub(crate) struct AccumulatorFactory {
    function: AggregateUDF,
    return_field: FieldRef,
    schema: Schema,
    ignore_nulls: bool,
    order_bys: Vec<PhysicalSortExpr>,
    is_reversed: bool,
    name: String,
    is_distinct: bool,
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    expr_fields: Vec<FieldRef>,
}

impl AccumulatorFactory {
    pub(crate) fn new(function: AggregateUDF, args: &AccumulatorArgs) -> Self {
        AccumulatorFactory {
            function,
            return_field: Arc::clone(&args.return_field),
            schema: args.schema.clone(),
            ignore_nulls: args.ignore_nulls,
            order_bys: args.order_bys.to_vec(),
            is_reversed: args.is_reversed,
            name: args.name.to_string(),
            is_distinct: args.is_distinct,
            exprs: args.exprs.to_vec(),
            expr_fields: args.expr_fields.to_vec(),
        }
    }

    pub(crate) fn accumulator(&self) -> Result<Box<dyn Accumulator>> {
        self.function.accumulator(AccumulatorArgs {
            return_field: Arc::clone(&self.return_field),
            schema: &self.schema,
            ignore_nulls: self.ignore_nulls,
            order_bys: &self.order_bys,
            is_reversed: self.is_reversed,
            name: &self.name,
            is_distinct: self.is_distinct,
            exprs: &self.exprs,
            expr_fields: &self.expr_fields,
        })
    }
}

type State = Vec<ArrayRef>;

fn state_of(accumulator: &mut dyn Accumulator) -> Result<State> {
    accumulator.state()?.iter().map(ScalarValue::to_array).collect()
}

/// Aggregates a sliding frame by merging partial states.
#[derive(Debug)]
struct StateMergingAccumulator {
    factory: AccumulatorFactory,
    queue: SlidingQueue<Vec<ArrayRef>, State, Option<Box<dyn Accumulator>>>,
}

impl Accumulator for StateMergingAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let row_count = values.first().map_or(0, |values| values.len());
        let row = |row| values.iter().map(|values| values.slice(row, 1)).collect::<Vec<_>>();
        let total = match self.queue.push((0..row_count).map(row)) {
            Some(total) => total,
            empty => empty.insert(self.factory.accumulator()?),
        };
        total.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let mut suffix: Option<State> = None;
        self.queue.pop(values.first().map_or(0, |values| values.len()), |row| -> Result<State> {
            let mut total = self.factory.accumulator()?;
            if let Some(state) = &suffix {
                total.merge_batch(state)?;
            }
            total.update_batch(row)?;
            Ok(suffix.insert(state_of(total.as_mut())?).clone())
        })
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut all = self.factory.accumulator()?;
        let (older, newer) = self.queue.states();
        if let Some(older) = older {
            all.merge_batch(older)?;
        }
        if let Some(total) = newer {
            let state = state_of(total.as_mut())?;
            let mut again = self.factory.accumulator()?;
            again.merge_batch(&state)?;
            *total = again;
            all.merge_batch(&state)?;
        }
        all.evaluate()
    }

    fn merge_batch(&mut self, _states: &[ArrayRef]) -> Result<()> {
        internal_err!("a sliding window accumulator has no partial state")
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a sliding window accumulator has no partial state")
    }

    fn size(&self) -> usize {
        let (rows, states) = self.queue.contents();
        let rows = rows.iter().chain(states);
        size_of_val(self) + rows.flatten().map(|array| array.get_array_memory_size()).sum::<usize>()
    }
}

/// Keeps the rows of the frame and aggregates them again for each result.
#[derive(Debug)]
struct RecomputingAccumulator {
    factory: AccumulatorFactory,
    rows: VecDeque<Vec<ArrayRef>>,
}

impl Accumulator for RecomputingAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        if values.first().is_some_and(|values| !values.is_empty()) {
            self.rows.push_back(values.to_vec());
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let mut left = values.first().map_or(0, |values| values.len());
        while left > 0
            && let Some(first) = self.rows.pop_front()
        {
            let len = first.first().map_or(0, |values| values.len());
            if len > left {
                let rest = first.iter().map(|values| values.slice(left, len - left));
                self.rows.push_front(rest.collect());
            }
            left = left.saturating_sub(len);
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if self.rows.len() > 1 {
            let column = |idx: usize| {
                let parts: Vec<&dyn Array> = self.rows.iter().map(|rows| &*rows[idx]).collect();
                concat(&parts)
            };
            let whole = (0..self.rows[0].len()).map(column).collect::<Result<_, _>>()?;
            self.rows = VecDeque::from([whole]);
        }
        let mut all = self.factory.accumulator()?;
        if let Some(rows) = self.rows.front() {
            all.update_batch(rows)?;
        }
        all.evaluate()
    }

    fn merge_batch(&mut self, _states: &[ArrayRef]) -> Result<()> {
        internal_err!("a sliding window accumulator has no partial state")
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a sliding window accumulator has no partial state")
    }

    fn size(&self) -> usize {
        let arrays = self.rows.iter().flatten();
        size_of_val(self) + arrays.map(|array| array.get_array_memory_size()).sum::<usize>()
    }
}
