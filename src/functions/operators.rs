//! Type-dependent operators and functions: overloads that are resolved from the argument types.
//!
//! ```text
//! 5 / 2, 1.0 / 3000000      a DOUBLE, so that division keeps the fraction
//! 5 // 2                    an integer
//! interval * 2              months, days and hours are each multiplied
//! date + 1 hour             a timestamp
//! ceil(9.5), floor(9.5)     a decimal with one more digit; integers are unchanged
//! len(x), length(x)         the characters of a string, or the elements of a list
//! epoch_ms(x)               a timestamp to milliseconds, or milliseconds to a timestamp
//! ```

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, Float64Array, Int64Array, IntervalMonthDayNanoArray};
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Float64Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit, TimeUnit,
};
use datafusion::common::{DFSchema, Result, ScalarValue, internal_err};
use datafusion::functions::math::{ceil, floor};
use datafusion::functions::unicode::character_length;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    BinaryExpr, Cast, ColumnarValue, Expr, ExprSchemable, Operator, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, TryCast, Volatility, binary_expr, cast, lit,
};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use swath_common::error::{Error, ErrorCode};

use super::array_function::udf_with_signature;
use super::array_udf;
use super::cast::from_string;
use super::comparison::keys::KeyFunction;
use super::errors::wrong_argument_type;
use super::list::set_ops;
use super::math::{decimal_division, decimal_product};

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// The custom operator that divides as `/` does in PostgreSQL. It cannot be written in SQL.
pub const POSTGRES_DIVIDE: &str = "/";

/// Plans the operators that DataFusion lacks or defines differently.
#[derive(Debug)]
pub struct OperatorPlanner;

