//! `round(x, places)` and `trunc` with a return type that stays the same throughout planning.
//!
//! DataFusion 55 casts `places` to INTEGER, so it is not a literal until constant folding. Until
//! then the result is assumed to have more digits, and an enclosing CASE would round its other
//! branches too. DataFusion also treats integers as DOUBLE in `trunc`, and scales DOUBLE values
//! beyond their range.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, Float64Array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::Result;
use datafusion::functions::math;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};

/// `round`, under the name of the one it replaces.
pub fn round() -> ScalarUDF {
    let signature = Signature::user_defined(Volatility::Immutable);
    ScalarUDF::new_from_impl(Round { inner: math::round(), signature })
}

/// `trunc`, under the name of the one it replaces.
pub(crate) fn trunc() -> ScalarUDF {
    let signature = Signature::user_defined(Volatility::Immutable);
    ScalarUDF::new_from_impl(Round { inner: math::trunc(), signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Round {
    inner: Arc<ScalarUDF>,
    signature: Signature,
}

impl Round {
    fn truncates_integer(&self, given: &DataType) -> bool {
        self.name() == "trunc" && given.is_integer()
    }
}

impl ScalarUDFImpl for Round {
    fn signature(&self) -> &Signature {
        &self.signature
    }

    as_inner! {
        fn name(&self) -> &str;
        fn documentation(&self) -> Option<&Documentation>;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        match args.arg_fields.first().map(|field| field.data_type()) {
            Some(integer_type) if self.truncates_integer(integer_type) => {
                Ok(Arc::new(Field::new(self.name(), integer_type.clone(), true)))
            }
            _ => self.inner.return_field_from_args(args),
        }
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let field = |data_type: &DataType| Arc::new(Field::new("", data_type.clone(), true));
        let fields: Vec<FieldRef> = types.iter().map(field).collect();
        let coerced = fields_with_udf(&fields, self.inner.as_ref())?;
        let mut coerced: Vec<DataType> =
            coerced.iter().map(|field| field.data_type().clone()).collect();
        if self.truncates_integer(&types[0]) {
            coerced[0] = types[0].clone();
        }
        if let Some(places) = coerced.get_mut(1) {
            *places = DataType::Int64;
        }
        Ok(coerced)
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let wanted = args.return_type().clone();
        if self.truncates_integer(&wanted) {
            if let [integers] = &args.args[..] {
                return Ok(integers.clone());
            }
            args.return_field = Arc::new(Field::new("", crate::ANY_INTEGER, true));
            args.arg_fields[0] = Arc::clone(&args.return_field);
            args.args[0] = args.args[0].cast_to(&crate::ANY_INTEGER, None)?;
            return self.inner.invoke_with_args(args)?.cast_to(&wanted, None);
        }
        if let (Some(places), Some(field)) = (args.args.get_mut(1), args.arg_fields.get_mut(1))
            && self.name() == "round"
        {
            *places = places.cast_to(&DataType::Int32, None)?;
            *field = Arc::new(field.as_ref().clone().with_data_type(DataType::Int32));
        }
        let (given, row_count) = (args.args.clone(), args.number_rows);
        let rounded = self.inner.invoke_with_args(args)?;
        match &given[..] {
            [numbers, places] if rounded.data_type().is_floating() => {
                fix_overflow(rounded, numbers, places, row_count)
            }
            _ => Ok(rounded),
        }
    }
}

/// Fixes the results for which scaling overflowed. With positive `places`, the number has no digits
/// that far after its point and stays unchanged. With negative ones, it has none that far before
/// its point and becomes zero.
fn fix_overflow(
    rounded: ColumnarValue,
    numbers: &ColumnarValue,
    places: &ColumnarValue,
    row_count: usize,
) -> Result<ColumnarValue> {
    let doubles = |values: &ColumnarValue| -> Result<Float64Array> {
        Ok(values.cast_to(&DataType::Float64, None)?.into_array(row_count)?.as_primitive().clone())
    };
    let results = doubles(&rounded)?;
    if results.values().iter().all(|result| result.is_finite()) {
        return Ok(rounded);
    }
    let (numbers, places) = (doubles(numbers)?, doubles(places)?);
    let fixed = results.iter().zip(numbers.values()).zip(places.values()).map(
        |((result, &number), &places)| {
            result.map(|result| match result {
                _ if result.is_finite() => result,
                _ if places >= 0.0 || !number.is_finite() => number,
                _ if result.is_nan() => 0.0,
                infinite => infinite,
            })
        },
    );
    ColumnarValue::Array(Arc::new(fixed.collect::<Float64Array>()))
        .cast_to(&rounded.data_type(), None)
}
