//! Levenshtein and Damerau-Levenshtein distances. They take quadratic time, so long strings use an
//! implementation that stops with its statement.

use std::sync::Arc;

use datafusion::arrow::array::Int64Array;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::utils::datafusion_strsim::levenshtein_with_buffer;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

use super::TEXT;
use super::similarity::{compare_pairs, is_slow};
use crate::bounds::Bounds;

/// `levenshtein`, under the name of the one it replaces.
pub(super) fn levenshtein() -> ScalarUDF {
    ScalarUDF::new_from_impl(Levenshtein { inner: datafusion::functions::string::levenshtein() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Levenshtein {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Levenshtein {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let bounds = Bounds::from_options(&args.config_options);
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let strings = [cast(&arrays[0], &TEXT)?, cast(&arrays[1], &TEXT)?];
        let mut buffer = Vec::new();
        let distances: Int64Array =
            compare_pairs(&strings, bounds, |one, other| match is_slow(one, other) {
                true => long_distance(one, other, false, bounds),
                false => Ok(levenshtein_with_buffer(one, other, &mut buffer) as i64),
            })?;
        Ok(ColumnarValue::Array(cast(&distances, args.return_type())?))
    }
}

pub(super) fn damerau_levenshtein(one: &str, other: &str, bounds: &Bounds) -> Result<i64> {
    match is_slow(one, other) {
        true => long_distance(one, other, true, bounds),
        false => Ok(strsim::damerau_levenshtein(one, other) as i64),
    }
}

/// Keeps three rows of the matrix. That suffices for swaps, because one only pays if its characters
/// are adjacent in at least one of the strings.
fn long_distance(one: &str, other: &str, swaps: bool, bounds: &Bounds) -> Result<i64> {
    const FAR: i64 = i64::MAX / 2;
    let (long, short) = if one.len() < other.len() { (other, one) } else { (one, other) };
    let len = short.chars().count();
    bounds.check_size("an edit distance", len * 4 * size_of::<i64>())?;
    let mut above: Vec<i64> = (0..=len as i64).collect();
    let (mut two_above, mut current) = (vec![FAR; len + 1], vec![FAR; len + 1]);
    // The cost before a swap with the last match in a column or in the row, less that position.
    let mut column_swaps = vec![FAR; len + 1];
    let mut last_a = None;
    for (i, a) in (1_i64..).zip(long.chars()) {
        bounds.check_running()?;
        current[0] = i;
        let (mut row_swap, mut last_b) = (FAR, None);
        for (j, b) in (1_usize..).zip(short.chars()) {
            let mut cost = (above[j - 1] + i64::from(a != b)).min(above[j].min(current[j - 1]) + 1);
            if swaps && a == b {
                column_swaps[j] = if j > 1 { above[j - 2] - i } else { FAR };
                row_swap = two_above[j - 1] - j as i64;
            } else if swaps && last_b == Some(a) {
                cost = cost.min(column_swaps[j] + i);
            } else if swaps && last_a == Some(b) {
                cost = cost.min(row_swap + j as i64);
            }
            (current[j], last_b) = (cost, Some(b));
        }
        (two_above, above, current, last_a) = (above, current, two_above, Some(a));
    }
    Ok(above[len])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_distances_agree_with_the_short_ones() {
        let bounds = Bounds::new(usize::MAX, usize::MAX);
        let word =
            |code: usize| (0..4).map(|at| ["", "a", "b", "é"][(code >> (2 * at)) & 3]).collect();
        let words: Vec<String> = (0..256).map(word).collect();
        for a in &words {
            for b in &words {
                let found = [false, true]
                    .map(|swaps| long_distance(a, b, swaps, &bounds).expect("runs") as usize);
                assert_eq!(found, [strsim::levenshtein(a, b), strsim::damerau_levenshtein(a, b)]);
            }
        }
    }
}
