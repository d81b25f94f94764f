//! `date_bin`, and `time_bucket` in a time zone.
//!
//! DataFusion computes bins in 64-bit nanoseconds, and returns NULL where those overflow. Here
//! timestamps have 128 bits, and widths, origins and zones may vary by row.

use std::collections::HashMap;
use std::sync::Arc;

use chrono::{DateTime, Datelike, Months};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, new_null_array};
use datafusion::arrow::compute::{cast, concat, partition};
use datafusion::arrow::datatypes::{
    DataType, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit, TimeUnit,
};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::functions::datetime;
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignatureClass,
};
use swath_common::comparison_key::interval_length;
use swath_common::error::{Error, ErrorCode};
use swath_common::zone::canonical_name;
use swath_common::zone_offsets::ZoneOffsets;

use super::time_zone::parse_zone;
use super::{extend_signature, nanos_per};
use crate::cast::from_string::{cast_array, cast_constant};
use crate::operators::NANOS_PER_DAY;
use crate::polymorphic_function::{Call, polymorphic_udf};

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const SECOND: i128 = 1_000_000_000;
/// 2000-01-01 and Monday 2000-01-03, from which `time_bucket` counts months and shorter widths.
const FIRST_MONTH: i128 = 946_684_800 * SECOND;
const FIRST_MONDAY: i128 = 946_857_600 * SECOND;

