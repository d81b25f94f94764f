//! Result sizes of the functions whose result can be many times larger than their arguments.
//!
//! An estimate errs on the low side, so that no statement fails that would have fit. It reads the
//! rows only if a quick upper bound exceeds the limit.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, make_comparator};
use datafusion::arrow::compute::{SortOptions, max};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Int64Type, IntervalMonthDayNanoType, TimeUnit, TimestampMicrosecondType,
    TimestampMillisecondType, TimestampNanosecondType, TimestampSecondType,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::ColumnarValue;

use super::Bounds;
use super::size::{VIEW_BYTES, Views, elements, range_bytes, value_bytes};
use crate::operators::NANOS_PER_DAY;
use crate::registry::written_name;
use crate::string::regexp_cache::compile;

/// How many times larger than the arguments a result can be.
#[derive(Clone, Copy)]
enum Growth {
    /// By the value of this argument if it is an integer, and else by its size.
    ByArgument(usize),
    /// By the number of arguments, or by a string view for each byte.
    Small,
    Unknown,
}

/// The bytes of the result for one row; `None` for NULL or invalid arguments.
type RowSize = fn(&Row<'_>) -> Option<usize>;

fn find(name: &str) -> Option<(Growth, RowSize)> {
    use Growth::{ByArgument, Small, Unknown};
    let entry = |growth, size: RowSize| Some((growth, size));
    match written_name(name) {
        "repeat" => {
            entry(ByArgument(1), |row| Some(row.text(0)?.len().saturating_mul(row.count(1)?)))
        }
        "lpad" | "rpad" => entry(ByArgument(1), pad),
        "replace" => entry(ByArgument(2), replace),
        "regexp_replace" => entry(ByArgument(2), regexp_replace),
        "concat" => entry(Small, |row| Some(row.sizes(Views::Copied).sum())),
        "concat_ws" => entry(Small, |row| {
            let (separator, parts) = (row.text(0)?.len(), row.sizes(Views::Copied).skip(1));
            parts.reduce(|total, part| total + separator + part)
        }),
        "split_text" => {
            entry(Small, |row| Some(row.text(0)?.matches(row.text(1)?).count() * VIEW_BYTES))
        }
        "range" | "generate_series" => entry(Unknown, series),
        "array_concat" => entry(Small, |row| Some(row.sizes(Views::Shared).sum())),
        "array_repeat" => {
            entry(ByArgument(1), |row| Some(row.element_bytes(0).saturating_mul(row.count(1)?)))
        }
        "array_resize" => entry(ByArgument(1), resize),
        "array_replace_all" | "array_replace_n" => entry(ByArgument(2), replace_elements),
        "array_to_string" => entry(Unknown, join),
        "list_select" => entry(ByArgument(1), select),
        _ => None,
    }
}

pub(super) fn has_estimate(name: &str) -> bool {
    find(name).is_some()
}

/// Whether short arguments can give a huge result.
pub fn amplifies(name: &str) -> bool {
    matches!(find(name), Some((Growth::ByArgument(_) | Growth::Unknown, _)))
}

/// Fails if the result of a call would be too large. `input_bytes` is the size of all arguments.
pub(super) fn check_result(
    name: &str,
    args: &[ColumnarValue],
    row_count: usize,
    input_bytes: usize,
    bounds: &Bounds,
) -> Result<()> {
    let Some((growth, row_size)) = find(name) else { return Ok(()) };
    let factor = match growth {
        Growth::ByArgument(index) => args.get(index).map_or(0, magnitude),
        Growth::Small => VIEW_BYTES.max(args.len()),
        Growth::Unknown => usize::MAX,
    };
    if input_bytes.saturating_mul(factor) <= bounds.result_max_bytes {
        return Ok(());
    }
    let arrays = args.iter().map(|arg| arg.to_array(1)).collect::<Result<Vec<_>>>()?;
    let sizes =
        (0..row_count).filter_map(|index| row_size(&Row { arrays: &arrays, index, bounds }));
    let len_bytes = sizes.fold(0, usize::saturating_add);
    bounds.check_running()?;
    bounds.check_size(name, len_bytes)
}

/// The largest integer of an argument, or the size of its largest value.
fn magnitude(arg: &ColumnarValue) -> usize {
    let count = |value: Option<i64>| value.unwrap_or(0).max(0) as usize;
    match arg {
        ColumnarValue::Scalar(ScalarValue::Int64(value)) => count(*value),
        ColumnarValue::Scalar(_) => value_bytes(arg, 1, Views::Copied),
        ColumnarValue::Array(array) => match array.as_primitive_opt::<Int64Type>() {
            Some(integers) => count(max(integers)),
            None => (0..array.len())
                .map(|row| range_bytes(array.as_ref(), row..row + 1, Views::Copied))
                .fold(0, usize::max),
        },
    }
}

/// One row of the arguments. The array of a constant has a single row.
struct Row<'a> {
    arrays: &'a [ArrayRef],
    index: usize,
    bounds: &'a Bounds,
}

