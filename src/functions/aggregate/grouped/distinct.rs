//! DISTINCT for any aggregate: `ValueCounts` removes the repeated pairs of a group and a value,
//! and the same call without DISTINCT gets the others.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::Literal;

use super::distinct_count_type;
use super::sort::GroupedRows;
use super::value_counts::{Summary, ValueCounts};
use crate::registry::{Property, has_property};

/// A call without its DISTINCT. It skips NULLs, and takes its values in any order.
#[derive(Debug)]
pub struct PlainCall {
    pub call: Arc<AggregateFunctionExpr>,
    /// The arguments after the first.
    constants: Vec<ScalarValue>,
}

/// What a DISTINCT call computes from the distinct values of each group, and their type. `None` if
/// it has a grouped accumulator of its own, or cannot have this one.
pub(super) fn summary(
    call: &AggregateFunctionExpr,
    input: &SchemaRef,
) -> Option<(Summary, DataType)> {
    // `count` is not wrapped like our other functions, because DataFusion's rules create it.
    if let Some(value_type) = distinct_count_type(call) {
        return Some((Summary::Count, value_type));
    }
    let has = |property| has_property(call.fun().name(), property);
    let ignores_order = has(Property::OrderInsensitive) || has(Property::Holistic);
    if !call.is_distinct() || !ignores_order || call.groups_accumulator_supported() {
        return None;
    }
    let arguments = call.expressions();
    let (value, others) = arguments.split_first()?;
    let value_type = value.data_type(input).ok().filter(ValueCounts::supports)?;
    // The other phase may be DataFusion's, with the accumulator of the call.
    let [state] = &call.state_fields().ok()?[..] else { return None };
    if *state.data_type() != DataType::new_list(value_type.clone(), true) {
        return None;
    }
    let constants = others.iter().map(|it| Some(it.downcast_ref::<Literal>()?.value().clone()));
    let constants = constants.collect::<Option<_>>()?;
    let plain = AggregateExprBuilder::new(Arc::new(call.fun().clone()), arguments.clone())
        .schema(Arc::clone(input))
        .alias(call.name())
        .build()
        .ok()?;
    // An ORDER BY gives the direction of a percentile.
    let is_same =
        call.order_bys().is_empty() && plain.field().data_type() == call.field().data_type();
    if !is_same || !plain.groups_accumulator_supported() {
        return None;
    }
    let plain = PlainCall { call: Arc::new(plain), constants };
    Some((Summary::Call(Arc::new(plain)), value_type))
}

impl PlainCall {
    /// That of a DISTINCT call other than a count, if its state is a list of its values.
    pub fn find(call: &AggregateFunctionExpr, input: &SchemaRef) -> Option<Arc<PlainCall>> {
        match summary(call, input)? {
            (Summary::Call(plain), _) => Some(plain),
            _ => None,
        }
    }

    /// The arguments for the distinct values among some.
    ///
    /// # Errors
    /// Those of `parts`.
    pub fn distinct_arguments(
        &self,
        parts: impl Iterator<Item = Result<ArrayRef>>,
        value_type: &DataType,
    ) -> Result<Vec<ArrayRef>> {
        let mut set = ValueCounts::new(Summary::Count, value_type);
        for part in parts {
            let part = [part?];
            set.update_batch(&part, &vec![0; part[0].len()], None, 1)?;
        }
        self.arguments(set.into_values()?)
    }

    fn arguments(&self, values: ArrayRef) -> Result<Vec<ArrayRef>> {
        let len = values.len();
        let constants = self.constants.iter().map(|constant| constant.to_array_of_size(len));
        std::iter::once(Ok(values)).chain(constants).collect()
    }

    /// The result for each group.
    pub(super) fn evaluate(&self, values: &ArrayRef, grouped: &GroupedRows) -> Result<ArrayRef> {
        let groups = Vec::from_iter(grouped.group_of_rows().into_iter().map(|it| it as usize));
        let arguments = self.arguments(grouped.take(values)?)?;
        // Without a filter, accumulators assume that every group has a row.
        let all = BooleanArray::from(BooleanBuffer::new_set(groups.len()));
        let mut accumulator = self.call.create_groups_accumulator()?;
        accumulator.update_batch(&arguments, &groups, Some(&all), grouped.offsets.len() - 1)?;
        accumulator.evaluate(EmitTo::All)
    }
}