/// `date_bin(width, time [, origin])`, in the unit of the time.
pub(crate) fn date_bin() -> ScalarUDF {
    use TypeSignatureClass::{Interval, Timestamp};
    let inner = datetime::date_bin();
    let forms = [vec![Interval, Timestamp], vec![Interval, Timestamp, Timestamp]];
    let signature = extend_signature(inner.signature(), forms);
    ScalarUDF::new_from_impl(DateBin { inner, signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateBin {
    inner: Arc<ScalarUDF>,
    signature: Signature,
}

impl ScalarUDFImpl for DateBin {
    as_inner! {
        fn name(&self) -> &str;
        fn documentation(&self) -> Option<&Documentation>;
        fn output_ordering(&self, input: &[ExprProperties]) -> Result<SortProperties>;
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match arguments[1] {
            DataType::Null => Ok(super::TIMESTAMP),
            _ => self.inner.return_type(arguments),
        }
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if args.args.iter().any(|arg| arg.data_type().is_null()) {
            return ScalarValue::try_from(args.return_type()).map(ColumnarValue::Scalar);
        }
        args.args[0] = args.args[0].cast_to(&INTERVAL, None)?;
        if matches!(args.return_type(), DataType::Timestamp(..)) {
            return bin_timestamps(&args).map(ColumnarValue::Array);
        }
        self.bin_times_of_day(&args).map(ColumnarValue::Array)
    }
}

impl DateBin {
    /// DataFusion takes only one width and one origin, so each run of rows with the same ones is a
    /// call.
    fn bin_times_of_day(&self, args: &ScalarFunctionArgs) -> Result<ArrayRef> {
        let columns = args.args.iter().map(|arg| arg.to_array(args.number_rows));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let settings: Vec<ArrayRef> = columns.iter().step_by(2).cloned().collect();
        let mut results = vec![new_null_array(args.return_type(), 0)];
        let mut run = args.clone();
        for rows in partition(&settings)?.ranges() {
            if settings.iter().any(|values| values.is_null(rows.start)) {
                results.push(new_null_array(args.return_type(), rows.len()));
                continue;
            }
            check_width(settings[0].as_primitive::<IntervalMonthDayNanoType>().value(rows.start))?;
            for (arg, values) in run.args.iter_mut().step_by(2).zip(&settings) {
                *arg = ColumnarValue::Scalar(ScalarValue::try_from_array(values, rows.start)?);
            }
            run.args[1] = ColumnarValue::Array(columns[1].slice(rows.start, rows.len()));
            run.number_rows = rows.len();
            results.push(self.inner.invoke_with_args(run.clone())?.into_array(rows.len())?);
        }
        Ok(concat(&Vec::from_iter(results.iter().map(AsRef::as_ref)))?)
    }
}

fn bin_timestamps(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let column = |idx: usize| args.args[idx].to_array(args.number_rows);
    let (origins, tick) = match args.args.len() {
        2 => (Int64Array::from(vec![0; args.number_rows]), 1),
        _ => ticks_of(&column(2)?)?,
    };
    bin_rows(&column(0)?, &column(1)?, &origins, |row, width, time| {
        Ok(bin_start(width, time, i128::from(origins.value(row)) * tick))
    })
}

/// The name of [`zoned_bucket`].
pub(crate) const ZONED_BUCKET: &str = "swath_zoned_bucket";

/// `time_bucket(width, instant, zone)`. Days and months follow the local calendar, and shorter
/// widths are elapsed time. The third argument may also be an origin.
pub(crate) fn zoned_bucket() -> ScalarUDF {
    polymorphic_udf(&[ZONED_BUCKET], &[3], |_, types| Ok(types[1].clone()), bin_in_zones)
}

#[derive(Clone)]
enum Start {
    Zone(Arc<ZoneOffsets>),
    Origin(i128),
}

fn bin_in_zones(call: &Call<'_>) -> Result<ArrayRef> {
    let (widths, times) = (cast_array(&call.array(0)?, &INTERVAL, false)?, call.array(1)?);
    let names = cast(&call.array(2)?, &DataType::Utf8View)?;
    let parse = |name: &str| -> Result<Start> {
        let error = match parse_zone(name) {
            Ok(zone) => return Ok(Start::Zone(ZoneOffsets::shared(canonical_name(name), zone))),
            Err(error) => error,
        };
        let origin = cast_constant(&ScalarValue::from(name), times.data_type());
        let (origin, tick) = ticks_of(&origin.ok_or(error)?.to_array()?)?;
        Ok(Start::Origin(i128::from(origin.value(0)) * tick))
    };
    let (names, mut known) = (names.as_string_view(), HashMap::<&str, Start>::new());
    let (mut last_name, mut start) = (None, Start::Origin(0));
    bin_rows(&widths, &times, names, |row, width, time| {
        let name = names.value(row);
        if last_name.replace(name) != Some(name) {
            start = known.get(name).cloned().map_or_else(|| parse(name), Ok)?;
            known.insert(name, start.clone());
        }
        Ok(match &start {
            Start::Zone(zone) => local_bin_start(width, time, zone),
            Start::Origin(origin) => bin_start(width, time, *origin),
        })
    })
}

/// Timestamps as integers, and the nanoseconds of their unit.
fn ticks_of(times: &ArrayRef) -> Result<(Int64Array, i128)> {
    let DataType::Timestamp(unit, _) = times.data_type() else {
        return internal_err!("cannot compute time buckets of {}", times.data_type());
    };
    Ok((cast(times, &DataType::Int64)?.as_primitive::<Int64Type>().clone(), nanos_per(*unit)))
}

/// Calls `start_of` for each row without a NULL. It takes and returns nanoseconds.
fn bin_rows(
    widths: &ArrayRef,
    times: &ArrayRef,
    starts: &dyn Array,
    mut start_of: impl FnMut(usize, IntervalMonthDayNano, i128) -> Result<Option<i128>>,
) -> Result<ArrayRef> {
    let ((ticks, tick), nulls) = (ticks_of(times)?, starts.nulls());
    let mut bins = Int64Array::builder(ticks.len());
    let rows = widths.as_primitive::<IntervalMonthDayNanoType>().iter().zip(&ticks);
    for (row, (width, time)) in rows.enumerate() {
        let has_start = nulls.is_none_or(|nulls| nulls.is_valid(row));
        let (Some(width), Some(time), true) = (width, time, has_start) else {
            bins.append_null();
            continue;
        };
        check_width(width)?;
        let start = start_of(row, width, i128::from(time) * tick)?;
        let start = start.and_then(|start| i64::try_from(start.div_euclid(tick)).ok());
        bins.append_value(start.ok_or_else(|| {
            Error::data("the start of the time bucket is out of range for its timestamp type")
                .with_code(ErrorCode::DatetimeOverflow)
        })?);
    }
    Ok(cast(&bins.finish(), times.data_type())?)
}

fn check_width(width: IntervalMonthDayNano) -> Result<()> {
    let error = if interval_length(width) <= 0 {
        Error::sql("the width of a time bucket must be positive")
            .with_code(ErrorCode::InvalidParameterValue)
    } else if width.months != 0 && (width.days != 0 || width.nanoseconds != 0) {
        Error::unsupported("a time bucket with both months and smaller units")
    } else {
        return Ok(());
    };
    Err(error.hint("example: time_bucket(INTERVAL '2 hours', x)").into())
}

/// The last time, up to `time`, that is a multiple of `width` away from `origin`.
fn bin_start(width: IntervalMonthDayNano, time: i128, origin: i128) -> Option<i128> {
    if width.months == 0 {
        let days = i128::from(width.days) * i128::from(NANOS_PER_DAY);
        return Some(time - (time - origin).rem_euclid(days + i128::from(width.nanoseconds)));
    }
    let date =
        |nanos: i128| DateTime::from_timestamp(i64::try_from(nanos.div_euclid(SECOND)).ok()?, 0);
    let (from, to) = (date(origin)?, date(time)?);
    let after = |count: i32| {
        let months = Months::new(count.unsigned_abs());
        let start = match count < 0 {
            true => from.checked_sub_months(months)?,
            false => from.checked_add_months(months)?,
        };
        Some(origin + i128::from(start.timestamp() - from.timestamp()) * SECOND)
    };
    let months = (to.year() - from.year()) * 12 + to.month() as i32 - from.month() as i32;
    let count = months.checked_sub(months.rem_euclid(width.months))?;
    after(count).filter(|start| *start <= time).or_else(|| after(count.checked_sub(width.months)?))
}

fn local_bin_start(width: IntervalMonthDayNano, time: i128, zone: &ZoneOffsets) -> Option<i128> {
    let shift = |nanos: i128, convert: fn(&ZoneOffsets, i64, TimeUnit) -> Option<i64>| {
        let seconds = i64::try_from(nanos.div_euclid(SECOND)).ok()?;
        Some(nanos + i128::from(convert(zone, seconds, TimeUnit::Second)? - seconds) * SECOND)
    };
    if width.months == 0 && width.days == 0 {
        return bin_start(width, time, shift(FIRST_MONDAY, ZoneOffsets::local_to_utc)?);
    }
    let origin = if width.months == 0 { FIRST_MONDAY } else { FIRST_MONTH };
    let start = bin_start(width, shift(time, ZoneOffsets::utc_to_local)?, origin)?;
    shift(start, ZoneOffsets::local_to_utc)
}
