//! Partial aggregate states as values, like the `-State` and `-Merge` combinators of ClickHouse.
//!
//! `sum_state(x)` returns the state of `sum(x)` as a struct, `sum_merge(state)` aggregates such
//! states, and `sum_final(state)` evaluates a single one. Aggregating states instead of results
//! keeps what a result has lost: the rounding error of a DOUBLE, the count of an average, and the
//! upper bits of a subtotal. Only the optimizer calls these functions, and only in local plans.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, StructArray, new_null_array,
};
use datafusion::arrow::compute::filter as filter_array;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use datafusion::common::{DFSchema, Result, ScalarValue, internal_err};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, EmitTo, Expr, ExprSchemable,
    GroupsAccumulator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::Column;
use parking_lot::Mutex;

use crate::registry::{Property, has_property};

/// An aggregate function, bound to its argument types, whose states can be merged in any order.
#[derive(Debug, Clone, PartialEq)]
pub struct Decomposed {
    function: Arc<AggregateFunctionExpr>,
    argument_types: Vec<DataType>,
    state: Fields,
}

impl Eq for Decomposed {}

impl Hash for Decomposed {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.function.fun().name().hash(hasher);
    }
}

impl Decomposed {
    /// Returns `None` unless the call has a grouped accumulator with a small state.
    pub fn new(call: &AggregateFunction, input: &DFSchema) -> Result<Option<Self>> {
        let params = &call.params;
        let is_plain =
            !params.distinct && params.order_by.is_empty() && params.null_treatment.is_none();
        if !is_plain || !has_property(call.func.name(), Property::OrderInsensitive) {
            return Ok(None);
        }
        let types = params.args.iter().map(|argument| argument.get_type(input));
        Decomposed::bind(&call.func, types.collect::<Result<_>>()?)
    }

    /// The same for an aggregate that is known to ignore the order of its rows.
    pub fn bind(func: &Arc<AggregateUDF>, argument_types: Vec<DataType>) -> Result<Option<Self>> {
        let (mut fields, mut args) = (Vec::new(), Vec::<Arc<dyn PhysicalExpr>>::new());
        for (idx, data_type) in argument_types.iter().enumerate() {
            let name = format!("argument {idx}");
            args.push(Arc::new(Column::new(&name, idx)));
            fields.push(Field::new(name, data_type.clone(), true));
        }
        let builder = AggregateExprBuilder::new(Arc::clone(func), args);
        let builder = builder.schema(Arc::new(Schema::new(fields))).alias(func.name());
        let Ok(function) = builder.build() else { return Ok(None) };
        if !function.groups_accumulator_supported() {
            return Ok(None);
        }
        let parts = function.state_fields()?.into_iter().enumerate();
        let state: Fields = parts
            .map(|(idx, part)| Field::new(idx.to_string(), part.data_type().clone(), true))
            .collect();
        let is_small = |part: &FieldRef| {
            let data_type = part.data_type();
            data_type.is_primitive()
                || matches!(data_type, DataType::Boolean | DataType::Utf8 | DataType::Utf8View)
        };
        let function = Arc::new(function);
        Ok(state.iter().all(is_small).then_some(Decomposed { function, argument_types, state }))
    }

    /// The aggregate that returns the state of `call` instead of its result.
    pub fn state(&self, call: &AggregateFunction) -> Expr {
        let func = Arc::new(AggregateUDF::new_from_impl(self.combinator(Step::State)));
        Expr::AggregateFunction(AggregateFunction { func, params: call.params.clone() })
    }

    /// The aggregate that returns the result for all states of a group.
    pub fn merge(&self, states: Expr) -> Expr {
        AggregateUDF::new_from_impl(self.combinator(Step::Merge)).call(vec![states])
    }

    /// The result for one state.
    pub fn finalize(&self, state: Expr) -> Expr {
        self.finalizer().call(vec![state])
    }

    pub fn finalizer(&self) -> ScalarUDF {
        let name = format!("{}_final", self.function.fun().name());
        let signature = Signature::any(1, Volatility::Immutable);
        ScalarUDF::new_from_impl(Finalize { base: self.clone(), name, signature })
    }

    /// Its `_state` or `_merge` aggregate.
    pub fn find_combinator(&self, name: &str) -> Option<AggregateUDF> {
        let mut both = [Step::State, Step::Merge].into_iter().map(|step| self.combinator(step));
        both.find(|it| it.name == name).map(AggregateUDF::new_from_impl)
    }

    /// What a `_state` or `_merge` aggregate was made from.
    pub fn of_combinator(function: &AggregateUDF) -> Option<&Self> {
        function.inner().downcast_ref::<Combinator>().map(|it| &it.base)
    }

    /// What a `_final` function was made from.
    pub fn of_finalizer(function: &ScalarUDF) -> Option<&Self> {
        function.inner().downcast_ref::<Finalize>().map(|it| &it.base)
    }

    /// The name of the aggregate, and the types of its arguments.
    pub fn signature(&self) -> (&str, &[DataType]) {
        (self.function.fun().name(), &self.argument_types)
    }

    fn combinator(&self, step: Step) -> Combinator {
        let suffix = if step == Step::State { "state" } else { "merge" };
        let name = format!("{}_{suffix}", self.function.fun().name());
        let signature = Signature::variadic_any(Volatility::Immutable);
        Combinator { base: self.clone(), step, name, signature }
    }