impl Row<'_> {
    /// The array of an argument and the position in it, unless it is absent or NULL.
    fn get(&self, arg: usize) -> Option<(&dyn Array, usize)> {
        let array = self.arrays.get(arg)?.as_ref();
        let at = if array.len() == 1 { 0 } else { self.index };
        array.is_valid(at).then_some((array, at))
    }

    fn text(&self, arg: usize) -> Option<&str> {
        let (array, at) = self.get(arg)?;
        match array.data_type() {
            DataType::Utf8 => Some(array.as_string::<i32>().value(at)),
            DataType::LargeUtf8 => Some(array.as_string::<i64>().value(at)),
            _ => Some(array.as_string_view_opt()?.value(at)),
        }
    }

    fn list(&self, arg: usize) -> Option<(&ArrayRef, std::ops::Range<usize>)> {
        let (array, at) = self.get(arg)?;
        elements(array, at..at + 1)
    }

    /// An integer, or the nanoseconds of a date, a timestamp or an interval.
    fn number(&self, arg: usize) -> Option<i128> {
        let (array, at) = self.get(arg)?;
        let (value, unit): (i64, i64) = match array.data_type() {
            DataType::Int64 => (array.as_primitive::<Int64Type>().value(at), 1),
            DataType::Date32 => {
                (array.as_primitive::<Date32Type>().value(at).into(), NANOS_PER_DAY)
            }
            DataType::Timestamp(unit, _) => match unit {
                TimeUnit::Second => {
                    (array.as_primitive::<TimestampSecondType>().value(at), 1_000_000_000)
                }
                TimeUnit::Millisecond => {
                    (array.as_primitive::<TimestampMillisecondType>().value(at), 1_000_000)
                }
                TimeUnit::Microsecond => {
                    (array.as_primitive::<TimestampMicrosecondType>().value(at), 1_000)
                }
                TimeUnit::Nanosecond => {
                    (array.as_primitive::<TimestampNanosecondType>().value(at), 1)
                }
            },
            _ => {
                let step = array.as_primitive_opt::<IntervalMonthDayNanoType>()?.value(at);
                let days = i128::from(step.months) * 31 + i128::from(step.days);
                return Some(days * i128::from(NANOS_PER_DAY) + i128::from(step.nanoseconds));
            }
        };
        Some(i128::from(value) * i128::from(unit))
    }

    fn count(&self, arg: usize) -> Option<usize> {
        usize::try_from(self.number(arg)?).ok()
    }

    fn bytes(&self, arg: usize, views: Views) -> Option<usize> {
        self.get(arg).map(|(array, at)| range_bytes(array, at..at + 1, views))
    }

    /// The size of an argument as an element of a list, where even NULL takes room.
    fn element_bytes(&self, arg: usize) -> usize {
        self.bytes(arg, Views::Shared).unwrap_or(0).max(1)
    }

    /// The sizes of the arguments that are not NULL.
    fn sizes(&self, views: Views) -> impl Iterator<Item = usize> {
        (0..self.arrays.len()).filter_map(move |arg| self.bytes(arg, views))
    }
}

