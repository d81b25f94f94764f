//! Typed literals: an Arrow value as a constant expression of the same type and value.
//!
//! A primitive value is written as a string or an integer that converts back to it exactly, inside
//! `arrow_cast`. A value whose plain literal already has its type gets no cast, so that it also
//! works where only a literal is accepted, such as in a location.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNanoType, IntervalUnit};
use datafusion::common::ScalarValue;
use datafusion::sql::sqlparser::ast::{Expr, Value};
use swath_common::sql_type::sql_type_name;

use crate::ast::build;

/// The error says why a value has no literal.
type Result<T> = std::result::Result<T, String>;

pub(super) fn typed_literal(value: &ScalarValue) -> Result<Expr> {
    if value.is_null() {
        return cast_to(build::null(), &value.data_type());
    }
    if let ScalarValue::Decimal128(Some(digits), precision, _) = value
        && digits.unsigned_abs().checked_ilog10().is_some_and(|log| log >= u32::from(*precision))
    {
        return Err(format!("the value does not fit {}", sql_type_name(&value.data_type())));
    }
    literal_at(&value.to_array().map_err(|error| error.to_string())?, 0)
}

fn literal_at(array: &ArrayRef, row: usize) -> Result<Expr> {
    let value = decode(array.slice(row, 1))?;
    let data_type = value.data_type();
    if value.logical_null_count() > 0 {
        return cast_to(build::null(), data_type);
    }
    match data_type {
        DataType::Struct(fields) if !fields.is_empty() => {
            let mut arguments = Vec::new();
            for (field, column) in fields.iter().zip(value.as_struct().columns()) {
                arguments.extend([build::text(field.name()), literal_at(column, 0)?]);
            }
            Ok(build::call("named_struct", arguments))
        }
        DataType::Map(..) => {
            let entries = value.as_map().value(0);
            let lists = entries.columns().iter().map(list_literal);
            Ok(build::call("map", lists.collect::<Result<Vec<_>>>()?))
        }
        DataType::List(_) => list_literal(&value.as_list::<i32>().value(0)),
        DataType::LargeList(_) => list_literal(&value.as_list::<i64>().value(0)),
        DataType::ListView(_) => list_literal(&value.as_list_view::<i32>().value(0)),
        DataType::LargeListView(_) => list_literal(&value.as_list_view::<i64>().value(0)),
        DataType::FixedSizeList(..) => list_literal(&value.as_fixed_size_list().value(0)),
        _ => {
            let plain = plain_literals(&value)?.pop().unwrap_or_else(build::null);
            if needs_cast(data_type) { cast_to(plain, data_type) } else { Ok(plain) }
        }
    }
}

fn list_literal(items: &ArrayRef) -> Result<Expr> {
    let items = decode(items.slice(0, items.len()))?;
    let list_type = DataType::new_list(items.data_type().clone(), true);
    if items.is_empty() {
        return cast_to(build::array([]), &list_type);
    }
    // A list literal cannot mix BLOBs with an untyped NULL.
    if items.data_type().is_nested() || items.data_type().is_binary() {
        let literals = (0..items.len()).map(|row| literal_at(&items, row));
        return Ok(build::array(literals.collect::<Result<Vec<_>>>()?));
    }
    let list = build::array(plain_literals(&items)?);
    match needs_cast(items.data_type()) || items.null_count() == items.len() {
        true => cast_to(list, &list_type),
        false => Ok(list),
    }
}

/// Removes encodings, and converts the narrow kinds of interval to the one that SQL uses.
fn decode(array: ArrayRef) -> Result<ArrayRef> {
    let target = match array.data_type() {
        DataType::Dictionary(_, values) => values.as_ref().clone(),
        DataType::RunEndEncoded(_, values) => values.data_type().clone(),
        DataType::Interval(_) => DataType::Interval(IntervalUnit::MonthDayNano),
        _ => return Ok(array),
    };
    convert(&array, &target)
}

fn convert(array: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    cast_with_options(array, target, &options).map_err(|error| error.to_string())
}

fn needs_cast(data_type: &DataType) -> bool {
    !data_type.is_string()
        && !matches!(data_type, DataType::Boolean | DataType::Int64 | DataType::Binary)
}

fn cast_to(expr: Expr, data_type: &DataType) -> Result<Expr> {
    if data_type.is_null() {
        return Ok(expr);
    }
    let name = data_type.to_string();
    match name.parse::<DataType>() {
        Ok(parsed) if sql_type_name(&parsed) == sql_type_name(data_type) => {
            Ok(build::call("arrow_cast", [expr, build::text(name)]))
        }
        _ => Err(unsupported(data_type)),
    }
}

/// Literals of one kind that a cast converts to the values of a primitive array.
fn plain_literals(array: &ArrayRef) -> Result<Vec<Expr>> {
    fn each<T>(values: impl Iterator<Item = Option<T>>, make: impl Fn(T) -> Expr) -> Vec<Expr> {
        values.map(|value| value.map_or_else(build::null, &make)).collect()
    }
    let data_type = array.data_type();
    let strings = |strings: ArrayRef| each(strings.as_string::<i64>().iter(), build::text);
    let numbers = |array: &ArrayRef| -> Result<Vec<Expr>> {
        let digits = convert(array, &DataType::LargeUtf8)?;
        let number = |text: &str| build::signed_number(text).unwrap_or_else(build::null);
        Ok(each(digits.as_string::<i64>().iter(), number))
    };
    let exactly_as = |other: DataType| {
        let converted = convert(array, &other).ok()?;
        (convert(&converted, data_type).ok()?.to_data() == array.to_data()).then_some(converted)
    };
    Ok(match data_type {
        DataType::Null => vec![build::null(); array.len()],
        DataType::Boolean => each(array.as_boolean().iter(), build::boolean),
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => {
            each(convert(array, &DataType::LargeBinary)?.as_binary::<i64>().iter(), |bytes| {
                let digits = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                Expr::Value(Value::HexStringLiteral(digits).into())
            })
        }
        DataType::Interval(_) => {
            each(array.as_primitive::<IntervalMonthDayNanoType>().iter(), |interval| {
                let (months, days, nanos) = (interval.months, interval.days, interval.nanoseconds);
                build::text(format!("{months} months {days} days {nanos} nanoseconds"))
            })
        }
        _ if data_type.is_integer() => numbers(array)?,
        _ if data_type.is_string() || data_type.is_floating() => {
            strings(convert(array, &DataType::LargeUtf8)?)
        }
        _ => match exactly_as(DataType::LargeUtf8) {
            Some(converted) => strings(converted),
            // Such as a duration, or a timestamp whose zone had an offset with seconds.
            None if data_type.is_temporal() => {
                numbers(&exactly_as(DataType::Int64).ok_or_else(|| invalid(data_type))?)?
            }
            None if data_type.is_numeric() => return Err(invalid(data_type)),
            None => return Err(unsupported(data_type)),
        },
    })
}

fn invalid(data_type: &DataType) -> String {
    format!("the value is not a valid {}", sql_type_name(data_type))
}

fn unsupported(data_type: &DataType) -> String {
    format!("the type {} is not supported", sql_type_name(data_type))
}
