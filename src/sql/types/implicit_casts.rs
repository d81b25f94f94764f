//! Implicit casts beyond those of DataFusion's coercion.
//!
//! | From | To | Where |
//! |---|---|---|
//! | A string literal | The type that its use needs | Arguments, operands, conditions, CASE, VALUES |
//! | A number | BOOLEAN | Conditions |
//! | BOOLEAN | BIGINT | Arguments of aggregates; beside an integer |
//! | A row without field names | The struct beside it | Comparisons, CASE, lists, VALUES |
//! | DECIMAL | DOUBLE | Beside a DOUBLE, also within lists and structs; arguments |
//! | An unsigned integer, a DECIMAL without a fraction | BIGINT | Arguments |
//! | A difference of timestamps or dates | INTERVAL | Arguments, comparisons |
//! | DATE | TIMESTAMP | Arguments |
//!
//! An argument is cast only if the function accepts the call in no other way.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, IntervalUnit, TimeUnit};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::binary::type_union_coercion;
use datafusion::logical_expr::type_coercion::functions::{UDFCoercionExt, fields_with_udf};
use datafusion::logical_expr::{
    AggregateUDF, BinaryExpr, Case, Expr, ExprSchemable, Operator, TypeSignature, cast, lit,
};

use crate::functions::datetime::instant_in_zone;
use crate::functions::registry::{Property, has_property};
use crate::optimizer::analyzer::coercion;

pub(crate) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
/// How many combinations of argument types are tried.
const CANDIDATES_MAX: usize = 256;

pub(crate) fn string_literal(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

pub(crate) fn is_null_literal(expr: &Expr) -> bool {
    expr.as_literal() == Some(&ScalarValue::Null)
}

/// The types to which a value can be cast implicitly, the nearest first.
fn targets(value: &Expr, own: &DataType, schema: &DFSchema) -> Vec<DataType> {
    use DataType::{Date32, Decimal128, Duration, Float64, Int64};
    match (string_literal(value), own) {
        (Some(text), _) if text.parse::<i64>().is_ok() => vec![Int64, Float64],
        (Some(text), _) if text.parse::<f64>().is_ok() => vec![Float64],
        (Some(text), _) if text.parse::<chrono::NaiveDate>().is_ok() => vec![Date32, TIMESTAMP],
        (Some(text), _) => [TIMESTAMP, INTERVAL]
            .into_iter()
            .filter(|target| ScalarValue::from(text).cast_to(target).is_ok())
            .collect(),
        (_, Decimal128(_, 0)) => vec![Int64, Float64],
        (_, decimal) if decimal.is_decimal() => vec![Float64],
        (_, unsigned) if unsigned.is_unsigned_integer() => vec![Int64],
        (_, Duration(_)) => vec![INTERVAL],
        (_, Date32) => vec![TIMESTAMP],
        _ if elapsed_time(value, schema).is_some() => vec![Duration(TimeUnit::Microsecond)],
        _ => Vec::new(),
    }
}

/// A difference of dates, which counts days, as a difference of timestamps. A date plus an interval is
/// a TIMESTAMP in other systems, so queries written for them expect this.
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
    // The type of an argument may be known only after the analyzer has cast its operands.
    let Ok(mut given) = args.iter().map(|arg| arg.get_type(schema)).collect::<Result<Vec<_>>>()
    else {
        return Ok(());
    };
    if let [DataType::List(item), value, ..] = &given[..]
        && has_property(function.name(), Property::SearchesList)
    {
        let (items, value) =
            (with_doubles(item.data_type(), value), with_doubles(value, item.data_type()));
        (given[0], given[1]) = (DataType::List(retyped(item, items)), value);
        cast_all(args, &given, schema)?;
    }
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
    if matches!(args, [only] if only.get_type(schema).is_ok_and(|own| own == DataType::Boolean))
        && !accepts(function, &[DataType::Boolean])
    {
        return cast_all(args, &[DataType::Int64], schema);
    }
    match_signature(function, args, schema)
}

