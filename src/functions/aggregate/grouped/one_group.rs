//! A grouped accumulator for an aggregate without GROUP BY.

use std::any::Any;
use std::fmt;

use datafusion::arrow::array::{ArrayRef, new_empty_array};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use parking_lot::Mutex;

use super::{distinct, merged_counts};
use crate::aggregate::mode_histogram::FrequencyAggregate;
use crate::registry::{Property, has_property};
use crate::window::sliding_aggregate::without_sliding;

/// Whether the grouped accumulator of a call is faster than its own, even for one group.
pub fn is_faster(call: &AggregateFunctionExpr, input: &SchemaRef) -> bool {
    let lists_distinct_values = call.is_distinct()
        && has_property(call.fun().name(), Property::CollectsValues)
        && call.groups_accumulator_supported();
    without_sliding(call.fun()).inner().is::<FrequencyAggregate>()
        || lists_distinct_values
        || distinct::summary(call, input).is_some()
}

/// The fastest accumulator of a call. It can be evaluated only once, so windows cannot use it.
///
/// # Errors
/// Those of creating the call's accumulators.
pub fn create_accumulator(
    call: &AggregateFunctionExpr,
    input: &SchemaRef,
) -> Result<Box<dyn Accumulator>> {
    if !is_faster(call, input) {
        return call.create_accumulator();
    }
    let grouped = super::create_accumulator(call, input)?;
    let fields = call.state_fields()?;
    wrap(grouped, fields.iter().map(|field| field.data_type()))
}

/// The result of the accumulators of one `count(DISTINCT x)` from [`create_accumulator`].
///
/// # Errors
/// If they are of another call.
pub fn count_distinct(
    accumulators: Vec<Box<dyn Accumulator>>,
    thread_count: usize,
) -> Result<ArrayRef> {
    let mut sets = Vec::new();
    for accumulator in accumulators {
        let Ok(group) = (accumulator as Box<dyn Any>).downcast::<OneGroup>() else {
            return internal_err!("an accumulator of a distinct count has no set");
        };
        sets.push((group.0.into_inner(), &[0][..]));
    }
    merged_counts::count_distinct(sets, 1, thread_count)
}

/// A grouped accumulator, whose states have these types, as that of one group.
pub(in crate::aggregate) fn wrap<'a>(
    grouped: Box<dyn GroupsAccumulator>,
    state_types: impl IntoIterator<Item = &'a DataType>,
) -> Result<Box<dyn Accumulator>> {
    let mut accumulator = OneGroup(Mutex::new(grouped));
    // The group exists even without rows.
    let states: Vec<_> = state_types.into_iter().map(new_empty_array).collect();
    accumulator.merge_batch(&states)?;
    Ok(Box::new(accumulator))
}

/// Like [`wrap`], but the accumulator can take more rows after each result.
pub(in crate::aggregate) fn wrap_for_windows<'a>(
    grouped: Box<dyn GroupsAccumulator>,
    state_types: impl IntoIterator<Item = &'a DataType>,
) -> Result<Box<dyn Accumulator>> {
    let states = state_types.into_iter().map(new_empty_array).collect();
    Ok(Box::new(Restored { group: OneGroup(Mutex::new(grouped)), emitted: Some(states) }))
}

/// A group that gets its state back after it was emitted.
#[derive(Debug)]
struct Restored {
    group: OneGroup,
    emitted: Option<Vec<ArrayRef>>,
}

impl Restored {
    fn group(&mut self) -> Result<&mut OneGroup> {
        if let Some(states) = self.emitted.take() {
            self.group.merge_batch(&states)?;
        }
        Ok(&mut self.group)
    }

    fn emit_state(&mut self) -> Result<Vec<ArrayRef>> {
        let states = self.group()?.0.get_mut().state(EmitTo::All)?;
        Ok(self.emitted.insert(states).clone())
    }
}

impl Accumulator for Restored {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.group()?.update_batch(values)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.group()?.merge_batch(states)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let states = self.emit_state()?;
        self.group.merge_batch(&states)?;
        self.group.evaluate()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.emit_state()?.iter().map(|state| ScalarValue::try_from_array(state, 0)).collect()
    }

    fn size(&self) -> usize {
        let emitted = self.emitted.iter().flatten().map(|state| state.get_array_memory_size());
        self.group.size() + emitted.sum::<usize>()
    }
}

/// The mutex only makes it `Sync`.
struct OneGroup(Mutex<Box<dyn GroupsAccumulator>>);

impl fmt::Debug for OneGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OneGroup")
    }
}

impl Accumulator for OneGroup {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.get_mut().update_batch(values, &vec![0; values[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.get_mut().merge_batch(states, &vec![0; states[0].len()], 1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.0.get_mut().evaluate(EmitTo::All)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let states = self.0.get_mut().state(EmitTo::All)?;
        states.iter().map(|state| ScalarValue::try_from_array(state, 0)).collect()
    }

    fn size(&self) -> usize {
        self.0.lock().size()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::datatypes::{Field, Schema};
    use datafusion::execution::FunctionRegistry;
    use datafusion::physical_expr::aggregate::AggregateExprBuilder;
    use datafusion::physical_expr::expressions::Column;
    use datafusion::prelude::SessionContext;

    use super::*;

    #[test]
    fn the_registered_frequency_aggregates_are_computed_as_one_group() {
        let mut context = SessionContext::new();
        crate::register(&mut context);
        let list = |item| DataType::new_list(item, true);
        for data_type in [DataType::Int64, DataType::Utf8View, list(DataType::Float64)] {
            let schema = Arc::new(Schema::new(vec![Field::new("x", data_type.clone(), true)]));
            for name in ["mode", "histogram", "entropy"] {
                let function = context.udaf(name).expect("registered");
                let call = AggregateExprBuilder::new(function, vec![Arc::new(Column::new("x", 0))]);
                let call = call.schema(Arc::clone(&schema)).alias(name).build().expect("a call");
                assert!(is_faster(&call, &schema), "{name} of {data_type}");
            }
        }
    }
}