impl ExprPlanner for OperatorPlanner {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if matches!(
            expr.op,
            BinaryOperator::PGRegexMatch
                | BinaryOperator::PGRegexIMatch
                | BinaryOperator::PGRegexNotMatch
                | BinaryOperator::PGRegexNotIMatch
        ) {
            return Ok(super::string::regexp_search::plan_operator(expr, schema));
        }
        if expr.op == BinaryOperator::PGBitwiseShiftLeft {
            let is_wide = |data_type: &DataType| {
                *data_type == DataType::UInt64 || is_integer_decimal(data_type)
            };
            let args = [expr.left, expr.right].map(|arg| cast_to_bigint_if(arg, schema, is_wide));
            return Ok(PlannerResult::Planned(super::string::shift_left().call(args.into())));
        }
        if expr.op == BinaryOperator::PGBitwiseShiftRight {
            let narrow = |arg| cast_to_bigint_if(arg, schema, is_integer_decimal);
            let args = vec![narrow(expr.left), narrow(expr.right)];
            return Ok(PlannerResult::Planned(super::math::shift_right::function().call(args)));
        }
        if matches!(expr.op, BinaryOperator::BitwiseAnd | BinaryOperator::BitwiseOr)
            && [&expr.right, &expr.left].iter().all(|side| {
                side.get_type(schema).is_ok_and(|data_type| is_integer_decimal(&data_type))
            })
        {
            let [left, right] = [expr.left, expr.right].map(|side| cast(side, DataType::Int64));
            return Ok(PlannerResult::Original(RawBinaryExpr { left, op: expr.op, right }));
        }
        if matches!(&expr.op, BinaryOperator::Custom(op) if op == POSTGRES_DIVIDE) {
            let sides = [&expr.left, &expr.right];
            let is_exact = |it: DataType| it.is_integer() || it.is_decimal();
            if sides.iter().all(|side| decimal_division::is_postgres_integer(side, schema)) {
                return plan_integer_division(expr, schema).map(PlannerResult::Planned);
            }
            if sides.iter().all(|side| side.get_type(schema).is_ok_and(is_exact)) {
                let quotient = decimal_division::function().call(vec![expr.left, expr.right]);
                return Ok(PlannerResult::Planned(quotient));
            }
            return self
                .plan_binary_op(RawBinaryExpr { op: BinaryOperator::Divide, ..expr }, schema);
        }
        if expr.op == BinaryOperator::DuckIntegerDivide {
            return plan_integer_division(expr, schema).map(PlannerResult::Planned);
        }
        if matches!(
            expr.op,
            BinaryOperator::AtArrow | BinaryOperator::ArrowAt | BinaryOperator::StringConcat
        ) {
            return Ok(plan_list_operator(expr, schema));
        }
        let is_divided = expr.op == BinaryOperator::Divide;
        let is_shifted = matches!(expr.op, BinaryOperator::Plus | BinaryOperator::Minus);
        if !is_divided && !is_shifted && expr.op != BinaryOperator::Multiply {
            return Ok(PlannerResult::Original(expr));
        }
        // The right operand is typed first, because that is cheap and usually decides. In a long
        // sum, the left operand is a deep tree whose type takes long to compute.
        let Ok(right) = expr.right.get_type(schema) else {
            return Ok(PlannerResult::Original(expr));
        };
        if expr.op == BinaryOperator::Minus
            && right == DataType::UInt64
            && expr.left.get_type(schema).is_ok_and(|left| left == DataType::UInt64)
        {
            // Row numbers are unsigned, but their difference can be negative.
            let signed = |expr| cast(expr, DataType::Decimal128(20, 0));
            let (left, right) = (signed(expr.left), signed(expr.right));
            return Ok(PlannerResult::Planned(binary_expr(left, Operator::Minus, right)));
        }
        // DataFusion would add a date and a time in nanoseconds.
        let is_coarse_time =
            |given: &DataType| is_time(given) && *given != DataType::Time64(TimeUnit::Nanosecond);
        if is_shifted
            && is_coarse_time(&right)
            && expr.left.get_type(schema).is_ok_and(|left| left == DataType::Date32)
        {
            let op = if expr.op == BinaryOperator::Plus { Operator::Plus } else { Operator::Minus };
            let midnight = cast(expr.left, DataType::Timestamp(TimeUnit::Microsecond, None));
            let time = cast(expr.right, DataType::Time64(TimeUnit::Microsecond));
            let elapsed =
                cast(cast(time, DataType::Int64), DataType::Duration(TimeUnit::Microsecond));
            return Ok(PlannerResult::Planned(binary_expr(midnight, op, elapsed)));
        }
        if expr.op == BinaryOperator::Plus
            && right == DataType::Date32
            && expr.left.get_type(schema).is_ok_and(|left| is_coarse_time(&left))
        {
            let swapped = RawBinaryExpr { left: expr.right, right: expr.left, op: expr.op };
            return self.plan_binary_op(swapped, schema);
        }
        if is_shifted
            && right != DataType::Date32
            && !is_span(&right)
            && finer_time_type(&right).is_none()
        {
            return Ok(PlannerResult::Original(expr));
        }
        let Ok(left) = expr.left.get_type(schema) else {
            return Ok(PlannerResult::Original(expr));
        };
        if expr.op == BinaryOperator::Minus && left == DataType::Date32 && right == DataType::Date32
        {
            // Subtracts day numbers. When pruning by file statistics, DataFusion would otherwise
            // compare a duration with a number.
            let days = |expr| cast(cast(expr, DataType::Int32), DataType::Int64);
            let (left, right) = (days(expr.left), days(expr.right));
            return Ok(PlannerResult::Planned(binary_expr(left, Operator::Minus, right)));
        }
        if is_shifted {
            // DataFusion would drop the hours of an interval that is added to a DATE.
            let instant = |expr| cast(expr, DataType::Timestamp(TimeUnit::Microsecond, None));
            let mut expr = expr;
            if left == DataType::Date32 && is_span(&right) && has_hours(&expr.right) {
                expr.right = as_interval(expr.right, &right);
                expr.left = instant(expr.left);
            } else if is_span(&left) && right == DataType::Date32 && has_hours(&expr.left) {
                expr.left = as_interval(expr.left, &left);
                expr.right = instant(expr.right);
            } else if is_time(&left) && is_span(&right) {
                expr.right = as_interval(expr.right, &right);
            }
            // It would also drop what is finer than the unit of a time or timestamp.
            let sides = [(&left, &right, &expr.right), (&right, &left, &expr.left)];
            let [left, right] = sides.map(|(time, span, interval)| {
                let (unit, wide) = finer_time_type(time).filter(|_| is_span(span))?;
                (!is_multiple_of(interval, unit, schema)).then_some(wide)
            });
            for (side, wide) in [(&mut expr.left, left), (&mut expr.right, right)] {
                if let Some(wide) = wide {
                    *side = cast(std::mem::take(side), wide);
                }
            }
            return Ok(PlannerResult::Original(expr));
        }
        if is_span(&left) && right.is_numeric() {
            let factor = cast(expr.right, DataType::Float64);
            let factor = if is_divided { lit(1_f64) / factor } else { factor };
            let interval = as_interval(expr.left, &left);
            return Ok(PlannerResult::Planned(interval_times().call(vec![interval, factor])));
        }
        if !is_divided && left.is_numeric() && is_span(&right) {
            let factor = cast(expr.left, DataType::Float64);
            let interval = as_interval(expr.right, &right);
            return Ok(PlannerResult::Planned(interval_times().call(vec![interval, factor])));
        }
        if !is_divided
            && let Some(product) =
                decimal_product::plan([&expr.left, &expr.right], [&left, &right], schema)
        {
            return Ok(PlannerResult::Planned(product));
        }
        if !is_divided && left.is_decimal() && right.is_decimal() {
            let (left, right) =
                (widen_factor(expr.left, &left, &right), widen_factor(expr.right, &right, &left));
            return Ok(PlannerResult::Original(RawBinaryExpr { left, right, ..expr }));
        }
        if is_divided
            && left.is_numeric()
            && right.is_numeric()
            && !(left.is_floating() && right.is_floating())
        {
            let double = |expr| cast(expr, DataType::Float64);
            let quotient = double(expr.left) / double(expr.right);
            return Ok(PlannerResult::Planned(quotient));
        }
        Ok(PlannerResult::Original(expr))
    }
}

