//! String similarity and edit distance: Jaro, Jaro-Winkler, Damerau-Levenshtein and Hamming.

use std::sync::Arc;

use datafusion::arrow::array::{Float64Array, Int64Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;

use super::TEXT;
use crate::common::error::Error;
use crate::functions::array_udf;
use crate::functions::errors::quote_value;

/// The similarity functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        similarity_function("jaro_similarity", |one, other| Ok(strsim::jaro(one, other))),
        similarity_function("jaro_winkler_similarity", |one, other| {
            Ok(strsim::jaro_winkler(one, other))
        }),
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

fn hamming(one: &str, other: &str) -> Result<usize, Error> {
    strsim::hamming(one, other).map_err(|_| {
        let (one, other) = (quote_value(one), quote_value(other));
        Error::sql(format!("`hamming` requires strings of equal length, got {one} and {other}"))
            .hint("for strings of different lengths, use levenshtein")
    })
}
