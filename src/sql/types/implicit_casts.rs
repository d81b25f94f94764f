//! The implicit casts of single operands: those that a signature, a condition or arithmetic needs.
//! Values that need one type among them are unified instead (`binder/expr/unify.rs`).
//!
//! | From | To | Where |
//! |---|---|---|
//! | A dictionary | The type of its values | Arguments, operands |
//! | A string literal, a VARIANT | The type that its use needs | Arguments, operands, conditions |
//! | A number | BOOLEAN | Conditions |
//! | BOOLEAN | BIGINT | Arguments of aggregates |
//! | DECIMAL | DOUBLE | Arguments |
//! | Another integer, a DECIMAL without a fraction | BIGINT | Arguments |
//! | A difference of timestamps or dates | INTERVAL | Arguments |
//! | DATE | TIMESTAMP | Arguments |
//!
//! Dictionaries aside, an argument is cast only if the function accepts the call in no other way.

use std::sync::Arc;

use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, DecimalType, Field, FieldRef, IntervalUnit, TimeUnit,
};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::type_coercion::functions::{UDFCoercionExt, fields_with_udf};
use datafusion::logical_expr::{
    AggregateUDF, BinaryExpr, Expr, ExprSchemable, Operator, TypeSignature, cast, lit,
};
use swath_functions::cast::implicit;
use swath_functions::cast::table::decoded;
use swath_functions::json::unquote;
use swath_functions::registry::sees_encoding;

use super::string_literals::number_type;

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
/// How many combinations of argument types are tried.
const CANDIDATES_MAX: usize = 256;

pub(crate) fn string_literal(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

pub(crate) fn is_null_literal(expr: &Expr) -> bool {
    implicit::as_written(expr).as_literal() == Some(&ScalarValue::Null)
}

/// Whether a value is the content of a VARIANT, which takes the type that its use needs.
fn is_unquoted(value: &Expr) -> bool {
    matches!(value, Expr::ScalarFunction(call) if call.name() == unquote::NAME)
}

pub(crate) fn cast_implicitly(value: Expr, target: DataType) -> Expr {
    nearest_double(&value, &target).unwrap_or_else(|| implicit::cast(value, target))
}

/// The cast of a decimal literal to DOUBLE. Arrow's divides, and so rounds twice.
pub(crate) fn nearest_double(value: &Expr, target: &DataType) -> Option<Expr> {
    let text = match value.as_literal().filter(|_| *target == DataType::Float64)? {
        ScalarValue::Decimal128(Some(value), precision, scale) => {
            Decimal128Type::format_decimal(*value, *precision, *scale)
        }
        ScalarValue::Decimal256(Some(value), precision, scale) => {
            Decimal256Type::format_decimal(*value, *precision, *scale)
        }
        _ => return None,
    };
    text.parse::<f64>().ok().map(lit)
}

/// Casts a dictionary to its values, so that no operation has to know the encoding.
pub(crate) fn decode(value: &mut Expr, schema: &DFSchema) {
    // An operator returns no dictionary, and the type of a long chain is slow to find.
    if !matches!(value, Expr::BinaryExpr(_) | Expr::Literal(..))
        && let Ok(encoded @ (DataType::Dictionary(..) | DataType::RunEndEncoded(..))) =
            value.get_type(schema)
    {
        let values = decoded(&encoded);
        let target = if values.is_string() { DataType::Utf8View } else { values.clone() };
        *value = implicit::cast(std::mem::take(value), target);
    }
}

/// The arguments of `grouping` only name keys.
pub(crate) fn decode_arguments(function: &str, args: &mut [Expr], schema: &DFSchema) {
    if !sees_encoding(function) && function != "grouping" {
        args.iter_mut().for_each(|arg| decode(arg, schema));
    }
}

/// The types to which a value can be cast implicitly, the nearest first.
fn targets(value: &Expr, value_type: &DataType, schema: &DFSchema) -> Vec<DataType> {
    use DataType::{Date32, Decimal128, Duration, Float64, Int64};
    match (string_literal(value), value_type) {
        (Some(text), _) if text.parse::<i64>().is_ok() => vec![Int64, Float64],
        (Some(text), _) if text.parse::<f64>().is_ok() => vec![Float64],
        (Some(text), _) if text.parse::<chrono::NaiveDate>().is_ok() => vec![Date32, TIMESTAMP],
        (Some(text), _) => [TIMESTAMP, INTERVAL]
            .into_iter()
            .filter(|target| ScalarValue::from(text).cast_to(target).is_ok())
            .collect(),
        _ if is_unquoted(value) => vec![Float64, Int64, TIMESTAMP, DataType::Boolean],
        (_, Decimal128(_, 0)) => vec![Int64, Float64],
        (_, decimal) if decimal.is_decimal() => vec![Float64],
        (_, integer) if integer.is_integer() && *integer != Int64 => vec![Int64],
        (_, Duration(_)) => vec![INTERVAL],
        (_, Date32) => vec![TIMESTAMP],
        _ if elapsed_time(value, schema).is_some() => vec![Duration(TimeUnit::Microsecond)],
        _ => Vec::new(),
    }
}

/// A difference of dates, which counts days, as a difference of timestamps. A date plus an interval
/// is a TIMESTAMP in other systems, so queries written for them expect this.
pub(crate) fn elapsed_time(value: &Expr, schema: &DFSchema) -> Option<Expr> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Minus, right }) = value else {
        return None;
    };
    let timestamp = |days: &Expr| {
        let Expr::Cast(wide) = days else { return None };
        let Expr::Cast(date) = wide.expr.as_ref() else { return None };
        (wide.field.data_type().is_integer()
            && date.expr.get_type(schema).ok()? == DataType::Date32)
            .then(|| cast(date.expr.as_ref().clone(), TIMESTAMP))
    };
    Some(timestamp(left)? - timestamp(right)?)
}

