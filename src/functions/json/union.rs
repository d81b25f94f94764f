//! The union of the JSON types, which `json_get` returns, and its conversions.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, NullArray, StringArray,
    UnionArray,
};
use datafusion::arrow::compute::{cast, interleave};
use datafusion::arrow::datatypes::{DataType, Field, UnionFields, UnionMode};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, ScalarUDF};

use super::getters::json_as_text;
use super::value::RawJson;
use crate::cast::nested_to_string;
use crate::errors::wrong_argument_type;
use crate::polymorphic_function::polymorphic_udf;

/// The type IDs of the members.
#[derive(Clone, Copy, PartialEq)]
enum Member {
    Null,
    Bool,
    Int,
    Float,
    Str,
    Array,
    Object,
}

static FIELDS: LazyLock<UnionFields> = LazyLock::new(|| {
    let members = [
        (Member::Null, "null", DataType::Null),
        (Member::Bool, "bool", DataType::Boolean),
        (Member::Int, "int", DataType::Int64),
        (Member::Float, "float", DataType::Float64),
        (Member::Str, "str", DataType::Utf8),
        (Member::Array, "array", DataType::Utf8),
        (Member::Object, "object", DataType::Utf8),
    ];
    let field = |(member, name, data_type): (Member, &str, DataType)| {
        (member as i8, Arc::new(Field::new(name, data_type, member == Member::Null)))
    };
    members.into_iter().map(field).collect()
});

pub(super) fn data_type() -> DataType {
    DataType::Union(FIELDS.clone(), UnionMode::Sparse)
}

/// Whether a type is this union, whatever metadata a file has given its members.
pub fn is_union(given: &DataType) -> bool {
    let DataType::Union(fields, UnionMode::Sparse) = given else { return false };
    let describe = |(id, field): (i8, &Arc<Field>)| (id, field.name().clone());
    fields.iter().map(describe).eq(FIELDS.iter().map(describe))
}

/// The text of such a value, which a cast of it reads.
pub fn unquote(value: Expr) -> Expr {
    json_as_text().call(vec![value])
}

pub(super) fn functions() -> [ScalarUDF; 2] {
    [
        polymorphic_udf(
            &["json_from_scalar", "scalar_to_json"],
            &[1],
            |function, types| {
                if types[0].is_nested() {
                    return Err(wrong_argument_type(function, "a scalar", &types[0]).into());
                }
                Ok(data_type())
            },
            |call| {
                let json = cast(&nested_to_string::json(&call.array(0)?)?, &DataType::Utf8)?;
                from_json(json.as_string())
            },
        ),
        polymorphic_udf(
            &["json_union_to_text"],
            &[1],
            |function, types| {
                if !is_union(&types[0]) {
                    return Err(
                        wrong_argument_type(function, "a result of json_get", &types[0]).into()
                    );
                }
                Ok(DataType::Utf8View)
            },
            |call| to_json(&call.array(0)?),
        ),
    ]
}

fn member_of(json: &str) -> Member {
    match json.as_bytes().first() {
        None | Some(b'n') => Member::Null,
        Some(b't' | b'f') => Member::Bool,
        Some(b'"') => Member::Str,
        Some(b'[') => Member::Array,
        Some(b'{') => Member::Object,
        _ if json.parse::<i64>().is_ok() => Member::Int,
        _ => Member::Float,
    }
}

/// From valid JSON without surrounding spaces.
pub(super) fn from_json(values: &StringArray) -> Result<ArrayRef> {
    let members = Vec::from_iter(values.iter().map(|json| json.map_or(Member::Null, member_of)));
    let only = |wanted: Member| {
        values.iter().zip(&members).map(move |(json, member)| json.filter(|_| *member == wanted))
    };
    let strings = only(Member::Str).map(|json| json.map_or(Ok(None), |it| RawJson(it).text()));
    let children: Vec<ArrayRef> = vec![
        Arc::new(NullArray::new(values.len())),
        Arc::new(BooleanArray::from_iter(only(Member::Bool).map(|it| Some(it? == "true")))),
        Arc::new(Int64Array::from_iter(only(Member::Int).map(|it| it?.parse().ok()))),
        Arc::new(Float64Array::from_iter(only(Member::Float).map(|it| it?.parse().ok()))),
        Arc::new(strings.collect::<swath_common::error::Result<StringArray>>()?),
        Arc::new(StringArray::from_iter(only(Member::Array))),
        Arc::new(StringArray::from_iter(only(Member::Object))),
    ];
    let type_ids = members.iter().map(|member| *member as i8).collect();
    Ok(Arc::new(UnionArray::try_new(FIELDS.clone(), type_ids, None, children)?))
}

/// A null of JSON gives NULL, because the union does not tell it from a missing value.
pub(super) fn to_json(values: &ArrayRef) -> Result<ArrayRef> {
    let values = values.as_union();
    let mut children = Vec::new();
    for (id, _) in FIELDS.iter() {
        let child = values.child(id);
        let is_json = id == Member::Array as i8 || id == Member::Object as i8;
        let json = if is_json { Arc::clone(child) } else { nested_to_string::json(child)? };
        children.push(cast(&json, &DataType::Utf8View)?);
    }
    let children = Vec::from_iter(children.iter().map(AsRef::as_ref));
    let ids = values.type_ids().iter().enumerate();
    let rows = Vec::from_iter(ids.map(|(row, id)| (usize::from(id.unsigned_abs()), row)));
    Ok(interleave(&children, &rows)?)
}
