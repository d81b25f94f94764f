//! Non-reversible window functions.
//!
//! If the input is already sorted in the opposite order, DataFusion 55 evaluates the reverse
//! function: `lag` becomes `lead`, which stops at NULLs that it should ignore. Reversal would also
//! turn lists around; see `sliding_aggregate.rs`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::functions_window::lead_lag::lag_udwf;
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{
    LimitEffect, PartitionEvaluator, Signature, WindowUDF, WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;

/// The name of [`lag`].
pub(crate) const LAG: &str = "swath_lag";

/// `lag`, for rows in the order that is asked for.
pub(crate) fn lag() -> WindowUDF {
    WindowUDF::new_from_impl(Lag { inner: lag_udwf() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Lag {
    inner: Arc<WindowUDF>,
}

impl WindowUDFImpl for Lag {
    fn name(&self) -> &str {
        LAG
    }

    as_inner! {
        fn signature(&self) -> &Signature;
        fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>>;
        fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef>;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        self.inner.partition_evaluator_factory(args)
    }

    fn limit_effect(&self, args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        self.inner.inner().limit_effect(args)
    }
}
