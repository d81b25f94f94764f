//! String similarity and edit distance: Jaro, Jaro-Winkler, Jaccard, Damerau-Levenshtein and Hamming.

use std::sync::Arc;

use datafusion::arrow::array::{Float64Array, Int64Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;

use super::TEXT;
use crate::common::error::{Error, ErrorCode};
use crate::functions::array_udf;
use crate::functions::errors::quote_value;

/// The similarity functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        similarity_function("jaro_similarity", |one, other| Ok(strsim::jaro(one, other))),
        similarity_function("jaro_winkler_similarity", |one, other| {
            Ok(strsim::jaro_winkler(one, other))
        }),
        similarity_function("jaccard", jaccard),
        distance_function("damerau_levenshtein", |one, other| {
            Ok(strsim::damerau_levenshtein(one, other))
        }),
        distance_function("hamming", hamming),
        distance_function("mismatches", hamming),
    ]
}

fn similarity_function(name: &str, work: fn(&str, &str) -> Result<f64, Error>) -> ScalarUDF {
    array_udf(name, vec![TEXT, TEXT], DataType::Float64, move |arrays| {
        let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let values = pairs.map(|(one, other)| one.zip(other).map(|(a, b)| work(a, b)).transpose());
        Ok(Arc::new(values.collect::<Result<Float64Array, Error>>()?))
    })
}

fn distance_function(name: &str, work: fn(&str, &str) -> Result<usize, Error>) -> ScalarUDF {
    array_udf(name, vec![TEXT, TEXT], DataType::Int64, move |arrays| {
        let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let values = pairs.map(|(one, other)| {
            one.zip(other).map(|(a, b)| work(a, b).map(|count| count as i64)).transpose()
        });
        Ok(Arc::new(values.collect::<Result<Int64Array, Error>>()?))
    })
}

/// Compares the sets of bytes, as DuckDB does.
fn jaccard(one: &str, other: &str) -> Result<f64, Error> {
    if one.is_empty() || other.is_empty() {
        return Err(Error::data("`jaccard` requires strings that are not empty")
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("to get NULL for an empty string: jaccard(nullif(a, ''), nullif(b, ''))"));
    }
    let mut owners = [0_u8; 256];
    one.bytes().for_each(|byte| owners[usize::from(byte)] |= 0b01);
    other.bytes().for_each(|byte| owners[usize::from(byte)] |= 0b10);
    let in_both = owners.iter().filter(|owners| **owners == 0b11).count();
    let in_either = owners.iter().filter(|owners| **owners != 0).count();
    Ok(in_both as f64 / in_either as f64)
}

fn hamming(one: &str, other: &str) -> Result<usize, Error> {
    strsim::hamming(one, other).map_err(|_| {
        let (one, other) = (quote_value(one), quote_value(other));
        Error::sql(format!("`hamming` requires strings of equal length, got {one} and {other}"))
            .hint("for strings of different lengths, use levenshtein")
    })
}
