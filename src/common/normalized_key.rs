//! Normalized sort keys: fixed-width values as 64-bit words that compare like the values do under
//! an `ORDER BY` clause, including its direction and its position of NULLs.

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::buffer::ScalarBuffer;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{ArrowNativeType, DataType};
use datafusion::common::{Result, internal_err};

const SIGN: u64 = 1 << 63;

/// Whether [`normalize`] supports a type.
pub fn is_supported(data_type: &DataType) -> bool {
    use DataType::{
        Boolean, Date32, Date64, Decimal128, Duration, Float32, Float64, Time32, Time64, Timestamp,
    };
    data_type.is_integer()
        || matches!(data_type, Boolean | Float32 | Float64 | Decimal128(..))
        || matches!(data_type, Date32 | Date64 | Time32(_) | Time64(_))
        || matches!(data_type, Timestamp(..) | Duration(_))
}

/// Returns columns of words that compare lexicographically like the values.
///
/// The first column is comparable between arrays. Further columns exist only if it does not
/// identify each value: for decimals beyond 64 bits, and for a value that has the word of NULL.
///
/// # Errors
/// If the type is not supported.
pub fn normalize(array: &dyn Array, options: SortOptions) -> Result<Vec<Vec<u64>>> {
    let mut columns = vec![ascending_words(array)?];
    if let DataType::Decimal128(..) = array.data_type() {
        let values = native::<i128>(array);
        if values.iter().any(|value| *value <= i64::MIN.into() || *value >= i64::MAX.into()) {
            columns.push(values.iter().map(|value| signed((*value >> 64) as i64)).collect());
            columns.push(values.iter().map(|value| *value as u64).collect());
        }
    }
    if options.descending {
        columns.iter_mut().flatten().for_each(|word| *word = !*word);
    }
    let null_word = null_word(options);
    let is_null_ambiguous = columns[0].contains(&null_word)
        && columns[0]
            .iter()
            .enumerate()
            .any(|(row, word)| *word == null_word && array.is_valid(row));
    if is_null_ambiguous {
        columns.insert(1, vec![!null_word; array.len()]);
    }
    if let Some(nulls) = array.nulls() {
        let is_null = !nulls.inner();
        for words in &mut columns {
            is_null.set_indices().for_each(|row| words[row] = null_word);
        }
    }
    Ok(columns)
}

/// One word for each value of any type, which is never greater than that of a value that sorts
/// after it, also in another array. Also returns whether equal words in this array mean equal
/// values.
pub fn prefix_words(array: &dyn Array, options: SortOptions) -> (Vec<u64>, bool) {
    fn strings<'a>(values: impl Iterator<Item = Option<&'a str>>) -> (Vec<u64>, bool) {
        (values.map(|value| leading_bytes(value.unwrap_or_default().as_bytes())).collect(), false)
    }
    let (mut words, mut is_exact) = match (fixed_width_words(array), array.data_type()) {
        (Some(words), DataType::Decimal128(..)) => {
            let is_saturated = words.iter().any(|word| matches!(*word, 0 | u64::MAX));
            (words, !is_saturated)
        }
        (Some(words), _) => (words, true),
        (None, DataType::Utf8View) => strings(array.as_string_view().iter()),
        (None, DataType::Utf8) => strings(array.as_string::<i32>().iter()),
        (None, DataType::LargeUtf8) => strings(array.as_string::<i64>().iter()),
        (None, _) => (vec![0; array.len()], false),
    };
    if options.descending {
        words.iter_mut().for_each(|word| *word = !*word);
    }
    if let Some(nulls) = array.logical_nulls().filter(|nulls| nulls.null_count() > 0) {
        (!nulls.inner()).set_indices().for_each(|row| words[row] = null_word(options));
        // An extreme value has the same word.
        is_exact = false;
    }
    (words, is_exact)
}

/// The word of NULL.
#[inline]
pub fn null_word(options: SortOptions) -> u64 {
    if options.nulls_first { 0 } else { u64::MAX }
}

/// A word for each value, in ascending order; that of a NULL is arbitrary. Integers, dates and
/// times keep their differences. Decimals saturate at 64 bits.
///
/// # Errors
/// If the type is not supported.
pub fn ascending_words(array: &dyn Array) -> Result<Vec<u64>> {
    match fixed_width_words(array) {
        Some(words) => Ok(words),
        None => internal_err!("cannot normalize a sort key of type {}", array.data_type()),
    }
}

