//! A field of a struct, which is NULL where the struct is. Arrow allows any value in the children
//! of a NULL struct, and DataFusion's `get_field` returns that value.

use datafusion::arrow::compute::{is_null, nullif};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::functions::core::getfield::GetFieldFunc;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExpressionPlacement, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};
use swath_common::units::STRUCT_FIELD;

use crate::string::regexp_extract::NAMED_GROUPS;

/// The function of a struct and one field name.
pub fn function() -> ScalarUDF {
    StructField(GetFieldFunc::new()).into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct StructField(GetFieldFunc);

impl ScalarUDFImpl for StructField {
    fn name(&self) -> &str {
        STRUCT_FIELD
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        self.0.schema_name(args)
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.0.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        self.0.return_field_from_args(args)
    }

    fn placement(&self, args: &[ExpressionPlacement]) -> ExpressionPlacement {
        self.0.placement(args)
    }

    /// A field of a constructor is its argument.
    fn simplify(&self, args: Vec<Expr>, context: &SimplifyContext) -> Result<ExprSimplifyResult> {
        match &args[0] {
            // Only the group that is read has to be extracted.
            Expr::ScalarFunction(call) if call.name() == NAMED_GROUPS => {
                let args = call.args.iter().chain(&args[1..]).cloned().collect();
                Ok(ExprSimplifyResult::Simplified(function().call(args)))
            }
            Expr::ScalarFunction(call) if call.name() != self.0.name() => {
                self.0.simplify(args, context)
            }
            _ => Ok(ExprSimplifyResult::Original(args)),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let structs = args.args[0].to_array(1)?;
        let values = self.0.invoke_with_args(args)?.into_array(structs.len())?;
        if structs.null_count() == 0 || values.data_type().is_null() {
            return Ok(ColumnarValue::Array(values));
        }
        Ok(ColumnarValue::Array(nullif(&values, &is_null(&structs)?)?))
    }
}
