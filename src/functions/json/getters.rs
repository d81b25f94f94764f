//! The functions of the value at a path that has one argument for each key or index, such as
//! `json_get_int(j, 'a', 0)`. The operators `->` and `->>` are two of them.
//!
//! A missing key gives NULL. A string that is not valid JSON is an error, wherever its fault is.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, ListBuilder, StringArray,
    StringBuilder, StringViewArray, UInt64Array,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF};
use serde::de::IgnoredAny;

use super::value::{RawChild, RawJson, excerpt};
use super::{children, index, scan, union};
use crate::cast::table::decoded;
use crate::errors::{invalid_json, wrong_argument_type};
use crate::polymorphic_function::{Call, polymorphic_udf};

pub(super) fn functions() -> [ScalarUDF; 10] {
    [
        json_get_json(),
        json_as_text(),
        polymorphic_udf(&["json_get"], &[], resolve, |call| union::from_json(&find_json(call)?)),
        polymorphic_udf(&["json_get_array"], &[], resolve, |call| {
            list_children(call, '[', |(_, element)| Cow::Borrowed(element.0))
        }),
        polymorphic_udf(&["json_get_bool"], &[], resolve, |call| {
            let values = convert(call, |value| Ok(value.text()?.and_then(|it| it.parse().ok())))?;
            Ok(Arc::new(BooleanArray::from(values)))
        }),
        polymorphic_udf(&["json_get_float"], &[], resolve, |call| {
            let values = convert(call, |value| Ok(value.text()?.and_then(|it| it.parse().ok())))?;
            Ok(Arc::new(Float64Array::from(values)))
        }),
        polymorphic_udf(&["json_get_int"], &[], resolve, |call| {
            Ok(Arc::new(Int64Array::from(convert(call, to_integer)?)))
        }),
        polymorphic_udf(&["json_get_str"], &[], resolve, |call| {
            let values = convert(call, |value| {
                if value.0.starts_with('"') {
                    Ok(value.text()?.map(Cow::into_owned))
                } else {
                    Ok(None)
                }
            })?;
            Ok(Arc::new(StringArray::from(values)))
        }),
        polymorphic_udf(&["json_length", "json_len"], &[], resolve, |call| {
            if let Some(lengths) = children::count(call.args) {
                return Ok(lengths);
            }
            let lengths = convert(call, |value| Ok(value.children()?.map(|it| it.len() as u64)))?;
            Ok(Arc::new(UInt64Array::from(lengths)))
        }),
        polymorphic_udf(&["json_object_keys", "json_keys"], &[], resolve, |call| {
            match children::list_keys(call.args) {
                Some(keys) => Ok(keys),
                None => list_children(call, '{', |(key, _)| key.unwrap_or_default()),
            }
        }),
    ]
}

pub(super) fn json_get_json() -> ScalarUDF {
    polymorphic_udf(&["json_get_json"], &[], resolve, |call| Ok(Arc::new(find_json(call)?)))
}

pub(super) fn json_as_text() -> ScalarUDF {
    polymorphic_udf(&["json_as_text"], &[], resolve, |call| {
        Ok(Arc::new(find(call.args, call.row_count, true)?))
    })
}

fn resolve(function: &str, types: &[DataType]) -> Result<DataType> {
    let is_text = |given: &DataType| decoded(given).is_string() || given.is_null();
    if !is_text(&types[0]) && !union::is_union(&types[0]) {
        return Err(wrong_argument_type(function, "JSON or a string", &types[0]).into());
    }
    if let Some(step) = types[1..].iter().find(|it| !is_text(it) && !decoded(it).is_integer()) {
        return Err(wrong_argument_type(function, "keys or indexes", step).into());
    }
    Ok(match function {
        "json_get" => union::data_type(),
        "json_get_array" | "json_object_keys" => DataType::new_list(DataType::Utf8, true),
        "json_get_bool" => DataType::Boolean,
        "json_get_float" => DataType::Float64,
        "json_get_int" => DataType::Int64,
        "json_length" => DataType::UInt64,
        _ => DataType::Utf8,
    })
}

fn find_json(call: &Call<'_>) -> Result<StringArray> {
    find(call.args, call.row_count, false)
}

fn find(args: &[ColumnarValue], row_count: usize, unquotes: bool) -> Result<StringArray> {
    match index::extract(args, unquotes) {
        Some(found) => Ok(found),
        None => find_in_rows(args, row_count, unquotes),
    }
}