/// [`ascending_words`], or None for a type that has none.
pub fn fixed_width_words(array: &dyn Array) -> Option<Vec<u64>> {
    fn convert<T: ArrowNativeType>(array: &dyn Array, word: impl Fn(T) -> u64) -> Vec<u64> {
        native::<T>(array).iter().map(|value| word(*value)).collect()
    }
    Some(match array.data_type() {
        DataType::Boolean => {
            array.as_boolean().values().iter().map(|value| signed(value.into())).collect()
        }
        DataType::Int8 => convert(array, |value: i8| signed(value.into())),
        DataType::Int16 => convert(array, |value: i16| signed(value.into())),
        DataType::Int32 | DataType::Date32 | DataType::Time32(_) | DataType::Decimal32(..) => {
            convert(array, |value: i32| signed(value.into()))
        }
        DataType::Int64
        | DataType::Date64
        | DataType::Time64(_)
        | DataType::Timestamp(..)
        | DataType::Duration(_)
        | DataType::Decimal64(..) => convert(array, signed),
        DataType::UInt8 => convert(array, |value: u8| signed(value.into())),
        DataType::UInt16 => convert(array, |value: u16| signed(value.into())),
        DataType::UInt32 => convert(array, |value: u32| signed(value.into())),
        DataType::UInt64 => native::<u64>(array).to_vec(),
        DataType::Float32 => convert(array, |bits: u32| total_order(u64::from(bits) << 32)),
        DataType::Float64 => convert(array, total_order),
        DataType::Decimal128(..) => convert(array, |value: i128| {
            signed(value.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
        }),
        _ => return None,
    })
}

/// The first eight bytes of a string, padded with zeros.
#[inline]
pub fn leading_bytes(bytes: &[u8]) -> u64 {
    match bytes.first_chunk::<8>() {
        Some(chunk) => u64::from_be_bytes(*chunk),
        None => bytes.iter().enumerate().map(|(at, byte)| u64::from(*byte) << (56 - 8 * at)).sum(),
    }
}

/// The values of a primitive array whose elements have the size of `T`.
pub fn native<T: ArrowNativeType>(array: &dyn Array) -> ScalarBuffer<T> {
    let data = array.to_data();
    ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
}

#[inline]
fn signed(value: i64) -> u64 {
    value as u64 ^ SIGN
}

/// The bits of a floating-point number in the order of `f64::total_cmp`.
#[inline]
fn total_order(bits: u64) -> u64 {
    if bits & SIGN == 0 { bits ^ SIGN } else { !bits }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{
        ArrayRef, BooleanArray, Decimal128Array, Float32Array, Float64Array, Int64Array,
        StringArray, UInt64Array, make_comparator,
    };
    use datafusion::arrow::compute::cast;

    use super::*;

    #[test]
    fn words_compare_like_values() {
        let wide = i128::from(i64::MAX);
        let decimals = [-wide * 9, -wide - 2, -wide - 1, -1, 0, wide, wide + 1, wide * 9];
        let arrays: [ArrayRef; 6] = [
            Arc::new(Float64Array::from(vec![Some(1.5), None, Some(-2.0), Some(f64::NAN)])),
            Arc::new(Float32Array::from(vec![Some(-1.5), Some(-2.0), None, Some(f32::INFINITY)])),
            Arc::new(Int64Array::from(vec![Some(i64::MIN), None, Some(-1), Some(i64::MAX), None])),
            Arc::new(UInt64Array::from(vec![Some(7), Some(0), None, Some(u64::MAX)]).slice(1, 3)),
            Arc::new(BooleanArray::from(vec![Some(true), None, Some(false)])),
            Arc::new(decimals.map(Some).into_iter().chain([None]).collect::<Decimal128Array>()),
        ];
        for array in &arrays {
            for flags in 0..4 {
                let options = SortOptions::new(flags & 1 == 1, flags & 2 == 2);
                let columns = normalize(array, options).expect("supported");
                let key = |row: usize| columns.iter().map(|words| words[row]).collect::<Vec<_>>();
                let compare = make_comparator(array, array, options).expect("comparable");
                for left in 0..array.len() {
                    for right in 0..array.len() {
                        let found = key(left).cmp(&key(right));
                        assert_eq!(found, compare(left, right), "{array:?} {options:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn prefixes_agree_with_the_comparator() {
        let integers = [Some(i64::MAX), None, Some(-1), Some(i64::MIN), Some(0), Some(100)];
        let integers: ArrayRef = Arc::new(Int64Array::from(integers.to_vec()));
        let doubles = vec![f64::NAN, -0.0, f64::NEG_INFINITY, 0.0, -1.5, -2.5, 1e300];
        let doubles: ArrayRef = Arc::new(Float64Array::from(doubles));
        let strings = vec!["", "é", "abcdefgh2", "abcdefgh1", "a\0", "a", "abcdefg"];
        let strings: ArrayRef = Arc::new(StringArray::from(strings));
        let casts = [
            (&integers, DataType::Int64),
            (&integers, DataType::Int8),
            (&integers, DataType::UInt32),
            (&integers, DataType::Boolean),
            (&integers, DataType::Decimal128(38, 2)),
            (&doubles, DataType::Float64),
            (&doubles, DataType::Float32),
            (&strings, DataType::Utf8),
            (&strings, DataType::Utf8View),
        ];
        for (values, data_type) in casts {
            let whole = cast(values, &data_type).expect("a cast");
            for key in [whole.slice(2, 4), whole] {
                for flags in 0..4 {
                    let options = SortOptions::new(flags & 1 > 0, flags & 2 > 0);
                    let compare = make_comparator(&key, &key, options).expect("comparable");
                    let (prefixes, is_exact) = prefix_words(&key, options);
                    for (left, right) in
                        (0..key.len().pow(2)).map(|n| (n / key.len(), n % key.len()))
                    {
                        let order = prefixes[left].cmp(&prefixes[right]);
                        let agrees = order == compare(left, right) || order.is_eq() && !is_exact;
                        assert!(agrees, "{key:?} {options:?} {left} {right}");
                    }
                }
            }
        }
    }
}
