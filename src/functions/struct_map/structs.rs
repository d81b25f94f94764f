//! Functions on the fields of structs: combining, listing and searching them.
//!
//! Field names compare without regard to case. A struct whose fields are named c0, c1 and so on is
//! a tuple, as `row(1, 2)` builds it.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int32Array, StringArray, StructArray};
use datafusion::arrow::compute::{concat, is_null, nullif};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::ScalarUDF;
use swath_common::comparison_key::comparator;
use swath_common::error::{Error, ErrorCode};

use crate::cast::common_type::{Context, common_type};
use crate::cast::from_string::cast_array;
use crate::errors::wrong_argument_type;
use crate::polymorphic_function::{Call, ListShape, gather, list_of, polymorphic_udf};

const UPDATE: &str = "struct_update";

/// `struct_insert` and `struct_update` get their named arguments as a second struct.
pub(crate) fn functions() -> [ScalarUDF; 6] {
    [
        polymorphic_udf(&["struct_concat"], &[], combined_type, combine),
        polymorphic_udf(&["struct_insert"], &[2], combined_type, combine),
        polymorphic_udf(&[UPDATE], &[2], combined_type, combine),
        polymorphic_udf(
            &["struct_keys"],
            &[1],
            |name, types| unless_null(name, &types[0], |_| list_of(DataType::Utf8)),
            list_keys,
        ),
        polymorphic_udf(
            &["struct_values"],
            &[1],
            |name, types| unless_null(name, &types[0], |all| DataType::Struct(numbered(all))),
            to_tuple,
        ),
        polymorphic_udf(
            &["struct_position", "struct_indexof"],
            &[2],
            |name, types| unless_null(name, &types[0], |_| DataType::Int32),
            find_position,
        ),
    ]
}

fn fields_of<'a>(function: &str, argument: &'a DataType) -> Result<&'a Fields> {
    match argument {
        DataType::Struct(fields) => Ok(fields),
        other => Err(wrong_argument_type(function, "a struct", other).into()),
    }
}

/// The result type for an argument that is a struct; an untyped NULL gives NULL.
fn unless_null(
    function: &str,
    argument: &DataType,
    result: fn(&[FieldRef]) -> DataType,
) -> Result<DataType> {
    match argument {
        DataType::Null => Ok(DataType::Null),
        _ => Ok(result(fields_of(function, argument)?)),
    }
}

/// The same fields as those of a tuple.
fn numbered(fields: &[FieldRef]) -> Fields {
    let rename =
        |(index, field): (usize, &FieldRef)| field.as_ref().clone().with_name(format!("c{index}"));
    fields.iter().enumerate().map(rename).collect()
}

/// The fields of the combination of some structs, and the position of each among all their fields.
fn combine_fields(function: &str, types: &[DataType]) -> Result<(Fields, Vec<usize>)> {
    let mut all: Vec<FieldRef> = Vec::new();
    let mut are_tuples = function != UPDATE;
    for argument in types {
        let fields = fields_of(function, argument)?;
        are_tuples &= *fields == numbered(fields);
        all.extend(fields.iter().map(|field| Arc::new(Field::clone(field).with_nullable(true))));
    }
    if are_tuples {
        return Ok((numbered(&all), (0..all.len()).collect()));
    }
    let replaceable = if function == UPDATE { fields_of(function, &types[0])?.len() } else { 0 };
    let mut chosen: Vec<usize> = Vec::new();
    for (position, field) in all.iter().enumerate() {
        let name = field.name();
        match chosen.iter().position(|other| all[*other].name().eq_ignore_ascii_case(name)) {
            None => chosen.push(position),
            Some(slot) if chosen[slot] < replaceable && position >= replaceable => {
                chosen[slot] = position;
            }
            Some(_) => {
                return Err(Error::sql(format!("`{function}` got the field `{name}` twice"))
                    .with_code(ErrorCode::InvalidParameterValue)
                    .hint("to replace a field: struct_update(s, name := value)")
                    .into());
            }
        }
    }
    Ok((chosen.iter().map(|position| Arc::clone(&all[*position])).collect(), chosen))
}

