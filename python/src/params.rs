//! Python values as parameters and arrays, in the encoding that `swath._params` produces.

use std::sync::Arc;

use pyo3::PyTypeInfo;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString};
use swath::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, ListArray, StringArray,
    StructArray, new_empty_array,
};
use swath::arrow::buffer::OffsetBuffer;
use swath::arrow::datatypes::{DataType, Field, Float64Type};
use swath::arrow::error::ArrowError;
use swath::datafusion::common::ScalarValue;
use swath::datafusion::logical_expr::type_coercion::binary::type_union_resolution;
use swath::{Error, Param, Params};

use crate::error::{data_error, exception};

pub(crate) fn to_params(values: &Bound<'_, PyDict>) -> PyResult<Params> {
    let mut params = Params::new();
    for (name, value) in values.iter() {
        params.insert(name.extract::<String>()?, to_param(&value)?);
    }
    Ok(params)
}

fn to_param(value: &Bound<'_, PyAny>) -> PyResult<Param> {
    // Plain values are bound as literals, which adapt to the type that the statement needs.
    Ok(match to_scalar(value)? {
        ScalarValue::Null => Param::Null,
        ScalarValue::Int64(Some(number)) => Param::Integer(number),
        ScalarValue::Utf8(Some(text)) => Param::Text(text),
        scalar => Param::from(scalar),
    })
}

/// The array of a list that has only None and values of one of the types int, float, bool and str.
pub(crate) fn to_plain_array(values: &Bound<'_, PyList>) -> Option<ArrayRef> {
    fn collect<P: PyTypeInfo, T: for<'a, 'py> FromPyObject<'a, 'py>, A>(
        values: &Bound<'_, PyList>,
    ) -> Option<ArrayRef>
    where
        A: Array + FromIterator<Option<T>> + 'static,
    {
        let extract = |value: Bound<'_, PyAny>| match value.is_none() {
            true => Some(None),
            false => value.is_exact_instance_of::<P>().then(|| value.extract().ok())?.map(Some),
        };
        let values = values.iter().map(extract).collect::<Option<Vec<Option<T>>>>()?;
        Some(Arc::new(A::from_iter(values)))
    }
    // Without a value, there is no type.
    values.iter().find(|value| !value.is_none())?;
    collect::<PyInt, i64, Int64Array>(values)
        .or_else(|| collect::<PyFloat, f64, Float64Array>(values))
        .or_else(|| collect::<PyBool, bool, BooleanArray>(values))
        .or_else(|| collect::<PyString, String, StringArray>(values))
}

/// An array of the common type of the values in a list.
pub(crate) fn to_array(values: &Bound<'_, PyList>) -> PyResult<ArrayRef> {
    let scalars = values.iter().map(|value| to_scalar(&value)).collect::<PyResult<Vec<_>>>()?;
    let mut types: Vec<DataType> = Vec::new();
    for data_type in scalars.iter().map(ScalarValue::data_type) {
        if !data_type.is_null() && !types.contains(&data_type) {
            types.push(data_type);
        }
    }
    let common = match types.as_slice() {
        [] if scalars.is_empty() => return Ok(new_empty_array(&DataType::Null)),
        [] => DataType::Null,
        [only] => only.clone(),
        _ => type_union_resolution(&types)
            .ok_or_else(|| exception(Error::data("the values of a list have no common type")))?,
    };
    let cast = |scalar: &ScalarValue| {
        if scalar.data_type() == common {
            return scalar.cast_to(&common);
        }
        let value = floats_to_strings(&scalar.to_array()?, &common)?;
        ScalarValue::try_from_array(value.as_ref(), 0)?.cast_to(&common)
    };
    let scalars: Result<Vec<_>, _> = scalars.iter().map(cast).collect();
    scalars.and_then(ScalarValue::iter_to_array).map_err(data_error)
}

/// Replaces the floats that become decimals in `target` by their digits. Arrow's direct cast
/// multiplies a float by a power of ten, which changes its last digits.
fn floats_to_strings(values: &ArrayRef, target: &DataType) -> Result<ArrayRef, ArrowError> {
    match (values.data_type(), target) {
        (DataType::Float64, _) if target.is_decimal() => {
            // The shortest notation of a large integer would end in zeros.
            let digits = |x: f64| if x.fract() == 0.0 { format!("{x:.0}") } else { x.to_string() };
            let floats = values.as_primitive::<Float64Type>().iter();
            Ok(Arc::new(floats.map(|float| float.map(digits)).collect::<StringArray>()))
        }
        (DataType::List(_), DataType::List(item)) => {
            let (_, offsets, items, nulls) = values.as_list::<i32>().clone().into_parts();
            let items = floats_to_strings(&items, item.data_type())?;
            let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
            Ok(Arc::new(ListArray::try_new(field, offsets, items, nulls)?))
        }
        (DataType::Struct(_), DataType::Struct(targets)) => {
            let (found, mut columns, nulls) = values.as_struct().clone().into_parts();
            let mut fields = Vec::new();
            for (field, column) in found.iter().zip(&mut columns) {
                if let Some((_, target)) = targets.find(field.name()) {
                    *column = floats_to_strings(column, target.data_type())?;
                }
                fields.push(Field::new(field.name(), column.data_type().clone(), true));
            }
            Ok(Arc::new(StructArray::try_new(fields.into(), columns, nulls)?))
        }
        _ => Ok(Arc::clone(values)),
    }
}

fn to_scalar(value: &Bound<'_, PyAny>) -> PyResult<ScalarValue> {
    Ok(if value.is_none() {
        ScalarValue::Null
    } else if value.is_instance_of::<PyBool>() {
        ScalarValue::Boolean(Some(value.extract()?))
    } else if value.is_instance_of::<PyInt>() {
        ScalarValue::Int64(Some(value.extract()?))
    } else if value.is_instance_of::<PyFloat>() {
        ScalarValue::Float64(Some(value.extract()?))
    } else if value.is_instance_of::<PyString>() {
        ScalarValue::Utf8(Some(value.extract()?))
    } else if let Ok(bytes) = value.cast::<PyBytes>() {
        ScalarValue::Binary(Some(bytes.as_bytes().to_vec()))
    } else if let Ok(list) = value.cast::<PyList>() {
        let items = to_array(list)?;
        let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
        let offsets = OffsetBuffer::from_lengths([items.len()]);
        let list = ListArray::try_new(field, offsets, items, None).map_err(data_error)?;
        ScalarValue::List(Arc::new(list))
    } else if let Ok(dict) = value.cast::<PyDict>() {
        to_struct(dict)?
    } else if let Ok((months, days, nanoseconds)) = value.extract::<(i32, i32, i64)>() {
        ScalarValue::new_interval_mdn(months, days, nanoseconds)
    } else {
        // A pair of a value and the name of the Arrow type to cast it to.
        let data_type =
            value.get_item(1)?.extract::<String>()?.parse::<DataType>().map_err(data_error)?;
        to_scalar(&value.get_item(0)?)?.cast_to(&data_type).map_err(data_error)?
    })
}

fn to_struct(dict: &Bound<'_, PyDict>) -> PyResult<ScalarValue> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (name, value) in dict.iter() {
        let column = to_scalar(&value)?.to_array().map_err(data_error)?;
        fields.push(Field::new(name.extract::<String>()?, column.data_type().clone(), true));
        columns.push(column);
    }
    let array = StructArray::try_new(fields.into(), columns, None).map_err(data_error)?;
    Ok(ScalarValue::Struct(Arc::new(array)))
}