fn pad(row: &Row<'_>) -> Option<usize> {
    row.get(0)?;
    let has_fill = row.arrays.len() < 3 || !row.text(2)?.is_empty();
    row.count(1).filter(|_| has_fill)
}

fn replace(row: &Row<'_>) -> Option<usize> {
    let old = row.text(1).filter(|old| !old.is_empty())?;
    Some(row.text(0)?.matches(old).count().saturating_mul(row.text(2)?.len()))
}

fn regexp_replace(row: &Row<'_>) -> Option<usize> {
    let (replacement, flags) = (row.text(2)?, row.text(3).unwrap_or_default());
    let pattern = format!("(?{}:{})", flags.replace('g', ""), row.text(1)?);
    let regex = compile("regexp_replace", &pattern).ok()?;
    let mut references = [0_usize; 10];
    for pair in replacement.as_bytes().windows(2) {
        if let [b'\\', digit @ b'0'..=b'9'] = *pair {
            references[usize::from(digit - b'0')] += 1;
        }
    }
    let literal_len = replacement.len() - 2 * references.iter().sum::<usize>();
    let match_count = if flags.contains('g') { usize::MAX } else { 1 };
    let mut total = 0_usize;
    for groups in regex.captures_iter(row.text(0)?).take(match_count) {
        row.bounds.check_running().ok()?;
        let copies =
            groups.iter().zip(references).filter_map(|(group, count)| Some(group?.len() * count));
        total = copies.fold(total.saturating_add(literal_len), usize::saturating_add);
    }
    Some(total)
}

fn series(row: &Row<'_>) -> Option<usize> {
    let count = match row.arrays.len() {
        1 => row.number(0)?,
        2 => row.number(1)? - row.number(0)?,
        _ => (row.number(1)? - row.number(0)?).checked_div(row.number(2)?)?,
    };
    let count = usize::try_from(count.max(0)).unwrap_or(usize::MAX);
    Some(count.saturating_mul(row.element_bytes(0)))
}

fn resize(row: &Row<'_>) -> Option<usize> {
    let (values, range) = row.list(0)?;
    let width = values.data_type().primitive_width().unwrap_or_else(|| row.element_bytes(2));
    Some(row.count(1)?.saturating_sub(range.len()).saturating_mul(width))
}

fn replace_elements(row: &Row<'_>) -> Option<usize> {
    let ((values, range), (old, at)) = (row.list(0)?, row.get(1)?);
    let compare = make_comparator(values.as_ref(), old, SortOptions::default()).ok()?;
    let most = if row.arrays.len() > 3 { row.count(3)? } else { usize::MAX };
    let count = range.filter(|element| compare(*element, at).is_eq()).take(most).count();
    Some(count.saturating_mul(row.element_bytes(2)))
}

fn join(row: &Row<'_>) -> Option<usize> {
    let (mut values, mut range) = row.list(0)?;
    while let Some(inner) = elements(values.as_ref(), range.clone()) {
        (values, range) = inner;
    }
    let null_count =
        values.nulls().map_or(0, |nulls| range.clone().filter(|at| nulls.is_null(*at)).count());
    let (count, null_bytes) = match row.text(2) {
        Some(text) => (range.len(), null_count * text.len()),
        None => (range.len() - null_count, 0),
    };
    let text_bytes = match values.data_type().is_string() {
        true => range_bytes(values.as_ref(), range, Views::Copied),
        false => count,
    };
    Some(text_bytes + null_bytes + count.saturating_sub(1) * row.text(1)?.len())
}

fn select(row: &Row<'_>) -> Option<usize> {
    let ((values, range), (indexes, selected)) = (row.list(0)?, row.list(1)?);
    let indexes = indexes.as_primitive_opt::<Int64Type>()?;
    let sizes = selected.filter_map(|index| {
        let at = range.clone().nth(usize::try_from(indexes.value(index)).ok()?.checked_sub(1)?)?;
        Some(range_bytes(values.as_ref(), at..at + 1, Views::Shared))
    });
    Some(sizes.sum())
}