/// Plans `@>` and `<@` with our rules for NULL, and `list || NULL` as the concatenation with a NULL
/// list; DataFusion would append a NULL element.
fn plan_list_operator(expr: RawBinaryExpr, schema: &DFSchema) -> PlannerResult<RawBinaryExpr> {
    let is_list = |side: &Expr| side.get_type(schema).is_ok_and(|given| given.is_list());
    let is_null = |side: &Expr| matches!(side, Expr::Literal(ScalarValue::Null, _));
    let (left, right) = (&expr.left, &expr.right);
    PlannerResult::Planned(match expr.op {
        BinaryOperator::StringConcat if is_null(right) && is_list(left) => expr.left,
        BinaryOperator::StringConcat if is_null(left) && is_list(right) => expr.right,
        BinaryOperator::AtArrow if is_list(left) && is_list(right) => {
            set_ops::has_all().call(vec![expr.left, expr.right])
        }
        BinaryOperator::ArrowAt if is_list(left) && is_list(right) => {
            set_ops::has_all().call(vec![expr.right, expr.left])
        }
        _ => return PlannerResult::Original(expr),
    })
}

/// Gives a decimal factor the width of the other one, and keeps its scale. DataFusion would also
/// give it the other's scale, so that the product overflows.
fn widen_factor(factor: Expr, factor_type: &DataType, other: &DataType) -> Expr {
    use DataType::{Decimal32, Decimal64, Decimal128, Decimal256};
    match (factor_type, other) {
        (Decimal32(p, s) | Decimal64(p, s) | Decimal128(p, s), Decimal256(..)) => {
            cast(factor, Decimal256(*p, *s))
        }
        (Decimal32(p, s) | Decimal64(p, s), Decimal128(..)) => cast(factor, Decimal128(*p, *s)),
        _ => factor,
    }
}