/// The general way, for any arguments and documents of any depth.
pub(super) fn find_in_rows(
    args: &[ColumnarValue],
    row_count: usize,
    unquotes: bool,
) -> Result<StringArray> {
    let mut documents = args[0].to_array(row_count)?;
    if union::is_union(documents.data_type()) {
        documents = union::to_json(&documents)?;
    }
    let steps = args[1..].iter().map(|step| Steps::new(step, row_count));
    let steps = steps.collect::<Result<Vec<_>>>()?;
    let documents = cast(&documents, &DataType::Utf8View)?;
    let mut found = StringBuilder::with_capacity(row_count, 8 * row_count);
    for (row, document) in documents.as_string_view().iter().enumerate() {
        let mut value = document.map(validate).transpose()?;
        for step in &steps {
            value = value.map(|parent| step.follow(parent, row)).transpose()?.flatten();
        }
        match value {
            Some(value) if unquotes => found.append_option(value.text()?),
            _ => found.append_option(value.map(|value| value.0)),
        }
    }
    Ok(found.finish())
}

/// One step of the path of each row.
struct Steps {
    words: StringViewArray,
    /// An integer is no key of an object, but a string may spell an index.
    are_integers: bool,
}

impl Steps {
    fn new(argument: &ColumnarValue, row_count: usize) -> Result<Self> {
        let words = cast(&argument.to_array(row_count)?, &DataType::Utf8View)?;
        let are_integers = decoded(&argument.data_type()).is_integer();
        Ok(Steps { words: words.as_string_view().clone(), are_integers })
    }

    /// A negative index counts from the end.
    fn follow<'a>(&self, parent: RawJson<'a>, row: usize) -> Result<Option<RawJson<'a>>> {
        if self.words.is_null(row) || self.are_integers && !parent.0.starts_with('[') {
            return Ok(None);
        }
        let word = self.words.value(row);
        let children = parent.children()?.unwrap_or_default();
        let position = match word.parse::<isize>() {
            _ if parent.0.starts_with('{') => {
                children.iter().position(|(key, _)| key.as_deref() == Some(word))
            }
            Ok(index @ ..0) => children.len().checked_add_signed(index),
            Ok(index) => Some(index.unsigned_abs()),
            Err(_) => None,
        };
        Ok(position.and_then(|position| children.get(position)).map(|(_, child)| *child))
    }
}

fn validate(text: &str) -> Result<RawJson<'_>> {
    if !scan::accepts(text)
        && let Err(error) = serde_json::from_str::<IgnoredAny>(text)
        && !is_valid_with_non_finite_numbers(text)
    {
        return Err(invalid_json(&excerpt(text), &error)
            .hint("to get NULL for such values: CASE WHEN json_valid(x) THEN x -> 'a' END")
            .into());
    }
    Ok(RawJson(text.trim_ascii()))
}

/// Python writes NaN and Infinity without quotes, and the reader of JSON files keeps them in its
/// JSON values.
fn is_valid_with_non_finite_numbers(text: &str) -> bool {
    let words = ["NaN", "-Infinity", "Infinity"];
    scan::accepts(&words.iter().fold(text.to_string(), |text, word| text.replace(word, " null")))
}

/// Applies a function to the value that each row has at its path.
fn convert<T>(
    call: &Call<'_>,
    change: fn(RawJson<'_>) -> Result<Option<T>>,
) -> Result<Vec<Option<T>>> {
    let found = find_json(call)?;
    found.iter().map(|json| json.map_or(Ok(None), |json| change(RawJson(json)))).collect()
}

/// A number such as `2.0` or `1e3` is an integer too, as far as a DOUBLE is exact.
fn to_integer(value: RawJson<'_>) -> Result<Option<i64>> {
    const EXACT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let whole = || {
        let number = value.0.parse::<f64>().ok()?;
        (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)
    };
    Ok(value.text()?.and_then(|text| text.parse().ok()).or_else(whole))
}

/// A string for each child of the values that begin with `bracket`.
fn list_children(
    call: &Call<'_>,
    bracket: char,
    describe: for<'a> fn(RawChild<'a>) -> Cow<'a, str>,
) -> Result<ArrayRef> {
    let mut lists = ListBuilder::with_capacity(StringBuilder::new(), call.row_count);
    for json in &find_json(call)? {
        let parent = json.filter(|json| json.starts_with(bracket)).map(RawJson);
        let children = parent.map(RawJson::children).transpose()?.flatten();
        lists.append_option(children.map(|all| all.into_iter().map(|it| Some(describe(it)))));
    }
    Ok(Arc::new(lists.finish()))
}
