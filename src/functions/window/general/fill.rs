//! `fill(x)`: replaces NULLs by linear interpolation over the sort key.
//!
//! Before the first and after the last value it extrapolates from the nearest two. A row without a
//! finite key is neither filled nor used. Exact types are truncated toward zero, and a result that
//! does not fit its type stays NULL.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, Float64Array};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{cast, is_null};
use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Decimal128Type};
use datafusion::common::Result;
use swath_common::calendar::SECONDS_PER_DAY;
use swath_common::error::{Error, ErrorCode};
use swath_common::time_zone::ticks_per_second;

use super::selection::Selection;

/// Whether values or keys of a type can be interpolated.
pub(super) fn is_supported(data_type: &DataType) -> bool {
    data_type.is_numeric() || integer_type(data_type).is_some()
}

/// The integer type that a date or time is stored as.
fn integer_type(data_type: &DataType) -> Option<DataType> {
    use DataType::{Date32, Date64, Duration, Time32, Time64, Timestamp};
    match data_type {
        Date32 | Time32(_) => Some(DataType::Int32),
        Date64 | Time64(_) | Timestamp(..) | Duration(_) => Some(DataType::Int64),
        _ => None,
    }
}

pub(super) fn evaluate(
    values: &ArrayRef,
    keys: &[ArrayRef],
    order: &Selection,
) -> Result<ArrayRef> {
    let keys = match keys {
        [key] if is_supported(key.data_type()) => Numbers::try_new(key)?,
        _ => {
            let error =
                Error::sql("`fill` requires one ORDER BY key that is a number, date or time")
                    .with_code(ErrorCode::DatatypeMismatch)
                    .hint("example: fill(x) OVER (ORDER BY t)");
            return Err(error.into());
        }
    };
    let numbers = Numbers::try_new(values)?;
    let mut gaps = vec![None; values.len()];
    for sorted in order.sorted_partitions() {
        find_gaps(values, &keys, sorted, &mut gaps);
    }
    let mut filled = numbers.interpolate(&gaps);
    if let DataType::Time32(unit) | DataType::Time64(unit) = values.data_type() {
        let day = 0..i128::from(SECONDS_PER_DAY * ticks_per_second(*unit));
        let times = filled.as_primitive::<Decimal128Type>();
        let valid =
            times.unary_opt::<_, Decimal128Type>(|time| day.contains(&time).then_some(time));
        filled = Arc::new(valid.with_data_type(times.data_type().clone()));
    }
    if let Some(integer) = integer_type(values.data_type()) {
        filled = cast(&filled, &integer)?;
    }
    Ok(zip(&is_null(values)?, &cast(&filled, values.data_type())?, values)?)
}

/// Sets the gap of each row of a partition that can be filled.
fn find_gaps(values: &ArrayRef, keys: &Numbers, sorted: &[usize], gaps: &mut [Option<Gap>]) {
    let rows = || sorted.iter().copied().filter(|row| keys.is_finite(*row));
    let known: Vec<usize> = rows().filter(|row| values.is_valid(*row)).collect();
    if known.is_empty() {
        return;
    }
    let mut passed_count = 0_usize;
    for row in rows() {
        if values.is_valid(row) {
            passed_count += 1;
            continue;
        }
        let next = passed_count.max(1).min(known.len() - 1);
        let from = known[next.saturating_sub(1)];
        let to = known[next];
        gaps[row] = Some(match keys.distance(from, to) {
            0.0 => Gap { from, to: from, part: 0.0, whole: 1.0 },
            whole => Gap { from, to, part: keys.distance(from, row), whole },
        });
    }
}

/// A missing value that lies `part / whole` of the way between two rows.
#[derive(Clone, Copy)]
struct Gap {
    from: usize,
    to: usize,
    part: f64,
    whole: f64,
}

enum Numbers {
    Exact(Decimal128Array),
    Float(Float64Array),
}

impl Numbers {
    fn try_new(values: &ArrayRef) -> Result<Numbers> {
        use DataType::{Decimal32, Decimal64, Decimal128, Decimal256};
        let scale = match values.data_type() {
            Decimal32(_, scale) | Decimal64(_, scale) | Decimal128(_, scale) => *scale,
            other if other.is_floating() || matches!(other, Decimal256(..)) => {
                return Ok(Numbers::Float(
                    cast(values, &DataType::Float64)?.as_primitive().clone(),
                ));
            }
            _ => 0,
        };
        let values = match integer_type(values.data_type()) {
            Some(integer) => cast(values, &integer)?,
            None => Arc::clone(values),
        };
        let exact = cast(&values, &Decimal128(DECIMAL128_MAX_PRECISION, scale))?;
        Ok(Numbers::Exact(exact.as_primitive().clone()))
    }

    fn is_finite(&self, row: usize) -> bool {
        match self {
            Numbers::Exact(numbers) => numbers.is_valid(row),
            Numbers::Float(numbers) => numbers.is_valid(row) && numbers.value(row).is_finite(),
        }
    }

    /// Exact numbers are subtracted before they are rounded, so close timestamps stay apart.
    fn distance(&self, from: usize, to: usize) -> f64 {
        match self {
            Numbers::Exact(numbers) => {
                let (from, to) = (numbers.value(from), numbers.value(to));
                to.abs_diff(from) as f64 * if to < from { -1.0 } else { 1.0 }
            }
            Numbers::Float(numbers) => numbers.value(to) - numbers.value(from),
        }
    }

    fn interpolate(&self, gaps: &[Option<Gap>]) -> ArrayRef {
        let change = |gap: Gap| match gap.from == gap.to {
            true => 0.0,
            false => self.distance(gap.from, gap.to) * gap.part / gap.whole,
        };
        match self {
            Numbers::Float(numbers) => {
                let value = |gap: Gap| numbers.value(gap.from) + change(gap);
                Arc::new(gaps.iter().map(|gap| gap.map(value)).collect::<Float64Array>())
            }
            Numbers::Exact(numbers) => {
                let value = |gap: Gap| {
                    let change = Some(change(gap)).filter(|change| change.abs() < 1e38)?;
                    let floor = numbers.value(gap.from).checked_add(change.floor() as i128)?;
                    Some(floor + i128::from(floor < 0 && change.fract() != 0.0))
                };
                let filled: Decimal128Array = gaps.iter().map(|gap| gap.and_then(value)).collect();
                let filled = filled.null_if_overflow_precision(DECIMAL128_MAX_PRECISION);
                Arc::new(filled.with_data_type(numbers.data_type().clone()))
            }
        }
    }
}
