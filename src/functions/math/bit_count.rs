//! Population count: `bit_count(x)` counts the set bits within the width of the type of `x`.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, Int64Array};
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::Result;
use datafusion::logical_expr::{
    Coercion, ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignatureClass, Volatility,
};

use crate::ANY_INTEGER;

pub(crate) fn function() -> ScalarUDF {
    let whole = Coercion::new_exact(TypeSignatureClass::Integer);
    BitCount(Signature::coercible(vec![whole], Volatility::Immutable)).into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct BitCount(Signature);

impl ScalarUDFImpl for BitCount {
    fn name(&self) -> &str {
        "bit_count"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let mask = (1_i128 << (8 * args.args[0].data_type().primitive_width().unwrap_or(8))) - 1;
        let numbers = args.args[0].cast_to(&ANY_INTEGER, None)?.into_array(args.number_rows)?;
        let counts: Int64Array = numbers
            .as_primitive::<Decimal128Type>()
            .unary(|number| (number & mask).count_ones().into());
        Ok(ColumnarValue::Array(Arc::new(counts)))
    }
}
