//! The grouped accumulator of aggregates of distinct values: `mode`, `histogram`, `entropy`, and
//! `count`, `array_agg` and `string_agg` with DISTINCT.
//!
//! One hash table holds the pairs of a group and a value for all groups. Results do not depend on
//! the order of the input, because distinct values are listed in ascending order.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, MapArray, StructArray,
    UInt32Array, UInt64Array, make_comparator, new_empty_array,
};
use datafusion::arrow::compute::{SortOptions, cast, take};
use datafusion::arrow::datatypes::{DataType, Field, Schema, UInt32Type, UInt64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;

use super::arrays::{check_count, list_items, selected_rows, take_or_null};
use super::sort::{GroupedRows, RowOrder};
use crate::functions::aggregate::mode_histogram::{entries, entropy_of};

const ASCENDING: SortOptions = SortOptions { descending: false, nulls_first: false };

/// What becomes of the distinct values of a group. The state is a list of them.
#[derive(Debug, Clone)]
pub(in crate::functions::aggregate) enum Summary {
    Count,
    List {
        skips_nulls: bool,
    },
    Joined(String),
    /// The state also has a list of the counts, which are at most `count_max`.
    Mode {
        count_max: u64,
    },
    /// The state is that of the mode.
    Histogram {
        count_max: u64,
    },
    /// The state is that of the mode.
    Entropy {
        count_max: u64,
    },
}

/// The distinct values of all groups, and how often each occurs if that matters.
pub(in crate::functions::aggregate) struct ValueCounts {
    summary: Summary,
    value_type: DataType,
    pairs: Box<dyn GroupValues>,
    /// For each pair; empty if the summary needs no counts.
    counts: Vec<u64>,
    group_count: usize,
}

/// The pairs of a table, with those of each emitted group.
struct Emitted {
    values: ArrayRef,
    counts: UInt64Array,
    grouped: GroupedRows,
}

impl ValueCounts {
    /// Whether values of a type can be counted.
    pub(in crate::functions::aggregate) fn supports(value_type: &DataType) -> bool {
        value_type.is_primitive() || value_type.is_string() || *value_type == DataType::Boolean
    }

    pub(in crate::functions::aggregate) fn try_new(
        summary: Summary,
        value_type: &DataType,
    ) -> Result<Self> {
        let group = Field::new("group", DataType::UInt32, false);
        let schema = Schema::new(vec![group, Field::new("value", value_type.clone(), true)]);
        let pairs = new_group_values(Arc::new(schema), &GroupOrdering::None)?;
        let value_type = value_type.clone();
        Ok(ValueCounts { summary, value_type, pairs, counts: Vec::new(), group_count: 0 })
    }

    fn count_max(&self) -> Option<u64> {
        match self.summary {
            Summary::Mode { count_max }
            | Summary::Histogram { count_max }
            | Summary::Entropy { count_max } => Some(count_max),
            Summary::Count | Summary::List { .. } | Summary::Joined(_) => None,
        }
    }

    /// Adds some rows of `values`, each to the group at its position in `groups`. `count` says how
    /// often the value at such a position occurs.
    fn add(
        &mut self,
        values: &ArrayRef,
        rows: Vec<u32>,
        groups: Vec<u32>,
        count: impl Fn(usize) -> u64,
    ) -> Result<()> {
        check_count(self.group_count.max(self.pairs.len() + rows.len()))?;
        if rows.is_empty() {
            return Ok(());
        }
        // The cast unpacks a dictionary.
        let values = cast(&take(values, &UInt32Array::from(rows), None)?, &self.value_type)?;
        let mut pairs = Vec::new();
        self.pairs.intern(&[Arc::new(UInt32Array::from(groups)), values], &mut pairs)?;
        if let Some(count_max) = self.count_max() {
            self.counts.resize(self.pairs.len(), 0);
            for (at, pair) in pairs.into_iter().enumerate() {
                self.counts[pair] = (self.counts[pair] + count(at)).min(count_max);
            }
        }
        Ok(())
    }

    fn emit(&mut self, emit_to: EmitTo) -> Result<Emitted> {
        let empty = Self::try_new(self.summary.clone(), &self.value_type)?;
        let ValueCounts { mut pairs, counts, group_count, .. } = std::mem::replace(self, empty);
        let columns = match pairs.is_empty() {
            true => vec![new_empty_array(&DataType::UInt32), new_empty_array(&self.value_type)],
            false => pairs.emit(EmitTo::All)?,
        };
        drop(pairs);
        let groups = columns[0].as_primitive::<UInt32Type>().values();
        let mut grouped = GroupedRows::new(groups, group_count);
        if let EmitTo::First(count) = emit_to {
            let rest = grouped.split_off(count);
            self.group_count = group_count - count;
            let count = |at: usize| counts[rest.rows[at] as usize];
            self.add(&columns[1], rest.rows.clone(), rest.group_of_rows(), count)?;
        }
        Ok(Emitted { values: Arc::clone(&columns[1]), counts: counts.into(), grouped })
    }
}

impl Emitted {
    fn sorted(mut self) -> Result<Self> {
        let order = RowOrder::Keys(vec![ASCENDING]);
        self.grouped.sort(&order, std::slice::from_ref(&self.values), usize::MAX)?;
        Ok(self)
    }

    /// The most frequent value of each group; the smallest one in a tie.
    fn modes(&self) -> Result<ArrayRef> {
        let compare = make_comparator(&self.values, &self.values, ASCENDING)?;
        let counts = self.counts.values();
        let mode = |rows: &[u32]| {
            rows.iter().copied().max_by(|left, right| {
                let (left, right) = (*left as usize, *right as usize);
                counts[left].cmp(&counts[right]).then_with(|| compare(right, left))
            })
        };
        take_or_null(&self.values, &self.grouped.groups().map(mode).collect())
    }

    fn histograms(&self) -> Result<ArrayRef> {
        let Emitted { values, counts, grouped } = self;
        let counts = grouped.rows.iter().map(|row| counts.value(*row as usize) as i64);
        let counts: ArrayRef = Arc::new(Int64Array::from_iter_values(counts));
        let fields = entries(values.data_type());
        let field = Arc::new(Field::new("entries", DataType::Struct(fields.clone()), false));
        let pairs = StructArray::try_new(fields, vec![grouped.take(values)?, counts], None)?;
        let nulls = Some(grouped.has_rows().into());
        Ok(Arc::new(MapArray::try_new(field, grouped.list_offsets(), pairs, nulls, false)?))
    }
}

impl GroupsAccumulator for ValueCounts {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let keeps_nulls = matches!(self.summary, Summary::List { skips_nulls: false });
        let rows = selected_rows(&values[0], filter, !keeps_nulls);
        let groups = rows.iter().map(|row| group_indices[*row as usize] as u32).collect();
        self.add(&values[0], rows, groups, |_| 1)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let lists = states[0].as_list::<i32>();
        let (mut rows, mut groups) = list_items(lists, group_indices);
        // DataFusion's state of a distinct count of strings lists NULL too.
        if let (Summary::Count, Some(nulls)) = (&self.summary, lists.values().logical_nulls()) {
            (rows, groups) = rows
                .into_iter()
                .zip(groups)
                .filter(|(row, _)| nulls.is_valid(*row as usize))
                .unzip();
        }
        let mut counts: Vec<u64> = Vec::new();
        if let Some(lists) = states.get(1).map(|state| state.as_list::<i32>()) {
            let all = lists.values().as_primitive::<UInt64Type>();
            let (items, _) = list_items(lists, group_indices);
            counts.extend(items.iter().map(|item| all.value(*item as usize)));
        }
        self.add(lists.values(), rows, groups, |at| counts[at])
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let emitted = self.emit(emit_to)?;
        match &self.summary {
            Summary::Count => {
                let counts = emitted.grouped.groups().map(|rows| rows.len() as i64);
                Ok(Arc::new(Int64Array::from_iter_values(counts)))
            }
            Summary::List { .. } => {
                let Emitted { values, grouped, .. } = emitted.sorted()?;
                grouped.lists_or_null(&values)
            }
            Summary::Joined(separator) => {
                let Emitted { values, grouped, .. } = emitted.sorted()?;
                grouped.join(&values, separator)
            }
            Summary::Mode { .. } => emitted.modes(),
            Summary::Histogram { .. } => emitted.sorted()?.histograms(),
            Summary::Entropy { .. } => {
                let count = |row: &u32| emitted.counts.value(*row as usize);
                let groups = emitted.grouped.groups();
                let entropies: Vec<f64> =
                    groups.map(|rows| entropy_of(rows.iter().map(count))).collect();
                Ok(Arc::new(Float64Array::from(entropies)))
            }
        }
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let Emitted { values, counts, grouped } = self.emit(emit_to)?;
        let mut states = vec![grouped.lists(&values)?];
        if self.count_max().is_some() {
            let counts: ArrayRef = Arc::new(counts);
            states.push(grouped.lists(&counts)?);
        }
        Ok(states)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut empty = Self::try_new(self.summary.clone(), &self.value_type)?;
        super::state_of_each_row(&mut empty, values, filter)
    }

    fn size(&self) -> usize {
        self.pairs.size() + self.counts.capacity() * size_of::<u64>()
    }
}
