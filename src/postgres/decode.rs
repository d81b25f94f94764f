//! Decodes values in PostgreSQL's binary format, whose numbers are big-endian and whose dates count
//! from 2000-01-01.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BinaryViewBuilder, BooleanBuilder, Decimal128Builder, Float32Builder, Float64Builder,
    Int16Builder, Int32Builder, Int64Builder, IntervalMonthDayNanoBuilder, ListArray,
    NullBufferBuilder,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL128_MAX_SCALE, DataType, IntervalMonthDayNano,
};
use datafusion::arrow::error::ArrowError;
use swath_common::values::canonical_nan::one_nan;

use super::types::Encoding;

const DAYS_BEFORE_2000: i32 = 10_957;
const DAY_MICROS: i64 = 86_400_000_000;
/// 262142-12-31, the last day that can be printed.
const DAY_MAX: i32 = 95_026_236;

/// What is wrong with a value, such as `it is NaN`.
pub(crate) type Fault = &'static str;

pub(crate) const MALFORMED: Fault = "the server sent malformed data";
const TOO_LONG: Fault = "its values need more than 38 digits";

/// Takes a number from the front of a message.
pub(crate) fn take<const LEN: usize>(bytes: &mut &[u8]) -> Result<[u8; LEN], Fault> {
    let (number, rest) = bytes.split_first_chunk().ok_or(MALFORMED)?;
    *bytes = rest;
    Ok(*number)
}

/// Takes a value that follows its length. It is `None` for NULL.
#[inline]
pub(crate) fn take_value<'a>(bytes: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Fault> {
    let Ok(len) = usize::try_from(i32::from_be_bytes(take(bytes)?)) else { return Ok(None) };
    bytes.split_off(..len).map(Some).ok_or(MALFORMED)
}

fn whole<const LEN: usize>(bytes: &[u8]) -> Result<[u8; LEN], Fault> {
    bytes.try_into().map_err(|_| MALFORMED)
}

/// Collects the values of one column.
pub(crate) struct Decoder {
    encoding: Encoding,
    values: Values,
}

enum Values {
    Boolean(BooleanBuilder),
    Int16(Int16Builder),
    Int32(Int32Builder),
    Int64(Int64Builder),
    Float32(Float32Builder),
    Float64(Float64Builder),
    Decimal { values: Decimal128Builder, scale: i8, needed_scale: i8 },
    Interval(IntervalMonthDayNanoBuilder),
    Bytes(BinaryViewBuilder),
    List { items: Box<Decoder>, lengths: Vec<usize>, nulls: NullBufferBuilder },
}

impl Decoder {
    pub(crate) fn new(encoding: &Encoding) -> Self {
        let values = match encoding {
            Encoding::Boolean => Values::Boolean(BooleanBuilder::new()),
            Encoding::Int16 => Values::Int16(Int16Builder::new()),
            Encoding::Int32 | Encoding::Date => Values::Int32(Int32Builder::new()),
            Encoding::Int64
            | Encoding::Oid
            | Encoding::Time
            | Encoding::Timestamp
            | Encoding::TimestampTz => Values::Int64(Int64Builder::new()),
            Encoding::Float32 => Values::Float32(Float32Builder::new()),
            Encoding::Float64 => Values::Float64(Float64Builder::new()),
            Encoding::Decimal { precision, scale, .. } => {
                let data_type = DataType::Decimal128(*precision, *scale);
                let values = Decimal128Builder::new().with_data_type(data_type);
                Values::Decimal { values, scale: *scale, needed_scale: *scale }
            }
            Encoding::Interval => Values::Interval(IntervalMonthDayNanoBuilder::new()),
            Encoding::Array(item) => Values::List {
                items: Box::new(Decoder::new(item)),
                lengths: Vec::new(),
                nulls: NullBufferBuilder::new(0),
            },
            Encoding::Uuid
            | Encoding::Json
            | Encoding::Jsonb
            | Encoding::Bytes
            | Encoding::Text
            | Encoding::Padded
            | Encoding::Label
            | Encoding::Enum(_) => Values::Bytes(BinaryViewBuilder::new()),
        };
        Decoder { encoding: encoding.clone(), values }
    }

