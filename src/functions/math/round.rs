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
pub(crate) fn round() -> ScalarUDF {
    let signature = Signature::user_defined(Volatility::Immutable);
    ScalarUDF::new_from_impl(Round { inner: math::round(), signature })
}

/// The same of `trunc`.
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
    fn cuts_whole(&self, given: &DataType) -> bool {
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
            Some(whole) if self.cuts_whole(whole) => {
                Ok(Arc::new(Field::new(self.name(), whole.clone(), true)))
            }
            _ => self.inner.return_field_from_args(args),
        }
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let field = |data_type: &DataType| Arc::new(Field::new("", data_type.clone(), true));
        let fields: Vec<FieldRef> = types.iter().map(field).collect();
        let taken = fields_with_udf(&fields, self.inner.as_ref())?;
        let mut taken: Vec<DataType> =
            taken.iter().map(|field| field.data_type().clone()).collect();
        if self.cuts_whole(&types[0]) {
            taken[0] = types[0].clone();
        }
        if let Some(places) = taken.get_mut(1) {
            *places = DataType::Int64;
        }
        Ok(taken)
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let wanted = args.return_type().clone();
        if self.cuts_whole(&wanted) {
            args.return_field = Arc::new(Field::new("", crate::functions::ANY_INTEGER, true));
            args.arg_fields[0] = Arc::clone(&args.return_field);
            args.args[0] = args.args[0].cast_to(&crate::functions::ANY_INTEGER, None)?;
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
                unscaled(rounded, numbers, places, row_count)
            }
            _ => Ok(rounded),
        }
    }
}

/// Mends what scaling has made infinite: such a number has no digits so far behind its point, or none so far before it.
fn unscaled(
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
    let mended = results.iter().zip(numbers.values()).zip(places.values()).map(
        |((result, &number), &places)| {
            result.map(|result| match result {
                _ if result.is_finite() => result,
                _ if places >= 0.0 || !number.is_finite() => number,
                _ if result.is_nan() => 0.0,
                beyond_all => beyond_all,
            })
        },
    );
    ColumnarValue::Array(Arc::new(mended.collect::<Float64Array>()))
        .cast_to(&rounded.data_type(), None)
}
