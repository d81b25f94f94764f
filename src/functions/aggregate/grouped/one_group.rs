//! A grouped accumulator for an aggregate without GROUP BY.

use std::fmt;

use datafusion::arrow::array::{ArrayRef, new_empty_array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use parking_lot::Mutex;

use crate::aggregate::mode_histogram::FrequencyAggregate;

/// Whether the grouped accumulator of a call is faster than its own, even for one group.
pub fn is_faster(call: &AggregateFunctionExpr) -> bool {
    call.fun().inner().is::<FrequencyAggregate>() && call.groups_accumulator_supported()
}

/// The fastest accumulator of a call. It can be evaluated only once, so windows cannot use it.
///
/// # Errors
/// Those of creating the call's accumulators.
pub fn create_accumulator(call: &AggregateFunctionExpr) -> Result<Box<dyn Accumulator>> {
    if !is_faster(call) {
        return call.create_accumulator();
    }
    let fields = call.state_fields()?;
    wrap(call.create_groups_accumulator()?, fields.iter().map(|field| field.data_type()))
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
