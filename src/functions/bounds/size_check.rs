//! `swath_sized(x)`: x, or an error if a copy of it for each row would exceed the [`Bounds`]. It
//! protects the expressions that are not calls, such as `||`, and so cannot be wrapped.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use super::Bounds;
use super::size::{Views, value_bytes};

pub(crate) const NAME: &str = "swath_sized";

pub(crate) fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(SizeCheck { signature: Signature::any(1, Volatility::Immutable) })
}

/// Puts the check around an expression.
pub fn add_size_check(value: &mut Expr) {
    *value = function().call(vec![std::mem::take(value)]);
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SizeCheck {
    signature: Signature,
}

impl ScalarUDFImpl for SizeCheck {
    fn name(&self) -> &str {
        NAME
    }

    /// Parent nodes refer to an expression by its name.
    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        Ok(args[0].schema_name().to_string())
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::clone(&args.arg_fields[0]))
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (bounds, value) =
            (Bounds::from_options(&args.config_options), args.args.swap_remove(0));
        let views = if value.data_type().is_nested() { Views::Shared } else { Views::Copied };
        bounds.check_running()?;
        bounds.check_size("the copies of a value", value_bytes(&value, args.number_rows, views))?;
        Ok(value)
    }
}
