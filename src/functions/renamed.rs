//! The functions of a program that have the name of a built-in one.
//!
//! The binder and the optimizer know built-in functions by their names. So such a function has
//! another name in the session and in plans, to which the calls that a user writes are directed.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{
    AccumulatorArgs, AggregateFunctionSimplification, ExpressionArgs, PartitionEvaluatorArgs,
    StateFieldsArgs, WindowFunctionSimplification, WindowUDFFieldArgs,
};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, Documentation, Expr,
    GroupsAccumulator, PartitionEvaluator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, WindowUDF, WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;

/// Precedes the name that such a function was given.
pub const PREFIX: &str = "user.";

pub fn scalar(name: String, function: &ScalarUDF) -> ScalarUDF {
    ScalarUDF::new_from_impl(Renamed { name, inner: function.clone() })
}

pub fn aggregate(name: String, function: &AggregateUDF) -> AggregateUDF {
    AggregateUDF::new_from_impl(Renamed { name, inner: function.clone() })
}

pub fn window(name: String, function: &WindowUDF) -> WindowUDF {
    WindowUDF::new_from_impl(Renamed { name, inner: function.clone() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Renamed<F> {
    name: String,
    inner: F,
}

impl ScalarUDFImpl for Renamed<ScalarUDF> {
    as_inner! {
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef>;
        fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue>;
        fn simplify(&self, args: Vec<Expr>, context: &SimplifyContext) -> Result<ExprSimplifyResult>;
        fn short_circuits(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn name(&self) -> &str {
        &self.name
    }
}

impl AggregateUDFImpl for Renamed<AggregateUDF> {
    as_inner! {
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn return_field(&self, fields: &[FieldRef]) -> Result<FieldRef>;
        fn is_nullable(&self) -> bool;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool;
        fn create_groups_accumulator(&self, args: AccumulatorArgs)
            -> Result<Box<dyn GroupsAccumulator>>;
        fn order_sensitivity(&self) -> AggregateOrderSensitivity;
        fn simplify(&self) -> Option<AggregateFunctionSimplification>;
        fn default_value(&self, data_type: &DataType) -> Result<ScalarValue>;
        fn supports_null_handling_clause(&self) -> bool;
        fn supports_within_group_clause(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        is_beneficial: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        let changed = self.inner.clone().with_beneficial_ordering(is_beneficial)?;
        Ok(changed.map(|inner| Arc::new(Renamed { name: self.name.clone(), inner }) as _))
    }
}

impl WindowUDFImpl for Renamed<WindowUDF> {
    as_inner! {
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>>;
        fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef>;
        fn simplify(&self) -> Option<WindowFunctionSimplification>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        self.inner.partition_evaluator_factory(args)
    }
}
