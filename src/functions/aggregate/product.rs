//! `swath_product`, the aggregate behind `product`, which casts its argument to DOUBLE.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

/// The name of the aggregate in plans.
pub const NAME: &str = "swath_product";

pub(crate) fn function() -> AggregateUDF {
    let signature = Signature::exact(vec![DataType::Float64], Volatility::Immutable);
    AggregateUDF::new_from_impl(Product { signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Product {
    signature: Signature,
}

impl AggregateUDFImpl for Product {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    fn supports_null_handling_clause(&self) -> bool {
        true
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let state = match args.is_distinct {
            true => DataType::new_list(DataType::Float64, true),
            false => DataType::Float64,
        };
        Ok(vec![Arc::new(Field::new(format_state_name(args.name, "product"), state, true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(match args.is_distinct {
            true => Box::new(DistinctFactors::default()),
            false => Box::new(RunningProduct(None)),
        })
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        !args.is_distinct
    }

    fn create_groups_accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        let multiply = |product: &mut f64, factor: f64| *product *= factor;
        let products =
            PrimitiveGroupsAccumulator::<Float64Type, _>::new(&DataType::Float64, multiply);
        Ok(Box::new(products.with_starting_value(1.0)))
    }
}

fn factors(values: &ArrayRef) -> impl Iterator<Item = f64> {
    values.as_primitive::<Float64Type>().iter().flatten()
}

fn multiply_all(factors: impl Iterator<Item = f64>) -> Option<f64> {
    factors.reduce(|product, factor| product * factor)
}

#[derive(Debug)]
struct RunningProduct(Option<f64>);

impl Accumulator for RunningProduct {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0 = multiply_all(self.0.into_iter().chain(factors(&values[0])));
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.0))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}

/// The bits of each factor. The analyzer has given equal values equal bits.
#[derive(Debug, Default)]
struct DistinctFactors(BTreeSet<u64>);

impl DistinctFactors {
    fn values(&self) -> impl Iterator<Item = f64> {
        self.0.iter().copied().map(f64::from_bits)
    }
}

impl Accumulator for DistinctFactors {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.extend(factors(&values[0]).map(f64::to_bits));
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let mut lists = states[0].as_list::<i32>().iter().flatten();
        lists.try_for_each(|values| self.update_batch(&[values]))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = Vec::from_iter(self.values().map(ScalarValue::from));
        Ok(vec![ScalarValue::List(ScalarValue::new_list_nullable(&values, &DataType::Float64))])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(multiply_all(self.values())))
    }

    fn size(&self) -> usize {
        // The nodes of the tree are at least half full.
        size_of::<Self>() + 2 * self.0.len() * size_of::<u64>()
    }
}