fn combined_type(function: &str, types: &[DataType]) -> Result<DataType> {
    Ok(DataType::Struct(combine_fields(function, types)?.0))
}

/// The fields of structs as columns, which are NULL where the struct is.
pub(super) fn flatten(structs: &ArrayRef) -> Result<Vec<ArrayRef>> {
    let columns = structs.as_struct().columns();
    if structs.null_count() == 0 {
        return Ok(columns.to_vec());
    }
    let is_absent = is_null(structs)?;
    columns.iter().map(|column| Ok(nullif(column, &is_absent)?)).collect()
}

fn combine(call: &Call<'_>) -> Result<ArrayRef> {
    let types: Vec<DataType> = call.args.iter().map(|arg| arg.data_type()).collect();
    let (fields, chosen) = combine_fields(call.name, &types)?;
    let mut all = Vec::new();
    for index in 0..types.len() {
        all.extend(flatten(&call.array(index)?)?);
    }
    let columns = chosen.iter().map(|position| Arc::clone(&all[*position])).collect();
    Ok(Arc::new(StructArray::try_new_with_length(fields, columns, None, call.row_count)?))
}

fn list_keys(call: &Call<'_>) -> Result<ArrayRef> {
    let structs = call.array(0)?;
    let names: ArrayRef = Arc::new(StringArray::from(structs.as_struct().column_names()));
    let (mut shape, mut positions) = (ListShape::default(), Vec::new());
    for row in 0..structs.len() {
        if structs.is_valid(row) {
            positions.extend((0..names.len()).map(Some));
        }
        shape.end_row(positions.len(), structs.is_valid(row));
    }
    shape.into_lists(gather(&names, positions)?)
}

fn to_tuple(call: &Call<'_>) -> Result<ArrayRef> {
    let DataType::Struct(fields) = call.return_type else {
        return internal_err!("{} returns a struct", call.name);
    };
    let (_, columns, nulls) = call.array(0)?.as_struct().clone().into_parts();
    Ok(Arc::new(StructArray::try_new_with_length(fields.clone(), columns, nulls, call.row_count)?))
}

/// The 1-based position of the first field that is not distinct from a value.
fn find_position(call: &Call<'_>) -> Result<ArrayRef> {
    let (structs, wanted) = (call.array(0)?, call.array(1)?);
    let mut positions: Vec<Option<i32>> = vec![None; call.row_count];
    for (column, position) in structs.as_struct().columns().iter().zip(1..) {
        let matches = not_distinct(column, &wanted)?;
        for (row, found) in positions.iter_mut().enumerate() {
            if found.is_none() && matches[row] && structs.is_valid(row) {
                *found = Some(position);
            }
        }
    }
    Ok(Arc::new(Int32Array::from(positions)))
}

/// `IS NOT DISTINCT FROM`, except that values without a common type differ instead of failing.
fn not_distinct(left: &ArrayRef, right: &ArrayRef) -> Result<Vec<bool>> {
    let row_count = left.len();
    let (left_nulls, right_nulls) = (is_null(left)?, is_null(right)?);
    let both_null = |row: usize| left_nulls.value(row) && right_nulls.value(row);
    let Some(common) = common_type(left.data_type(), right.data_type(), Context::Comparison) else {
        return Ok((0..row_count).map(both_null).collect());
    };
    let (left, right) = (cast_array(left, &common, true)?, cast_array(right, &common, true)?);
    let both = concat(&[left.as_ref(), right.as_ref()])?;
    let (compare, nulls) = (comparator(&both)?, is_null(&both)?);
    let is_equal = |row: usize| !nulls.value(row) && compare(row, row_count + row).is_eq();
    Ok((0..row_count).map(|row| both_null(row) || is_equal(row)).collect())
}