/// Plans `x // y`: integer division for integers, and otherwise the same as `/`, as in DuckDB.
fn plan_integer_division(expr: RawBinaryExpr, schema: &DFSchema) -> Result<Expr> {
    let (left, right) = (expr.left.get_type(schema)?, expr.right.get_type(schema)?);
    if left.is_integer() && right.is_integer() {
        // DataFusion would coerce UBIGINT and a signed type to DECIMAL.
        let is_mixed = (left == DataType::UInt64) != (right == DataType::UInt64)
            && (left.is_signed_integer() || right.is_signed_integer());
        let is_positive = |expr: &Expr| matches!(expr, Expr::Literal(ScalarValue::Int64(Some(number)), _) if *number >= 0);
        if is_mixed {
            let both = if is_positive(&expr.left) || is_positive(&expr.right) {
                DataType::UInt64
            } else {
                DataType::Int64
            };
            let (left, right) = (cast(expr.left, both.clone()), cast(expr.right, both));
            return Ok(binary_expr(left, Operator::Divide, right));
        }
        return Ok(binary_expr(expr.left, Operator::Divide, expr.right));
    }
    if is_integral(&left) && is_integral(&right) {
        // Subtracting the remainder makes the division exact.
        let remainder = binary_expr(expr.left.clone(), Operator::Modulo, expr.right.clone());
        let multiple = binary_expr(expr.left, Operator::Minus, remainder);
        let hugeint = DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0);
        return Ok(cast(binary_expr(multiple, Operator::Divide, expr.right), hugeint));
    }
    for given in [&left, &right] {
        crate::errors::require_cast("//", given, &DataType::Float64)?;
    }
    Ok(cast(expr.left, DataType::Float64) / cast(expr.right, DataType::Float64))
}

/// Whether an operator compares two values and gives a boolean.
pub fn compares(op: &BinaryOperator) -> bool {
    matches!(
        op,
        BinaryOperator::Eq
            | BinaryOperator::NotEq
            | BinaryOperator::Lt
            | BinaryOperator::LtEq
            | BinaryOperator::Gt
            | BinaryOperator::GtEq
    )
}

/// Looks up an internal function that this module inserts into plans.
pub(crate) fn by_name(name: &str) -> Option<ScalarUDF> {
    match name {
        DURATION_TO_INTERVAL => Some(duration_to_interval()),
        SECONDS => Some(seconds_of_interval()),
        MICROSECONDS => Some(microseconds_of_minute()),
        INTERVAL_TIMES => Some(interval_times()),
        _ => None,
    }
}

/// Whether an interval may have a time part.
fn has_hours(interval: &Expr) -> bool {
    !matches!(interval, Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(interval)), _)
        if interval.nanoseconds == 0)
}

/// For a type that is coarser than microseconds, its unit and the type to widen it to.
fn finer_time_type(time: &DataType) -> Option<(TimeUnit, DataType)> {
    match time {
        DataType::Time32(unit) => Some((*unit, DataType::Time64(TimeUnit::Microsecond))),
        DataType::Timestamp(unit @ (TimeUnit::Second | TimeUnit::Millisecond), zone) => {
            Some((*unit, DataType::Timestamp(TimeUnit::Microsecond, zone.clone())))
        }
        _ => None,
    }
}

/// Whether an interval is known to be a multiple of a unit, as `INTERVAL (n) DAY` is of seconds.
fn is_multiple_of(interval: &Expr, unit: TimeUnit, schema: &DFSchema) -> bool {
    let is_multiple = |part: &Expr| is_multiple_of(part, unit, schema);
    match interval {
        Expr::Literal(value, _) => match value.cast_to(&INTERVAL) {
            Ok(ScalarValue::IntervalMonthDayNano(value)) => value.is_none_or(|value| {
                i128::from(value.nanoseconds) % super::datetime::nanos_per(unit) == 0
            }),
            _ => false,
        },
        Expr::Cast(Cast { expr, .. })
        | Expr::TryCast(TryCast { expr, .. })
        | Expr::Negative(expr) => is_multiple(expr),
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Plus | Operator::Minus, right }) => {
            is_multiple(left) && is_multiple(right)
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then);
            results.chain(&case.else_expr).all(|result| is_multiple(result))
        }
        Expr::ScalarFunction(call) if call.name() == INTERVAL_TIMES => match &call.args[..] {
            [step, Expr::Cast(count)] => {
                is_multiple(step)
                    && count.expr.get_type(schema).is_ok_and(|data_type| data_type.is_integer())
            }
            _ => false,
        },
        _ => false,
    }
}

