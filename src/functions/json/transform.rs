//! `from_json`: converts JSON to the structs, lists and scalars that a structure describes.
//!
//! The arguments are the JSON, the structure, and a typed NULL for each scalar type that the
//! structure names. `sql/desugar/expr/json.rs` adds those. Scalars are converted as CAST converts
//! strings, so no number passes through a DOUBLE.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, ListArray, MapArray, NullArray, PrimitiveBuilder, StringViewArray, StructArray,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Field, FieldRef, Fields, Float64Type, Int32Type, Int64Type,
};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;

use super::arguments::{json_strings, with_stack, wrong_arguments};
use super::projection::{self, Column};
use super::structure::Shape;
use super::value::{Json, excerpt};
use crate::cast::from_string;
use crate::errors::quote_value;

/// The function that gives NULL for what does not fit the structure.
pub const FROM_JSON: &str = "swath_from_json";
/// The function that fails instead.
pub const FROM_JSON_STRICT: &str = "swath_from_json_strict";

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    [false, true].into_iter().map(|is_strict| {
        let signature = Signature::variadic_any(Volatility::Immutable);
        ScalarUDF::new_from_impl(FromJson { is_strict, signature })
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FromJson {
    is_strict: bool,
    signature: Signature,
}

/// The shape of a call, and the types of its scalars.
fn shape_of(structure: Option<&ScalarValue>, args: &[FieldRef]) -> Result<(Shape, Vec<DataType>)> {
    let wrong = || wrong_arguments("from_json(json, structure)");
    let structure = structure.and_then(ScalarValue::try_as_str).flatten().ok_or_else(wrong)?;
    let (shape, names) = Shape::parse(structure)?;
    let types: Vec<_> = args.iter().skip(2).map(|field| field.data_type().clone()).collect();
    if types.len() != names.len() {
        return Err(wrong().into());
    }
    if let Some(nested) = types.iter().find(|data_type| data_type.is_nested()) {
        let message = format!("cannot convert JSON to {}", sql_type_name(nested));
        let error = Error::sql(message).with_code(ErrorCode::FeatureNotSupported);
        return Err(error.hint("write a list type without a length: INTEGER[]").into());
    }
    Ok((shape, types))
}

impl ScalarUDFImpl for FromJson {
    fn name(&self) -> &str {
        if self.is_strict { FROM_JSON_STRICT } else { FROM_JSON }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("{} implements return_field_from_args", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let structure = args.scalar_arguments.get(1).copied().flatten();
        let (shape, types) = shape_of(structure, args.arg_fields)?;
        Ok(Arc::new(Field::new(self.name(), data_type(&shape, &types), true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let structure = match args.args.get(1) {
            Some(ColumnarValue::Scalar(structure)) => Some(structure),
            _ => None,
        };
        let (shape, types) = shape_of(structure, &args.arg_fields)?;
        let strings = json_strings(&args, 0)?;
        let converter = Converter { is_strict: self.is_strict, types: &types };
        with_stack(|| {
            // The errors of strict mode show whole values.
            if !self.is_strict
                && let Some(column) = projection::parse(strings.iter(), &shape)
            {
                return converter.convert_column(column).map(ColumnarValue::Array);
            }
            let documents = strings.iter().map(|text| text.map_or(Ok(Json::Null), Json::parse));
            let documents = documents.collect::<Result<Vec<_>, Error>>()?;
            let values: Vec<_> = documents.iter().collect();
            converter.convert(&values, &shape).map(ColumnarValue::Array)
        })
    }
}

fn data_type(shape: &Shape, types: &[DataType]) -> DataType {
    match shape {
        Shape::Null => DataType::Null,
        Shape::Json => DataType::Utf8View,
        Shape::Scalar(idx) => types[*idx].clone(),
        Shape::List(item) => DataType::new_list(data_type(item, types), true),
        Shape::Struct(fields) => DataType::Struct(struct_fields(fields, types)),
        Shape::Map(key, value) => {
            let entries = Field::new_struct("entries", entry_fields(key, value, types), false);
            DataType::Map(Arc::new(entries), false)
        }
    }
}

fn struct_fields(fields: &[(String, Shape)], types: &[DataType]) -> Fields {
    fields.iter().map(|(key, shape)| Field::new(key, data_type(shape, types), true)).collect()
}

fn entry_fields(key: &Shape, value: &Shape, types: &[DataType]) -> Fields {
    // DataFusion cannot look up a string literal among keys that are views.
    let key = match data_type(key, types) {
        DataType::Utf8View => Field::new("key", DataType::Utf8, false),
        other => Field::new("key", other, false),
    };
    Fields::from(vec![key, Field::new("value", data_type(value, types), true)])
}

#[derive(Clone, Copy)]
struct Converter<'a> {
    is_strict: bool,
    types: &'a [DataType],
}

impl Converter<'_> {
    fn convert_column(self, column: Column<'_>) -> Result<ArrayRef> {
        match column {
            Column::Leaf { shape, values } => {
                self.convert(&values.iter().collect::<Vec<_>>(), shape)
            }
            Column::Struct { fields, columns, validity } => {
                let columns = columns.into_iter().map(|column| self.convert_column(column));
                let columns = columns.collect::<Result<Vec<_>>>()?;
                let fields = struct_fields(fields, self.types);
                Ok(Arc::new(StructArray::try_new(fields, columns, Some(validity.into()))?))
            }
            Column::List { items, lengths, validity } => {
                let items = self.convert_column(*items)?;
                let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
                let offsets = OffsetBuffer::from_lengths(lengths);
                Ok(Arc::new(ListArray::try_new(field, offsets, items, Some(validity.into()))?))
            }
        }
    }

    /// Converts a column of values, in which `null` means NULL.
    fn convert(self, values: &[&Json<'_>], shape: &Shape) -> Result<ArrayRef> {
        Ok(match shape {
            Shape::Null => Arc::new(NullArray::new(values.len())),
            Shape::Json => {
                let strings = values.iter().map(|it| (!it.is_null()).then(|| it.to_string()));
                Arc::new(strings.collect::<StringViewArray>())
            }
            Shape::Scalar(idx) => self.convert_scalars(values, &self.types[*idx])?,
            Shape::Struct(fields) => self.convert_structs(values, fields)?,
            Shape::List(item) => {
                let (children, offsets, nulls) = self.flatten(values, "ARRAY")?;
                let items: Vec<_> = children.iter().map(|(_, item)| *item).collect();
                let field = Arc::new(Field::new_list_field(data_type(item, self.types), true));
                let items = self.convert(&items, item)?;
                Arc::new(ListArray::try_new(field, offsets, items, Some(nulls))?)
            }
            Shape::Map(key, value) => {
                let (children, offsets, nulls) = self.flatten(values, "OBJECT")?;
                let (keys, items): (Vec<_>, Vec<_>) = children.into_iter().unzip();
                let keys: ArrayRef = Arc::new(StringViewArray::from(keys));
                let fields = entry_fields(key, value, self.types);
                // A key cannot be NULL, so one that does not fit is always an error.
                let keys = from_string::cast_array(&keys, fields[0].data_type(), false)?;
                let field = Arc::new(Field::new_struct("entries", fields.clone(), false));
                let columns = vec![keys, self.convert(&items, value)?];
                let entries = StructArray::try_new(fields, columns, None)?;
                Arc::new(MapArray::try_new(field, offsets, entries, Some(nulls), false)?)
            }
        })
    }

    /// The children of the values of one type, where those of each value start, and which values
    /// have that type.
    fn flatten<'j, 'a>(
        self,
        values: &[&'j Json<'a>],
        type_name: &str,
    ) -> Result<(Vec<Child<'j, 'a>>, OffsetBuffer<i32>, NullBuffer)> {
        let (mut children, mut lengths, mut fits) = (Vec::new(), Vec::new(), Vec::new());
        for &value in values {
            let (start, is_fitting) = (children.len(), value.type_name() == type_name);
            if is_fitting {
                children.extend(value.children());
            } else {
                self.reject(value, &format!("expected an {}", type_name.to_lowercase()))?;
            }
            lengths.push(children.len() - start);
            fits.push(is_fitting);
        }
        Ok((children, OffsetBuffer::from_lengths(lengths), NullBuffer::from(fits)))
    }

    fn convert_structs(self, values: &[&Json<'_>], fields: &[(String, Shape)]) -> Result<ArrayRef> {
        let (null, mut columns) = (Json::Null, Vec::with_capacity(fields.len()));
        for (key, shape) in fields {
            let mut children = Vec::with_capacity(values.len());
            for value in values {
                let child = value.get(key);
                if child.is_none() && self.is_strict {
                    self.reject(value, &format!("expected an object with the key `{key}`"))?;
                }
                children.push(child.unwrap_or(&null));
            }
            columns.push(self.convert(&children, shape)?);
        }
        let nulls: NullBuffer = values.iter().map(|value| !value.is_null()).collect();
        Ok(Arc::new(StructArray::try_new(struct_fields(fields, self.types), columns, Some(nulls))?))
    }

    fn convert_scalars(self, values: &[&Json<'_>], target: &DataType) -> Result<ArrayRef> {
        let numbers = match target {
            DataType::Int32 => parse_numbers::<Int32Type>(values, |digits| digits.parse().ok()),
            DataType::Int64 => parse_numbers::<Int64Type>(values, |digits| digits.parse().ok()),
            DataType::Float64 => parse_numbers::<Float64Type>(values, |digits| {
                digits.parse::<f64>().ok().filter(|number| number.is_finite())
            }),
            _ => None,
        };
        if let Some(numbers) = numbers {
            return Ok(numbers);
        }
        let mut strings = Vec::with_capacity(values.len());
        for value in values {
            let text = scalar_text(value, target);
            if text.is_none() && self.is_strict {
                self.reject(value, &format!("expected {}", sql_type_name(target)))?;
            }
            strings.push(text);
        }
        let strings: ArrayRef = Arc::new(strings.into_iter().collect::<StringViewArray>());
        from_string::cast_array(&strings, target, !self.is_strict)
    }

    /// Fails in strict mode for a value that does not fit, unless it is `null`.
    fn reject(self, value: &Json<'_>, problem: &str) -> Result<()> {
        if !self.is_strict || value.is_null() {
            return Ok(());
        }
        let shown = quote_value(&excerpt(&value.to_string()));
        Err(Error::data(format!("cannot convert the JSON value {shown}: {problem}"))
            .with_code(ErrorCode::InvalidTextRepresentation)
            .hint("to get NULL for such values, use from_json")
            .into())
    }
}

/// `None` leaves the values to the cast, because one is neither `null` nor a number that parses.
fn parse_numbers<T: ArrowPrimitiveType>(
    values: &[&Json<'_>],
    parse: impl Fn(&str) -> Option<T::Native>,
) -> Option<ArrayRef> {
    let mut numbers = PrimitiveBuilder::<T>::with_capacity(values.len());
    for value in values {
        match **value {
            Json::Null => numbers.append_null(),
            Json::Number(digits) => numbers.append_value(parse(digits)?),
            _ => return None,
        }
    }
    Some(Arc::new(numbers.finish()))
}

/// The key, if the parent is an object, and the value.
type Child<'j, 'a> = (Option<&'j str>, &'j Json<'a>);

/// The string to cast to a type, if a value of this kind can have that type.
fn scalar_text<'j>(value: &'j Json<'_>, target: &DataType) -> Option<Cow<'j, str>> {
    let is_boolean = *target == DataType::Boolean;
    Some(match value {
        Json::Null => return None,
        Json::String(text) => Cow::Borrowed(&**text),
        _ if target.is_string() => Cow::Owned(value.to_string()),
        Json::Bool(value) if is_boolean || target.is_numeric() => {
            Cow::Borrowed(if *value { "1" } else { "0" })
        }
        Json::Number(digits) if is_boolean => {
            Cow::Borrowed(if digits.parse::<f64>() == Ok(0.0) { "0" } else { "1" })
        }
        Json::Number(digits) if target.is_numeric() => Cow::Borrowed(*digits),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::scan;
    use super::*;

    #[test]
    fn projected_columns_agree_with_whole_documents() {
        let mut strings = scan::sample_documents();
        strings.retain(|text| scan::accepts(text));
        let documents: Vec<_> = strings.iter().map(|it| Json::parse(it).expect("valid")).collect();
        let values: Vec<_> = documents.iter().collect();
        let converter = Converter { is_strict: false, types: &[DataType::Float64] };
        for structure in [
            r#"{"a":"DOUBLE","b":{"c":[{"a":"JSON"}],"a":["JSON"]},"d":{"x":"JSON"},"e":["JSON"]}"#,
            r#"[["DOUBLE"]]"#,
        ] {
            let (shape, _) = Shape::parse(structure).expect("a structure");
            let column = projection::parse(strings.iter().map(|it| Some(it.as_str())), &shape);
            let found = converter.convert_column(column.expect("valid")).expect("converts");
            assert_eq!(&found, &converter.convert(&values, &shape).expect("converts"));
        }
    }
}
