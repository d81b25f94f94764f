//! The grouped accumulator of aggregates of distinct values: `mode`, `histogram`, `entropy`, and
//! any aggregate with DISTINCT.
//!
//! One set holds the pairs of a group and a value for all groups. Results do not depend on
//! the order of the input, because distinct values are listed in ascending order.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, MapArray, StructArray,
    UInt32Array, UInt64Array, new_null_array,
};
use datafusion::arrow::compute::{concat, filter, is_not_null, take};
use datafusion::arrow::datatypes::{DataType, Field, UInt64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use swath_common::comparison_key::{ASCENDING, comparator, equality_key, has_intervals};

use super::arrays::{check_count, list_items, selected_rows, take_or_null};
use super::distinct::PlainCall;
use super::merged_counts::{Part, PartPairs};
use super::pair_set::{PairSet, Pairs, new_pair_set};
use super::sort::{GroupedRows, RowOrder};
use super::value_keys::ValueKeys;
use crate::aggregate::mode_histogram::{entries, entropy_of};

/// What is computed from the distinct values of a group. The state is a list of them.
#[derive(Debug, Clone)]
pub(in crate::aggregate) enum Summary {
    Count,
    List {
        skips_nulls: bool,
    },
    Joined(String),
    /// Any other aggregate of them.
    Call(Arc<PlainCall>),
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

impl Summary {
    fn count_max(&self) -> Option<u64> {
        match *self {
            Summary::Mode { count_max }
            | Summary::Histogram { count_max }
            | Summary::Entropy { count_max } => Some(count_max),
            Summary::Count | Summary::List { .. } | Summary::Joined(_) | Summary::Call(_) => None,
        }
    }

    fn keeps_nulls(&self) -> bool {
        matches!(self, Summary::List { skips_nulls: false })
    }
}

/// The distinct values of all groups, and how often each occurs if that matters.
pub(in crate::aggregate) struct ValueCounts {
    summary: Summary,
    value_type: DataType,
    keys: ValueKeys,
    pairs: Box<dyn PairSet>,
    /// Whether each of the first groups has NULL, if the summary keeps it. It has no key.
    has_null: Vec<bool>,
    group_count: usize,
}

/// The pairs of a table, with those of each emitted group.
struct Emitted {
    values: ArrayRef,
    counts: UInt64Array,
    grouped: GroupedRows,
}

impl ValueCounts {
    /// Whether a DISTINCT call can use this for a type. Equal intervals can have different bits.
    pub(in crate::aggregate) fn supports(value_type: &DataType) -> bool {
        value_type.is_primitive() && !has_intervals(value_type)
            || value_type.is_string()
            || *value_type == DataType::Boolean
    }

    pub(in crate::aggregate) fn new(summary: Summary, value_type: &DataType) -> Self {
        let keys = ValueKeys::new(value_type);
        let pairs = new_pair_set(keys.key_bytes(), summary.count_max().is_some());
        ValueCounts {
            summary,
            value_type: value_type.clone(),
            keys,
            pairs,
            has_null: Vec::new(),
            group_count: 0,
        }
    }

    pub(super) fn is_count(&self) -> bool {
        matches!(self.summary, Summary::Count)
    }

    pub(super) fn value_type(&self) -> &DataType {
        &self.value_type
    }

    pub(super) fn into_part(self) -> Result<Part> {
        let pair_count = self.pairs.pair_count();
        let (partitions, bitmap) = self.pairs.into_partitions();
        let dictionary = self.keys.into_dictionary()?;
        Ok(Part { pair_count, pairs: PartPairs::Set(partitions, bitmap), dictionary })
    }

    /// The distinct values of each group, in no order.
    pub(super) fn into_values(mut self) -> Result<ArrayRef> {
        self.pairs.deduplicate();
        self.keys.decode(self.pairs.into_pairs().keys, &self.value_type)
    }

    fn empty(&self) -> Self {
        Self::new(self.summary.clone(), &self.value_type)
    }

    /// Adds values to their groups. Without `counts`, each occurs once.
    fn add(&mut self, values: &ArrayRef, groups: Vec<u32>, counts: Vec<u64>) -> Result<()> {
        check_count(self.group_count.max(self.pairs.pair_count() + groups.len()))?;
        if self.summary.keeps_nulls() && values.logical_null_count() > 0 {
            let is_valid = is_not_null(values)?;
            self.has_null.resize(self.group_count, false);
            for row in (!is_valid.values()).set_indices() {
                self.has_null[groups[row] as usize] = true;
            }
            let groups = is_valid.values().set_indices().map(|row| groups[row]).collect();
            return self.add(&filter(values, &is_valid)?, groups, counts);
        }
        if !groups.is_empty() {
            self.pairs.add(Pairs { groups, keys: self.keys.encode(values)?, counts });
        }
        Ok(())
    }

    fn emit(&mut self, emit_to: EmitTo) -> Result<Emitted> {
        let empty = self.empty();
        let full = std::mem::replace(self, empty);
        let Pairs { mut groups, keys, mut counts } = full.pairs.into_pairs();
        let mut values = full.keys.decode(keys, &self.value_type)?;
        groups.extend((0..).zip(full.has_null).filter_map(|(group, has)| has.then_some(group)));
        if groups.len() > values.len() {
            let nulls = new_null_array(&self.value_type, groups.len() - values.len());
            values = concat(&[&values, &nulls])?;
        }
        if let Some(count_max) = self.summary.count_max() {
            counts.iter_mut().for_each(|count| *count = count_max.min(*count));
        }
        let mut grouped = GroupedRows::new(&groups, full.group_count);
        if let EmitTo::First(count) = emit_to {
            let rest = grouped.split_off(count);
            self.group_count = full.group_count - count;
            let counts = rest.rows.iter().filter_map(|row| counts.get(*row as usize).copied());
            self.add(&rest.take(&values)?, rest.group_of_rows(), counts.collect())?;
        }
        Ok(Emitted { values, counts: counts.into(), grouped })
    }
}

/// The values in `rows`, which must ascend.
fn select(values: &ArrayRef, rows: Vec<u32>) -> Result<ArrayRef> {
    match rows.len() == values.len() {
        true => Ok(Arc::clone(values)),
        false => Ok(take(values, &UInt32Array::from(rows), None)?),
    }
}

impl Emitted {
    fn sorted(mut self) -> Result<Self> {
        let order = RowOrder::Keys(vec![ASCENDING]);
        self.grouped.sort(&order, &[equality_key(&self.values)?], usize::MAX)?;
        Ok(self)
    }

    /// The most frequent value of each group; the smallest one in a tie.
    fn modes(&self) -> Result<ArrayRef> {
        let compare = comparator(&self.values)?;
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
        let rows = selected_rows(&values[0], filter, !self.summary.keeps_nulls());
        let groups = if rows.len() == group_indices.len() {
            group_indices.iter().map(|group| *group as u32).collect()
        } else {
            rows.iter().map(|row| group_indices[*row as usize] as u32).collect()
        };
        self.add(&select(&values[0], rows)?, groups, Vec::new())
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
        if let (Summary::Count | Summary::Call(_), Some(nulls)) =
            (&self.summary, lists.values().logical_nulls())
        {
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
        self.add(&select(lists.values(), rows)?, groups, counts)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        self.pairs.deduplicate();
        if let (Summary::Count, EmitTo::All) = (&self.summary, emit_to) {
            let counts = self.pairs.count_by_group(self.group_count);
            *self = self.empty();
            return Ok(Arc::new(Int64Array::from(counts)));
        }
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
            Summary::Call(call) => {
                // The order of floats affects their rounding.
                let emitted =
                    if self.value_type.is_floating() { emitted.sorted()? } else { emitted };
                call.evaluate(&emitted.values, &emitted.grouped)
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
        // A state may list a value twice, because merging it removes duplicates.
        self.pairs.compact();
        let Emitted { values, counts, grouped } = self.emit(emit_to)?;
        let mut states = vec![grouped.lists(&values)?];
        if self.summary.count_max().is_some() {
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
        super::state_of_each_row(&mut self.empty(), values, filter)
    }

    fn size(&self) -> usize {
        self.pairs.size() + self.keys.size() + self.has_null.capacity()
    }
}
