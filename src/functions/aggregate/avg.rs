//! Exact `avg` of decimals and timestamps: the exact total is divided once. The mean of decimals is
//! a DOUBLE, and the mean of timestamps is a timestamp.

use std::mem::size_of;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Float64Array, Int64Array, UInt64Array,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, UInt64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::sum::{
    DistinctTotal, GroupTotals, Total, distinct_accumulator, for_each_value, state_type,
};

/// Whether this module computes the mean of a type.
pub fn is_exact(data_type: &DataType) -> bool {
    matches!(
        data_type,
        DataType::Decimal128(..)
            | DataType::Timestamp(..)
            | DataType::Time64(_)
            | DataType::Duration(_)
    )
}

/// The accumulator for all rows, or for a sliding frame.
pub(crate) fn accumulator(given: &DataType) -> Box<dyn Accumulator> {
    Box::new(AvgAccumulator { total: Total::new(given.clone()), given: given.clone() })
}

/// The mean of distinct values.
pub(crate) fn distinct(given: &DataType) -> Box<dyn Accumulator> {
    distinct_accumulator(given.clone(), Box::new(DistinctTotal::new(given, given)), accumulator)
}

/// The mean of the rows of each group.
pub(crate) fn groups_accumulator(given: &DataType) -> Box<dyn GroupsAccumulator> {
    let totals = GroupTotals::new(given.clone());
    Box::new(AvgGroupsAccumulator { totals, counts: Vec::new(), given: given.clone() })
}

/// Computes the means from pairs of a total and a count. A count of zero gives NULL.
pub fn means(given: &DataType, totals: impl Iterator<Item = (i128, u64)>) -> Result<ArrayRef> {
    let totals = totals.map(|(sum, count)| (count > 0).then_some((sum, count)));
    match given {
        DataType::Timestamp(..) | DataType::Time64(_) | DataType::Duration(_) => {
            // Rounds to the nearest unit of the type.
            let nearest = |(sum, count): (i128, u64)| {
                (2 * sum + i128::from(count)).div_euclid(2 * i128::from(count)) as i64
            };
            let times: Int64Array = totals.map(|total| total.map(nearest)).collect();
            Ok(cast(&times, given)?)
        }
        _ => {
            let unit = match given {
                DataType::Decimal128(_, scale) => 10_f64.powi(i32::from(*scale)),
                _ => 1.0,
            };
            let mean = |(sum, count): (i128, u64)| sum as f64 / (unit * count as f64);
            Ok(Arc::new(totals.map(|total| total.map(mean)).collect::<Float64Array>()))
        }
    }
}

fn one_mean(given: &DataType, total: &Total) -> Result<ScalarValue> {
    ScalarValue::try_from_array(&means(given, std::iter::once((total.sum, total.count)))?, 0)
}

#[derive(Debug)]
struct AvgAccumulator {
    total: Total,
    given: DataType,
}

impl Accumulator for AvgAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.total.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.total.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.total.supports_retract_batch()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.total.merge_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.total.state()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        one_mean(&self.given, &self.total)
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}

#[derive(Debug)]
struct AvgGroupsAccumulator {
    totals: GroupTotals,
    counts: Vec<u64>,
    given: DataType,
}

impl AvgGroupsAccumulator {
    fn resize(&mut self, group_count: usize) {
        // The counts already show which groups have a value.
        self.totals.resize(group_count, true);
        self.counts.resize(group_count, 0);
    }

    fn take(&mut self, emit_to: EmitTo) -> Result<(Vec<i128>, Vec<u64>)> {
        let (sums, _) = self.totals.take(emit_to)?;
        Ok((sums, emit_to.take_needed(&mut self.counts)))
    }
}

impl GroupsAccumulator for AvgGroupsAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.resize(group_count);
        let (rows, counts) = (super::sum::counted_rows(&values[0], filter), &mut self.counts[..]);
        let mut count = |group: usize| counts[group] = counts[group].wrapping_add(1);
        match &rows {
            Some(rows) => rows.set_indices().for_each(|row| count(group_indices[row])),
            None => super::few_groups::count(group_indices, counts),
        }
        self.totals.add_rows(&values[0], group_indices, rows.as_ref())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.resize(group_count);
        let counts = states[1].as_primitive::<UInt64Type>();
        for_each_value(&states[0], None, |row, sum| {
            self.counts[group_indices[row]] += counts.value(row);
            self.totals.add(group_indices[row], sum)
        })
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (sums, counts) = self.take(emit_to)?;
        means(&self.given, sums.into_iter().zip(counts))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (sums, counts) = self.take(emit_to)?;
        let sums = Decimal128Array::from(sums).with_data_type(state_type(&self.given));
        Ok(vec![Arc::new(sums), Arc::new(UInt64Array::from(counts))])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let totals = GroupTotals::new(self.given.clone());
        let mut means =
            AvgGroupsAccumulator { totals, counts: Vec::new(), given: self.given.clone() };
        let groups: Vec<usize> = (0..values[0].len()).collect();
        means.update_batch(values, &groups, filter, groups.len())?;
        means.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.totals.size() + self.counts.capacity() * size_of::<u64>()
    }
}
