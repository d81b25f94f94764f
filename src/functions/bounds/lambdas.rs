//! [`Bounds`] for the functions that apply a lambda to all elements of a list at once. They copy
//! each column that the lambda captures once for every element.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, HigherOrderFunctionArgs, HigherOrderReturnFieldArgs, HigherOrderSignature,
    HigherOrderUDF, HigherOrderUDFImpl, LambdaArgument, LambdaParametersProgress, ValueOrLambda,
};

use super::Bounds;
use super::size::element_count;
use crate::list::higher_order::REDUCE;
use crate::registry::{Property, has_property};

pub(super) fn needs_bounds(function: &HigherOrderUDF) -> bool {
    has_property(function.name(), Property::TakesLambda)
        // It takes one element at a time, and checks each step itself.
        && function.name() != REDUCE
        && !has_bounds(function)
}

pub fn has_bounds(function: &HigherOrderUDF) -> bool {
    let implementation: &dyn std::any::Any = function.inner().as_ref();
    implementation.is::<Bounded>()
}

pub fn with_bounds(function: &Arc<HigherOrderUDF>) -> Arc<HigherOrderUDF> {
    Arc::new(HigherOrderUDF::new_from_impl(Bounded { inner: Arc::clone(function) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Bounded {
    inner: Arc<HigherOrderUDF>,
}

impl HigherOrderUDFImpl for Bounded {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn schema_name(&self, args: &[Expr]) -> Result<String>;
        fn signature(&self) -> &HigherOrderSignature;
        fn lambda_parameters(&self, step: usize, fields: &[ValueOrLambda<FieldRef, Option<FieldRef>>])
            -> Result<LambdaParametersProgress>;
        fn coerce_value_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn coerce_values_for_lambdas(&self, fields: &[ValueOrLambda<DataType, DataType>])
            -> Result<Option<Vec<DataType>>>;
        fn return_field_from_args(&self, args: HigherOrderReturnFieldArgs<'_>) -> Result<FieldRef>;
        fn clear_null_values(&self) -> bool;
        fn short_circuits(&self) -> bool;
    }

    fn invoke_with_args(&self, args: HigherOrderFunctionArgs) -> Result<ColumnarValue> {
        let bounds = Bounds::from_options(&args.config_options);
        bounds.check_running()?;
        if let [ValueOrLambda::Value(ColumnarValue::Array(lists)), ValueOrLambda::Lambda(lambda)] =
            &args.args[..]
        {
            let lists: &dyn Array = lists.as_ref();
            let count = element_count(lists, 0..lists.len());
            for column in captured_columns(lambda) {
                let copies = (0..lists.len()).map(|row| (row, element_count(lists, row..row + 1)));
                bounds.check_copies(self.name(), column.as_ref(), count, copies)?;
            }
        }
        self.inner.invoke_with_args(args)
    }
}

/// A lambda shows its captures only to an evaluation. This one ends before the body runs, because
/// it has no parameters.
fn captured_columns(lambda: &LambdaArgument) -> Vec<ArrayRef> {
    let mut captured = Vec::new();
    let _ = lambda.evaluate(&[], |columns| {
        captured = columns.to_vec();
        Err(DataFusionError::Execution(String::new()))
    });
    captured
}