/// Casts as few arguments as a function needs. If no casts help, the analyzer reports the call.
pub(crate) fn match_signature(
    function: &impl UDFCoercionExt,
    args: &mut [Expr],
    schema: &DFSchema,
) -> Result<()> {
    if matches!(
        function.signature().type_signature,
        TypeSignature::Any(_) | TypeSignature::VariadicAny
    ) {
        return Ok(());
    }
    // An argument that is invalid is reported later.
    let Ok(given) = args.iter().map(|arg| arg.get_type(schema)).collect::<Result<Vec<_>>>() else {
        return Ok(());
    };
    if accepts(function, &given) {
        return Ok(());
    }
    let mut candidates = vec![(0, given.clone())];
    for (position, arg) in args.iter().enumerate() {
        let before = candidates.len();
        for target in targets(arg, &given[position], schema) {
            for index in 0..before.min(CANDIDATES_MAX.saturating_sub(candidates.len())) {
                let (cast_count, mut types) = candidates[index].clone();
                types[position] = target.clone();
                candidates.push((cast_count + 1, types));
            }
        }
    }
    candidates.sort_by_key(|(cast_count, _)| *cast_count);
    candidates
        .iter()
        .find(|(_, types)| accepts(function, types))
        .map_or(Ok(()), |(_, types)| cast_all(args, types, schema))
}

/// [`match_signature`], and `sum(x > 0)` counts rows.
pub(crate) fn match_aggregate(
    function: &AggregateUDF,
    args: &mut [Expr],
    schema: &DFSchema,
) -> Result<()> {
    if matches!(args, [only] if only.get_type(schema).is_ok_and(|it| it == DataType::Boolean))
        && !accepts(function, &[DataType::Boolean])
    {
        return cast_all(args, &[DataType::Int64], schema);
    }
    match_signature(function, args, schema)
}

fn accepts(function: &impl UDFCoercionExt, types: &[DataType]) -> bool {
    let fields: Vec<FieldRef> =
        types.iter().map(|arg_type| Arc::new(Field::new("", arg_type.clone(), true))).collect();
    fields_with_udf(&fields, function).is_ok()
}

fn cast_all(values: &mut [Expr], types: &[DataType], schema: &DFSchema) -> Result<()> {
    for (value, target) in values.iter_mut().zip(types) {
        if value.get_type(schema)? != *target {
            let elapsed = elapsed_time(value, schema).filter(|_| target.is_temporal());
            let known = elapsed.or_else(|| nearest_double(value, target));
            *value = known.unwrap_or_else(|| cast(std::mem::take(value), target.clone()));
        }
    }
    Ok(())
}

/// A value as a condition. A number is true unless it is 0.
pub(crate) fn to_condition(value: Expr, schema: &DFSchema) -> Expr {
    match &value {
        // Finding the type of a long chain again for each link would take quadratic time.
        Expr::BinaryExpr(BinaryExpr { op, .. })
            if op.is_logic_operator() || swath_plan::inspect::compares(*op) =>
        {
            value
        }
        text if string_literal(text).is_some() || is_unquoted(text) => {
            cast(value, DataType::Boolean)
        }
        number if number.get_type(schema).is_ok_and(|value_type| value_type.is_numeric()) => {
            value.not_eq(lit(0_i64))
        }
        _ => value,
    }
}

/// Gives a type to a string literal in arithmetic: an interval beside a time, a number beside a
/// number.
pub(crate) fn type_operand(literal: &mut Expr, other: &Expr, schema: &DFSchema) {
    if is_unquoted(literal) {
        let is_time = other.get_type(schema).is_ok_and(|it| it.is_temporal());
        *literal = cast(literal.clone(), if is_time { TIMESTAMP } else { DataType::Float64 });
    }
    let Some(text) = string_literal(literal) else { return };
    let target = match other.get_type(schema) {
        Ok(value_type) if value_type.is_numeric() => number_type(text),
        Ok(DataType::Date32) if text.parse::<chrono::NaiveDate>().is_ok() => Some(DataType::Date32),
        Ok(value_type) if value_type.is_temporal() && text.ends_with(char::is_alphabetic) => {
            Some(INTERVAL)
        }
        _ => None,
    };
    if let Some(value) = target.and_then(|target| ScalarValue::from(text).cast_to(&target).ok()) {
        *literal = lit(value);
    }
}