    #[inline]
    pub(crate) fn push(&mut self, value: Option<&[u8]>) -> Result<(), Fault> {
        let Some(bytes) = value else {
            self.push_null();
            return Ok(());
        };
        match (&mut self.values, &self.encoding) {
            (Values::Boolean(values), _) => values.append_value(whole(bytes)? != [0]),
            (Values::Int16(values), _) => values.append_value(i16::from_be_bytes(whole(bytes)?)),
            (Values::Int32(values), Encoding::Date) => values.append_value(date(bytes)?),
            (Values::Int32(values), _) => values.append_value(i32::from_be_bytes(whole(bytes)?)),
            (Values::Int64(values), Encoding::Int64) => {
                values.append_value(i64::from_be_bytes(whole(bytes)?));
            }
            (Values::Int64(values), Encoding::Oid) => {
                values.append_value(u32::from_be_bytes(whole(bytes)?).into());
            }
            (Values::Int64(values), Encoding::Time) => values.append_value(time(bytes)?),
            (Values::Int64(values), _) => values.append_value(timestamp(bytes)?),
            (Values::Float32(values), _) => values.append_value(f32::from_be_bytes(whole(bytes)?)),
            (Values::Float64(values), _) => values.append_value(f64::from_be_bytes(whole(bytes)?)),
            (Values::Decimal { values, scale, needed_scale }, _) => {
                let place_count = count_places(bytes)?;
                *needed_scale = place_count.max(*needed_scale);
                // The batch of a value with more places is discarded.
                values.append_value(decimal(bytes, place_count.max(*scale))?);
            }
            (Values::Interval(values), _) => values.append_value(interval(bytes)?),
            (Values::Bytes(values), Encoding::Uuid) => values.append_value(uuid(whole(bytes)?)),
            (Values::Bytes(values), Encoding::Jsonb) => {
                values.append_value(bytes.strip_prefix(&[1]).ok_or(MALFORMED)?);
            }
            (Values::Bytes(values), Encoding::Padded) => {
                let len = bytes.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1);
                values.append_value(&bytes[..len]);
            }
            (Values::Bytes(values), _) => values.append_value(bytes),
            (Values::List { items, lengths, nulls }, _) => {
                lengths.push(push_items(bytes, items)?);
                nulls.append_non_null();
            }
        }
        Ok(())
    }

    /// The scale that the values need, if it exceeds that of the encoding.
    pub(crate) fn larger_scale(&self) -> Option<i8> {
        match &self.values {
            Values::Decimal { scale, needed_scale, .. } if needed_scale > scale => {
                Some(*needed_scale)
            }
            Values::List { items, .. } => items.larger_scale(),
            _ => None,
        }
    }

    fn push_null(&mut self) {
        match &mut self.values {
            Values::Boolean(values) => values.append_null(),
            Values::Int16(values) => values.append_null(),
            Values::Int32(values) => values.append_null(),
            Values::Int64(values) => values.append_null(),
            Values::Float32(values) => values.append_null(),
            Values::Float64(values) => values.append_null(),
            Values::Decimal { values, .. } => values.append_null(),
            Values::Interval(values) => values.append_null(),
            Values::Bytes(values) => values.append_null(),
            Values::List { lengths, nulls, .. } => {
                lengths.push(0);
                nulls.append_null();
            }
        }
    }

    /// `data_type` is that of the encoding.
    pub(crate) fn finish(&mut self, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
        Ok(match (&mut self.values, data_type) {
            (Values::Boolean(values), _) => Arc::new(values.finish()),
            (Values::Int16(values), _) => Arc::new(values.finish()),
            (Values::Int32(values), _) => cast(&values.finish(), data_type)?,
            (Values::Int64(values), _) => cast(&values.finish(), data_type)?,
            (Values::Float32(values), _) => one_nan(&(Arc::new(values.finish()) as ArrayRef)),
            (Values::Float64(values), _) => one_nan(&(Arc::new(values.finish()) as ArrayRef)),
            (Values::Decimal { values, .. }, _) => Arc::new(values.finish()),
            (Values::Interval(values), _) => Arc::new(values.finish()),
            (Values::Bytes(values), DataType::Utf8View) => {
                Arc::new(values.finish().to_string_view()?)
            }
            (Values::Bytes(values), _) => Arc::new(values.finish()),
            (Values::List { items, lengths, nulls }, DataType::List(item)) => {
                let offsets = OffsetBuffer::from_lengths(lengths.drain(..));
                let items = items.finish(item.data_type())?;
                Arc::new(ListArray::try_new(Arc::clone(item), offsets, items, nulls.finish())?)
            }
            (Values::List { .. }, _) => {
                return Err(ArrowError::CastError("expected a list".into()));
            }
        })
    }
}

fn date(bytes: &[u8]) -> Result<i32, Fault> {
    match i32::from_be_bytes(whole(bytes)?) {
        i32::MIN | i32::MAX => Err("a value is infinity"),
        days if days > DAY_MAX - DAYS_BEFORE_2000 => Err("a value is after the year 262142"),
        days => Ok(days + DAYS_BEFORE_2000),
    }
}

