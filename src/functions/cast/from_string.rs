//! Casts from strings, for the notations that Arrow rejects or misreads.
//!
//! CAST and TRY_CAST share all of this code, so TRY_CAST gives NULL exactly where CAST fails,
//! except for the timestamps that `timestamp_range` rejects.
//!
//! Numbers go through Arrow's kernel first, and only the values that it rejects are examined again.
//!
//! An explicit cast reads `2.5` (rounded), `1e3`, `0x1F` and `1_000` as integers, and the time
//! `24:00:00` as the start of the next day. Intervals, BLOBs and nested values cast back from the
//! form that CSV output has, and nested values also from DuckDB's form and from JSON. So a map
//! entry may be `key=value` or `key: value`.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, IntervalMonthDayNanoArray, StringViewArray,
};
use datafusion::arrow::compute::{CastOptions, cast, cast_with_options, is_null};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Int64Type, IntervalUnit};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::interval_arithmetic::Interval;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;
use swath_common::time_zone::{UTC, is_utc, ticks_per_second};
use swath_common::values::blob_text::unescape_bytes;
use swath_common::values::nested::NestedParser;
use swath_common::values::parse::parse_interval;
use swath_common::values::postgres::parse_bytea;

use super::decimal_text::cast_strings;
use super::implicit::Mode;
use super::{exact_values, number_text, time_text, timestamp_range};
use crate::datetime::start_of_day;

/// The name of the function that [`call`] uses for CAST.
pub const CAST: &str = "swath_cast";

/// A call that casts `value` to `target`.
///
/// The second argument shows the type in printed plans; the third is a NULL that carries it.
pub fn call(value: Expr, target: &DataType, is_try: bool) -> Result<Expr> {
    call_with(Caster::new(is_try), value, target)
}

/// [`call`] for a type that is written as `bytea` or an array of it.
pub fn bytea_call(value: Expr, target: &DataType, is_try: bool) -> Result<Expr> {
    call_with(Caster { is_try, notation: Notation::Bytea }, value, target)
}

/// [`call`] for an implicit cast, which fails instead of rounding the number in a string.
pub fn exact_call(value: Expr, target: &DataType) -> Result<Expr> {
    implicit_call(Mode::Plain, value, target)
}

/// [`call`] for any implicit cast.
pub fn implicit_call(mode: Mode, value: Expr, target: &DataType) -> Result<Expr> {
    call_with(Caster { is_try: false, notation: Notation::Implicit(mode) }, value, target)
}

fn call_with(caster: Caster, value: Expr, target: &DataType) -> Result<Expr> {
    let typed_null = ScalarValue::try_from(target)?;
    Ok(function(caster).call(vec![value, lit(sql_type_name(target)), lit(typed_null)]))
}

/// Casts a constant, or returns `None` if CAST would fail.
pub fn cast_constant(value: &ScalarValue, target: &DataType) -> Option<ScalarValue> {
    let array = Caster::new(false).cast(&value.to_array().ok()?, target).ok()?;
    ScalarValue::try_from_array(&array, 0).ok()
}

/// Casts values as CAST or TRY_CAST does.
pub(crate) fn cast_array(values: &ArrayRef, target: &DataType, is_try: bool) -> Result<ArrayRef> {
    Caster::new(is_try).cast_any(values, target)
}

/// Casts the strings that a PostgreSQL client has sent.
///
/// # Errors
/// When one is not a value of the type.
pub fn cast_input(values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
    Caster { is_try: false, notation: Notation::Bytea }.cast(values, target)
}

/// The function of a name that [`call`] uses.
pub(crate) fn by_name(name: &str) -> Option<ScalarUDF> {
    let implicit = [Mode::Plain, Mode::Lossless, Mode::Compared].map(Notation::Implicit);
    let notations = [Notation::Sql, Notation::Bytea].into_iter().chain(implicit);
    let casters =
        notations.flat_map(|notation| [false, true].map(|is_try| Caster { is_try, notation }));
    casters.map(function).find(|function| function.name() == name)
}

