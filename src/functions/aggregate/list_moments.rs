//! Variances and higher moments of the items of lists, without an accumulator for each list.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, ListArray};
use datafusion::arrow::datatypes::Float64Type;
use datafusion::common::Result;

use super::higher_moments::PowerSums;
use super::moment_runs::add_rows;
use super::statistical::{Statistic, Sums, UnivariateSums, value_of};
use super::value_lists::append_items;

/// A statistic of one argument for each list of DOUBLE, or `None` if `name` is not a statistic.
pub(crate) fn compute(name: &str, lists: &ListArray) -> Option<Result<ArrayRef>> {
    let statistic = Statistic::from_name(name)?;
    Some(match statistic.is_higher_moment() {
        true => summarize::<PowerSums>(statistic, lists),
        false => summarize::<UnivariateSums>(statistic, lists),
    })
}

fn summarize<S: Sums>(statistic: Statistic, lists: &ListArray) -> Result<ArrayRef> {
    let items = lists.values().as_primitive::<Float64Type>();
    let mut values: Vec<f64> = Vec::new();
    let found = (0..lists.len()).map(|row| {
        if lists.is_null(row) {
            return Ok(None);
        }
        values.clear();
        append_items(&mut values, lists, items, row);
        let mut sums = S::default();
        add_rows(&mut sums, &values, &values);
        value_of(&sums, statistic)
    });
    Ok(Arc::new(found.collect::<Result<Float64Array>>()?))
}
