//! Conversion of values to strings: lists and structs as result tables display them, any value as
//! JSON, and quoted values for error messages.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::arrow::json::writer::{EncoderOptions, make_encoder};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::values::display::json::JsonEncoders;
use swath_common::values::display::{Values, write_strings};

use crate::bounds::Bounds;
use crate::bounds::size::{Views, array_bytes};

/// Larger arguments are converted in parts, after each of which the bounds are checked.
const PART_BYTES: usize = 8 << 20;

/// `to_json(x)`: a value as JSON.
pub(crate) fn to_json() -> ScalarUDF {
    ToStringFunction::function(Form::Json)
}

/// The name of [`json_of`].
pub const JSON_OF: &str = "swath_json_of";

/// The input of the JSON functions: converts lists and structs to JSON, and leaves other values
/// unchanged.
pub(crate) fn json_of() -> ScalarUDF {
    ToStringFunction::function(Form::JsonOf)
}

/// The internal name of [`display_function`].
pub(crate) const DISPLAY: &str = "swath_shown";

/// The cast to VARCHAR. It formats values as result tables do, so that NULL and an empty string
/// differ inside a list.
pub fn display_function() -> ScalarUDF {
    ToStringFunction::function(Form::Shown)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Form {
    Json,
    JsonOf,
    Shown,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ToStringFunction {
    form: Form,
    signature: Signature,
}

impl ToStringFunction {
    fn function(form: Form) -> ScalarUDF {
        let signature = Signature::any(1, Volatility::Immutable);
        ScalarUDF::new_from_impl(ToStringFunction { form, signature })
    }
}

impl ScalarUDFImpl for ToStringFunction {
    fn name(&self) -> &str {
        match self.form {
            Form::Json => "to_json",
            Form::JsonOf => JSON_OF,
            Form::Shown => DISPLAY,
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let stays = self.form == Form::JsonOf && !types[0].is_nested();
        Ok(if stays { types[0].clone() } else { DataType::Utf8View })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if self.form == Form::JsonOf && !args.args[0].data_type().is_nested() {
            return Ok(args.args[0].clone());
        }
        let convert = if self.form == Form::Shown { text } else { json };
        let array = match &args.args[0] {
            ColumnarValue::Array(array) => array,
            ColumnarValue::Scalar(value) => {
                let strings = convert(&value.to_array()?)?;
                return Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&strings, 0)?));
            }
        };
        let bounds = Bounds::from_options(&args.config_options);
        convert_in_parts(array, convert, bounds).map(ColumnarValue::Array)
    }
}

/// Applies [`text`] or [`json`] within the bounds of a statement.
pub(crate) fn convert_in_parts(
    array: &ArrayRef,
    convert: fn(&ArrayRef) -> Result<ArrayRef>,
    bounds: &Bounds,
) -> Result<ArrayRef> {
    let part_count = array_bytes(array.as_ref(), Views::Copied).div_ceil(PART_BYTES);
    if part_count <= 1 {
        return convert(array);
    }
    let len = array.len();
    let (part_len, mut parts, mut len_bytes) = (len.div_ceil(part_count).max(1), Vec::new(), 0);
    for start in (0..len).step_by(part_len) {
        bounds.check_running()?;
        let part = convert(&array.slice(start, part_len.min(len - start)))?;
        len_bytes += array_bytes(part.as_ref(), Views::Copied);
        bounds.check_size("a cast to VARCHAR", len_bytes)?;
        parts.push(part);
    }
    Ok(concat(&Vec::from_iter(parts.iter().map(AsRef::as_ref)))?)
}

/// Whether swath writes values of a type differently from Arrow.
pub fn has_custom_format(data_type: &DataType) -> bool {
    data_type.is_nested()
        || matches!(
            data_type,
            DataType::Timestamp(..)
                | DataType::Time32(_)
                | DataType::Time64(_)
                | DataType::Interval(_)
                | DataType::Duration(_)
        )
}

/// Values as result tables display them.
pub(crate) fn text(array: &ArrayRef) -> Result<ArrayRef> {
    let values = Values::new(array)?;
    Ok(Arc::new(write_strings(array.len(), |row, text| values.write(row, text))?))
}

/// Converts values to JSON strings.
pub(crate) fn json(array: &ArrayRef) -> Result<ArrayRef> {
    let field = Arc::new(Field::new("", array.data_type().clone(), true));
    let options = EncoderOptions::default()
        .with_explicit_nulls(true)
        .with_encoder_factory(Arc::new(JsonEncoders));
    let nulls = array.logical_nulls();
    let mut encoder = make_encoder(&field, array, &options)?;
    let strings = write_strings(array.len(), |row, text| {
        let is_valid = nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        if is_valid {
            encoder.encode(row, text);
        }
        Ok(is_valid)
    })?;
    Ok(Arc::new(strings))
}
