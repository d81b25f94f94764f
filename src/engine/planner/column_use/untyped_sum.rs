//! A `sum` for type probing, which accepts a column of type NULL as other functions do.
//!
//! DataFusion's signature of `sum` accepts NULL, but its return type does not.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};

/// Replaces `sum` in a state whose plans are never executed.
pub(super) fn register(state: &mut SessionState) -> Result<()> {
    let sum = UntypedSum(state.udaf("sum")?);
    state.register_udaf(Arc::new(AggregateUDF::new_from_impl(sum))).map(drop)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct UntypedSum(Arc<AggregateUDF>);

impl AggregateUDFImpl for UntypedSum {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>> {
        self.0.coerce_types(arg_types)
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match arg_types {
            [DataType::Null] => Ok(DataType::Float64),
            _ => self.0.return_type(arg_types),
        }
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.0.accumulator(args)
    }
}
