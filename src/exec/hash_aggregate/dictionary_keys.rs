//! Dictionary encoding of buffered string keys: a row takes two bytes instead of the sixteen of a
//! string view. It saves no time, but up to half of the memory of a grouping by several strings.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, DictionaryArray, UInt16Array};
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::UInt16Type;
use datafusion::common::Result;
use swath_common::values::dictionary_codes::Codes;

use super::scatter::scatter;

/// With fewer rows for each dictionary value, little is saved.
const ROWS_PER_VALUE_MIN: usize = 4;

/// Scatters arrays into a dictionary array, if they all have codes of small dictionaries.
pub(super) fn encode(parts: &[&dyn Array], positions: &[u32]) -> Result<Option<ArrayRef>> {
    let row_count: usize = parts.iter().map(|part| part.len()).sum();
    let values_max = (row_count / ROWS_PER_VALUE_MIN).min(u16::MAX.into());
    let (mut dictionaries, mut codes) = (Vec::<ArrayRef>::new(), Vec::new());
    // The positions of the last dictionary among all values.
    let mut last = 0..0;
    for part in parts.iter().filter(|part| !part.is_empty()) {
        let Some(Codes { dictionary, rows }) = Codes::find(*part) else { return Ok(None) };
        if !dictionaries.last().is_some_and(|known| Arc::ptr_eq(known, &dictionary)) {
            last = last.end..last.end + dictionary.len();
            if last.end > values_max || dictionary.data_type() != part.data_type() {
                return Ok(None);
            }
            dictionaries.push(dictionary);
        }
        let start = last.start as u16;
        codes.reserve_exact(row_count - codes.len());
        codes.extend(rows.iter().map(|code| (*code as u16).wrapping_add(start)));
    }
    if dictionaries.is_empty() {
        return Ok(None);
    }
    let values = concat(&dictionaries.iter().map(AsRef::as_ref).collect::<Vec<_>>())?;
    let codes = scatter(&[codes.as_slice()], positions);
    Ok(Some(Arc::new(DictionaryArray::try_new(UInt16Array::from(codes), values)?)))
}

/// The strings of an array from [`encode`]; any other array as it is.
pub(super) fn decode(column: ArrayRef) -> Result<ArrayRef> {
    match column.as_dictionary_opt::<UInt16Type>() {
        Some(encoded) => Ok(take(encoded.values(), encoded.keys(), None)?),
        None => Ok(column),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{StringViewArray, UInt32Array};

    use super::*;

    #[test]
    fn arrays_with_different_dictionaries_keep_their_strings() {
        let part = |name: &str| {
            let string = |row: usize| (row % 7 != 3).then(|| format!("{name} {}", row % 5));
            let plain: ArrayRef = Arc::new((0..200).map(string).collect::<StringViewArray>());
            Codes::compute(&plain, 6).expect("few values").attach(plain)
        };
        let (short, long) = (part("short"), part("longer than a view"));
        let parts = [short.as_ref(), short.as_ref(), long.as_ref()];
        let reversed = UInt32Array::from_iter_values((0..600).rev());
        let expected = take(&concat(&parts).expect("strings"), &reversed, None).expect("strings");
        let encoded = encode(&parts, reversed.values()).expect("no error").expect("codes");
        assert_eq!(&decode(encoded).expect("strings"), &expected);
        assert!(
            encode(&[short.as_ref(), &long.slice(1, 100)], &reversed.values()[300..])
                .expect("no error")
                .is_none()
        );
    }
}