fn function(caster: Caster) -> ScalarUDF {
    let signature = Signature::any(3, Volatility::Immutable);
    ScalarUDF::new_from_impl(StringCast { caster, signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct StringCast {
    caster: Caster,
    signature: Signature,
}

impl ScalarUDFImpl for StringCast {
    fn name(&self) -> &str {
        match (self.caster.is_try, self.caster.notation) {
            (false, Notation::Sql) => CAST,
            (true, Notation::Sql) => "swath_try_cast",
            (false, Notation::Bytea) => "swath_bytea_cast",
            (true, Notation::Bytea) => "swath_try_bytea_cast",
            (_, Notation::Implicit(Mode::Plain)) => "swath_exact_cast",
            (_, Notation::Implicit(Mode::Lossless)) => "swath_lossless_cast",
            (_, Notation::Implicit(Mode::Compared)) => "swath_compared_cast",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("{} implements return_field_from_args", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let target = args.arg_fields[2].data_type();
        let is_nullable =
            self.caster.is_try || target.is_nested() || args.arg_fields[0].is_nullable();
        Ok(Arc::new(Field::new(self.name(), target.clone(), is_nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args[0].to_array(args.number_rows)?;
        self.caster.cast_any(&values, args.return_type()).map(ColumnarValue::Array)
    }

    /// `t::DATE = day`, and likewise a cast to a coarser unit, becomes a range of instants, to
    /// which the statistics of files apply.
    fn preimage(
        &self,
        args: &[Expr],
        value: &Expr,
        info: &SimplifyContext,
    ) -> Result<PreimageResult> {
        let ([column @ Expr::Column(_), ..], Some(value)) = (args, value.as_literal()) else {
            return Ok(PreimageResult::None);
        };
        let source = info.get_data_type(column)?;
        let truncates = !self.caster.has_mode(Mode::Compared);
        let Some((first, end)) = instants_cast_to(value, &source, truncates) else {
            return Ok(PreimageResult::None);
        };
        let interval = Box::new(Interval::try_new(first, end)?);
        Ok(PreimageResult::Range { expr: column.clone(), interval })
    }
}

/// The half-open range of the timestamps of type `source` that are cast to `value`.
fn instants_cast_to(
    value: &ScalarValue,
    source: &DataType,
    truncates: bool,
) -> Option<(ScalarValue, ScalarValue)> {
    if let ScalarValue::Date32(Some(day)) = value {
        let start = |day: i64| start_of_day(day, source);
        return start(i64::from(*day)).zip(start(i64::from(*day) + 1));
    }
    let (DataType::Timestamp(from, from_zone), DataType::Timestamp(to, to_zone)) =
        (source, value.data_type())
    else {
        return None;
    };
    let keeps_instant = match (from_zone.as_deref(), to_zone.as_deref()) {
        (Some(zone), None) | (None, Some(zone)) => is_utc(zone),
        _ => true,
    };
    let factor = ticks_per_second(*from) / ticks_per_second(to);
    if !keeps_instant || factor <= 1 {
        return None;
    }
    let first = i64::try_from(value.cast_to(&DataType::Int64).ok()?).ok()?.checked_mul(factor)?;
    let instant = |ticks: i64| {
        let utc = DataType::Timestamp(*from, from_zone.as_ref().map(|_| UTC.into()));
        ScalarValue::from(ticks).cast_to(&utc).and_then(|time| time.cast_to(source)).ok()
    };
    instant(first).zip(instant(first.checked_add(if truncates { factor } else { 1 })?))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Caster {
    pub(super) is_try: bool,
    notation: Notation,
}

/// How strings are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Notation {
    Sql,
    /// BLOB values are written as in PostgreSQL.
    Bytea,
    /// A number must have no more decimal places than its type.
    Implicit(Mode),
}

impl Caster {
    pub(super) fn new(is_try: bool) -> Self {
        Caster { is_try, notation: Notation::Sql }
    }

    pub(super) fn has_mode(self, mode: Mode) -> bool {
        self.notation == Notation::Implicit(mode)
    }

    /// Casts strings, or values by way of their strings.
    pub(super) fn cast(self, values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
        if !values.data_type().is_string() {
            return self.cast(&cast(values, &DataType::Utf8View)?, target);
        }
        match target {
            _ if self.has_mode(Mode::Lossless) && target.is_temporal() => {
                let times = Caster::new(false).cast(values, target)?;
                exact_values::check_time_parts(&views(values)?, target).map(|()| times)
            }
            DataType::Float64 if self.has_mode(Mode::Compared) => {
                let doubles = Caster::new(false).cast(values, target)?;
                Ok(exact_values::separate_from_decimals(&views(values)?, doubles))
            }
            _ if matches!(self.notation, Notation::Implicit(_))
                && (target.is_integer() || target.is_decimal()) =>
            {
                let numbers = Caster::new(false).cast(values, target)?;
                number_text::check_not_rounded(&views(values)?, target).map(|()| numbers)
            }
            _ if target.is_integer() => {
                self.retry_rejected(values, target, number_text::as_integer)
            }
            _ if target.is_decimal() => {
                self.retry_rejected(values, target, number_text::as_decimal)
            }
            DataType::Float32 => {
                let reals = self.retry_rejected(values, target, number_text::as_float)?;
                self.check_reals(reals, || self.cast(values, &DataType::Float64))
            }
            _ if target.is_floating() => self.retry_rejected(values, target, number_text::as_float),
            DataType::Date32 | DataType::Time64(_) | DataType::Timestamp(..) => {
                timestamp_range::check_cast(values, target, self.parse_times(values, target))
            }
            DataType::Interval(IntervalUnit::MonthDayNano) => self.parse_intervals(&views(values)?),
            _ if self.notation == Notation::Bytea && target.is_binary() => {
                self.arrow_cast(&self.parse_byteas(&views(values)?)?, target)
            }
            DataType::Binary | DataType::LargeBinary | DataType::BinaryView => {
                let bytes: BinaryArray =
                    views(values)?.iter().map(|text| text.map(unescape_bytes)).collect();
                self.arrow_cast(&bytes, target)
            }
            _ if target.is_nested() => {
                let parse_scalars =
                    &|strings: StringViewArray, target: &DataType| match target.is_nested() {
                        true => self.arrow_cast(&strings, target),
                        false => self.cast(&(Arc::new(strings) as ArrayRef), target),
                    };
                NestedParser { is_try: self.is_try, parse_scalars }.parse(views(values)?, target)
            }
            _ => self.arrow_cast(values, target),
        }
    }

    pub(super) fn arrow_cast(self, values: &dyn Array, target: &DataType) -> Result<ArrayRef> {
        let options = CastOptions { safe: self.is_try, ..CastOptions::default() };
        let floored = floor_to_unit(values, target)?;
        Ok(cast_with_options(floored.as_deref().unwrap_or(values), target, &options)?)
    }

    /// Casts with Arrow, and again after rewriting the strings that it rejects.
    fn retry_rejected(
        self,
        values: &ArrayRef,
        target: &DataType,
        rewrite: impl Fn(&str) -> Option<String>,
    ) -> Result<ArrayRef> {
        let mut result = cast_strings(values, target)?;
        if result.null_count() == values.null_count() {
            return Ok(result);
        }
        let strings = views(values)?;
        let rewritten: Vec<(usize, String)> = is_null(&result)?
            .values()
            .set_indices()
            .filter(|row| strings.is_valid(*row))
            .filter_map(|row| Some((row, rewrite(strings.value(row))?)))
            .collect();
        if !rewritten.is_empty() {
            let mut merged: Vec<Option<&str>> = strings.iter().collect();
            for (row, text) in &rewritten {
                merged[*row] = Some(text.as_str());
            }
            result = cast_strings(&(Arc::new(StringViewArray::from(merged)) as ArrayRef), target)?;
        }
        if !self.is_try
            && let Some(row) =
                (0..strings.len()).find(|&row| strings.is_valid(row) && result.is_null(row))
        {
            // Arrow knows whether the value is out of range, but names every decimal DECIMAL(38,10).
            let found = self.arrow_cast(&strings.slice(row, 1), target).err().map(Error::from);
            let value = strings.value(row).trim_end();
            let overflow = found.filter(|error| error.invalid_value().is_none());
            return Err(overflow
                .unwrap_or_else(|| Error::invalid_cast_with_hints(value, &sql_type_name(target)))
                .into());
        }
        Ok(result)
    }

    fn parse_times(self, values: &ArrayRef, target: &DataType) -> Result<ArrayRef> {
        let strings = views(values)?;
        let times = time_text::parse(&strings, target)?;
        if self.is_try || times.null_count() == strings.null_count() {
            return Ok(times);
        }
        let rejected = (0..strings.len()).find(|&row| strings.is_valid(row) && times.is_null(row));
        let rejected = strings.slice(rejected.unwrap_or(0), 1);
        // The error of a literal comes from Arrow, and that of a column must have the same words.
        self.arrow_cast(&rejected, target)?;
        Err(Error::invalid_cast_with_hints(rejected.value(0), &sql_type_name(target)).into())
    }

    /// The outcome for a string that is not a value of the type: NULL or an error.
    fn reject<T>(self, error: impl FnOnce() -> Error) -> Result<Option<T>> {
        if self.is_try { Ok(None) } else { Err(error().into()) }
    }

    fn parse_byteas(self, strings: &StringViewArray) -> Result<BinaryArray> {
        let values = strings.iter().map(|text| match (text, text.and_then(parse_bytea)) {
            (Some(text), None) => self.reject(|| {
                Error::invalid_cast(text, "BYTEA")
                    .hint(r"write two hexadecimal digits for each byte: '\x00ff'")
            }),
            (_, bytes) => Ok(bytes),
        });
        values.collect()
    }

    fn parse_intervals(self, strings: &StringViewArray) -> Result<ArrayRef> {
        let intervals = strings.iter().map(|text| match (text, text.and_then(parse_interval)) {
            (Some(text), None) => self.reject(|| {
                Error::invalid_cast(text, "INTERVAL")
                    .with_code(ErrorCode::InvalidDatetimeFormat)
                    .hint("example: INTERVAL '1 year 2 days 03:30:00'")
            }),
            (_, interval) => Ok(interval),
        });
        Ok(Arc::new(intervals.collect::<Result<IntervalMonthDayNanoArray>>()?))
    }
}

fn views(values: &ArrayRef) -> Result<StringViewArray> {
    Ok(cast(values, &DataType::Utf8View)?.as_string_view().clone())
}

/// Timestamps in the unit of `target`, if that is coarser. Arrow would divide toward zero, which
/// moves a time before 1970 forward.
fn floor_to_unit(values: &dyn Array, target: &DataType) -> Result<Option<ArrayRef>> {
    let (DataType::Timestamp(from, zone), DataType::Timestamp(to, _)) =
        (values.data_type(), target)
    else {
        return Ok(None);
    };
    let divisor = ticks_per_second(*from) / ticks_per_second(*to);
    if divisor <= 1 {
        return Ok(None);
    }
    let ticks = cast(values, &DataType::Int64)?;
    let ticks =
        ticks.as_primitive::<Int64Type>().unary::<_, Int64Type>(|it| it.div_euclid(divisor));
    Ok(Some(cast(&ticks, &DataType::Timestamp(*to, zone.clone()))?))
}
