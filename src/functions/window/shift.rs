//! `lead` and `lag`: DataFusion's functions without two defects of version 55.
//!
//! Its streaming evaluator loses rows after a NULL when it looks forward with IGNORE NULLS, so such
//! calls are evaluated for the whole partition. And a LIMIT is pushed below a `lag` with a negative
//! offset, which then does not see the rows that it needs.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{
    Documentation, LimitEffect, PartitionEvaluator, ReversedUDWF, Signature, WindowUDF,
    WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::prelude::SessionContext;

/// Replaces both functions in a context.
pub(crate) fn register(context: &SessionContext) {
    for inner in [lag_udwf(), lead_udwf()] {
        context.register_udwf(WindowUDF::new_from_impl(Shift { inner }));
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Shift {
    inner: Arc<WindowUDF>,
}

impl WindowUDFImpl for Shift {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>>;
        fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef>;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let ignores_nulls = args.ignore_nulls();
        let evaluator = self.inner.partition_evaluator_factory(args)?;
        if ignores_nulls && !evaluator.is_causal() {
            return Ok(Box::new(WholePartition(evaluator)));
        }
        Ok(evaluator)
    }

    /// The evaluator of a reversed call negates the offset.
    fn reverse_expr(&self) -> ReversedUDWF {
        ReversedUDWF::Reversed(Arc::new(WindowUDF::new_from_impl(self.clone())))
    }

    fn limit_effect(&self, args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        let is_plain = |offset: &Arc<dyn PhysicalExpr>| {
            let value = offset.downcast_ref::<Literal>().map(Literal::value);
            matches!(value, Some(ScalarValue::Int64(Some(0..))))
        };
        match args.get(1).is_none_or(is_plain) {
            true => self.inner.inner().limit_effect(args),
            false => LimitEffect::Unknown,
        }
    }
}

/// An evaluator that does not offer to stream.
#[derive(Debug)]
struct WholePartition(Box<dyn PartitionEvaluator>);

impl PartitionEvaluator for WholePartition {
    fn evaluate_all(&mut self, values: &[ArrayRef], row_count: usize) -> Result<ArrayRef> {
        self.0.evaluate_all(values, row_count)
    }
}