/// The last day is left out, so that a value can be printed in any time zone.
fn timestamp(bytes: &[u8]) -> Result<i64, Fault> {
    match i64::from_be_bytes(whole(bytes)?) {
        i64::MIN | i64::MAX => Err("a value is infinity"),
        micros if micros / DAY_MICROS >= i64::from(DAY_MAX - DAYS_BEFORE_2000) => {
            Err("a value is after 262142-12-30")
        }
        micros => Ok(micros + i64::from(DAYS_BEFORE_2000) * DAY_MICROS),
    }
}

fn time(bytes: &[u8]) -> Result<i64, Fault> {
    let micros = i64::from_be_bytes(whole(bytes)?);
    if micros < DAY_MICROS { Ok(micros) } else { Err("a value is 24:00:00") }
}

fn interval(mut bytes: &[u8]) -> Result<IntervalMonthDayNano, Fault> {
    let micros = i64::from_be_bytes(take(&mut bytes)?);
    let days = i32::from_be_bytes(take(&mut bytes)?);
    let months = i32::from_be_bytes(whole(bytes)?);
    let nanos = micros.checked_mul(1000).ok_or("a value has more than 292 years in hours")?;
    Ok(IntervalMonthDayNano::new(months, days, nanos))
}

/// The decimal places of a `numeric`, without trailing zeros. Its last digit is not zero.
fn count_places(mut bytes: &[u8]) -> Result<i8, Fault> {
    let [count, weight, _sign, _shown_scale] =
        [(); 4].map(|()| take(&mut bytes).map(i16::from_be_bytes));
    let Some(last) = bytes.last_chunk().copied().map(u16::from_be_bytes) else { return Ok(0) };
    let zero_count = [10, 100, 1000].iter().filter(|power| last.is_multiple_of(**power)).count();
    let place_count = 4 * (i32::from(count?) - 1 - i32::from(weight?)) - zero_count as i32;
    i8::try_from(place_count.max(0)).ok().filter(|it| *it <= DECIMAL128_MAX_SCALE).ok_or(TOO_LONG)
}

/// A `numeric` has digits to the base 10,000. Its weight is the exponent of the first.
fn decimal(mut bytes: &[u8], scale: i8) -> Result<i128, Fault> {
    let [_count, weight, sign, _shown_scale] =
        [(); 4].map(|()| take(&mut bytes).map(i16::from_be_bytes));
    let sign = match sign? {
        0 => 1,
        0x4000 => -1,
        _ => return Err("a value is NaN or infinity"),
    };
    let digits = bytes.as_chunks::<2>().0;
    let Some((last, leading)) = digits.split_last() else { return Ok(0) };
    let append = |number: u128, factor: u128, digit: u16| {
        number.checked_mul(factor).and_then(|it| it.checked_add(digit.into())).ok_or(TOO_LONG)
    };
    let mut number = 0;
    for digit in leading {
        number = append(number, 10_000, u16::from_be_bytes(*digit))?;
    }
    let last = u16::from_be_bytes(*last);
    // The scale may end within the last digit, whose remaining places are zeros.
    let number = match 4 * (i32::from(weight?) - leading.len() as i32) + i32::from(scale) {
        exponent @ -3..0 => {
            let divisor = 10_u16.pow(exponent.unsigned_abs());
            append(number, (10_000 / divisor).into(), last / divisor)?
        }
        exponent => {
            let factor = u32::try_from(exponent).ok().and_then(|it| 10_u128.checked_pow(it));
            append(append(number, 10_000, last)?, factor.ok_or(TOO_LONG)?, 0)?
        }
    };
    if number >= 10_u128.pow(DECIMAL128_MAX_PRECISION.into()) {
        return Err(TOO_LONG);
    }
    Ok(sign * number.cast_signed())
}

fn uuid(bytes: [u8; 16]) -> [u8; 36] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    const POSITIONS: [usize; 16] = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
    let mut text = [b'-'; 36];
    for (byte, at) in bytes.into_iter().zip(POSITIONS) {
        text[at] = DIGITS[usize::from(byte >> 4)];
        text[at + 1] = DIGITS[usize::from(byte & 15)];
    }
    text
}

/// Returns the length of the array. Its type does not say how many dimensions it has.
fn push_items(mut bytes: &[u8], items: &mut Decoder) -> Result<usize, Fault> {
    let mut number = || take(&mut bytes).map(i32::from_be_bytes);
    let [dimensions, _has_nulls, _item_type] = [number()?, number()?, number()?];
    let len = match dimensions {
        0 => 0,
        1 => match (number()?, number()?) {
            (len, 1) => usize::try_from(len).map_err(|_| MALFORMED)?,
            _ => return Err("the subscripts of an array do not start at 1"),
        },
        _ => return Err("an array has several dimensions"),
    };
    for _ in 0..len {
        items.push(take_value(&mut bytes)?)?;
    }
    Ok(len)
}
