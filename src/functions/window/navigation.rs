//! The navigation functions: `lag`, `lead`, `first_value`, `last_value` and `nth_value`.
//!
//! DataFusion 55 keeps IGNORE NULLS and the reversal of a call in private fields, which it neither
//! exposes nor serializes. Here they are part of the function, so that the kernels of our window
//! operator and the executors of a cluster see them.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::functions_window::nth_value::{first_value_udwf, last_value_udwf, nth_value_udwf};
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{
    Documentation, LimitEffect, PartitionEvaluator, ReversedUDWF, Signature, WindowUDF,
    WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::prelude::SessionContext;
use serde::{Deserialize, Serialize};

use super::last_valid::LastValid;

/// Replaces DataFusion's functions in a context.
pub(crate) fn register(context: &SessionContext) {
    for inner in [lag_udwf(), lead_udwf(), first_value_udwf(), last_value_udwf(), nth_value_udwf()]
    {
        context.register_udwf(Navigation { inner, options: Options::default() }.into());
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Options {
    pub ignores_nulls: bool,
    /// Whether the call gets its rows in the opposite order, which another window has sorted.
    pub is_reversed: bool,
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct Navigation {
    inner: Arc<WindowUDF>,
    pub options: Options,
}

impl Navigation {
    pub fn downcast(function: &WindowUDF) -> Option<&Navigation> {
        function.inner().downcast_ref()
    }

    pub fn with_options(&self, options: Options) -> Arc<WindowUDF> {
        Arc::new(Navigation { inner: Arc::clone(&self.inner), options }.into())
    }
}

impl WindowUDFImpl for Navigation {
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
        let ignores_nulls = self.options.ignores_nulls || args.ignore_nulls();
        if ignores_nulls && self.inner == last_value_udwf() {
            return Ok(Box::new(LastValid::default()));
        }
        self.inner.partition_evaluator_factory(PartitionEvaluatorArgs::new(
            args.input_exprs(),
            args.input_fields(),
            self.options.is_reversed,
            ignores_nulls,
        ))
    }

    fn reverse_expr(&self) -> ReversedUDWF {
        match self.inner.reverse_expr() {
            ReversedUDWF::Reversed(inner) => {
                let options = Options { is_reversed: !self.options.is_reversed, ..self.options };
                ReversedUDWF::Reversed(Arc::new(Navigation { inner, options }.into()))
            }
            _ => ReversedUDWF::NotSupported,
        }
    }

    fn limit_effect(&self, args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        self.inner.inner().limit_effect(args)
    }
}
