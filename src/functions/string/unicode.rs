//! Unicode normalization, and string functions that count grapheme clusters instead of code points.

use std::sync::Arc;

use datafusion::arrow::array::{Array, Int64Array, StringViewArray};
use datafusion::arrow::datatypes::DataType::Int64;
use datafusion::common::cast::{as_int64_array, as_string_view_array};
use datafusion::logical_expr::ScalarUDF;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;
use unicode_segmentation::UnicodeSegmentation;

use super::{TEXT, string_to_string};
use crate::array_function::{array_udf, overloaded_udf};

/// The functions of this module.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        string_to_string("nfc_normalize", |text| {
            Ok(if text.is_ascii() { text.to_string() } else { text.nfc().collect() })
        }),
        string_to_string("strip_accents", |text| Ok(strip_accents(text))),
        array_udf("length_grapheme", vec![TEXT], Int64, |arrays| {
            let strings = as_string_view_array(&arrays[0])?.iter();
            Ok(Arc::new(strings.map(|text| text.map(count_graphemes)).collect::<Int64Array>()))
        }),
        slice_function("left_grapheme", &[1], |count, n, _| match n < 0 {
            true => (0, count + n),
            false => (0, n),
        }),
        slice_function("right_grapheme", &[1], |count, n, _| match n < 0 {
            true => (n.saturating_neg(), count),
            false => (count - n, count),
        }),
        slice_function("substring_grapheme", &[1, 2], |count, position, length| {
            let start = if position < 0 { count + position } else { position - 1 };
            let end = length.map_or(i64::MAX, |length| start.saturating_add(length));
            // A negative length selects what comes before the position.
            (start.min(end), start.max(end))
        }),
    ]
}

fn strip_accents(text: &str) -> String {
    match text.is_ascii() {
        true => text.to_string(),
        false => text.nfd().filter(|character| !is_combining_mark(*character)).nfc().collect(),
    }
}

/// As in DuckDB, CR LF counts as two in a string of ASCII characters.
fn count_graphemes(text: &str) -> i64 {
    (if text.is_ascii() { text.len() } else { text.graphemes(true).count() }) as i64
}

/// Computes the 0-based start and end of a slice from the number of graphemes and the integer
/// arguments. Both may lie outside the string.
type Bounds = fn(i64, i64, Option<i64>) -> (i64, i64);

/// A function of a string and of any of the given numbers of integers.
fn slice_function(name: &str, integer_counts: &[usize], bounds: Bounds) -> ScalarUDF {
    let forms = integer_counts.iter().map(|count| [vec![TEXT], vec![Int64; *count]].concat());
    overloaded_udf(name, forms, TEXT, move |arrays| {
        let (strings, firsts) = (as_string_view_array(&arrays[0])?, as_int64_array(&arrays[1])?);
        let seconds = arrays.get(2).map(|seconds| as_int64_array(seconds)).transpose()?;
        let slices = (0..strings.len()).map(|row| {
            arrays.iter().all(|array| array.is_valid(row)).then(|| {
                let text = strings.value(row);
                let count = count_graphemes(text);
                let second = seconds.map(|seconds| seconds.value(row));
                let (start, end) = bounds(count, firsts.value(row), second);
                let start = start.clamp(0, count);
                &text[byte_offset(text, start)..byte_offset(text, end.clamp(start, count))]
            })
        });
        Ok(Arc::new(slices.collect::<StringViewArray>()))
    })
}

/// Where the grapheme with an index starts; the index is at most the number of graphemes.
fn byte_offset(text: &str, index: i64) -> usize {
    match text.is_ascii() {
        true => index as usize,
        false => text.grapheme_indices(true).nth(index as usize).map_or(text.len(), |(at, _)| at),
    }
}
