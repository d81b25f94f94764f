//! The scalar parts of `histogram(x, bins)` and `histogram_exact(x, bins)`. These macros replace
//! each value with its bin, count the bins with `histogram`, and add the bins that are empty.
//!
//! As in DuckDB, values that fit no bin are counted under a last key: the largest integer, infinity
//! or the empty string. For other types they are an error.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, DynComparator, Int64Array};
use datafusion::arrow::compute::{concat, is_null};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, ScalarUDF, cast};
use swath_common::comparison_key::comparator;
use swath_common::error::{Error, ErrorCode};
use swath_common::traverse::Traverse;

use crate::errors::quote_value;
use crate::polymorphic_function::{
    Call, ListShape, Lists, cast_strictly, element_type, gather, polymorphic_udf,
};
use crate::struct_map::maps::build_maps;

pub(crate) fn functions() -> [ScalarUDF; 3] {
    [
        polymorphic_udf(&["swath_upper_bin"], &[2], key_type, |call| assign_bins(call, false)),
        polymorphic_udf(&["swath_exact_bin"], &[2], key_type, |call| assign_bins(call, true)),
        polymorphic_udf(&["swath_all_bins"], &[2], |_, types| Ok(types[0].clone()), add_empty_bins),
    ]
}

/// Makes integers DOUBLE if their bins are written with a fraction. The type of the
/// bins cannot decide this, because `[1.0, 2.0]` gives integer keys.
pub(crate) fn widen_values(args: &mut [Expr], schema: &DFSchema) {
    let [values, bins] = args else { return };
    let is_fraction = |part: &Expr| match part {
        Expr::Literal(value, _) => matches!(
            value.cast_to(&DataType::Float64),
            Ok(ScalarValue::Float64(Some(number))) if number.fract() != 0.0
        ),
        _ => false,
    };
    let bin_type = bins.get_type(schema).and_then(|list| element_type("histogram", &list));
    if values.get_type(schema).is_ok_and(|found| found.is_integer())
        && bin_type.is_ok_and(|found| !found.is_integer())
        && bins.exists(|part| Ok(is_fraction(part))).unwrap_or_default()
    {
        *values = cast(std::mem::take(values), DataType::Float64);
    }
}

fn key_type(_: &str, types: &[DataType]) -> Result<DataType> {
    element_type("histogram", &types[1])?;
    Ok(match &types[0] {
        DataType::Dictionary(_, values) => values.as_ref().clone(),
        value if value.is_decimal() || value.is_null() => DataType::Float64,
        value => value.clone(),
    })
}

fn invalid(message: impl Into<String>) -> Error {
    Error::data(message.into()).with_code(ErrorCode::InvalidParameterValue)
}

/// The bins of a batch, in one array with the values that are compared with them.
struct Bins {
    lists: Lists,
    /// The elements of `lists`, then the values.
    all: ArrayRef,
    compare: DynComparator,
    /// The positions of the distinct bins of the current row, in ascending order.
    sorted: Option<Vec<usize>>,
}

impl Bins {
    fn new(call: &Call<'_>, values: &[&dyn Array]) -> Result<Self> {
        let (given, key_type) = (call.element_type(1)?, values[0].data_type());
        let lists = call.lists(1, key_type)?;
        let is_narrowed = key_type.is_integer() && given.is_numeric()
            || *key_type == DataType::Date32 && given.is_temporal();
        if is_narrowed {
            let restored = cast_strictly(lists.elements(), &given)?;
            if restored.to_data() != call.lists(1, &given)?.elements().to_data() {
                return Err(invalid("the bins of a histogram must fit the type of its values")
                    .hint("cast the values to the type of the bins: histogram(x::DOUBLE, [0.5, 1])")
                    .into());
            }
        }
        let all = concat(&[&[lists.elements().as_ref()], values].concat())?;
        Ok(Bins { lists, compare: comparator(&all)?, all, sorted: None })
    }

    /// Where the values start in `all`.
    fn value_start(&self) -> usize {
        self.lists.elements().len()
    }