    fn result_type(&self) -> DataType {
        self.function.field().data_type().clone()
    }
}

/// Whether a function is a `_state` or `_merge` aggregate. Both ignore the order of their rows.
pub fn is_combinator(function: &AggregateUDF) -> bool {
    Decomposed::of_combinator(function).is_some()
}

/// Whether a function is a `_merge` aggregate.
pub fn is_merge(function: &AggregateUDF) -> bool {
    function.inner().downcast_ref::<Combinator>().is_some_and(|it| it.step == Step::Merge)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Step {
    /// From rows to a state.
    State,
    /// From states to a result.
    Merge,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Combinator {
    base: Decomposed,
    step: Step,
    name: String,
    signature: Signature,
}

impl AggregateUDFImpl for Combinator {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(match self.step {
            Step::State => DataType::Struct(self.base.state.clone()),
            Step::Merge => self.base.result_type(),
        })
    }

    fn is_nullable(&self) -> bool {
        self.base.function.is_nullable()
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let rename = |part: &FieldRef| {
            Arc::new(part.as_ref().clone().with_name(format_state_name(args.name, part.name())))
        };
        Ok(self.base.state.iter().map(rename).collect())
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if self.step == Step::State {
            return internal_err!("{} requires GROUP BY", self.name);
        }
        let inner = Mutex::new(self.base.function.create_groups_accumulator()?);
        Ok(Box::new(MergeAll { base: self.base.clone(), inner, is_empty: true }))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        let inner = self.base.function.create_groups_accumulator()?;
        Ok(Box::new(Groups { inner, step: self.step, state: self.base.state.clone() }))
    }
}

struct Groups {
    inner: Box<dyn GroupsAccumulator>,
    step: Step,
    state: Fields,
}

impl GroupsAccumulator for Groups {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        match (self.step, filter) {
            (Step::State, _) => self.inner.update_batch(values, groups, filter, group_count),
            (Step::Merge, None) => {
                self.inner.merge_batch(values[0].as_struct().columns(), groups, group_count)
            }
            // Merges have no FILTER clause; this one skips the rows that a full table rejected.
            (Step::Merge, Some(filter)) => {
                let states = filter_array(&values[0], filter)?;
                let kept = groups.iter().zip(filter).filter(|(_, passes)| *passes == Some(true));
                let groups: Vec<usize> = kept.map(|(group, _)| *group).collect();
                self.inner.merge_batch(states.as_struct().columns(), &groups, group_count)
            }
        }
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        self.inner.merge_batch(states, groups, count)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.inner.state(emit_to)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        if self.step == Step::Merge {
            return self.inner.evaluate(emit_to);
        }
        Ok(Arc::new(StructArray::try_new(self.state.clone(), self.inner.state(emit_to)?, None)?))
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        match (self.step, filter) {
            (Step::State, _) => self.inner.convert_to_state(values, filter),
            (Step::Merge, None) => Ok(values[0].as_struct().columns().to_vec()),
            (Step::Merge, Some(_)) => internal_err!("states cannot be merged with a FILTER"),
        }
    }

    fn size(&self) -> usize {
        self.inner.size()
    }
}

/// A merge without GROUP BY. It uses the grouped accumulator with one group, because the states of
/// the ungrouped one may have another layout.
struct MergeAll {
    base: Decomposed,
    /// The mutex only makes it `Sync`.
    inner: Mutex<Box<dyn GroupsAccumulator>>,
    is_empty: bool,
}

impl std::fmt::Debug for MergeAll {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MergeAll")
    }
}

impl MergeAll {
    /// The accumulator. Its group must exist even without input, so it gets a row that is filtered
    /// out.
    fn grouped(&mut self) -> Result<&mut dyn GroupsAccumulator> {
        let inner = self.inner.get_mut();
        if std::mem::take(&mut self.is_empty) {
            let nothing = BooleanArray::from(vec![false]);
            let types = self.base.argument_types.iter();
            let row: Vec<_> = types.map(|data_type| new_null_array(data_type, 1)).collect();
            inner.update_batch(&row, &[0], Some(&nothing), 1)?;
        }
        Ok(inner.as_mut())
    }
}

impl Accumulator for MergeAll {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.merge_batch(values[0].as_struct().columns())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.grouped()?.merge_batch(states, &vec![0; states[0].len()], 1)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let parts = self.grouped()?.state(EmitTo::All)?;
        parts.iter().map(|part| ScalarValue::try_from_array(part, 0)).collect()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.grouped()?.evaluate(EmitTo::All)?, 0)
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.inner.lock().size()
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Finalize {
    base: Decomposed,
    name: String,
    signature: Signature,
}

impl ScalarUDFImpl for Finalize {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.base.result_type())
    }

    fn return_field_from_args(&self, _: ReturnFieldArgs) -> Result<FieldRef> {
        let is_nullable = self.base.function.is_nullable();
        Ok(Arc::new(Field::new(&self.name, self.base.result_type(), is_nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let states = args.args[0].to_array(args.number_rows)?;
        let groups: Vec<usize> = (0..states.len()).collect();
        let mut accumulator = self.base.function.create_groups_accumulator()?;
        accumulator.merge_batch(states.as_struct().columns(), &groups, groups.len())?;
        Ok(ColumnarValue::Array(accumulator.evaluate(EmitTo::All)?))
    }
}