pub const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// The type of HUGEINT, and of `row_number() OVER () - 1`.
pub(super) fn is_integer_decimal(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Decimal128(_, 0))
}

fn is_integral(data_type: &DataType) -> bool {
    data_type.is_integer() || is_integer_decimal(data_type)
}

pub(super) fn cast_to_bigint_if(
    value: Expr,
    schema: &DFSchema,
    needs_cast: fn(&DataType) -> bool,
) -> Expr {
    match value.get_type(schema) {
        Ok(data_type) if needs_cast(&data_type) => cast(value, DataType::Int64),
        _ => value,
    }
}

fn is_time(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Time32(_) | DataType::Time64(_))
}

fn is_interval(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_))
}

/// Whether a type is an interval or a duration, which is the difference of two timestamps.
fn is_span(data_type: &DataType) -> bool {
    is_interval(data_type) || matches!(data_type, DataType::Duration(_))
}

fn as_interval(span: Expr, given: &DataType) -> Expr {
    if is_interval(given) { span } else { cast(span, INTERVAL) }
}

/// Converts a duration to an interval of days and a time. A cast would express all of it in hours.
pub fn duration_to_interval() -> ScalarUDF {
    let signature = Signature::any(1, Volatility::Immutable);
    udf_with_signature(DURATION_TO_INTERVAL, signature, INTERVAL, |arrays| {
        let DataType::Duration(unit) = arrays[0].data_type() else {
            return internal_err!("{DURATION_TO_INTERVAL} requires a duration");
        };
        let tick = super::datetime::nanos_per(*unit) as i64;
        let day = NANOS_PER_DAY / tick;
        let convert = |ticks: i64| match i32::try_from(ticks / day) {
            Ok(days) => Ok(IntervalMonthDayNano::new(0, days, ticks % day * tick)),
            Err(_) => Err(Error::data(format!("{} days are out of range", ticks / day))
                .with_code(ErrorCode::DatetimeOverflow)),
        };
        let ticks = datafusion::arrow::compute::cast(&arrays[0], &DataType::Int64)?;
        let intervals: IntervalMonthDayNanoArray =
            ticks.as_primitive::<Int64Type>().try_unary(convert)?;
        Ok(Arc::new(intervals))
    })
}

/// The internal name of [`duration_to_interval`].
const DURATION_TO_INTERVAL: &str = "swath_days_and_rest";

/// The seconds of an interval: a year has 365.25 days and a month 30, as in PostgreSQL and DuckDB.
pub fn seconds_of_interval() -> ScalarUDF {
    array_udf(SECONDS, vec![INTERVAL], DataType::Float64, |arrays| {
        let seconds: Float64Array =
            arrays[0].as_primitive::<IntervalMonthDayNanoType>().unary(|given| {
                let (years, months) = (given.months / 12, given.months % 12);
                let days =
                    f64::from(years) * 365.25 + f64::from(months) * 30.0 + f64::from(given.days);
                days * 86_400.0 + given.nanoseconds as f64 / 1e9
            });
        Ok(Arc::new(seconds))
    })
}

/// The internal name of [`seconds_of_interval`].
const SECONDS: &str = "swath_seconds_of_interval";

/// The seconds field of an interval with its fraction, in microseconds.
pub fn microseconds_of_minute() -> ScalarUDF {
    array_udf(MICROSECONDS, vec![INTERVAL], DataType::Int64, |arrays| {
        let intervals = arrays[0].as_primitive::<IntervalMonthDayNanoType>();
        let micros: Int64Array = intervals.unary(|given| given.nanoseconds / 1_000 % 60_000_000);
        Ok(Arc::new(micros))
    })
}

/// The name of [`microseconds_of_minute`].
const MICROSECONDS: &str = "swath_microseconds_of_minute";

/// The name of the function that multiplies an interval.
/// The name of the function that multiplies an interval.
pub const INTERVAL_TIMES: &str = "interval_times";