    /// Returns whether the bins may differ from those of the row before.
    fn move_to(&mut self, row: usize) -> Result<bool> {
        if self.lists.is_constant && self.sorted.is_some() {
            return Ok(false);
        }
        let range = self.lists.range(row);
        let Some(range) = range.filter(|range| range.clone().all(|bin| self.all.is_valid(bin)))
        else {
            return Err(invalid("the bins of a histogram cannot be NULL").into());
        };
        let mut sorted: Vec<usize> = range.collect();
        sorted.sort_unstable_by(|a, b| (self.compare)(*a, *b));
        sorted.dedup_by(|a, b| (self.compare)(*a, *b).is_eq());
        self.sorted = Some(sorted);
        Ok(true)
    }

    fn sorted(&self) -> &[usize] {
        self.sorted.as_deref().unwrap_or_default()
    }

    /// The index in `sorted` of the bin that equals a value, or else of the first one above it.
    fn search(&self, value: usize) -> Result<usize, usize> {
        self.sorted().binary_search_by(|bin| (self.compare)(*bin, value))
    }
}

/// The key of the values that fit no bin; NULL if the type has none.
fn other_key(key_type: &DataType) -> Result<ArrayRef> {
    let key = match key_type {
        _ if key_type.is_floating() => ScalarValue::from(f64::INFINITY),
        _ if key_type.is_string() => ScalarValue::from(""),
        _ if key_type.is_integer() => ScalarValue::max(key_type).unwrap_or(ScalarValue::Null),
        _ => ScalarValue::Null,
    };
    cast_strictly(&key.to_array()?, key_type)
}

fn assign_bins(call: &Call<'_>, is_exact: bool) -> Result<ArrayRef> {
    let values = cast_strictly(&call.array(0)?, call.return_type)?;
    let mut bins = Bins::new(call, &[values.as_ref(), other_key(call.return_type)?.as_ref()])?;
    let (start, nulls) = (bins.value_start(), is_null(&values)?);
    let other = start + values.len();
    let mut keys = Vec::with_capacity(values.len());
    let mut has_other = false;
    for row in 0..values.len() {
        if bins.move_to(row)? {
            has_other = bins.all.is_valid(other) && bins.search(other).is_err();
        }
        keys.push(match bins.search(start + row) {
            _ if nulls.value(row) => None,
            Ok(index) => Some(bins.sorted()[index]),
            Err(index) if !is_exact && index < bins.sorted().len() => Some(bins.sorted()[index]),
            Err(_) if has_other => Some(other),
            Err(_) => {
                let value = quote_value(&array_value_to_string(&values, row)?);
                return Err(invalid(format!("the value {value} fits no bin of the histogram"))
                    .hint("add a bin for it, or skip such values with FILTER (WHERE ...)")
                    .into());
            }
        });
    }
    gather(&bins.all, keys)
}

fn add_empty_bins(call: &Call<'_>) -> Result<ArrayRef> {
    let histograms = call.array(0)?;
    let histograms = histograms.as_map();
    let found = histograms.values().as_primitive::<Int64Type>();
    let mut bins = Bins::new(call, &[histograms.keys().as_ref()])?;
    let (mut shape, mut keys, mut counts) = (ListShape::default(), Vec::new(), Vec::<i64>::new());
    for (row, ends) in histograms.value_offsets().windows(2).enumerate() {
        if histograms.is_valid(row) {
            bins.move_to(row)?;
            let first = keys.len();
            keys.extend(bins.sorted().iter().copied().map(Some));
            counts.resize(keys.len(), 0);
            for entry in ends[0] as usize..ends[1] as usize {
                let key = bins.value_start() + entry;
                match bins.search(key) {
                    Ok(index) => counts[first + index] += found.value(entry),
                    Err(_) => {
                        keys.push(Some(key));
                        counts.push(found.value(entry));
                    }
                }
            }
        }
        shape.end_row(keys.len(), histograms.is_valid(row));
    }
    build_maps(shape, gather(&bins.all, keys)?, Arc::new(Int64Array::from(counts)))
}
