//! `swath_quantiles(x, fraction, ...)`: several `percentile_cont` of one DOUBLE, from one list of
//! its values. The result is a struct with a field for each fraction. Only the optimizer adds
//! calls.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Float64Array, StructArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Float64Type, SchemaRef};
use datafusion::common::{Result, ScalarValue, plan_datafusion_err, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::Literal;

use super::grouped::one_group;
use super::percentile::{percentile, percentile_cont};
use super::value_lists::ValueLists;

pub const NAME: &str = "swath_quantiles";

pub fn function() -> AggregateUDF {
    let signature = Signature::variadic_any(Volatility::Immutable);
    AggregateUDF::new_from_impl(Quantiles { signature })
}

/// The field of the result for the fraction at this position.
pub fn field_name(position: usize) -> String {
    format!("quantile{position}")
}

/// A call of `percentile_cont` for each fraction of a call. They have the same state as it has.
///
/// # Errors
/// Those of making the calls.
pub fn separate_calls(
    call: &AggregateFunctionExpr,
    input: &SchemaRef,
) -> Result<Vec<Arc<AggregateFunctionExpr>>> {
    let arguments = call.expressions();
    let separate = |fraction| {
        let arguments = vec![Arc::clone(&arguments[0]), Arc::clone(fraction)];
        let builder = AggregateExprBuilder::new(Arc::new(percentile_cont()), arguments);
        Ok(Arc::new(builder.schema(Arc::clone(input)).alias(call.name()).build()?))
    };
    arguments[1..].iter().map(separate).collect()
}

/// The results, given a column for each fraction.
///
/// # Errors
/// When the columns are not DOUBLE or differ in length.
pub fn combine(columns: Vec<ArrayRef>) -> Result<StructArray> {
    Ok(StructArray::try_new(result_fields(columns.len()), columns, None)?)
}

fn result_fields(count: usize) -> Fields {
    (0..count).map(|position| Field::new(field_name(position), DataType::Float64, true)).collect()
}

fn state_type() -> DataType {
    DataType::new_list(DataType::Float64, true)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Quantiles {
    signature: Signature,
}

impl AggregateUDFImpl for Quantiles {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(DataType::Struct(result_fields(types.len().saturating_sub(1))))
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        Ok(vec![Arc::new(Field::new(format!("{}[values]", args.name), state_type(), true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        one_group::wrap(self.create_groups_accumulator(args)?, [&state_type()])
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        if args.expr_fields.iter().any(|field| *field.data_type() != DataType::Float64) {
            return plan_err!("{NAME} requires DOUBLE arguments");
        }
        let fractions =
            args.exprs[1..].iter().map(|expr| match expr.downcast_ref::<Literal>()?.value() {
                ScalarValue::Float64(fraction) => fraction.filter(|it| (0.0..=1.0).contains(it)),
                _ => None,
            });
        let fractions = fractions.collect::<Option<_>>();
        Ok(Box::new(QuantileLists {
            fractions: fractions
                .ok_or_else(|| plan_datafusion_err!("{NAME} requires constant fractions"))?,
            lists: ValueLists::new(&DataType::Float64, |_| None),
        }))
    }
}

struct QuantileLists {
    fractions: Vec<f64>,
    lists: ValueLists<Float64Type>,
}

impl GroupsAccumulator for QuantileLists {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.lists.update_batch(values, group_indices, filter, group_count)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.lists.merge_batch(states, group_indices, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let mut columns = vec![Vec::new(); self.fractions.len()];
        for mut values in self.lists.emit(emit_to) {
            for (column, fraction) in columns.iter_mut().zip(&self.fractions) {
                column.push(percentile(&mut values, *fraction));
            }
        }
        let columns = columns.into_iter().map(|it| Arc::new(Float64Array::from(it)) as ArrayRef);
        Ok(Arc::new(combine(columns.collect())?))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.lists.state(emit_to)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        self.lists.convert_to_state(values, filter)
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}