fn accepts(function: &impl UDFCoercionExt, types: &[DataType]) -> bool {
    let fields: Vec<FieldRef> =
        types.iter().map(|own| Arc::new(Field::new("", own.clone(), true))).collect();
    fields_with_udf(&fields, function).is_ok()
}

fn cast_all(values: &mut [Expr], types: &[DataType], schema: &DFSchema) -> Result<()> {
    for (value, target) in values.iter_mut().zip(types) {
        if value.get_type(schema)? != *target {
            let elapsed = elapsed_time(value, schema).filter(|_| target.is_temporal());
            *value = elapsed.unwrap_or_else(|| cast(std::mem::take(value), target.clone()));
        }
    }
    Ok(())
}

/// A value as a condition. A number is true unless it is 0.
pub(crate) fn to_condition(value: Expr, schema: &DFSchema) -> Expr {
    match &value {
        // Finding the type of a long chain again for each link would take quadratic time.
        Expr::BinaryExpr(BinaryExpr { op, .. })
            if op.is_logic_operator() || crate::optimizer::compares(*op) =>
        {
            value
        }
        literal if string_literal(literal).is_some() => cast(value, DataType::Boolean),
        number if number.get_type(schema).is_ok_and(|own| own.is_numeric()) => {
            value.not_eq(lit(0_i64))
        }
        _ => value,
    }
}

/// Turns the string literals among the results of a CASE into numbers, if all the other results are
/// numbers. One literal such as `'n/a'` or `'007'` makes all results strings instead.
pub(crate) fn type_number_literals(results: &mut [Expr], schema: &DFSchema) -> Result<()> {
    let types: Option<Vec<DataType>> =
        results.iter().filter_map(string_literal).map(number_type).collect();
    let Some(types) = types.filter(|types| !types.is_empty()) else { return Ok(()) };
    let mut others = results
        .iter()
        .filter(|result| string_literal(result).is_none() && !is_null_literal(result))
        .peekable();
    if others.peek().is_none()
        || !others.all(|result| result.get_type(schema).is_ok_and(|own| own.is_numeric()))
    {
        return Ok(());
    }
    for (result, target) in
        results.iter_mut().filter(|result| string_literal(result).is_some()).zip(types)
    {
        *result = lit(ScalarValue::from(string_literal(result)).cast_to(&target)?);
    }
    Ok(())
}

/// Gives a type to a string literal in arithmetic: an interval beside a time, a number beside a number.
pub(crate) fn type_operand(literal: &mut Expr, other: &Expr, schema: &DFSchema) {
    let Some(text) = string_literal(literal) else { return };
    let target = match other.get_type(schema) {
        Ok(own) if own.is_numeric() => number_type(text),
        Ok(DataType::Date32) if text.parse::<chrono::NaiveDate>().is_ok() => Some(DataType::Date32),
        Ok(own) if own.is_temporal() && text.ends_with(char::is_alphabetic) => Some(INTERVAL),
        _ => None,
    };
    if let Some(value) = target.and_then(|target| ScalarValue::from(text).cast_to(&target).ok()) {
        *literal = lit(value);
    }
}

