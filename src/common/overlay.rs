//! Builds a column from layers of values, each of which overwrites some rows of the earlier ones.

use datafusion::arrow::buffer::BooleanBuffer;

/// Overwrites the selected rows of `results` with mapped `values`. A single value is broadcast.
pub fn overwrite<T: Copy>(
    results: &mut [T],
    rows: &BooleanBuffer,
    values: &[T],
    map: impl Fn(T) -> T,
) {
    match values {
        [only] if rows.count_set_bits() == rows.len() => results.fill(map(*only)),
        [only] => rows.set_indices().for_each(|row| results[row] = map(*only)),
        _ if rows.count_set_bits() == rows.len() => {
            results.iter_mut().zip(values).for_each(|(result, value)| *result = map(*value));
        }
        _ => rows.set_indices().for_each(|row| results[row] = map(values[row])),
    }
}
