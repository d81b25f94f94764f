//! The warning about a value that the cast of its assignment rounds.
//!
//! The check passes its value on to that cast, so a volatile expression is evaluated once. Values
//! are judged as they print, by the rules for the fields of text files.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::{cast, filter, is_not_null};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, ScalarUDF, lit};
use swath_common::nested_types::{
    element_of, fields_of, list_item, map_scalar_types, trim_elements,
};
use swath_common::notes::NoteKind;
use swath_common::sql_type::sql_type_name;
use swath_common::values::parse::{DateOrder, Notation};
use swath_common::values::rounding::{may_round, rounds_moment, rounds_number};

use super::from_string::cast_array;
use super::table::{decoded, field_pairs};
use crate::polymorphic_function::{Call, polymorphic_udf};

pub(crate) const NAME: &str = "swath_check_rounding";

/// A value of the type `given`, with a warning if a cast to the type of `column` rounds it.
pub fn call(value: Expr, given: &DataType, column: &Field) -> Result<Expr> {
    if !may_round_part(given, column.data_type()) {
        return Ok(value);
    }
    let typed_null = lit(ScalarValue::try_from(column.data_type())?);
    Ok(function().call(vec![value, typed_null, lit(column.name().as_str())]))
}

/// Whether a cast can round a value or one of its elements.
pub fn may_round_part(from: &DataType, to: &DataType) -> bool {
    let (from, to) = (decoded(from), decoded(to));
    if let Some((from, to)) = element_of(from).zip(element_of(to)) {
        return may_round_part(from, to);
    }
    match to {
        _ if from.is_nested() => field_pairs(from, to).into_iter().any(|(source, target)| {
            may_round_part(fields_of(from)[source].data_type(), fields_of(to)[target].data_type())
        }),
        _ if to.is_nested() => from.is_string() && may_round_part(&with_strings(to), to),
        DataType::Boolean => from.is_numeric(),
        DataType::Timestamp(..) if from.is_string() => true,
        _ => may_round(from, to) || from.is_string() && to.is_numeric(),
    }
}

fn with_strings(nested: &DataType) -> DataType {
    map_scalar_types(nested, &|_| DataType::Utf8View)
}

pub(crate) fn function() -> ScalarUDF {
    polymorphic_udf(&[NAME], &[3], |_, types| Ok(types[0].clone()), check)
}

fn check(call: &Call<'_>) -> Result<ArrayRef> {
    let (values, to) = (call.array(0)?, call.args[1].data_type());
    if let Some(notes) = call.bounds.notes()
        && has_rounded(&values, &to)?
    {
        let name = ScalarValue::try_from_array(&call.args[2].to_array(1)?, 0)?;
        let message = format!(
            "rounded values to assign them to `{name}`, which has the type {}; if that is \
             intended, add a cast",
            sql_type_name(&to)
        );
        notes.add(NoteKind::Rounded, message);
    }
    Ok(values)
}

fn has_rounded(values: &ArrayRef, to: &DataType) -> Result<bool> {
    let (from, to) = (decoded(values.data_type()), decoded(to));
    if !may_round_part(from, to) {
        return Ok(false);
    }
    // The elements of a NULL are arbitrary.
    let values = filter(&cast(values, from)?, &is_not_null(values)?)?;
    if let Some((item, to)) = list_item(from).zip(element_of(to)) {
        let lists = cast(&values, &DataType::LargeList(item.clone()))?;
        let lists = lists.as_list::<i64>();
        return has_rounded(&trim_elements(lists.offsets(), lists.values().as_ref()).1, to);
    }
    if from.is_nested() {
        let rows = match values.as_map_opt() {
            Some(maps) => trim_elements(maps.offsets(), maps.entries()).1,
            None => values.clone(),
        };
        for (source, target) in field_pairs(from, to) {
            if has_rounded(rows.as_struct().column(source), fields_of(to)[target].data_type())? {
                return Ok(true);
            }
        }
        return Ok(false);
    }
    if to.is_nested() {
        return has_rounded(&cast_array(&values, &with_strings(to), true)?, to);
    }
    let (strings, notation) = (cast(&values, &DataType::Utf8View)?, Notation::default());
    let is_zoned = matches!(from, DataType::Timestamp(_, Some(_)));
    let is_rounded = |text: &str| match to {
        DataType::Boolean => text.parse().is_ok_and(|it: f64| it != 0.0 && it != 1.0),
        _ if to.is_numeric() => rounds_number(text.trim().as_bytes(), b'.', to),
        _ => {
            // A date starts at local midnight.
            let offset = text.rfind(['+', '-', 'Z']).filter(|_| is_zoned);
            let local = text[..offset.unwrap_or(text.len())].trim().as_bytes();
            notation.moment(local, DateOrder::Iso).is_some_and(|it| rounds_moment(it, to))
        }
    };
    Ok(strings.as_string_view().iter().flatten().any(is_rounded))
}