/// Multiplies an interval. Fractions of a month carry into days (30 each), and those of a day into
/// the time.
fn interval_times() -> ScalarUDF {
    array_udf(INTERVAL_TIMES, vec![INTERVAL, DataType::Float64], INTERVAL, |arrays| {
        let intervals = arrays[0].as_primitive::<IntervalMonthDayNanoType>();
        let factors = arrays[1].as_primitive::<Float64Type>();
        let products: IntervalMonthDayNanoArray = intervals
            .iter()
            .zip(factors.iter())
            .map(|(interval, factor)| match (interval, factor) {
                (Some(interval), Some(factor)) => multiply_interval(interval, factor).map(Some),
                _ => Ok(None),
            })
            .collect::<Result<_>>()?;
        Ok(Arc::new(products))
    })
}

fn multiply_interval(interval: IntervalMonthDayNano, factor: f64) -> Result<IntervalMonthDayNano> {
    const DAYS_PER_MONTH: f64 = 30.0;
    const NANOS_PER_DAY: f64 = 86_400e9;
    let months = f64::from(interval.months) * factor;
    let days = f64::from(interval.days) * factor + months.fract() * DAYS_PER_MONTH;
    // Rounds to microseconds, because finer digits are only floating-point error.
    let nanos = interval.nanoseconds as f64 * factor;
    let nanos = ((nanos + days.fract() * NANOS_PER_DAY) / 1e3).round() * 1e3;
    let is_in = |value: f64, max: f64| value.abs() <= max;
    let max = f64::from(i32::MAX);
    if !(is_in(months, max) && is_in(days, max) && is_in(nanos, i64::MAX as f64)) {
        return Err(Error::data(format!("interval multiplied by {factor} is out of range"))
            .with_code(ErrorCode::DatetimeOverflow)
            .hint("an interval holds at most 2147483647 months and 2147483647 days")
            .into());
    }
    Ok(IntervalMonthDayNano::new(months as i32, days as i32, nanos as i64))
}

