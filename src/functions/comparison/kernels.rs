//! The kernels of the [keyed functions](super::keyed). They treat NULL as the originals do.

use std::cmp::Ordering;
use std::collections::HashSet;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::{concat, is_null, nullif};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr_common::datum::apply_cmp;
use swath_common::comparison_key::{comparator, equality_key, key_rows};

use crate::list::select::sort_positions;
use crate::polymorphic_function::{Call, ListShape, cast_strictly, gather};

/// `nullif`.
pub(super) fn null_if_equal(call: &Call<'_>) -> Result<ArrayRef> {
    let key = |arg: &ColumnarValue| -> Result<ColumnarValue> {
        let keys = equality_key(&arg.to_array(1)?)?;
        Ok(match arg {
            ColumnarValue::Array(_) => keys.into(),
            ColumnarValue::Scalar(_) => ScalarValue::try_from_array(&keys, 0)?.into(),
        })
    };
    let is_equal = apply_cmp(Operator::Eq, &key(&call.args[0])?, &key(&call.args[1])?)?;
    Ok(nullif(&call.array(0)?, is_equal.into_array(call.row_count)?.as_boolean())?)
}

/// `greatest` and `least`.
pub(super) fn pick_argument(call: &Call<'_>, wanted: Ordering) -> Result<ArrayRef> {
    let args = (0..call.args.len()).map(|at| cast_strictly(&call.array(at)?, call.return_type));
    let args = args.collect::<Result<Vec<_>>>()?;
    let values = concat(&args.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?;
    let rows = (0..call.row_count).map(|row| (row..values.len()).step_by(call.row_count));
    pick(&values, rows, wanted)
}

/// `array_max` and `array_min`.
pub(super) fn pick_element(call: &Call<'_>, wanted: Ordering) -> Result<ArrayRef> {
    let lists = call.lists(0, &call.element_type(0)?)?;
    let rows = (0..call.row_count).map(|row| lists.range(row).unwrap_or_default());
    pick(lists.elements(), rows, wanted)
}

/// For each row, the greatest or least of the values at its positions. NULLs are skipped.
fn pick(
    values: &ArrayRef,
    rows: impl Iterator<Item = impl Iterator<Item = usize>>,
    wanted: Ordering,
) -> Result<ArrayRef> {
    let (compare, nulls) = (comparator(values)?, is_null(values)?);
    let better = |best: usize, at: usize| if compare(at, best) == wanted { at } else { best };
    gather(values, rows.map(|row| row.filter(|at| !nulls.value(*at)).reduce(better)))
}

/// `array_sort`.
pub(super) fn sort(call: &Call<'_>) -> Result<ArrayRef> {
    let lists = call.lists(0, &call.element_type(0)?)?;
    let mut sorted = Vec::new();
    let shape = sort_positions(call, &lists, |position, _| sorted.push(Some(position)))?;
    shape.into_lists(gather(lists.elements(), sorted)?)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SetOperation {
    Union,
    Intersect,
    Except,
}

/// `array_union`, `array_intersect` and `array_except`. Of equal elements, the first is kept.
pub(super) fn combine(call: &Call<'_>, operation: SetOperation) -> Result<ArrayRef> {
    let element = call.element_type(0)?;
    let (left, right) = (call.lists(0, &element)?, call.lists(1, &element)?);
    let values = concat(&[left.elements().as_ref(), right.elements().as_ref()])?;
    let (keys, nulls, right_start) = (key_rows(&values)?, is_null(&values)?, left.elements().len());
    let (mut shape, mut kept, mut set) = (ListShape::default(), Vec::new(), HashSet::new());
    for row in 0..call.row_count {
        let Some((first, other)) = left.range(row).zip(right.range(row)) else {
            shape.end_row(kept.len(), false);
            continue;
        };
        let other = other.start + right_start..other.end + right_start;
        set.clear();
        match operation {
            SetOperation::Union => {
                kept.extend(first.chain(other).filter(|at| set.insert(keys.row(*at))));
            }
            SetOperation::Intersect => {
                set.extend(other.filter(|at| !nulls.value(*at)).map(|at| keys.row(at)));
                kept.extend(first.filter(|at| set.remove(&keys.row(*at))));
            }
            SetOperation::Except => {
                set.extend(other.map(|at| keys.row(at)));
                kept.extend(first.filter(|at| set.insert(keys.row(*at))));
            }
        }
        shape.end_row(kept.len(), true);
    }
    shape.into_lists(gather(&values, kept.into_iter().map(Some))?)
}

/// Which of the matching elements of a list are changed.
#[derive(Clone, Copy)]
pub(super) enum Occurrences {
    First,
    /// As many as the last argument says.
    Counted,
    All,
}

/// `array_remove` and its variants.
pub(super) fn remove(call: &Call<'_>, occurrences: Occurrences) -> Result<ArrayRef> {
    change_matches(call, occurrences, None)
}

/// `array_replace` and its variants.
pub(super) fn replace(call: &Call<'_>, occurrences: Occurrences) -> Result<ArrayRef> {
    change_matches(call, occurrences, Some(call.array(2)?))
}

/// Replaces the elements that equal the second argument, or removes them if there are no
/// replacements. Removing NULL gives NULL.
fn change_matches(
    call: &Call<'_>,
    occurrences: Occurrences,
    replacements: Option<ArrayRef>,
) -> Result<ArrayRef> {
    let element = call.element_type(0)?;
    let lists = call.lists(0, &element)?;
    let wanted = cast_strictly(&call.array(1)?, &element)?;
    let replacements = replacements.map(|values| cast_strictly(&values, &element)).transpose()?;
    let limits: Vec<Option<i64>> = match occurrences {
        Occurrences::First => vec![Some(1); call.row_count],
        Occurrences::All => vec![Some(i64::MAX); call.row_count],
        Occurrences::Counted => {
            let counts = cast_strictly(&call.array(call.args.len() - 1)?, &DataType::Int64)?;
            counts.as_primitive::<Int64Type>().iter().collect()
        }
    };
    let mut parts: Vec<&dyn Array> = vec![lists.elements().as_ref(), wanted.as_ref()];
    parts.extend(replacements.as_deref());
    let values = concat(&parts)?;
    let (compare, null_wanted) = (comparator(&values)?, is_null(&wanted)?);
    let (mut shape, mut positions) = (ListShape::default(), Vec::new());
    for (row, limit) in limits.into_iter().enumerate() {
        let wanted_at = lists.elements().len() + row;
        let replacement_at = replacements.is_some().then_some(wanted_at + call.row_count);
        let limit = limit.filter(|_| replacement_at.is_some() || !null_wanted.value(row));
        let Some((list, mut remaining)) = lists.range(row).zip(limit) else {
            shape.end_row(positions.len(), false);
            continue;
        };
        for at in list {
            let is_match = remaining > 0 && compare(at, wanted_at).is_eq();
            remaining -= i64::from(is_match);
            positions.extend(if is_match { replacement_at } else { Some(at) });
        }
        shape.end_row(positions.len(), true);
    }
    shape.into_lists(gather(&values, positions.into_iter().map(Some))?)
}
