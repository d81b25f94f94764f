//! A window aggregate whose last argument is the condition of its FILTER clause.
//!
//! DataFusion 55 keeps the FILTER of a window call in a private field, which it neither lists among
//! the expressions of the call nor serializes. So no physical window call has one; see
//! `optimizer::logical::window_filters`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::filter;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

/// What the names of these functions start with.
pub const PREFIX: &str = "swath_filtered_";

/// The form of an aggregate that takes a condition after its other arguments, which have been
/// coerced.
pub fn function(inner: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
    let name = format!("{PREFIX}{}", inner.name());
    let signature = Signature::variadic_any(Volatility::Immutable);
    Arc::new(Filtered { name, inner, signature }.into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Filtered {
    name: String,
    inner: Arc<AggregateUDF>,
    signature: Signature,
}

impl AggregateUDFImpl for Filtered {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    as_inner! {
        fn is_nullable(&self) -> bool;
        fn default_value(&self, data_type: &DataType) -> Result<ScalarValue>;
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(without_last(types))
    }

    fn return_field(&self, fields: &[FieldRef]) -> Result<FieldRef> {
        self.inner.return_field(without_last(fields))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let inner = self.inner.accumulator(without_condition(args))?;
        Ok(Box::new(FilteredAccumulator { inner }))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let inner = self.inner.create_sliding_accumulator(without_condition(args))?;
        Ok(Box::new(FilteredAccumulator { inner }))
    }
}

fn without_last<T>(items: &[T]) -> &[T] {
    items.split_last().map_or(items, |(_, rest)| rest)
}

fn without_condition(args: AccumulatorArgs) -> AccumulatorArgs {
    let (exprs, expr_fields) = (without_last(args.exprs), without_last(args.expr_fields));
    AccumulatorArgs { exprs, expr_fields, ..args }
}

#[derive(Debug)]
struct FilteredAccumulator {
    inner: Box<dyn Accumulator>,
}

impl Accumulator for FilteredAccumulator {
    as_inner! {
        fn size(&self) -> usize;
        fn supports_retract_batch(&self) -> bool;
    }

    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.update_batch(&matching_rows(values)?)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(&matching_rows(values)?)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.inner.evaluate()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }
}

fn matching_rows(values: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
    let Some(condition) = values.last().and_then(|last| last.as_boolean_opt()) else {
        return internal_err!("a filtered aggregate has no condition");
    };
    without_last(values).iter().map(|column| Ok(filter(column, condition)?)).collect()
}
