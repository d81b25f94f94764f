//! Annotations: `swath_annotated(value, 'kind', id)` carries information about an expression for
//! the binder or an analyzer rule. The optimizer removes it.

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit,
};

/// The name of the function.
pub const NAME: &str = "swath_annotated";
/// The value is a volatile call. Calls with the same id are copies of one written call.
pub const CALL_SITE: &str = "call site";

/// The value has the logical type that a fourth argument names.
pub const TYPE: &str = "type";

/// The value was guessed from the text in a fourth argument, which a comparison with a string uses.
pub const GUESS: &str = "guess";

/// The value was parsed from the text in a fourth argument, which a cast to a string returns.
pub const TEXT: &str = "text";

/// A value with the annotation [`TEXT`].
pub fn with_text(value: Expr, text: Expr) -> Expr {
    function().call(vec![value, lit(TEXT), lit(0_i64), text])
}

/// The id and all arguments of an annotation of the given kind.
pub fn parts<'a>(expr: &'a Expr, kind: &str) -> Option<(i64, &'a [Expr])> {
    let Expr::ScalarFunction(call) = expr else { return None };
    match &call.args[..] {
        [_, Expr::Literal(found, _), Expr::Literal(ScalarValue::Int64(Some(id)), _), ..]
            if call.name() == NAME && found.try_as_str() == Some(Some(kind)) =>
        {
            Some((*id, &call.args))
        }
        _ => None,
    }
}

/// The function, which returns its first argument.
pub fn function() -> ScalarUDF {
    let signature = Signature::variadic_any(Volatility::Immutable);
    ScalarUDF::new_from_impl(Annotated { signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Annotated {
    signature: Signature,
}

impl ScalarUDFImpl for Annotated {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(args.arg_fields[0].as_ref().clone().with_name(NAME).into())
    }

    fn simplify(&self, mut args: Vec<Expr>, _: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(ExprSimplifyResult::Simplified(args.swap_remove(0)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Ok(args.args[0].clone())
    }
}