/// The functions of this module.
pub(crate) fn functions() -> impl Iterator<Item = ScalarUDF> {
    let all = [
        ("len", Overload::Length),
        ("length", Overload::Length),
        ("ceil", Overload::Ceil),
        ("ceiling", Overload::Ceil),
        ("floor", Overload::Floor),
        ("epoch_ms", Overload::SinceEpoch(TimeUnit::Millisecond)),
        ("epoch_us", Overload::SinceEpoch(TimeUnit::Microsecond)),
        ("epoch_ns", Overload::SinceEpoch(TimeUnit::Nanosecond)),
    ];
    all.into_iter().map(|(name, meaning)| {
        let signature = Signature::any(1, Volatility::Immutable);
        ScalarUDF::new_from_impl(OverloadedFunction { name, meaning, signature })
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Overload {
    Length,
    Ceil,
    Floor,
    SinceEpoch(TimeUnit),
}

/// Widens a decimal by one digit, because `ceil(9.5)` is 10.
fn widen_by_one_digit(given: &DataType) -> DataType {
    match given {
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale) => {
            DataType::Decimal128((precision + 1).min(DECIMAL128_MAX_PRECISION), *scale)
        }
        DataType::Null => DataType::Float64,
        other => other.clone(),
    }
}

impl Overload {
    fn result_type(self, given: &DataType) -> DataType {
        match self {
            Overload::Ceil | Overload::Floor if given.is_integer() => given.clone(),
            Overload::Ceil => {
                ceil().return_type(&[widen_by_one_digit(given)]).unwrap_or(DataType::Float64)
            }
            Overload::Floor => {
                floor().return_type(&[widen_by_one_digit(given)]).unwrap_or(DataType::Float64)
            }
            Overload::SinceEpoch(TimeUnit::Nanosecond) if is_integral(given) => {
                DataType::Timestamp(TimeUnit::Nanosecond, None)
            }
            Overload::SinceEpoch(_) if is_integral(given) => {
                DataType::Timestamp(TimeUnit::Microsecond, None)
            }
            _ => DataType::Int64,
        }
    }

    fn rewrite(self, arg: Expr, given: &DataType) -> Result<Expr> {
        let value = match self {
            Overload::Length if given.is_list() => {
                super::list::length::array_length().call(vec![arg])
            }
            Overload::Length if given.is_null() => lit(ScalarValue::Int64(None)),
            Overload::Length => character_length().call(vec![arg]),
            Overload::Ceil | Overload::Floor if given.is_integer() => return Ok(arg),
            Overload::Ceil => return Ok(ceil().call(vec![cast(arg, widen_by_one_digit(given))])),
            Overload::Floor => return Ok(floor().call(vec![cast(arg, widen_by_one_digit(given))])),
            Overload::SinceEpoch(unit) if matches!(given, DataType::Duration(_)) => {
                cast(arg, DataType::Duration(unit))
            }
            Overload::SinceEpoch(unit) if is_span(given) || is_time(given) => {
                let nanos = match is_time(given) {
                    true => cast(arg, DataType::Time64(TimeUnit::Nanosecond)),
                    // The key of an interval is its length.
                    false => KeyFunction::Equality.call(vec![as_interval(arg, given)]),
                };
                let nanos_per_unit: i64 = match unit {
                    TimeUnit::Second => 1_000_000_000,
                    TimeUnit::Millisecond => 1_000_000,
                    TimeUnit::Microsecond => 1_000,
                    TimeUnit::Nanosecond => 1,
                };
                cast(nanos, DataType::Int64) / lit(nanos_per_unit)
            }
            // Arrow's cast would round a time before 1970 up.
            Overload::SinceEpoch(unit)
                if let DataType::Timestamp(from, zone) = given
                    && unit < *from =>
            {
                from_string::call(arg, &DataType::Timestamp(unit, zone.clone()), false)?
            }
            Overload::SinceEpoch(unit) => {
                let arg = if is_integral(given) { cast(arg, DataType::Int64) } else { arg };
                cast(arg, DataType::Timestamp(unit, None))
            }
        };
        Ok(cast(value, self.result_type(given)))
    }
}

/// A function that is rewritten to other expressions once the type of its argument is known.
#[derive(Debug, PartialEq, Eq, Hash)]
struct OverloadedFunction {
    name: &'static str,
    meaning: Overload,
    signature: Signature,
}

impl ScalarUDFImpl for OverloadedFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        let given = &arguments[0];
        let is_known = match self.meaning {
            Overload::Length => given.is_list() || given.is_null() || given.is_string(),
            Overload::Ceil | Overload::Floor => given.is_numeric() || given.is_null(),
            Overload::SinceEpoch(_) => given.is_temporal() || is_integral(given) || given.is_null(),
        };
        if is_known {
            return Ok(self.meaning.result_type(given));
        }
        let (expected, hint) = match self.meaning {
            Overload::Length => ("a string or a list", "add a cast: x::VARCHAR"),
            Overload::Ceil | Overload::Floor => ("a number", "add a cast: x::DOUBLE"),
            Overload::SinceEpoch(_) => ("a timestamp or an integer", "add a cast: x::TIMESTAMP"),
        };
        Err(wrong_argument_type(self.name, expected, given).hint(hint).into())
    }

    fn simplify(&self, mut args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        let Some(arg) = args.pop() else { return Ok(ExprSimplifyResult::Original(args)) };
        let given = info.get_data_type(&arg)?;
        Ok(ExprSimplifyResult::Simplified(self.meaning.rewrite(arg, &given)?))
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("{} should have been rewritten by the optimizer", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fractions_of_intervals_carry_into_smaller_units() {
        let check = |(months, days, nanos), factor, expected: Option<(i32, i32, i64)>| {
            let found =
                multiply_interval(IntervalMonthDayNano::new(months, days, nanos), factor).ok();
            let expected = expected
                .map(|(months, days, nanos)| IntervalMonthDayNano::new(months, days, nanos));
            assert_eq!(found, expected, "{months} {days} {nanos} * {factor}");
        };
        check((1, 2, 3_000), 2.0, Some((2, 4, 6_000)));
        check((1, 1, 0), 0.5, Some((0, 15, 43_200_000_000_000)));
        check((0, 1, 0), 1.0 / 3.0, Some((0, 0, 28_800_000_000_000)));
        check((0, 1, 0), -1.0, Some((0, -1, 0)));
        check((1, 0, 0), 3e9, None);
        check((0, 0, 1), f64::NAN, None);
    }
}
