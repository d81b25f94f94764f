//! String similarity and edit distance: Jaro, Jaro-Winkler, Jaccard, Damerau-Levenshtein and
//! Hamming.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, ArrowPrimitiveType, PrimitiveArray, PrimitiveBuilder};
use datafusion::arrow::datatypes::{Float64Type, Int64Type};
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::{ScalarUDF, Signature, Volatility};
use swath_common::error::{Error, ErrorCode};

use super::TEXT;
use super::edit_distance::damerau_levenshtein;
use crate::array_function::udf_with_bounds;
use crate::bounds::{Bounds, STEPS_PER_CHECK};
use crate::errors::quote_value;

/// The similarity functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        function::<Float64Type>("jaro_similarity", |a, b, bounds| jaro(a, b, false, bounds)),
        function::<Float64Type>("jaro_winkler_similarity", |a, b, bounds| jaro(a, b, true, bounds)),
        function::<Float64Type>("jaccard", |a, b, _| Ok(jaccard(a, b)?)),
        function::<Int64Type>("damerau_levenshtein", damerau_levenshtein),
        function::<Int64Type>("hamming", |a, b, _| Ok(hamming(a, b)? as i64)),
        function::<Int64Type>("mismatches", |a, b, _| Ok(hamming(a, b)? as i64)),
    ]
}

fn function<T: ArrowPrimitiveType>(
    name: &str,
    compare: fn(&str, &str, &Bounds) -> Result<T::Native>,
) -> ScalarUDF {
    let signature = Signature::exact(vec![TEXT, TEXT], Volatility::Immutable);
    udf_with_bounds(name, signature, T::DATA_TYPE, move |arrays, bounds| {
        Ok(Arc::new(compare_pairs::<T>(arrays, bounds, |a, b| compare(a, b, bounds))?))
    })
}

/// Compares two arrays of string views row by row, for as long as the statement runs.
pub(super) fn compare_pairs<T: ArrowPrimitiveType>(
    arrays: &[ArrayRef],
    bounds: &Bounds,
    mut compare: impl FnMut(&str, &str) -> Result<T::Native>,
) -> Result<PrimitiveArray<T>> {
    let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
    let (mut results, mut steps) = (PrimitiveBuilder::<T>::with_capacity(pairs.len()), 0);
    for pair in pairs {
        let (Some(one), Some(other)) = pair else {
            results.append_null();
            continue;
        };
        results.append_value(compare(one, other)?);
        steps += one.len() * other.len();
        if steps > STEPS_PER_CHECK {
            bounds.check_running()?;
            steps = 0;
        }
    }
    Ok(results.finish())
}

/// Whether a quadratic comparison of one pair must itself check for cancellation.
pub(super) fn is_slow(one: &str, other: &str) -> bool {
    one.len() * other.len() > 16 * STEPS_PER_CHECK
}

fn jaro(one: &str, other: &str, favors_prefix: bool, bounds: &Bounds) -> Result<f64> {
    if !is_slow(one, other) {
        return Ok(if favors_prefix {
            strsim::jaro_winkler(one, other)
        } else {
            strsim::jaro(one, other)
        });
    }
    // The outer loop ends early when the statement stops, and the result is then discarded.
    let one = Restartable(one.chars().take_while(|_| bounds.check_running().is_ok()));
    let other = Restartable(other.chars());
    let similarity = match favors_prefix {
        true => {
            strsim::generic_jaro_winkler::<Restartable<_>, Restartable<_>, char, char>(&one, &other)
        }
        false => strsim::generic_jaro::<Restartable<_>, Restartable<_>, char, char>(&one, &other),
    };
    bounds.check_running().map(|()| similarity)
}

/// An iterator in the form of a collection.
struct Restartable<I>(I);

impl<I: Iterator + Clone> IntoIterator for &Restartable<I> {
    type Item = I::Item;
    type IntoIter = I;

    fn into_iter(self) -> I {
        self.0.clone()
    }
}

/// Compares the sets of characters.
fn jaccard(one: &str, other: &str) -> Result<f64, Error> {
    if one.is_empty() || other.is_empty() {
        return Err(Error::data("`jaccard` requires strings that are not empty")
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("to get NULL for an empty string: jaccard(nullif(a, ''), nullif(b, ''))"));
    }
    let ((ascii, rest), (other_ascii, other_rest)) = (character_set(one), character_set(other));
    let in_both =
        (ascii & other_ascii).count_ones() as usize + rest.intersection(&other_rest).count();
    let in_either = (ascii | other_ascii).count_ones() as usize + rest.union(&other_rest).count();
    Ok(in_both as f64 / in_either as f64)
}

/// The ASCII characters of a string as bits, and its other characters.
fn character_set(text: &str) -> (u128, BTreeSet<char>) {
    let (mut ascii, mut rest) = (0_u128, BTreeSet::new());
    for character in text.chars() {
        if character.is_ascii() {
            ascii |= 1_u128 << u32::from(character);
        } else {
            rest.insert(character);
        }
    }
    (ascii, rest)
}

fn hamming(one: &str, other: &str) -> Result<usize, Error> {
    strsim::hamming(one, other).map_err(|_| {
        let (one, other) = (quote_value(one), quote_value(other));
        Error::sql(format!("`hamming` requires strings of equal length, got {one} and {other}"))
            .hint("for strings of different lengths, use levenshtein")
    })
}