/// Casts values that need one type, where DataFusion finds none: a BOOLEAN beside an integer, a row
/// beside a struct, and NULL beside a BLOB.
pub(crate) fn unify_booleans_and_rows(values: &mut [&mut Expr], schema: &DFSchema) {
    let types: Vec<DataType> =
        values.iter().map(|value| value.get_type(schema).unwrap_or(DataType::Null)).collect();
    let is_row = |fields: &Fields| {
        fields.iter().enumerate().all(|(position, field)| *field.name() == format!("c{position}"))
    };
    let integer = types.iter().find(|own| own.is_integer());
    let blob = types.iter().find(|own| own.is_binary());
    let named = types.iter().find(|own| matches!(own, DataType::Struct(fields) if !is_row(fields)));
    for (value, own) in values.iter_mut().zip(&types) {
        let target = match (own, integer, named) {
            _ if let Some(blob) = blob.filter(|_| is_null_literal(value)) => blob.clone(),
            (DataType::Boolean, Some(integer), _) => integer.clone(),
            (DataType::Struct(row), _, Some(DataType::Struct(named)))
                if is_row(row)
                    && row.len() == named.len()
                    && row.iter().all(|field| named.find(field.name()).is_none()) =>
            {
                let fields = row
                    .iter()
                    .zip(named)
                    .map(|(own, other)| own.as_ref().clone().with_name(other.name()));
                DataType::Struct(fields.collect())
            }
            _ => continue,
        };
        **value = cast(std::mem::take(*value), target);
    }
}

/// The type of a number that prints exactly as this string.
fn number_type(text: &str) -> Option<DataType> {
    let digit_count = u8::try_from(text.bytes().filter(u8::is_ascii_digit).count())
        .ok()
        .filter(|count| *count > 0)?;
    let target = match text.split_once('.') {
        Some((_, fraction)) => {
            DataType::Decimal128(digit_count, i8::try_from(fraction.len()).ok()?)
        }
        None => DataType::Int64,
    };
    let printed = ScalarValue::from(text).cast_to(&target).ok()?.cast_to(&DataType::Utf8).ok()?;
    (printed.try_as_str()? == Some(text)).then_some(target)
}

/// Makes an expression report the type that it will have after the analyzer, because operators and
/// casts around it are chosen by that type. DataFusion reports the type of the first result for CASE,
/// and may report DECIMAL where a DOUBLE is involved.
pub(crate) fn with_final_type(mut expr: Expr, schema: &DFSchema) -> Expr {
    match &mut expr {
        Expr::ScalarFunction(call) if has_property(call.name(), Property::UnifiesArguments) => {
            // The first argument of `nvl2` is only tested.
            let skipped = usize::from(call.name() == "nvl2");
            let mut values = Vec::from_iter(call.args.iter_mut().skip(skipped));
            unify_booleans_and_rows(&mut values, schema);
            coercion::agree(&mut values, schema);
            widen_timestamps(&mut values, schema);
        }
        Expr::Case(Case { when_then_expr, else_expr, .. }) => {
            let results = when_then_expr.iter_mut().map(|(_, result)| result).chain(else_expr);
            let mut results: Vec<&mut Expr> = results.map(Box::as_mut).collect();
            unify_booleans_and_rows(&mut results, schema);
            coercion::agree(&mut results, schema);
            widen_timestamps(&mut results, schema);
            let mut types = results
                .iter()
                .map(|result| result.get_type(schema).ok())
                .skip_while(|own| *own == Some(DataType::Null));
            let Some(first) =
                types.next().flatten().filter(|own| own.is_numeric() || own.is_temporal())
            else {
                return expr;
            };
            match types.try_fold(first.clone(), |common, own| type_union_coercion(&common, &own?)) {
                // A branch that never applies. A cast would make the scan read the numbers as they are written.
                Some(text) if text.is_string() => when_then_expr
                    .insert(0, (Box::default(), Box::new(cast(Expr::default(), text)))),
                Some(common) if common != first => return cast(expr, common),
                _ => {}
            }
        }
        _ => {}
    }
    expr
}

/// The type of a literal such as `'9999-12-31'` that a TIMESTAMPTZ in nanoseconds cannot hold.
pub(crate) fn far_timestamp_type(value: &Expr, target: &DataType) -> Option<DataType> {
    let DataType::Timestamp(TimeUnit::Nanosecond, zone @ Some(_)) = target else { return None };
    let literal = if let Expr::Cast(typed) = value { &typed.expr } else { value };
    let parse = |text: &str| string_to_datetime(&chrono::Utc, text).ok();
    let text = string_literal(literal)?;
    let time = parse(text).or_else(|| parse(&instant_in_zone(text, zone.as_deref()?)?))?;
    time.timestamp_nanos_opt()
        .is_none()
        .then(|| DataType::Timestamp(TimeUnit::Microsecond, zone.clone()))
}

