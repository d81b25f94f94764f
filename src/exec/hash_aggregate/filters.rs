//! The FILTER clauses of an aggregation.
//!
//! A pivot has many filters that compare one key with constants. Instead of one comparison per
//! filter and row, each row looks up its key once and sets a bit in the mask of that constant.
//! Grouping by the key first would be slower for many groups.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type, Schema};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::hash_utils::RandomState;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};

/// Fewer comparisons are faster than a lookup.
const LOOKUP_FILTERS_MIN: usize = 5;
/// A string view holds a string of up to this many bytes itself.
const INLINE_BYTES: usize = 12;

/// The filter of each aggregate.
#[derive(Debug)]
pub(super) struct Filters {
    filters: Vec<Filter>,
    keys: Vec<Key>,
}

#[derive(Debug)]
enum Filter {
    None,
    Predicate(Arc<dyn PhysicalExpr>),
    /// A conjunction of equalities, each as the index of a key and of one of its constants.
    Equalities(Vec<(usize, usize)>),
}

/// A column, and the indices of the constants that it is compared with.
#[derive(Debug, Default)]
struct Key {
    column: usize,
    /// Integers, and short strings by their views.
    fixed: HashMap<u128, usize, RandomState>,
    long: HashMap<String, usize, RandomState>,
}

impl Filters {
    pub(super) fn new(predicates: Vec<Option<Arc<dyn PhysicalExpr>>>, input: &Schema) -> Self {
        let mut keys = Vec::new();
        let mut equalities: Vec<Option<Vec<_>>> = Vec::new();
        for predicate in &predicates {
            equalities.push(predicate.as_ref().and_then(|predicate| {
                let parts = split_conjunction(predicate).into_iter();
                let parts: Vec<_> =
                    parts.map(|part| equality(part, input)).collect::<Option<_>>()?;
                parts
                    .iter()
                    .map(|(column, value)| add_constant(&mut keys, *column, value))
                    .collect()
            }));
        }
        let uses_lookups = equalities.iter().flatten().count() >= LOOKUP_FILTERS_MIN * keys.len();
        if !uses_lookups {
            keys.clear();
        }
        let filters = predicates.into_iter().zip(equalities).map(|pair| match pair {
            (_, Some(equalities)) if uses_lookups => Filter::Equalities(equalities),
            (Some(predicate), _) => Filter::Predicate(predicate),
            (None, _) => Filter::None,
        });
        Filters { filters: filters.collect(), keys }
    }

    pub(super) fn uses_lookups(&self) -> bool {
        !self.keys.is_empty()
    }

    /// The filter mask of each aggregate; `None` selects all rows.
    pub(super) fn evaluate(&self, batch: &RecordBatch) -> Result<Vec<Option<BooleanArray>>> {
        let masks = self.keys.iter().map(|key| key.masks(batch.column(key.column)));
        let masks = masks.collect::<Result<Vec<_>>>()?;
        let evaluate = |filter: &Filter| -> Result<Option<BooleanArray>> {
            Ok(match filter {
                Filter::None => None,
                Filter::Predicate(predicate) => {
                    let passes = predicate.evaluate(batch)?.into_array(batch.num_rows())?;
                    Some(as_boolean_array(&passes)?.clone())
                }
                Filter::Equalities(parts) => parts
                    .iter()
                    .map(|(key, constant)| masks[*key][*constant].clone())
                    .reduce(|all, mask| &all & &mask)
                    .map(BooleanArray::from),
            })
        };
        self.filters.iter().map(evaluate).collect()
    }
}

/// The column and the constant of `column = constant`, if [`Key`] supports their type.
fn equality<'a>(
    predicate: &'a Arc<dyn PhysicalExpr>,
    input: &Schema,
) -> Option<(usize, &'a ScalarValue)> {
    let binary = predicate.downcast_ref::<BinaryExpr>()?;
    let column = binary.left().downcast_ref::<Column>()?.index();
    let value = binary.right().downcast_ref::<Literal>()?.value();
    let data_type = input.fields().get(column)?.data_type();
    let is_supported = (data_type.is_integer() && *data_type != DataType::UInt64)
        || matches!(data_type, DataType::Date32 | DataType::Utf8 | DataType::Utf8View);
    let is_equality = *binary.op() == Operator::Eq && value.data_type() == *data_type;
    (is_supported && is_equality && !value.is_null()).then_some((column, value))
}

/// Returns the indices of the key and of its constant, adding them if they are new.
fn add_constant(keys: &mut Vec<Key>, column: usize, value: &ScalarValue) -> Option<(usize, usize)> {
    let value = lookup_form(&value.to_array().ok()?).ok()?;
    let idx = keys.iter().position(|key| key.column == column).unwrap_or_else(|| {
        keys.push(Key { column, ..Key::default() });
        keys.len() - 1
    });
    let key = &mut keys[idx];
    let next = key.fixed.len() + key.long.len();
    let constant = match value.as_string_view_opt() {
        Some(string) if string.value(0).len() > INLINE_BYTES => {
            key.long.entry(string.value(0).to_string()).or_insert(next)
        }
        Some(string) => key.fixed.entry(string.views()[0]).or_insert(next),
        None => key.fixed.entry(value.as_primitive::<Int64Type>().value(0) as u128).or_insert(next),
    };
    Some((idx, *constant))
}

/// A column as string views or as 64-bit integers.
fn lookup_form(column: &ArrayRef) -> Result<ArrayRef> {
    Ok(match column.data_type() {
        DataType::Utf8 | DataType::Utf8View => cast(column, &DataType::Utf8View)?,
        _ => cast(column, &DataType::Int64)?,
    })
}

impl Key {
    /// For each constant, the rows that equal it.
    fn masks(&self, column: &ArrayRef) -> Result<Vec<BooleanBuffer>> {
        let column = lookup_form(column)?;
        let (count, words) = (self.fixed.len() + self.long.len(), column.len().div_ceil(64));
        // One more mask takes the rows that equal no constant.
        let mut bits = vec![0_u64; (count + 1) * words];
        let mut set = |row: usize, constant: Option<&usize>| {
            bits[constant.copied().unwrap_or(count) * words + row / 64] |= 1 << (row % 64);
        };
        if let Some(strings) = column.as_string_view_opt() {
            for (row, view) in strings.views().iter().enumerate() {
                if *view as u32 as usize <= INLINE_BYTES {
                    set(row, self.fixed.get(view));
                } else if !self.long.is_empty() && strings.is_valid(row) {
                    set(row, self.long.get(strings.value(row)));
                }
            }
        } else {
            for (row, value) in column.as_primitive::<Int64Type>().values().iter().enumerate() {
                set(row, self.fixed.get(&(*value as u128)));
            }
        }
        let masks = (0..count).map(|constant| {
            let buffer = Buffer::from_slice_ref(&bits[constant * words..][..words]);
            let mask = BooleanBuffer::new(buffer, 0, column.len());
            match column.nulls() {
                Some(nulls) => &mask & nulls.inner(),
                None => mask,
            }
        });
        Ok(masks.collect())
    }
}

/// The rows for which a filter is true.
pub(super) fn true_rows(filter: &BooleanArray) -> BooleanBuffer {
    match filter.nulls() {
        Some(nulls) => filter.values() & nulls.inner(),
        None => filter.values().clone(),
    }
}
