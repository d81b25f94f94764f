//! Dictionary codes for dates and integers that lie in a short range: the dictionary is that range,
//! followed by NULL.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, PrimitiveArray};
use datafusion::arrow::compute::{cast, max, min};
use datafusion::arrow::datatypes::{
    ArrowNumericType, DataType, Date32Type, Int8Type, Int16Type, Int32Type, Int64Type,
};
use parking_lot::Mutex;
use swath_common::values::dictionary_codes::Codes;

/// The days of about 45 years.
const LEN_MAX: i64 = 1 << 14;
/// A range starts and ends at multiples of this, so that sorted values rarely need another.
const STEP: i64 = 256;

/// The range of the latest batches, which share its dictionary.
#[derive(Default)]
pub(super) struct RangeCodes(Mutex<Option<(Range<i64>, ArrayRef)>>);

impl RangeCodes {
    pub(super) fn supports(data_type: &DataType) -> bool {
        data_type.is_signed_integer() || *data_type == DataType::Date32
    }

    /// `None` if the column has another type, or its values are too far apart.
    pub(super) fn find(&self, column: &ArrayRef) -> Option<Codes> {
        match column.data_type() {
            DataType::Date32 => self.encode(column.as_primitive::<Date32Type>()),
            DataType::Int8 => self.encode(column.as_primitive::<Int8Type>()),
            DataType::Int16 => self.encode(column.as_primitive::<Int16Type>()),
            DataType::Int32 => self.encode(column.as_primitive::<Int32Type>()),
            DataType::Int64 => self.encode(column.as_primitive::<Int64Type>()),
            _ => None,
        }
    }

    fn encode<T: ArrowNumericType<Native: Into<i64>>>(
        &self,
        values: &PrimitiveArray<T>,
    ) -> Option<Codes> {
        let (least, greatest): (i64, i64) = (min(values)?.into(), max(values)?.into());
        let needed =
            least.div_euclid(STEP) * STEP..(greatest.div_euclid(STEP) * STEP).checked_add(STEP)?;
        let (range, dictionary) = self.cover(needed, values.data_type())?;
        let code = |value: &T::Native| Into::<i64>::into(*value).wrapping_sub(range.start) as u32;
        let mut rows: Vec<u32> = values.values().iter().map(code).collect();
        if let Some(nulls) = values.nulls() {
            let null_code = dictionary.len() as u32 - 1;
            (!nulls.inner()).set_indices().for_each(|row| rows[row] = null_code);
        }
        Some(Codes { dictionary, rows: rows.into() })
    }

    /// A range that includes another one, and its dictionary.
    fn cover(&self, needed: Range<i64>, data_type: &DataType) -> Option<(Range<i64>, ArrayRef)> {
        let is_short = |range: &Range<i64>| {
            range.end.checked_sub(range.start).is_some_and(|len| len <= LEN_MAX)
        };
        if !is_short(&needed) {
            return None;
        }
        let mut latest = self.0.lock();
        let mut range = needed;
        if let Some((known, dictionary)) = latest.as_ref() {
            let both = known.start.min(range.start)..known.end.max(range.end);
            if both == *known {
                return Some((both, Arc::clone(dictionary)));
            }
            if is_short(&both) {
                range = both;
            }
        }
        let integers: Int64Array = range.clone().map(Some).chain([None]).collect();
        Some(latest.insert((range, cast(&integers, data_type).ok()?)).clone())
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::Int8Array;

    use super::*;

    #[test]
    fn codes_have_the_values_of_short_ranges_and_share_their_dictionary() {
        let low = i64::from(i32::MIN);
        let high = i64::from(i32::MAX);
        for data_type in [DataType::Date32, DataType::Int32, DataType::Int64] {
            let ranges = RangeCodes::default();
            let find = |least: i64, greatest: i64| {
                let column = Int64Array::from(vec![Some(greatest), None, Some(least)]);
                let column = cast(&column, &data_type).expect("values");
                let codes = ranges.find(&column)?;
                assert_eq!(&codes.clone().into_array().expect("values"), &column, "{data_type}");
                Some(codes.dictionary)
            };
            let first = find(-300, 300).expect("short");
            let within = find(0, 9).expect("short");
            assert!(Arc::ptr_eq(&first, &within));
            assert!(
                find(900, 901).is_some()
                    && find(low, low + 1).is_some()
                    && find(high, high).is_some()
            );
            assert!(find(0, LEN_MAX).is_none());
        }
        // The range exceeds the type.
        let bytes: ArrayRef = Arc::new(Int8Array::from(vec![Some(i8::MAX), None, Some(i8::MIN)]));
        let codes = RangeCodes::default().find(&bytes).expect("short");
        assert_eq!(&codes.into_array().expect("values"), &bytes);
        let extremes: ArrayRef = Arc::new(Int64Array::from(vec![i64::MIN, i64::MAX]));
        assert!(RangeCodes::default().find(&extremes).is_none());
    }
}
