//! Casts from strings to DECIMAL. Arrow's cast allocates several times for each value.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Decimal128Array, Decimal128Builder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::cast::parse_string_to_decimal_native;
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::arrow::error::ArrowError;

/// This many digits fit in 64 bits.
const DIGITS_MAX: usize = 18;

/// The same result as Arrow's `cast`, for any target.
pub(super) fn cast_strings(values: &ArrayRef, target: &DataType) -> Result<ArrayRef, ArrowError> {
    let DataType::Decimal128(precision @ 1..=38, scale @ 0..=18) = *target else {
        return cast(values, target);
    };
    let (limit, places) = (10_u128.pow(precision.into()), scale as usize);
    let decimals = match values.data_type() {
        DataType::Utf8 => parse_all(values.as_string::<i32>().iter(), limit, places),
        DataType::Utf8View => parse_all(values.as_string_view().iter(), limit, places),
        _ => return cast(values, target),
    };
    Ok(Arc::new(decimals.with_precision_and_scale(precision, scale)?))
}

fn parse_all<'a>(
    strings: impl ExactSizeIterator<Item = Option<&'a str>>,
    limit: u128,
    scale: usize,
) -> Decimal128Array {
    let mut decimals = Decimal128Builder::with_capacity(strings.len());
    for text in strings {
        let value = text.and_then(|text| {
            parse_plain(text.as_bytes(), scale)
                .or_else(|| parse_string_to_decimal_native::<Decimal128Type>(text, scale).ok())
        });
        decimals.append_option(value.filter(|value| value.unsigned_abs() < limit));
    }
    decimals.finish()
}

/// Parses a short number of the form `-123.45`. A half is rounded away from zero.
#[inline]
fn parse_plain(text: &[u8], scale: usize) -> Option<i128> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    if digits.len() > DIGITS_MAX || matches!(digits, [] | [b'.']) {
        return None;
    }
    let (mut value, mut point) = (0_u64, None);
    for (at, &byte) in digits.iter().enumerate() {
        match byte {
            b'0'..=b'9' => value = value.wrapping_mul(10).wrapping_add(u64::from(byte & 0xf)),
            b'.' if point.is_none() => point = Some(at),
            _ => return None,
        }
    }
    let places = point.map_or(0, |at| digits.len() - at - 1);
    let factor = 10_u64.wrapping_pow(places.abs_diff(scale) as u32);
    let magnitude = match places <= scale {
        true => i128::from(value).wrapping_mul(i128::from(factor)),
        false => i128::from((value + factor / 2) / factor),
    };
    Some(if digits.len() < text.len() { -magnitude } else { magnitude })
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringArray;

    use super::*;

    #[test]
    fn decimals_equal_those_of_arrow() {
        assert_eq!(parse_plain(b"-12.345", 2), Some(-1235));
        let pieces = ["", "-", "+", ".", " ", "0", "5", "49", "995", "999999999", "e"];
        let strings = (0..11_usize.pow(4))
            .map(|number| Some([1, 11, 121, 1331].map(|step| pieces[number / step % 11]).concat()));
        let strings: ArrayRef = Arc::new(strings.chain([None]).collect::<StringArray>());
        let views = cast(&strings, &DataType::Utf8View).expect("views");
        for values in [strings, views.slice(7, 5_000)] {
            for (precision, scale) in [(3, 0), (4, 2), (18, 3), (38, 18)] {
                let target = DataType::Decimal128(precision, scale);
                let expected = cast(&values, &target).expect("casts");
                assert_eq!(&cast_strings(&values, &target).expect("casts"), &expected);
            }
        }
    }
}