/// Casts values to microseconds if one is a literal that the TIMESTAMPTZ of another cannot hold.
fn widen_timestamps(values: &mut [&mut Expr], schema: &DFSchema) {
    let mut types = values.iter().filter_map(|value| value.get_type(schema).ok());
    let Some(narrow) =
        types.find(|own| matches!(own, DataType::Timestamp(TimeUnit::Nanosecond, Some(_))))
    else {
        return;
    };
    if let Some(wide) = values.iter().find_map(|value| far_timestamp_type(value, &narrow)) {
        values.iter_mut().for_each(|value| **value = cast(std::mem::take(*value), wide.clone()));
    }
}

/// The type of a column of a UNION, if its sides are numbers or one is NULL.
pub(crate) fn common_type(left: &DataType, right: &DataType) -> Option<DataType> {
    match (left, right) {
        (DataType::Null, other) | (other, DataType::Null) => Some(other.clone()),
        _ if left.is_numeric() && right.is_numeric() => {
            type_union_coercion(&with_doubles(left, right), &with_doubles(right, left))
        }
        (DataType::Boolean, other) | (other, DataType::Boolean) if other.is_integer() => {
            Some(other.clone())
        }
        _ => None,
    }
}

/// Prepares a column of VALUES. Decimals become doubles wherever another row has one, because DataFusion
/// would choose DECIMAL(30, 15), which holds neither 1e-20 nor 1e30.
pub(crate) fn unify_values(cells: &mut [&mut Expr], schema: &DFSchema) -> Result<()> {
    unify_booleans_and_rows(cells, schema);
    let needs_literals =
        |own: &DataType| own.is_temporal() || own.is_nested() || *own == DataType::Boolean;
    if let Some(target) =
        cells.iter().filter_map(|cell| cell.get_type(schema).ok()).find(needs_literals)
    {
        for cell in cells.iter_mut().filter(|cell| string_literal(cell).is_some()) {
            **cell = cast(std::mem::take(*cell), target.clone());
        }
    }
    let types = cells.iter().map(|cell| cell.get_type(schema)).collect::<Result<Vec<_>>>()?;
    let distinct: BTreeSet<&DataType> = types.iter().collect();
    let widen =
        |own: &DataType| distinct.iter().fold(own.clone(), |own, other| with_doubles(&own, other));
    let targets: HashMap<&DataType, DataType> =
        distinct.iter().map(|own| (*own, widen(own))).collect();
    for (cell, own) in cells.iter_mut().zip(&types).filter(|(_, own)| targets[own] != **own) {
        **cell = cast(std::mem::take(*cell), targets[own].clone());
    }
    Ok(())
}

/// A type with DOUBLE in place of each DECIMAL where the other type has a floating-point number.
fn with_doubles(own: &DataType, other: &DataType) -> DataType {
    let widen = |field: &FieldRef, other: &FieldRef| {
        retyped(field, with_doubles(field.data_type(), other.data_type()))
    };
    match (own, other) {
        (DataType::List(item), DataType::List(other)) => DataType::List(widen(item, other)),
        (DataType::Struct(fields), DataType::Struct(others)) => DataType::Struct(
            fields
                .iter()
                .map(|field| {
                    widen(field, others.find(field.name()).map_or(field, |(_, other)| other))
                })
                .collect(),
        ),
        _ if own.is_decimal() && other.is_floating() => DataType::Float64,
        _ => own.clone(),
    }
}

fn retyped(field: &FieldRef, data_type: DataType) -> FieldRef {
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}
