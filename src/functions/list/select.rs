//! Selection by position: `list_select` takes indexes, `list_where` takes a mask, and
//! `list_grade_up` returns the indexes that sort a list.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, ScalarUDF, lit};
use swath_common::comparison_key::comparator;
use swath_common::error::{Error, ErrorCode};

use crate::errors::{quote_value, wrong_argument_type};
use crate::polymorphic_function::{
    Call, ListShape, Lists, cast_strictly, element_type, gather, list_of, polymorphic_udf,
};

pub(crate) fn functions() -> [ScalarUDF; 3] {
    [
        polymorphic_udf(
            &["list_select", "array_select"],
            &[2],
            |name, types| selection_type(name, types, DataType::is_integer, "a list of indexes"),
            select_by_index,
        ),
        polymorphic_udf(
            &["list_where", "array_where"],
            &[2],
            |name, types| {
                selection_type(name, types, |mask| *mask == DataType::Boolean, "a list of booleans")
            },
            select_by_mask,
        ),
        polymorphic_udf(
            &["list_grade_up", "array_grade_up", "grade_up"],
            &[1, 2, 3],
            |name, types| element_type(name, &types[0]).map(|_| list_of(DataType::Int64)),
            grade_up,
        ),
    ]
}

fn selection_type(
    name: &str,
    types: &[DataType],
    is_selector: fn(&DataType) -> bool,
    expected: &str,
) -> Result<DataType> {
    let element = element_type(name, &types[0])?;
    match element_type(name, &types[1]) {
        Ok(selector) if selector.is_null() || is_selector(&selector) => Ok(list_of(element)),
        _ => Err(wrong_argument_type(name, expected, &types[1]).into()),
    }
}

fn select_by_index(call: &Call<'_>) -> Result<ArrayRef> {
    let selectors = call.lists(1, &DataType::Int64)?;
    let indexes = selectors.elements().as_primitive::<Int64Type>();
    select(call, &selectors, |selector, _| {
        let index = usize::try_from(indexes.value(selector)).ok();
        Some(index.and_then(|index| index.checked_sub(1)).unwrap_or(usize::MAX))
    })
}

fn select_by_mask(call: &Call<'_>) -> Result<ArrayRef> {
    let selectors = call.lists(1, &DataType::Boolean)?;
    let mask = selectors.elements().as_boolean();
    select(call, &selectors, |selector, offset| mask.value(selector).then_some(offset))
}

/// `choose` gets the position of a selector among all and within its list. It returns the offset
/// of the element to take, if any; an offset past the end gives NULL.
fn select(
    call: &Call<'_>,
    selectors: &Lists,
    choose: impl Fn(usize, usize) -> Option<usize>,
) -> Result<ArrayRef> {
    let lists = call.lists(0, &call.element_type(0)?)?;
    let (mut shape, mut positions) = (ListShape::default(), Vec::new());
    for row in 0..call.row_count {
        let Some((list, range)) = lists.range(row).zip(selectors.range(row)) else {
            shape.end_row(positions.len(), false);
            continue;
        };
        for (offset, selector) in range.enumerate() {
            if selectors.elements().is_null(selector) {
                let message = format!("`{}` does not accept NULL in its second list", call.name);
                let error = Error::data(message).with_code(ErrorCode::InvalidParameterValue);
                return Err(error.into());
            }
            positions.extend(choose(selector, offset).map(|offset| list.clone().nth(offset)));
        }
        shape.end_row(positions.len(), true);
    }
    shape.into_lists(gather(lists.elements(), positions)?)
}

/// A direction or a placement of NULLs as ORDER BY spells it: `NULLS FIRST` for `nulls_first`.
fn standard_sort_option(given: &str) -> &str {
    const SYNONYMS: [(&str, &str); 4] = [
        ("ASCENDING", "ASC"),
        ("DESCENDING", "DESC"),
        ("NULLS_FIRST", "NULLS FIRST"),
        ("NULLS_LAST", "NULLS LAST"),
    ];
    let found = SYNONYMS.into_iter().find(|(synonym, _)| synonym.eq_ignore_ascii_case(given));
    found.map_or(given, |(_, standard)| standard)
}

/// DataFusion's `array_sort` knows only the standard spellings.
pub(crate) fn adapt_sort_option(option: &mut Expr) {
    if let Some(Some(given)) = option.as_literal().and_then(|value| value.try_as_str()) {
        *option = lit(standard_sort_option(given));
    }
}

/// For each row, whether an optional argument is the second of two keywords.
fn read_keyword(call: &Call<'_>, index: usize, keywords: [&str; 2]) -> Result<Vec<Option<bool>>> {
    if index >= call.args.len() {
        return Ok(vec![Some(false); call.row_count]);
    }
    let read = |given: &str| -> Result<bool> {
        let given = standard_sort_option(given);
        let found = keywords.iter().position(|keyword| keyword.eq_ignore_ascii_case(given));
        found.map(|found| found == 1).ok_or_else(|| {
            let ([first, second], given) = (keywords, quote_value(given));
            Error::sql(format!("`{}` requires '{first}' or '{second}', got {given}", call.name))
                .with_code(ErrorCode::InvalidParameterValue)
                .into()
        })
    };
    let given = cast_strictly(&call.array(index)?, &DataType::Utf8View)?;
    given.as_string_view().iter().map(|given| given.map(read).transpose()).collect()
}

fn grade_up(call: &Call<'_>) -> Result<ArrayRef> {
    let lists = call.lists(0, &call.element_type(0)?)?;
    let mut indexes = Vec::new();
    let shape = sort_positions(call, &lists, |_, offset| indexes.push(offset as i64 + 1))?;
    shape.into_lists(Arc::new(Int64Array::from(indexes)))
}

/// Sorts each list as the second and third arguments say. `emit` gets the position of each element
/// among all elements and within its list.
pub(crate) fn sort_positions(
    call: &Call<'_>,
    lists: &Lists,
    mut emit: impl FnMut(usize, usize),
) -> Result<ListShape> {
    let descending = read_keyword(call, 1, ["ASC", "DESC"])?;
    let nulls_first = read_keyword(call, 2, ["NULLS LAST", "NULLS FIRST"])?;
    let (compare, nulls) = (comparator(lists.elements())?, lists.elements().logical_nulls());
    let is_null = |at: usize| nulls.as_ref().is_some_and(|nulls| nulls.is_null(at));
    let reverse_if = |order: Ordering, reverses| if reverses { order.reverse() } else { order };
    let (mut shape, mut count) = (ListShape::default(), 0);
    for (row, (descending, nulls_first)) in descending.into_iter().zip(nulls_first).enumerate() {
        let (Some(list), Some(descending), Some(nulls_first)) =
            (lists.range(row), descending, nulls_first)
        else {
            shape.end_row(count, false);
            continue;
        };
        let mut positions: Vec<usize> = list.clone().collect();
        positions.sort_by(|a, b| match (is_null(*a), is_null(*b)) {
            (false, false) => reverse_if(compare(*a, *b), descending),
            (a, b) => reverse_if(a.cmp(&b), nulls_first),
        });
        positions.into_iter().for_each(|position| emit(position, position - list.start));
        count += list.len();
        shape.end_row(count, true);
    }
    Ok(shape)
}
